create schema if not exists "written_2";
create table if not exists "written_2"."workers" (
  cluster text collate "C" not null,
  name text collate "C" not null,
  type text not null,
  args json,
  groups json not null,
  state json,
  saved_at timestamptz not null default now(),
  revision bigint not null,
  fence bigint not null,
  node text not null,
  registration text not null,
  format smallint not null,
  reminders json,
  due_at timestamptz,
  answers json,
  primary key (name, cluster)
);
create index if not exists "workers_due_at" on "written_2"."workers" (cluster, due_at) where due_at is not null;
create table if not exists "written_2"."workers_entries" (
  cluster text collate "C" not null,
  name text collate "C" not null,
  id bigint not null,
  field text not null,
  key json,
  value json,
  primary key (name, cluster, id),
  foreign key (name, cluster) references "written_2"."workers" (name, cluster) on delete cascade on update cascade
);
insert into written_2.workers (cluster, name, type, args, groups, state, saved_at, revision, fence, node, registration, format, reminders, due_at, answers) values
('written-2', 'room', 'Room', null, '[]', '{"topic":"tea","@swarm.collections":{"changes":12,"fields":{"lines":{"kind":"list","size":6},"members":{"kind":"map","size":4},"empty":{"kind":"list","size":0}}},"@swarm.keys":1}', '2026-12-26 15:18:09.018704+00', 2, 1841457447663616, 'node-1@127.0.0.1:1', 'eua6niizk67-1', 2, '[{"pattern":"show","key":"","id":"i4qpvfbe9s.1","due":{"$date":"2200-01-01T00:00:00.000Z"},"data":{"$payload":""},"failures":0}]', '2200-01-01 00:00:00+00', '{"records":"MSwxLDE4LG5vZGUtMUAxMjcuMC4wLjE6MTE4NDE0NTc0NDc2MTI0MTYsMCwxNzk4Mjk4MzI1LDYsMCwyLHIG"}');
insert into written_2.workers_entries (cluster, name, id, field, key, value) values
('written-2', 'room', 2, 'lines', null, '{"text":"Zoë \"Z\" O''Neil\n😀","at":{"$date":"1970-01-01T00:00:00.007Z"}}'),
('written-2', 'room', 3, 'lines', null, '{"$payload":""}'),
('written-2', 'room', 4, 'lines', null, null),
('written-2', 'room', 5, 'lines', null, '{"$payload":"gQA="}'),
('written-2', 'room', 6, 'lines', null, '{"$payload":"zwVieXRlcw=="}'),
('written-2', 'room', 8, 'members', '"zoë"', '{"posts":2}'),
('written-2', 'room', 9, 'members', '7', '{"posts":0}'),
('written-2', 'room', 10, 'members', '"7"', '{"posts":1}'),
('written-2', 'room', 11, 'members', '{"$payload":"xwAAAAAAAPh/"}', '{"posts":3}'),
('written-2', 'room', 12, 'lines', null, '{"$payload":"zgHTCwEAAAAAAAAAAAAA"}'),
('written-2', 'room', 281474976710656, '@swarm.keys', null, '{"$payload":"zyc0LGxhc3QxNzk4Mjk4Mjg5MDA4LDEyLHP9xj2hPrZK3X1d8TIscgY="}');
