/** A lease of {@link READ}. The indexes are those of its keys, from 1. */
export type ScriptLease = readonly [entryIndex: number, versionIndex: number, created: string, keepMs: number]

/**
 * `MGET` of all keys, which also creates the version of each key that has to be loaded. A full or read-only server is still read.
 *
 * Arguments: the life of a version in ms, and the leases as JSON. They share one argument, because Redis closes a connection that
 * lacks its password at a command of more than ten words, instead of naming the cause.
 */
export const READ = `-- read
local found = redis.call('MGET', unpack(KEYS))
for _, lease in ipairs(cjson.decode(ARGV[2])) do
  local entry, version, created, keepMs = unpack(lease)
  if not found[version] then
    local isMiss = not found[entry]
    if not isMiss and keepMs > 0 then
      local leftMs = redis.call('PTTL', KEYS[entry])
      isMiss = leftMs >= 0 and leftMs <= keepMs
    end
    if isMiss and redis.pcall('SET', KEYS[version], created, 'PX', ARGV[1]).ok then
      found[version] = created
    end
  end
end
return found`

/**
 * Replaces the version of a key, and its lock, by an entry. Returns 0, and does nothing, if a version has changed.
 *
 * Keys: the entry, the lock, the version of the key, and optionally that of the namespace.
 * Arguments: the two expected versions; then the arguments of `SET` after its key, or none to delete the entry.
 */
export const COMMIT = `-- commit
for i, version in ipairs(redis.call('MGET', unpack(KEYS, 3))) do
  if version ~= ARGV[i] then return 0 end
end
if ARGV[3] then redis.call('SET', KEYS[1], unpack(ARGV, 3)) else redis.call('DEL', KEYS[1]) end
redis.call('DEL', KEYS[2], KEYS[3])
return 1`

/** Sets all its keys. Argument: their life in ms. */
export const PROBE = `-- probe
for _, key in ipairs(KEYS) do redis.call('SET', key, '', 'PX', ARGV[1]) end
return 1`

/** `PEXPIRE` with the option `GT`, for one key. Returns 1, also on a read-only server. */
export const PROLONG = `-- prolong
local leftMs = redis.call('PTTL', KEYS[1])
if leftMs >= 0 and leftMs < tonumber(ARGV[1]) then redis.pcall('PEXPIRE', KEYS[1], ARGV[1]) end
return 1`
