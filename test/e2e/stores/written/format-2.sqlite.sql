CREATE TABLE swarm_workers (
  cluster text not null,
  name text not null,
  type text not null,
  args text,
  groups text not null,
  state text,
  saved_at text not null default (strftime('%Y-%m-%dT%H:%M:%fZ')),
  revision integer not null,
  fence integer not null,
  node text not null,
  registration text not null,
  format integer not null,
  reminders text,
  due_at text,
  answers text,
  primary key (cluster, name)
);
CREATE INDEX swarm_workers_due_at on swarm_workers (cluster, due_at) where due_at is not null;
CREATE TABLE swarm_workers_entries (
  cluster text not null,
  name text not null,
  id integer not null,
  field text not null,
  key text,
  value text,
  primary key (cluster, name, id)
);
insert into swarm_workers (cluster, name, type, args, groups, state, saved_at, revision, fence, node, registration, format, reminders, due_at, answers) values
('written-2', 'room', 'Room', null, '[]', '{"topic":"tea","@swarm.collections":{"changes":12,"fields":{"lines":{"kind":"list","size":6},"members":{"kind":"map","size":4},"empty":{"kind":"list","size":0}}},"@swarm.keys":1}', '2026-12-26T15:18:06.341Z', 2, 1841457445104640, 'node-1@127.0.0.1:1', '113rex3l80h8w-1', 2, '[{"pattern":"show","key":"","id":"i4qpvdsjr4.1","due":{"$date":"2200-01-01T00:00:00.000Z"},"data":{"$payload":""},"failures":0}]', '2200-01-01T00:00:00.000Z', '{"records":"MSwxLDE4LG5vZGUtMUAxMjcuMC4wLjE6MTE4NDE0NTc0NDQ5OTkxNjgsMCwxNzk4Mjk4MzIyLDYsMCwyLHIG"}');
insert into swarm_workers_entries (cluster, name, id, field, key, value) values
('written-2', 'room', 2, 'lines', null, '{"text":"Zoë \"Z\" O''Neil\n😀","at":{"$date":"1970-01-01T00:00:00.007Z"}}'),
('written-2', 'room', 3, 'lines', null, '{"$payload":""}'),
('written-2', 'room', 4, 'lines', null, 'null'),
('written-2', 'room', 5, 'lines', null, '{"$payload":"gQA="}'),
('written-2', 'room', 6, 'lines', null, '{"$payload":"zwVieXRlcw=="}'),
('written-2', 'room', 8, 'members', '"zoë"', '{"posts":2}'),
('written-2', 'room', 9, 'members', '7', '{"posts":0}'),
('written-2', 'room', 10, 'members', '"7"', '{"posts":1}'),
('written-2', 'room', 11, 'members', '{"$payload":"xwAAAAAAAPh/"}', '{"posts":3}'),
('written-2', 'room', 12, 'lines', null, '{"$payload":"zgHTCwEAAAAAAAAAAAAA"}'),
('written-2', 'room', 281474976710656, '@swarm.keys', null, '{"$payload":"zyc0LGxhc3QxNzk4Mjk4Mjg2MzI4LDEyLHP9xj2hPrZK3X1d8TIscgY="}');
