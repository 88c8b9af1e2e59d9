#include "quorate/rdb/value_check.h"

#include <algorithm>
#include <variant>

namespace quorate::redis {

void ValueCheck::type(ValueType type) {
  ops_ = &types_.find([type](const TypeOps& of) { return of.rdb.value_type == type; })->rdb;
}

void ValueCheck::element(std::string_view text) {
  if (ops_->unique_elements) return name(text);
  count(text);
}

void ValueCheck::field(std::string_view text, std::string_view value, uint64_t /*expiry_ms*/) {
  name(text);
  count(value);
}

void ValueCheck::stream(StreamValue&& value) {
  ++parts_;
  for (const StreamGroup& group : value.groups) {
    if (group.name.size() > kGroupBytesMax)
      refusal_ = "the name of a consumer group must have at most 65535 bytes";
  }
}

void ValueCheck::module(const ModuleValue& value) {
  ++parts_;
  refusal_ = ops_->module_refusal(value);
  if (value.type == ValueType::json) return;
  for (const ModuleValue::Field& field : value.fields) {
    if (const auto* const bytes = std::get_if<std::string>(&field))
      sketch_bytes_ = std::max(sketch_bytes_, bytes->size());
  }
}

void ValueCheck::count(std::string_view text) {
  ++parts_;
  if (text.size() > text_bytes_max_) refusal_ = "no element may exceed proto-max-bulk-len";
}

void ValueCheck::name(std::string_view text) {
  count(text);
  if (duplicates_ == Duplicates::refused && refusal_.empty() && !names_.emplace(text).second)
    refusal_ = "no element may occur twice";
}

}  // namespace quorate::redis
