// The Lua scripts of a FailoverHistory's clients.
#pragma once

namespace quorate::sim::failover_scripts {

// Each element records its transaction and what that has read, so the reads of an uncertain
// transaction are known if it has taken effect.
inline constexpr const char* kAppendScript = R"(
  local lengths = {t = 'strlen', l = 'llen', h = 'hlen', s = 'scard', z = 'zcard', x = 'xlen'}
  local function length(key)
    local type = key:sub(-2, -2)
    return redis.call(lengths[type], key) / (type == 't' and 24 or 1)
  end
  local read = {length(KEYS[1]), length(KEYS[2])}
  local element = string.format('<%10d %5d %5d>', ARGV[1], read[1], read[2])
  for i = 1, tonumber(ARGV[2]) do
    local key, type = KEYS[i], KEYS[i]:sub(-2, -2)
    if type == 't' then redis.call('append', key, element)
    elseif type == 'l' then redis.call('rpush', key, element)
    elseif type == 'h' then redis.call('hset', key, read[i], element)
    elseif type == 's' then redis.call('sadd', key, element)
    elseif type == 'z' then redis.call('zadd', key, read[i], element)
    else redis.call('xadd', key, '*', 'element', element) end
  end
  return read)";
// An account is a counter, or a field of the hash `bank`.
inline constexpr const char* kTransferScript = R"(
  local amount = tonumber(ARGV[2])
  local balance = amount > 0 and redis.call('get', KEYS[1]) or redis.call('hget', KEYS[2], ARGV[1])
  if tonumber(balance) < math.abs(amount) then return 0 end
  redis.call('decrby', KEYS[1], amount)
  if ARGV[3] == 'keys' then redis.call('keys', '*bank') end
  if ARGV[3] == 'rename' then
    redis.call('rename', KEYS[2], 'vault')
    redis.call('rename', 'vault', KEYS[2])
  end
  return redis.call('hincrby', KEYS[2], ARGV[1], amount))";
inline constexpr const char* kJobScript = R"(
  local job = redis.call('hkeys', KEYS[4])[1]
  if job then redis.call('hdel', KEYS[4], job) redis.call('lpush', KEYS[1], job) end
  job = redis.call('zpopmin', KEYS[3])[1]
  if job then redis.call('hset', KEYS[4], job, 'done') end
  job = redis.call('spop', KEYS[2])
  if job then redis.call('zadd', KEYS[3], ARGV[1], job) end
  job = redis.call('rpop', KEYS[1])
  if job then redis.call('sadd', KEYS[2], job) end)";
// Returns the sum of the accounts, whether one is overdrawn, and the number of jobs and of places.
inline constexpr const char* kAuditScript = R"(
  local tag, sum, overdrawn, jobs, places, seen = ARGV[1], 0, 0, 0, 0, {}
  local balances = redis.call('hvals', KEYS[1])
  for i = 0, tonumber(ARGV[2]) - 1 do table.insert(balances, redis.call('get', tag .. 'account' .. i)) end
  for _, balance in ipairs(balances) do
    sum = sum + balance
    if tonumber(balance) < 0 then overdrawn = 1 end
  end
  for _, place in ipairs({redis.call('lrange', tag .. 'waiting', 0, -1),
      redis.call('lrange', tag .. 'active', 0, -1), redis.call('smembers', tag .. 'checked'),
      redis.call('zrange', tag .. 'delayed', 0, -1), redis.call('hkeys', tag .. 'results')}) do
    for _, job in ipairs(place) do
      places = places + 1
      if not seen[job] then jobs = jobs + 1 end
      seen[job] = true
    end
  end
  return {sum, overdrawn, jobs, places})";

}  // namespace quorate::sim::failover_scripts
