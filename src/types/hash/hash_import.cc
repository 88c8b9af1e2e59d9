// Reads and compares the hashes of other servers, for --import and --compare.
#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/psync/remote/import_ops.h"
#include "quorate/psync/remote/reply_parts.h"

#include "types/hash/hash_type.h"

namespace quorate::redis {
namespace {

class HashDigest final : public ValueDigest {
 public:
  void field(std::string_view name, std::string_view value, uint64_t expiry_ms) override {
    add_unordered(hash_of(name, hash_of(value, expiry_ms)));
  }
};

std::vector<std::string_view> hash_read_command(std::string_view key) { return {"HGETALL", key}; }

struct PlainField {
  std::string_view name = {}, value = {};
  uint64_t expiry_ms = 0;  // 0 if the field does not expire.
};

CopiedValue hash_of_fields(const std::vector<PlainField>& fields) {
  if (fields.empty()) return {};
  uint64_t first_ms = UINT64_MAX;
  for (const PlainField& field : fields) {
    if (field.expiry_ms != 0) first_ms = std::min(first_ms, field.expiry_ms);
  }
  const bool expiring = first_ms != UINT64_MAX;
  RdbOutput output;
  output.encoding(expiring ? RdbEncoding::hash_expiring : RdbEncoding::hash);
  if (expiring) output.fixed64(first_ms);
  output.length(fields.size());
  for (const PlainField& field : fields) {
    if (expiring) output.length(field.expiry_ms == 0 ? 0 : field.expiry_ms - first_ms + 1);
    output.text(field.name);
    output.text(field.value);
  }
  return value_in(output);
}

// HGETALL omits the expiry of fields, so this asks for it. Servers before Redis 7.4 and Valkey 9
// do not know that command, and their fields never expire.
runtime::Result<CopiedValue> hash_from_reply(const PlainReply& reply) {
  const std::vector<std::string_view> pairs = texts_in(reply.text);
  constexpr size_t kFieldsAtOnce = 10'000;
  constexpr int64_t kNoSuchField = -2;
  const size_t count = pairs.size() / 2;
  std::vector<PlainField> fields;
  for (size_t first = 0; first < count; first += kFieldsAtOnce) {
    const size_t size = std::min(kFieldsAtOnce, count - first);
    const std::string size_text = std::to_string(size);
    std::vector<std::string_view> command{"HPEXPIRETIME", reply.key, "FIELDS", size_text};
    for (size_t i = first; i < first + size; ++i) command.push_back(pairs[2 * i]);
    const auto times = reply.send(command);
    if (!times) return std::unexpected(times.error());
    const std::vector<std::string_view> expiries = elements_in_reply(*times);
    if (expiries.size() != size && !is_unknown_command(*times)) {
      return failed_value("HPEXPIRETIME", *times);
    }
    for (size_t i = 0; i < size; ++i) {
      const int64_t expiry_ms = expiries.empty() ? 0 : integer_in_reply(expiries[i]).value_or(0);
      if (expiry_ms == kNoSuchField) continue;
      fields.push_back({pairs[2 * (first + i)], pairs[2 * (first + i) + 1],
                        static_cast<uint64_t>(std::max<int64_t>(expiry_ms, 0))});
    }
  }
  return hash_of_fields(fields);
}

}  // namespace

constinit const ImportOps kHashImport{
    .digest = digest_with<HashDigest>,
    .read_command = hash_read_command,
    .reply_type = '*',
    .from_reply = hash_from_reply,
};

}  // namespace quorate::redis
