#include "tools/import/remote_values.h"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "quorate/psync/remote/reply_parts.h"
#include "quorate/rdb/dump_payload.h"
#include "quorate/rdb/rdb_module.h"
#include "quorate/rdb/rdb_ops.h"
#include "quorate/rdb/rdb_reader.h"

namespace quorate::redis {
namespace {

// Whether Quorate knows the version and the encoding.
bool is_readable(std::string_view payload) {
  const auto opened = open_payload(payload);
  if (!opened) return false;
  RdbInput input(opened->value);
  return type_of(encoding_in(opened->dialect, input.byte()), input).has_value();
}

// Returns the reason if the payload has a known module type in an unknown version.
std::string unknown_version_in(std::string_view payload) {
  const auto opened = open_payload(payload);
  if (!opened) return {};
  RdbInput input(opened->value);
  const bool is_module = RdbEncoding{input.byte()} == RdbEncoding::module;
  return is_module ? peek_unknown_module_version(input) : std::string();
}

// Reads a value with the commands of its type. The result lacks the key's expiry.
runtime::Result<CopiedValue> read_plainly(const TypeTable& types, const SendCommand& send,
                                          std::string_view key) {
  const std::string_view type_command[] = {"TYPE", key};
  const auto type_reply = send(type_command);
  if (!type_reply) return std::unexpected(type_reply.error());
  const std::string_view name = text_in_reply(*type_reply);
  if (name.empty()) return failed_value("TYPE", *type_reply);
  if (name == "none") return CopiedValue{};
  const TypeOps* const type = types.find([&](const TypeOps& each) { return each.name == name; });
  if (type == nullptr) return CopiedValue{.error = "the type " + std::string(name) + " is unknown"};
  const std::vector<std::string_view> command = type->import.read_command(key);
  const auto reply = send(command);
  if (!reply) return std::unexpected(reply.error());
  if (reply->starts_with("-ERR no such key")) return CopiedValue{};
  if (!reply->starts_with(type->import.reply_type)) return failed_value(command[0], *reply);
  return type->import.from_reply({key, *reply, send});
}

}  // namespace

std::optional<uint64_t> digest_of_payload(const TypeTable& types, std::string_view payload) {
  const auto opened = open_payload(payload);
  if (!opened) return std::nullopt;
  RdbInput input(opened->value);
  const RdbEncoding encoding = encoding_in(opened->dialect, input.byte());
  const TypeOps* const type = type_with_encoding(types, encoding, input);
  if (type == nullptr) return std::nullopt;
  const uint64_t digest = type->import.digest(input, encoding);
  if (!input.ok()) return std::nullopt;
  return std::max<uint64_t>(digest, 1);
}

bool is_same_expiry(uint64_t one_ms, uint64_t other_ms) {
  if (one_ms == 0 || other_ms == 0) return one_ms == other_ms;
  return std::max(one_ms, other_ms) - std::min(one_ms, other_ms) <= kExpiryToleranceMs;
}

runtime::Result<std::vector<CopiedValue>> read_values(const TypeTable& types, Worker& worker,
                                                      RemoteServer& server, unsigned db,
                                                      const std::vector<std::string>& keys) {
  constexpr int64_t kNoSuchKey = -2;
  CommandPipeline pipeline;
  for (const std::string& key : keys) {
    pipeline.add({"DUMP", key});
    pipeline.add({"PTTL", key});
  }
  const auto replies = server.execute(worker, db, pipeline);
  if (!replies) return std::unexpected(replies.error());
  const uint64_t now_ms = worker.loop().clock().monotonic_us() / 1000;
  const SendCommand send = [&](std::span<const std::string_view> command) {
    return server.call(worker, db, command);
  };
  std::vector<CopiedValue> values(keys.size());
  for (size_t i = 0; i < keys.size(); ++i) {
    const std::string_view dump = (*replies)->each[2 * i], ttl = (*replies)->each[2 * i + 1];
    const std::optional<int64_t> ttl_ms = integer_in_reply(ttl);
    CopiedValue& value = values[i];
    if (!ttl_ms) value.error = failure_of("PTTL", ttl);
    if (!ttl_ms || *ttl_ms == kNoSuchKey || dump == "$-1\r\n") continue;
    if (is_readable(text_in_reply(dump))) {
      value.payload = text_in_reply(dump);
    } else {
      auto plain = read_plainly(types, send, keys[i]);
      if (!plain) return std::unexpected(plain.error());
      value = *std::move(plain);
      std::string unknown = value.error.empty() ? "" : unknown_version_in(text_in_reply(dump));
      if (!unknown.empty()) value.error = std::move(unknown);
    }
    if (*ttl_ms >= 0 && !value.payload.empty()) {
      value.expiry_ms = now_ms + std::max<uint64_t>(static_cast<uint64_t>(*ttl_ms), 1);
    }
  }
  return values;
}

}  // namespace quorate::redis
