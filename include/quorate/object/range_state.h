// RangeState: the elements that a replica has in one range of a collection, with its causal
// context. A large collection is transferred as a sequence of these (docs/internals/merging.md,
// "Ranges").
//
// All nodes keep elements in the same order (storage/value/element_ranges.h). A bound is a byte
// string that names a point in this order. Thread: values. Errors: decoding refuses whatever
// encoding would not have written.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "quorate/object/object.h"
#include "quorate/runtime/error.h"

namespace quorate::object {

struct ElementRange {
  std::string from;   // included; empty: the beginning
  std::string until;  // excluded; empty: the end

  static ElementRange none() { return {std::string(1, '\0'), std::string(1, '\0')}; }
  [[nodiscard]] bool is_all() const { return from.empty() && until.empty(); }
  [[nodiscard]] bool ends_after(std::string_view bound) const {
    return until.empty() || bound < until;
  }

  friend bool operator==(const ElementRange&, const ElementRange&) = default;
};

struct RangeState {
  enum class Mode : uint8_t {
    announce,  // carries nothing: the receiver is to request the ranges that differ
    merge,     // the range is merged, and the context is used for that alone
    remember,  // likewise, and afterwards the whole key has seen the context
    unite,     // as object::unite(), for a replica whose disk has lost something
  };

  Mode mode = Mode::announce;
  ElementRange range = {};
  Object object = {};  // `seen` need not cover the versions

  void encode(std::string& out) const;
  static runtime::Result<RangeState> decode(std::string_view bytes);
};

}  // namespace quorate::object
