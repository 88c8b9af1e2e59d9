// Arbitrary bytes as arguments of every function that a script can call.
//
//   input = script u8, arguments (lua_arguments.h)
//
// Nothing may crash, and no script may find that a library reads back something else than it wrote:
// then it returns true. Only sizes are compared, since tables of Lua have no order. Patterns must
// match as Lua's own matcher has it.
#include <array>
#include <cstddef>
#include <cstdint>
#include <cstdlib>
#include <spdlog/spdlog.h>
#include <string>
#include <vector>

#include "fuzz/leak_check.h"
#include "fuzz/lua_arguments.h"
#include "redis/lua_rig.h"

namespace lua_libraries_fuzzer {
namespace {

using namespace quorate::redis;

constexpr std::array<const char*, 4> kScripts = {
    // A JSON text.
    "local once = cjson.encode(cjson.decode(ARGV[1])) "
    "return #cjson.encode(cjson.decode(once)) ~= #once",
    // Values in the MessagePack format. The first packing leaves out what is nested too deeply.
    "cmsgpack.unpack_limit(ARGV[1], 2, tonumber(ARGV[2])) "
    "local once = cmsgpack.pack(cmsgpack.unpack(cmsgpack.pack(cmsgpack.unpack(ARGV[1])))) "
    "return #cmsgpack.pack(cmsgpack.unpack(once)) ~= #once",
    // A format of struct, and bytes in it.
    "local _, size = pcall(struct.size, ARGV[1]) "
    "local values = {struct.unpack(ARGV[1], ARGV[2], tonumber(ARGV[3]))} "
    "local behind = table.remove(values) "
    "local packed = struct.pack(ARGV[1], unpack(values)) "
    "if ARGV[3] or ARGV[1]:find('c') then return false end "
    "return #packed ~= behind - 1 or type(size) == 'number' and size ~= #packed",
    // Calls of any functions, by the bytes of the first argument: a function, how many values it
    // gets, and which. Results become values, and functions among them can be called.
    R"lua(local functions, values, program, at = all_functions(), extreme_values(), ARGV[1], 0
      for i = 2, #ARGV do values[#values + 1] = tonumber(ARGV[i]) or ARGV[i] end
      local function byte() at = at + 1 return program:byte(at) or 0 end
      while at < #program do
        local called, count, arguments = functions[byte() % #functions + 1], byte() % 6, {}
        for i = 1, count do arguments[i] = values[#values - byte() % (#values + 1)] end
        local results = {pcall(called.call, unpack(arguments, 1, count))}
        for i = 2, 4 do
          values[#values + 1] = results[i]
          if type(results[i]) == 'function' then functions[#functions + 1] = {call = results[i]} end
        end
      end)lua",
};

// Lua's own matcher cannot be interrupted, so it gets only what is too short to take long.
void compare_patterns(LuaRig& rig, std::vector<std::string> arguments) {
  constexpr size_t kBytesMax = 16;
  arguments.resize(3);
  for (std::string& argument : arguments) argument = argument.substr(0, kBytesMax);
  const std::string ours = rig.run(kPatternResults, arguments);
  if (!rig.was_killed() && ours != run_in_stock_lua(kPatternResults, arguments)) std::abort();
}

}  // namespace

int test_one_input(const uint8_t* data, size_t size) {
  // What Lua keeps looks like a leak, because LeakSanitizer does not see Lua's own memory.
  quorate::fuzz::turn_off_leak_check();
  if (size == 0) return 0;
  spdlog::set_level(spdlog::level::off);
  LuaRig rig;  // a new one, since scripts can change cjson's settings
  rig.kill_after(1000);
  const std::vector<std::string> arguments = lua_arguments({data + 1, size - 1});
  const size_t script = data[0] % (kScripts.size() + 1);
  if (script == kScripts.size()) {
    compare_patterns(rig, arguments);
  } else if (rig.run(std::string(kLuaExplorers) + kScripts[script], arguments) == "true") {
    std::abort();
  }
  return 0;
}

}  // namespace lua_libraries_fuzzer
