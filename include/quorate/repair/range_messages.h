// These are the messages with which a replica fetches the ranges of a large collection that differ
// from its own, as in Merkle-tree anti-entropy (docs/internals/anti-entropy.md, "Large
// collections").
//
// A request without ranges returns the key's digests and causal context. A request with ranges
// carries the requester's digest of each range. The source responds that a range is equal, that it
// differs, or with its elements.
//
// Thread: any; these are plain values.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/object/range_state.h"
#include "quorate/object/wire.h"
#include "quorate/repair/slot_messages.h"

namespace quorate::repair {

inline constexpr size_t kRequestedRangesMax = 128;

struct RangeRequest {
  struct Range {
    object::ElementRange ids;
    uint64_t digest = 0;
    // Whether the source should send the elements if the range differs. If not, the requester will
    // split the range.
    bool wants_elements = false;

    friend bool operator==(const Range&, const Range&) = default;
    void fields(this auto& self, auto& io) {
      io(self.ids.from, self.ids.until, wire::fixed(self.digest), self.wants_elements);
    }
  };

  KeyName key;
  bool unites = false;  // requests the elements in RangeState::Mode::unite
  std::vector<Range> ranges = {};
  // Requests them in Mode::replace. An absent key then has a response without changes.
  bool replaces = false;

  friend bool operator==(const RangeRequest&, const RangeRequest&) = default;
  void fields(this auto& self, auto& io) {
    wire::KeyName name{object::key_location(self.key.name, self.key.db, self.key.slot),
                       self.key.name};
    uint8_t mode = self.replaces ? 2 : self.unites;
    io(name, wire::up_to(mode, 2), wire::up_to(self.ranges, kRequestedRangesMax));
    if constexpr (wire::Reads<decltype(io)>)
      self = {KeyName::of(name.key(0)), mode == 1, std::move(self.ranges), mode == 2};
  }
};

struct RangeResponse {
  enum class Outcome : uint8_t { equal, differs, sent };

  // This changes when the source restarts or drops a slot. It is 0 if the key is absent or
  // unreadable.
  uint64_t incarnation = 0;
  // The digests of the whole key, if no ranges were requested: of all its versions, and of the
  // value that clients see. The latter is 0 if the key has no value.
  uint64_t versions_digest = 0, shown_digest = 0;
  // The outcomes of the first ranges of the request. The others must be requested again.
  std::vector<Outcome> outcomes = {};
  // If the last of those ranges was sent only in part, this is where its remainder begins.
  std::string sent_until = {};
  // A batch of changes of the kind `range`. It has either the ranges that were sent, or an
  // announcement with the key's causal context and, for a list or stream, the range from its first
  // element to its last.
  std::string_view changes = {};

  void fields(this auto& self, auto& io) {
    io(wire::fixed(self.incarnation), wire::fixed(self.versions_digest),
       wire::fixed(self.shown_digest), self.outcomes, self.sent_until, wire::rest(self.changes));
    io.require(
        std::ranges::all_of(self.outcomes, [](Outcome one) { return one <= Outcome::sent; }));
  }
};

// Returns the keys that a batch of changes only announces, instead of carrying their states.
std::vector<KeyName> announced_keys(std::string_view batch);

}  // namespace quorate::repair
