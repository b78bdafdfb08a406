// Scans the workers of a Redis store. Rows have no index, so this uses SCAN, inside a script so that every kind of client sends it
// to the primary that has the rows.
import { RedisScript } from './redis-client.js';
import { MAX_SCANNED_ROWS, type ScanPage, type ScanRequest } from '../backend/store-backend.js';

/** Defines a Lua function that identifies the server process. Its result is empty if the user may not run INFO. */
export const SERVER_ID = `
local function server_id()
  local info = redis.pcall('INFO', 'server')
  return type(info) == 'string' and string.match(info, 'run_id:(%x+)') or ''
end`;

/**
 * KEYS and ARGV[1] are as in `redis-script.ts`. The other arguments are the prefix, the type or an empty string, the limit, and a
 * `Position`. Returns the next position without its surplus, and then a name and a type for each row.
 *
 * A SCAN cursor is valid only in the server process that issued it, so the scan starts over after a restart, a failover, or a slot
 * migration.
 */
export const scanScript = new RedisScript(`
local keyspaces = {KEYS[1], ARGV[1] ~= '' and ARGV[1] or nil}
local prefix, wanted, limit = ARGV[2], ARGV[3], tonumber(ARGV[4])
local keyspace, cursor = tonumber(ARGV[6]), ARGV[7]
${SERVER_ID}
local server = server_id()
if server ~= ARGV[5] then keyspace, cursor = 1, '0' end

local result, found = {}, 0
local function examine(name, from)
  for index, base in ipairs(keyspaces) do
    local fields = redis.pcall('HMGET', base .. ':' .. name, 'format', 'type')
    if fields.err and not string.find(fields.err, 'WRONGTYPE') then error(fields) end
    if fields[1] and fields[2] then
      -- A name that is in both keyspaces is reported for the first.
      if index < from or (wanted ~= '' and fields[2] ~= wanted) then return end
      found = found + 1
      result[2 * found + 2], result[2 * found + 3] = name, fields[2]
      return
    end
  end
end

for at = 8, #ARGV do examine(ARGV[at], 1) end
local budget = ${MAX_SCANNED_ROWS}
while found < limit and budget > 0 and keyspaces[keyspace] do
  local base, count = keyspaces[keyspace] .. ':', math.min(limit - found, budget)
  local pattern = string.gsub(base .. prefix, '[%*%?%[%]\\\\]', '\\\\%0') .. '*'
  local reply = redis.call('SCAN', cursor, 'MATCH', pattern, 'COUNT', count)
  for _, key in ipairs(reply[2]) do examine(string.sub(key, #base + 1), keyspace) end
  cursor, budget = reply[1], budget - count
  if cursor == '0' then keyspace = keyspace + 1 end
end
result[1], result[2], result[3] = server, keyspaces[keyspace] and tostring(keyspace) or '0', cursor
return result`);

/**
 * The position of a scan. `keyspace` is 0 once SCAN has finished. SCAN can return a few more keys than requested, so `surplus` has the
 * names that didn't fit on the last page.
 */
type Position = [server: string, keyspace: string, cursor: string, ...surplus: string[]];

const START: Position = ['', '1', '0'];
/** No name contains a control character. */
const SEPARATOR = '\n';

/** Returns the arguments of `scanScript` that follow the alternate keyspace. */
export function scanArgumentsOf({ prefix, type = '', cursor, limit }: ScanRequest): string[] {
  return [prefix, type, String(limit), ...(cursor?.split(SEPARATOR) ?? START)];
}

export function scanPageOf(reply: readonly string[], limit: number): ScanPage {
  const [server, keyspace, cursor, ...values] = reply as Position;
  const rows = values.flatMap((name, at) => (at % 2 === 0 ? [{ name, type: values[at + 1]! }] : []));
  const surplus = rows.splice(limit).map(({ name }) => name);
  const isFinished = keyspace === '0' && surplus.length === 0;
  return { rows, cursor: isFinished ? undefined : [server, keyspace, cursor, ...surplus].join(SEPARATOR) };
}
