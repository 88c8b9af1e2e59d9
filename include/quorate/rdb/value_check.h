// ValueCheck decides whether a key can hold an RDB value, before any of it is stored. RESTORE uses
// it, and so does the check of a dump that is about to replace all keys. Thread: any.
#pragma once

#include <boost/unordered/unordered_flat_set.hpp>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "quorate/protocol/table/type_ops.h"
#include "quorate/rdb/rdb_ops.h"
#include "quorate/rdb/rdb_value.h"

namespace quorate::redis {

class ValueCheck final : public RdbVisitor {
 public:
  // The maximum length of a consumer group's name.
  static constexpr size_t kGroupBytesMax = UINT16_MAX;
  // Finding duplicates takes as much memory as the names of the elements.
  enum class Duplicates : uint8_t { refused, not_checked };

  ValueCheck(TypeTable types, uint64_t text_bytes_max, Duplicates duplicates)
      : types_(types), text_bytes_max_(text_bytes_max), duplicates_(duplicates) {}

  // Returns the rule that the value breaks, or an empty text.
  std::string_view refusal() const { return refusal_; }
  bool is_empty() const { return parts_ == 0; }
  // The number of fields or members, if duplicates are refused; 0 for a list or stream.
  size_t names() const { return names_.size(); }
  // The size of the largest layer of a Bloom filter, or of the counters of a sketch.
  size_t sketch_bytes() const { return sketch_bytes_; }

  void type(ValueType type) override;
  void string(std::string_view text) override { count(text); }
  void element(std::string_view text) override;
  void member(std::string_view text, double /*score*/) override { name(text); }
  void field(std::string_view text, std::string_view value, uint64_t expiry_ms) override;
  void array_item(uint64_t /*index*/, std::string_view text) override { count(text); }
  void stream_entries(std::vector<StreamEntry>& entries) override { entries.clear(); }
  void stream(StreamValue&& value) override;
  void module(const ModuleValue& value) override;

 private:
  void count(std::string_view text);
  void name(std::string_view text);

  const TypeTable types_;
  const uint64_t text_bytes_max_;
  const Duplicates duplicates_;
  const RdbOps* ops_ = nullptr;
  uint64_t parts_ = 0;
  size_t sketch_bytes_ = 0;
  std::string_view refusal_;
  boost::unordered_flat_set<std::string> names_;
};

}  // namespace quorate::redis
