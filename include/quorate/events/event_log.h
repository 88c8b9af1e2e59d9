// EventLog is the set of the cluster's newest events, of which every node has a copy.
//
// Copies merge by union. Each kind keeps its newest events, so that a frequent kind does not
// displace the others, and so the result does not depend on the order of merges.
//
//   event = sized(time-ms varint, kind u8, severity u8, outage-ms varint, node sized, text sized)
//           checksum varint
//
// The same encoding serves the file and the messages. Thread: one at a time.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/runtime/events.h"

namespace quorate::server {

std::string encode_events(std::span<const runtime::Event> events);
// Removes the events that it returns from `bytes`. It stops at a damaged one, and skips those of a
// kind that only a later release knows.
std::vector<runtime::Event> decode_events(std::string_view& bytes);

class EventLog {
 public:
  static constexpr size_t kEventsOfKindMax = 200, kTextBytesMax = 500;

  // Returns the events that are new and were kept, as they are stored.
  std::vector<runtime::Event> merge(std::vector<runtime::Event> events);
  // Returns the newest ones, the newest first.
  std::vector<runtime::Event> newest(size_t count = SIZE_MAX) const;
  const std::set<runtime::Event>& of_kind(runtime::EventKind kind) const {
    return events_.at(static_cast<size_t>(kind));
  }
  // Equal logs have equal digests.
  uint64_t digest() const { return digest_; }

 private:
  std::array<std::set<runtime::Event>, runtime::kEventKinds> events_;
  uint64_t digest_ = 0;
};

}  // namespace quorate::server
