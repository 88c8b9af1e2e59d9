// Converts between sorted sets and RDB values.
#include <cstdint>
#include <fmt/format.h>
#include <span>
#include <string>
#include <string_view>

#include "quorate/object/score.h"
#include "quorate/rdb/rdb_ops.h"
#include "quorate/types/zset/sorted_set_ref.h"

#include "types/zset/sorted_set_type.h"

namespace quorate::redis {
namespace {

using coordinator::KeyRef;
using coordinator::KeySpace;

void write_score(RdbOutput& output, double score, RdbEncoding encoding) {
  if (encoding == RdbEncoding::sorted_set) return output.binary_double(score);
  const std::string text = fmt::to_string(score);
  output.byte(static_cast<uint8_t>(text.size()));
  output.raw(text);
}

void write_sorted_set_value(RdbOutput& output, KeySpace& space, const KeyRef& key,
                            RdbEncoding encoding) {
  const SortedSetRef set(space, key);
  output.length(set.size());
  set.visit([&](std::string_view member, std::string_view score, uint64_t) {
    output.text(member);
    write_score(output, object::score_of(score), encoding);
    return true;
  });
}

uint64_t write_sorted_set_piece(RdbOutput& output, std::span<const DumpedElement> members,
                                RdbEncoding encoding) {
  for (const DumpedElement& member : members) {
    output.text(member.name);
    write_score(output, object::score_of(member.value), encoding);
  }
  return members.size();
}

// Adds the value that it visits to a key.
class SortedSetFiller final : public RdbVisitor {
 public:
  SortedSetFiller(KeySpace& space, const KeyRef& key) : sorted_set_(space, key) {}
  void member(std::string_view text, double score) override { sorted_set_.set(text, score); }

 private:
  SortedSetRef sorted_set_;
};

}  // namespace

constinit const RdbOps kSortedSetRdb{
    .value_type = ValueType::sorted_set,
    .unique_elements = true,
    .module_refusal = refuse_module_value,
    .encoding = fixed_encoding<RdbEncoding::sorted_set>,
    .encoding_of_pieces = fixed_encoding<RdbEncoding::sorted_set>,
    .rdb9_encoding = RdbEncoding::sorted_set,
    .write = write_sorted_set_value,
    .write_piece = write_sorted_set_piece,
    .write_tail = write_no_tail,
    .read = read_with<SortedSetFiller>,
};

}  // namespace quorate::redis
