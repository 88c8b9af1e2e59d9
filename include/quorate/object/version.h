// A Version is one value of one element of an object, with its dot and HLC
// (docs/internals/merging.md).
//
// A version is immutable. Its dot identifies it on all nodes forever, so two versions with the same
// dot are the same version. Thread: values; payloads are shared (blob.h).
#pragma once

#include <cstdint>

#include "quorate/object/blob.h"
#include "quorate/object/dot.h"
#include "quorate/object/hlc.h"

namespace quorate::object {

enum class Kind : uint8_t {
  raw,          // payload: the client's bytes
  counter,      // payload: the total of all increments by the dot's actor (baseline.h)
  hyperloglog,  // payload: Redis's HYLL string
  reset,        // no payload; a deletion whose baseline records the totals that it erased
};

struct Version {
  Dot dot{};
  Hlc hlc = 0;
  uint64_t expiry_ms = 0;  // absolute, 0 = none
  BlobRef payload{};
  BlobRef baseline{};  // the counter totals this version accounts for (baseline.h); empty for most
  Kind kind = Kind::raw;
  // An *amendment* edits another version of its element, the original, without superseding it. It
  // hides the original, and is dropped when that is removed. An amendment of a value that consists
  // only of increments names itself. Other versions have Dot{} here.
  Dot original{};

  [[nodiscard]] bool is_amendment() const { return original.n != 0; }

  friend bool operator==(const Version&, const Version&) = default;
};

}  // namespace quorate::object
