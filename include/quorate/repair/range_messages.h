// The requests and responses by which a replica gets the ranges of a large collection that differ
// (docs/internals/cluster.md, "Large collections").
//
// A request without ranges asks for the key's digests and context. One with ranges gives the
// requester's digest of each. The source responds that a range is equal, that it differs, or with
// its elements. Every message is decoded whole or refused. Thread: values.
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
    bool wants_elements = false;  // if it differs; else the requester will divide it

    friend bool operator==(const Range&, const Range&) = default;
  };

  KeyName key;
  bool unites = false;  // the elements are to come in RangeState::Mode::unite
  std::vector<Range> ranges = {};

  friend bool operator==(const RangeRequest&, const RangeRequest&) = default;
};
std::string encode_range_request(const RangeRequest& request);
std::optional<RangeRequest> decode_range_request(std::string_view body);

struct RangeResponse {
  enum class Outcome : uint8_t { equal, differs, sent };

  // Changes when the source restarts or drops a slot. 0: the key is absent or cannot be read.
  uint64_t incarnation = 0;
  // Of the whole key, if no ranges were requested. The shown one is 0 unless it has a value.
  uint64_t versions_digest = 0, shown_digest = 0;
  std::vector<Outcome> outcomes = {};  // of the first ranges; the others are to be requested again
  std::string sent_until = {};  // if the last of these was sent in part: where the rest begins
  // A batch of changes of the kind `range`: the ranges sent, or an announcement with the context
  // and, of a list or stream, the range from its first element to its last.
  std::string_view changes = {};
};
std::string encode_range_response(const RangeResponse& response);
// `changes` views `body`.
std::optional<RangeResponse> decode_range_response(std::string_view body);

// The keys that a batch of changes announces instead of sending their states.
std::vector<KeyName> announced_keys(std::string_view batch);

}  // namespace quorate::repair
