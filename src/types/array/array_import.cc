// Reads and compares the arrays of other servers, for --import and --compare.
#include <array>
#include <charconv>
#include <cstdint>
#include <expected>
#include <string_view>
#include <vector>

#include "quorate/psync/remote/import_ops.h"
#include "quorate/psync/remote/reply_parts.h"
#include "quorate/rdb/rdb_array.h"

#include "types/array/array_type.h"

namespace quorate::redis {
namespace {

class ArrayDigest final : public ValueDigest {
 public:
  void array_cursor(uint64_t cursor) override { add_ordered(cursor); }
  void array_item(uint64_t index, std::string_view text) override {
    add_unordered(hash_of(text, index));
  }
};

std::vector<std::string_view> array_read_command(std::string_view key) {
  return {"ARSCAN", key, "0", "18446744073709551614"};
}

// An index beyond the signed range is a bulk string. ARNEXT is null when no index is left.
uint64_t array_index_in_reply(std::string_view reply) {
  if (const auto number = integer_in_reply(reply)) return static_cast<uint64_t>(*number);
  const std::string_view digits = text_in_reply(reply);
  uint64_t index = kArrayIndexMax + 1;
  std::from_chars(digits.data(), digits.data() + digits.size(), index);
  return index;
}

runtime::Result<CopiedValue> array_from_reply(const PlainReply& reply) {
  const std::vector<std::string_view> items = elements_in_reply(reply.text);
  if (items.empty()) return CopiedValue{};
  const auto cursor = reply.send(std::array<std::string_view, 2>{"ARNEXT", reply.key});
  if (!cursor) return std::unexpected(cursor.error());
  if (cursor->starts_with('-')) return failed_value("ARNEXT", *cursor);
  RdbOutput output;
  output.encoding(RdbEncoding::array);
  output.length(items.size());
  write_array_cursor(output, array_index_in_reply(*cursor));
  for (const std::string_view item : items) {
    const std::vector<std::string_view> parts = elements_in_reply(item);
    if (parts.size() != 2) return failed_value("ARSCAN", item);
    write_array_item(output, array_index_in_reply(parts[0]), text_in_reply(parts[1]));
  }
  return value_in(output);
}

}  // namespace

constinit const ImportOps kArrayImport{
    .digest = digest_with<ArrayDigest>,
    .read_command = array_read_command,
    .reply_type = '*',
    .from_reply = array_from_reply,
};

}  // namespace quorate::redis
