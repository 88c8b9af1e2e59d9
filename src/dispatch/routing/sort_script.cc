#include "quorate/dispatch/routing/sort_script.h"

#include <algorithm>

#include "quorate/engine/shard_env.h"
#include "quorate/object/counter.h"
#include "quorate/protocol/resp/error_reply.h"
#include "quorate/protocol/table/command_table.h"

namespace quorate::redis {
namespace {

// KEYS: the key to sort and, for STORE, the destination. ARGV: the BY pattern or "", DESC or "",
// ALPHA or "", offset, count, and the GET patterns.
constexpr std::string_view kScript = R"(
local by, order, alpha = ARGV[1], ARGV[2], ARGV[3] ~= ''
local offset, count = ARGV[4], ARGV[5]
local descending = order == 'DESC'
local at_a_time = 1000

-- What a pattern names for each element: values of strings, or a field of hashes.
local function look_up(pattern, elements)
  if pattern == '#' then return elements end
  local values = {}
  local star = string.find(pattern, '*', 1, true)
  if not star then
    for i = 1, #elements do values[i] = false end
    return values
  end
  local before, after, field = string.sub(pattern, 1, star - 1), string.sub(pattern, star + 1), nil
  local arrow = string.find(after, '->', 1, true)
  if arrow and arrow + 1 < #after then
    after, field = string.sub(after, 1, arrow - 1), string.sub(after, arrow + 2)
  end
  for first = 1, #elements, at_a_time do
    local names = {}
    for i = first, math.min(first + at_a_time - 1, #elements) do
      names[#names + 1] = before .. elements[i] .. after
    end
    -- For a hash this only brings all keys together.
    local texts = redis.call('MGET', unpack(names))
    for i = 1, #names do
      local value = texts[i]
      if field then value = redis.pcall('HGET', names[i], field) end
      values[first + i - 1] = type(value) == 'string' and value
    end
  end
  return values
end

local elements
if string.find(by, '*', 1, true) then
  elements = redis.pcall('SORT_RO', KEYS[1], 'BY', 'nosort')
  if elements.err then return elements end
  local weights, places = look_up(by, elements), {}
  for i = 1, #elements do
    places[i] = i
    weights[i] = weights[i] or ''
    if not alpha then weights[i] = weights[i] == '' and 0 or tonumber(weights[i]) end
    if not weights[i] or weights[i] ~= weights[i] then
      return redis.error_reply("ERR One or more scores can't be converted into double")
    end
  end
  table.sort(places, function(a, b)
    local x, y = weights[a], weights[b]
    if x == y and not alpha then x, y = elements[a], elements[b] end
    if x == y then return a < b end
    if descending then return x > y end
    return x < y
  end)
  local sorted = {}
  local from = math.max(tonumber(offset), 0)
  local to = tonumber(count) < 0 and #places or math.min(from + tonumber(count), #places)
  for i = from + 1, to do sorted[#sorted + 1] = elements[places[i]] end
  elements = sorted
else
  local options = {'LIMIT', offset, count}
  if by ~= '' then options[#options + 1] = 'BY'; options[#options + 1] = by end
  if descending then options[#options + 1] = 'DESC' end
  if alpha then options[#options + 1] = 'ALPHA' end
  elements = redis.pcall('SORT_RO', KEYS[1], unpack(options))
  if elements.err then return elements end
end

local result = elements
if ARGV[6] then
  local columns = {}
  for i = 6, #ARGV do columns[#columns + 1] = look_up(ARGV[i], elements) end
  result = {}
  for i = 1, #elements do
    for _, column in ipairs(columns) do result[#result + 1] = column[i] end
  end
end
if not KEYS[2] then return result end
redis.call('DEL', KEYS[2])
for first = 1, #result, at_a_time do
  local values = {}
  for i = first, math.min(first + at_a_time - 1, #result) do
    values[#values + 1] = result[i] or ''
  end
  redis.call('RPUSH', KEYS[2], unpack(values))
end
return #result
)";

// Whether all keys that the pattern names are in the slot of `key`, because of their {hash tag}.
bool stays_in(std::string_view pattern, const object::Key& key) {
  const size_t open = std::min(pattern.find('{'), pattern.size());
  const size_t close = std::min(pattern.find('}', open), pattern.size());
  const std::string_view tag = pattern.substr(open, close - open);
  return tag.size() > 1 && !tag.contains('*') &&
         object::Key::of(pattern, key.db, 0).slot == key.slot;
}

}  // namespace

SortScript::SortScript(const Request& sort, const ShardEnv& env) : request_(sort) {
  // Every database other than 0 is a single slot, so its keys are always together.
  if (!is_sort(*sort.spec) || sort.db != 0 || sort.keys.empty()) [[likely]]
    return;
  if (env.shards() == 1 && !env.clustered() && !env.placement().is_changing()) return;
  const Args args = sort.args;
  std::string_view by, order, alpha, offset = "0", count = "-1";
  std::vector<std::string_view> get;
  bool stores = false, names_keys = false;
  for (size_t at = 2; at < args.size(); ++at) {
    const size_t left = args.size() - at - 1;
    const bool is_by = same_name(args[at], "BY");
    if (same_name(args[at], "ASC") || same_name(args[at], "DESC")) {
      order = same_name(args[at], "DESC") ? "DESC" : "";
    } else if (same_name(args[at], "ALPHA")) {
      alpha = args[at];
    } else if (same_name(args[at], "LIMIT") && left >= 2) {
      offset = args[++at];
      count = args[++at];
      if (!object::parse_integer(offset) || !object::parse_integer(count)) return;
    } else if (same_name(args[at], "STORE") && left >= 1) {
      stores = true;
      ++at;
    } else if ((is_by || same_name(args[at], "GET")) && left >= 1) {
      const std::string_view pattern = args[++at];
      names_keys = names_keys || (pattern.contains('*') && !stays_in(pattern, sort.keys[0]));
      if (is_by) {
        by = pattern;
      } else {
        get.push_back(pattern);
      }
    } else {
      return;
    }
  }
  if (!names_keys || stores != (sort.keys.size() == 2)) return;
  args_ = {stores ? "eval" : "eval_ro", kScript, stores ? "2" : "1"};
  for (const object::Key& key : sort.keys) args_.push_back(key.name);
  args_.insert(args_.end(), {by, order, alpha, offset, count});
  args_.insert(args_.end(), get.begin(), get.end());
  request_.spec = env.commands().find(args_);
  request_.args = args_;
  request_.restricted_as = 0;  // a user who may use patterns may read all keys
}

}  // namespace quorate::redis
