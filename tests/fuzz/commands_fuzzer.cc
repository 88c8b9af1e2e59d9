// Arbitrary bytes as what a client sends to a shard: any commands that scripts could call, too,
// inline or not.
//
// Payloads of RESTORE get the checksum that no fuzzer would ever find, and DEBUG starts the shard
// anew. Nothing may crash, each command gets one whole reply, and streams are the same after DUMP
// and RESTORE, and when they were read from disk.
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/protocol/resp/request_parser.h"
#include "quorate/rdb/dump_payload.h"

#include "fuzz/empty_shard.h"

namespace commands_fuzzer {
namespace {

using namespace quorate::redis;

constexpr size_t kCommandsMax = 64;
constexpr size_t kPayload = 3;  // of the words of RESTORE

void run(CommandHarness& harness, const CommandSpec& spec, Args args) {
  Words words(args.begin(), args.end());
  if (spec.name == "restore" && words.size() > kPayload) {
    words[kPayload] = seal_payload(std::move(words[kPayload]));
  }
  const auto connection = harness.connect();
  const bool answered = !connection->run(words).empty();
  require(answered || spec.has(command_flag::kBlocking));
  require(connection->received().empty());
  connection->close();
}

// The text of a bulk reply.
std::string text_of(const std::string& reply) {
  const size_t begin = reply.find('\n') + 1;
  return reply.substr(begin, reply.size() - begin - 2);
}

void check_stream(CommandHarness& harness, const std::string& key, bool restarts) {
  if (harness.run({"TYPE", key}) != "+stream\r\n") return;
  const std::string payload = harness.run({"DUMP", key});
  require(harness.run({"RESTORE", "copy", "0", text_of(payload), "REPLACE"}) == "+OK\r\n");
  require(harness.run({"DUMP", "copy"}) == payload);
  if (!restarts) return;
  const Words describe = {"XINFO", "STREAM", key, "FULL", "COUNT", "0"};
  const std::string description = harness.run(describe);
  harness.restart();
  require(harness.run(describe) == description);
}

}  // namespace

int test_one_input(const uint8_t* data, size_t size) {
  std::string_view input(reinterpret_cast<const char*>(data), size);
  CommandHarness& harness = empty_shard();
  RequestParser parser;
  bool restarts = false;
  for (size_t i = 0; i < kCommandsMax; ++i) {
    if (parser.parse(input) != ParseStatus::complete) break;
    const CommandSpec* const spec =
        parser.args().empty() ? nullptr : harness.commands().find(parser.args());
    if (spec != nullptr && !spec->has(command_flag::kNoScript)) {
      run(harness, *spec, parser.args());
    } else if (spec != nullptr && spec->name == "debug" && !restarts) {
      harness.restart();
      restarts = true;
    }
    input.remove_prefix(parser.consumed());
  }
  check_stream(harness, "s", restarts);
  return 0;
}

}  // namespace commands_fuzzer
