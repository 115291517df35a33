/**
 * `MGET` of all keys, which also creates the version of each key that has to be loaded. A full or read-only server is still read.
 *
 * Arguments: the life of a version in ms; then for each lease the indexes of entry and version among the keys, the new version, and
 * how long an expired entry is kept.
 */
export const READ = `-- read
local found = redis.call('MGET', unpack(KEYS))
for i = 2, #ARGV, 4 do
  local entry, version, keepMs = tonumber(ARGV[i]), tonumber(ARGV[i + 1]), tonumber(ARGV[i + 3])
  if not found[version] then
    local isMiss = not found[entry]
    if not isMiss and keepMs > 0 then
      local leftMs = redis.call('PTTL', KEYS[entry])
      isMiss = leftMs >= 0 and leftMs <= keepMs
    end
    if isMiss and redis.pcall('SET', KEYS[version], ARGV[i + 2], 'PX', ARGV[1]).ok then
      found[version] = ARGV[i + 2]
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
