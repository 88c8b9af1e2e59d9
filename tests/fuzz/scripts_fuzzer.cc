// Arbitrary bytes as what scripts get, call and return: words of redis.pcall, and any values.
//
//   input = script u8, protocol u8, arguments (lua_arguments.h)
//
// Nothing may crash, and each script gets one whole reply.
#include <array>
#include <cstddef>
#include <cstdint>
#include <string>
#include <utility>

#include "fuzz/empty_shard.h"
#include "fuzz/lua_arguments.h"

namespace scripts_fuzzer {
namespace {

using namespace quorate::redis;

const std::array<std::string, 3> kScripts = {
    // Any value as a reply.
    "redis.setresp(#ARGV[1] % 2 + 2) return cmsgpack.unpack(ARGV[1])",
    // A command, whose reply becomes a value and a reply again.
    "redis.setresp(#ARGV % 2 + 2) return redis.pcall(unpack(ARGV))",
    // A command whose words are any values.
    "return {redis.pcall(cmsgpack.unpack(ARGV[1])), redis.sha1hex(cmsgpack.unpack(ARGV[1]))}",
};

}  // namespace

int test_one_input(const uint8_t* data, size_t size) {
  constexpr size_t kHead = 2;
  if (size < kHead) return 0;
  CommandHarness& harness = empty_shard();
  Words words = {"EVAL", kScripts[data[0] % kScripts.size()], "0"};
  for (std::string& argument : lua_arguments({data + kHead, size - kHead})) {
    words.push_back(std::move(argument));
  }
  require(!harness.run({"HELLO", data[1] % 2 == 0 ? "2" : "3"}).empty());
  const std::string reply = harness.run(words);
  require(!reply.empty() && harness.connection().received().empty());
  return 0;
}

}  // namespace scripts_fuzzer
