// These are the messages with which a replica fetches the ranges of a large collection that differ
// from its own, as in Merkle-tree anti-entropy (docs/internals/anti-entropy.md, "Large
// collections").
//
// A request without ranges returns the key's digests and causal context. A request with ranges
// carries the requester's digest of each range. The source responds that a range is equal, that it
// differs, or with its elements. A message is decoded completely or rejected.
//
// Thread: any; these are plain values.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/object/range_state.h"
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
  };

  KeyName key;
  bool unites = false;  // requests the elements in RangeState::Mode::unite
  std::vector<Range> ranges = {};
  // Requests them in Mode::replace. An absent key then has a response without changes.
  bool replaces = false;

  friend bool operator==(const RangeRequest&, const RangeRequest&) = default;
};
std::string encode_range_request(const RangeRequest& request);
std::optional<RangeRequest> decode_range_request(std::string_view body);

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
};
std::string encode_range_response(const RangeResponse& response);
// The result's `changes` is a view into `body`.
std::optional<RangeResponse> decode_range_response(std::string_view body);

// Returns the keys that a batch of changes only announces, instead of carrying their states.
std::vector<KeyName> announced_keys(std::string_view batch);

}  // namespace quorate::repair
