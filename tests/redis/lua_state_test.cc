// The sandbox: no argument, size or depth ends the process, exceeds the heap's limit, or keeps a
// script from being killed.
#include "quorate/scripts/lua_state.h"

#include <array>
#include <gtest/gtest.h>
#include <random>
#include <string>
#include <vector>

#include "quorate/scripts/lua_values.h"

#include "redis/lua_rig.h"

namespace quorate::redis {
namespace {

class LuaSandbox : public testing::Test {
 protected:
  void expect(const std::string& script, const std::string& part) {
    const std::string result = rig_.run(script);
    EXPECT_TRUE(result.contains(part)) << script << "\ngave: " << result.substr(0, 200);
  }

  LuaRig rig_;
};

TEST_F(LuaSandbox, EveryFunctionSurvivesExtremeArguments) {
  const std::string script = std::string(kLuaExplorers) + R"lua(
    local functions, count = all_functions(), #extreme_values()
    for _, called in ipairs(functions) do
      for a = 1, count do for b = 1, count + 1 do
        local values = extreme_values()
        pcall(called.call, values[a])
        pcall(called.call, values[a], values[b])
        for c = 1, count do pcall(called.call, values[a], values[b], values[c]) end
      end end
    end
    return #functions > 110)lua";
  EXPECT_EQ(rig_.run(script), "true");
}

TEST_F(LuaSandbox, TakesTheLowestAndHighestIntegers) {
  EXPECT_EQ(rig_.run("return bit.tohex(255, -2^31) .. bit.tohex(255, 2^31) .. bit.tohex(255, 2)"),
            "000000FF000000FFff");
  expect("return unpack({1, 2}, -2^31, 2)", "too many results to unpack");
  expect("return unpack({1, 2}, 0, 2^31 - 1)", "too many results to unpack");
  EXPECT_EQ(rig_.run("return unpack({[-2^31] = 'a'}, -2^31, -2^31)"), "a");
  EXPECT_EQ(rig_.run("return select('#', unpack({}, 2^31 - 2, 2^31 - 1))"), "2");
  EXPECT_EQ(rig_.run("return #string.rep('', 2^31 - 1) .. string.rep('ab', 3)"), "0ababab");
  expect("table.insert({}, -2^31, 1)", "too many absent elements");
}

TEST_F(LuaSandbox, RefusesToWalkThroughAbsentElements) {
  std::string sparse = "local t = {1, 2, 3, 4";
  for (int i = 0; i < 28; ++i) sparse += ", [" + std::to_string(5 << i) + "] = 1";
  sparse += "} ";
  ASSERT_EQ(rig_.run(sparse + "return #t > 2^29"), "true");
  for (const char* const call :
       {"insert(t, 1, 1)", "remove(t, 1)", "foreachi(t, math.randomseed)", "sort(t, rawequal)"}) {
    expect(sparse + "table." + call, "too many absent elements");
  }
}

TEST_F(LuaSandbox, LimitsRecursionInC) {
  for (const char* const item : {"a?", "a*", "a-", "a+"}) {
    EXPECT_EQ(
        rig_.run("return string.rep('ab', 100000):match((ARGV[1] .. 'b'):rep(100000))", {item}),
        "ERR user_script:1: pattern too complex");
  }
  EXPECT_EQ(rig_.run("return #string.rep('a', 1000):match(string.rep('a?', 1000))"), "1000");
  expect("return select(2, loadstring('return ' .. ('('):rep(100000)))", "too many syntax levels");
  expect("cjson.decode_max_depth(1e6) cjson.decode(('['):rep(100000))", "too many nested");
  expect("cmsgpack.unpack(('\\145'):rep(100000))", "too many tables within tables");
  expect("local t = {} for i = 1, 5000 do t = {t} end cjson.encode(t)", "excessive nesting");
  // The deepest of each kind, below as many frames with large buffers as Lua allows.
  expect(R"lua(
    local function dive()
      pcall(string.match, ('a'):rep(3000), ('a?'):rep(3000))
      pcall(cjson.decode, ('['):rep(10000))
      pcall(cmsgpack.unpack, ('\145'):rep(2000))
    end
    local function nest(depth)
      if depth > 190 then dive() end
      return (('a'):gsub('.', function() return nest(depth + 1) end))
    end
    nest(1))lua",
         "C stack overflow");
}

TEST_F(LuaSandbox, MatchesPatternsAsStockLuaDoes) {
  const std::vector<std::string> items = {
      "a",      "b",      "a",    ".",  "%a",   "%D",   "%s",  "%z",     "%.",     "%",
      "*",      "*",      "+",    "-",  "?",    "(",    ")",   "(a)",    "(.-)",   "()",
      "%1",     "%2",     "%0",   "^",  "$",    "[",    "]",   "[^",     "[a-b]",  "[^a]",
      "[]%d-]", "[%a%]]", "%b()", "%b", "%baa", "%f",   "1",   "%f[%w]", "%f[^a]", "%W",
      "%p",     "%U",     "%x",   "%c", "%l",   "\xe9", {'\0'}};
  const std::string letters("aaabb(()) 1-].A^\xe9\0", 18);
  const std::array<std::string, 5> replacements = {"", "<%0>", "%1%%", "%2", "%x%"};
  std::mt19937 random(1);
  for (size_t i = 0; i < 4000; ++i) {
    std::string subject, pattern;
    for (size_t n = random() % 10; n > 0; --n) subject += letters[random() % letters.size()];
    for (size_t n = random() % 6; n > 0; --n) pattern += items[random() % items.size()];
    const std::vector<std::string> argv = {subject, pattern, replacements[i % replacements.size()]};
    ASSERT_EQ(rig_.run(kPatternResults, argv), run_in_stock_lua(kPatternResults, argv))
        << subject << " with " << pattern;
  }
}

TEST_F(LuaSandbox, CanBeKilledWithinOneCall) {
  rig_.kill_after(20);
  for (const char* const script : {
           "string.find(('a'):rep(40), ('a*'):rep(40) .. 'b')",
           "while true do pcall(string.gsub, ('('):rep(1e6), '%b()', '') end",
           "xpcall(('a'):rep(1e6):gmatch('.-b'), function() while true do end end)\nreturn 1",
           "table.sort(cjson.decode('[' .. ('1,'):rep(50000) .. '1]'))",
           "local t = {} for i = 1, 15 do t = {t, t, t, t} end cmsgpack.pack(t)",
           "local function f(n) for i = 1, n do coroutine.wrap(f)(n - 1) end end f(20)",
       }) {
    EXPECT_EQ(rig_.run(script), "killed") << script;
  }
}

TEST_F(LuaSandbox, RunsNoReaderWhileItParses) {
  EXPECT_EQ(rig_.run(R"lua(
    local pieces, calls = {'return ', '1 + ', 2}, 0
    local sum = load(function() collectgarbage() calls = calls + 1 return pieces[calls] end)()
    load(function() calls = calls + 1 end)
    return sum .. ' ' .. calls)lua"),
            "3 5");
  expect("return select(2, load(function() return {} end))", "must return a string");
  expect("return select(2, load(function() error('inside') end))", "inside");
  expect("return select(2, loadstring(string.dump(function() end)))", "unexpected symbol");
  EXPECT_EQ(rig_.run(std::string(kCodeBytesMax + 1, ' ')), "the code is longer than 128 MiB");
}

TEST_F(LuaSandbox, LeavesNothingForOtherScripts) {
  for (const char* const table : {"_G", "redis", "string", "getmetatable('')"}) {
    expect(std::string("table.insert(") + table + ", 1)", "Attempt to modify a readonly table");
  }
  for (const char* const name : {"getfenv", "setfenv", "newproxy", "debug"}) {
    expect(std::string("return ") + name, "nonexistent global variable");
  }
  expect("getmetatable('').__index = {}", "Attempt to modify a readonly table");
  expect("setmetatable(cjson.null, {})", "table expected");
  rig_.run("collectgarbage('setpause', 1e6) collectgarbage() collectgarbage('stop')");
  EXPECT_EQ(rig_.run("for i = 1, 50000 do local t = {} end return gcinfo() < 1000"), "true");
}

TEST_F(LuaSandbox, EndsAScriptAtTheMemoryLimit) {
  const std::string many = "local s, t = ('a'):rep(1e5), {} for i = 1, 1000 do t[i] = s end ";
  for (const char* const script : {
           "while true do s = s .. s end",
           "while true do t = {t} end",
           "while true do ARGV[#ARGV + 1] = {} end",
           "s:rep(1000)",
           "s:gsub('.', s)",
           "table.concat(t)",
           "cjson.encode(t)",
           "cjson.decode('[' .. ('[],'):rep(1e6) .. '1]')",
           "cmsgpack.pack(t)",
           "cmsgpack.unpack('\\221\\0\\16\\0\\0' .. ('\\144'):rep(2^20))",
           "struct.pack(('s'):rep(1000), unpack(t))",
           "redis.log(redis.LOG_DEBUG, unpack(t))",
           "return select(2, load(function() return s end))",
           ("while true do ARGV[#ARGV + 1] = coroutine.wrap(function() coroutine.yield() end) "
            "ARGV[#ARGV](unpack(t)) end"),
       }) {
    expect(many + script, "not enough memory");
    EXPECT_LT(rig_.state().heap().bytes(), LuaRig::kHeapBytes / 2) << script;
    EXPECT_EQ(rig_.run("return #('a'):rep(4e6)"), "4000000") << script;
  }
}

// Lua grows the stack of a coroutine, and makes some messages, where nothing catches errors.
TEST_F(LuaSandbox, ResumesCoroutinesWithAFullHeap) {
  expect(R"lua(
    local many, all = {}, {}
    for i = 1, 5000 do many[i] = i end
    for i = 1, 20 do all[i] = coroutine.create(function() end) end
    local function fill() while true do ARGV.list = {ARGV.list} end end
    local function resume(...)
      pcall(fill)
      for i = 1, #all do coroutine.resume(all[i], ...) end
    end
    resume(unpack(many)))lua",
         "not enough memory");
}

TEST_F(LuaSandbox, CountsNoGarbageAgainstTheLimit) {
  EXPECT_EQ(rig_.run(R"lua(
    local live, text = {}, ('a'):rep(500000)
    for i = 1, 100000 do live[i] = {} end
    for i = 1, 200 do text = text .. i end
    return #live)lua"),
            "100000");
}

TEST_F(LuaSandbox, BoundsRepliesThatRepeatTables) {
  for (const char* const script :
       {"local t = {} t[1], t[2] = t, t return t", "local t = {} t.map = {a = t, b = t} return t",
        "local t = {} t.set = {[t] = 1, [{t}] = 1} return t"}) {
    OutputBuffer buffer;
    ReplyWriter reply(buffer, 3);
    bool written = true;
    rig_.run(script, {},
             [&](lua_State* lua) { written = write_result(lua, reply, true, 1 << 20); });
    EXPECT_FALSE(written) << script;
    EXPECT_TRUE(buffer.empty());
  }
}

}  // namespace
}  // namespace quorate::redis
