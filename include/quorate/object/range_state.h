// A RangeState contains the elements that a replica has in one range of a collection, and the key's
// causal context. A large collection is transferred as a sequence of these
// (docs/internals/merging.md, "Ranges").
//
// All nodes keep elements in the same order (storage/value/element_ranges.h). A bound is a byte
// string that names a point in this order. Thread: values. Errors: decoding rejects anything that
// encoding cannot produce.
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
    announce,  // no data; the receiver should request the ranges that differ
    merge,     // merge the range, and use the context only for that merge
    remember,  // merge the range, then add the context to that of the whole key
    unite,     // use object::unite(), for a replica that has lost data on disk
    replace,   // take exactly these elements, whatever this replica has seen
  };

  Mode mode = Mode::announce;
  ElementRange range = {};
  Object object = {};  // `seen` need not cover the versions

  void encode(std::string& out) const;
  static runtime::Result<RangeState> decode(std::string_view bytes);
};

}  // namespace quorate::object
