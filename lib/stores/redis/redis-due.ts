// Pages through the sorted set of due workers. Redis can't start a range at a score and a name, so the script searches for that rank.
import { RedisScript } from './redis-client.js';

/**
 * KEYS and ARGV[1] are as in `redis-script.ts`. The other arguments are the time, the limit, and the previous row's score and name,
 * which are empty for the first page. Returns each row's name, score, and type.
 */
export const dueScript = new RedisScript(`
local at, limit = tonumber(ARGV[2]), tonumber(ARGV[3])
local after = ARGV[4] ~= '' and {ARGV[5], ARGV[4]}

-- Compares names by their bytes, as the sorted set does. Lua's operators follow the server's locale.
local function precedes(one, other)
  if one[2] ~= other[2] then return tonumber(one[2]) < tonumber(other[2]) end
  for index = 1, #other[1] do
    local mine, theirs = string.byte(one[1], index) or -1, string.byte(other[1], index)
    if mine ~= theirs then return mine < theirs end
  end
  return false
end

local function slice(key, rank, count)
  local reply = redis.pcall('ZRANGE', key, rank, rank + count - 1, 'WITHSCORES')
  -- An ACL that was written for an earlier release may allow only this command, which walks to the rank.
  if reply.err then return redis.call('ZRANGEBYSCORE', key, '-inf', '+inf', 'WITHSCORES', 'LIMIT', rank, count) end
  return reply
end

local function first_rank(key)
  local function is_behind(rank)
    local member = slice(key, rank, 1)
    return member[1] and not precedes(after, member)
  end
  local low, high = 0, 0
  while is_behind(high) do low, high = high + 1, 2 * high + 1 end
  while low < high do
    local middle = math.floor((low + high) / 2)
    if is_behind(middle) then low = middle + 1 else high = middle end
  end
  return low
end

local function page(key)
  local rows, members = {}, key ~= '' and slice(key, after and first_rank(key) or 0, limit) or {}
  for index = 1, #members, 2 do
    if tonumber(members[index + 1]) > at then break end
    -- The worker's wake-up reports a missing or damaged row.
    local worker_type = redis.pcall('HMGET', key .. ':' .. members[index], 'type')[1]
    rows[#rows + 1] = {members[index], members[index + 1], worker_type or ''}
  end
  return rows
end

local own, other, rows, own_at, other_at = page(KEYS[1]), page(ARGV[1]), {}, 1, 1
while #rows < limit and (own[own_at] or other[other_at]) do
  if not own[own_at] or (other[other_at] and precedes(other[other_at], own[own_at])) then
    rows[#rows + 1], other_at = other[other_at], other_at + 1
  else
    rows[#rows + 1], own_at = own[own_at], own_at + 1
  end
end
return rows`);
