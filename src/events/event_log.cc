#include "quorate/events/event_log.h"

#include <algorithm>
#include <functional>
#include <iterator>
#include <utility>

#include "quorate/object/codec.h"
#include "quorate/object/key.h"
#include "quorate/object/wire.h"
#include "quorate/runtime/crc32c.h"

namespace quorate::server {
namespace {

void event_fields(auto& event, auto io) {
  io(event.time_ms, event.kind, event.severity, event.outage_ms, event.node, event.text);
}

uint64_t hash_of_event(const runtime::Event& event) {
  return object::key_hash(encode_events({&event, 1}), 0);
}

}  // namespace

std::string encode_events(std::span<const runtime::Event> events) {
  std::string bytes;
  for (const runtime::Event& event : events) {
    std::string record;
    event_fields(event, wire::Writer(record));
    wire::Writer{bytes}(record, runtime::crc32c(record));
  }
  return bytes;
}

std::vector<runtime::Event> decode_events(std::string_view& bytes) {
  std::vector<runtime::Event> events;
  for (object::ByteReader all(bytes); all.remaining() != 0;) {
    const std::string_view record = all.sized();
    if (all.varint() != runtime::crc32c(record) || record.empty() || !all.ok()) break;
    bytes.remove_prefix(bytes.size() - all.remaining());
    object::ByteReader in(record);
    runtime::Event event;
    event_fields(event, wire::Reader(in));
    event.severity = std::min(event.severity, runtime::Severity::notice);
    if (in.ok() && std::to_underlying(event.kind) < runtime::kEventKinds)
      events.push_back(std::move(event));
  }
  return events;
}

std::vector<runtime::Event> EventLog::merge(std::vector<runtime::Event> events) {
  std::ranges::sort(events, std::greater());
  std::vector<runtime::Event> added;
  for (runtime::Event& event : events) {
    event.text.resize(std::min(event.text.size(), kTextBytesMax));
    event.node.resize(std::min(event.node.size(), kTextBytesMax));
    std::set<runtime::Event>& kept = events_.at(std::to_underlying(event.kind));
    const bool is_full = kept.size() == kEventsOfKindMax;
    if ((is_full && event < *kept.begin()) || !kept.insert(event).second) continue;
    digest_ += hash_of_event(event);
    if (is_full) digest_ -= hash_of_event(kept.extract(kept.begin()).value());
    added.push_back(std::move(event));
  }
  return added;
}

std::vector<runtime::Event> EventLog::newest(size_t count) const {
  std::vector<runtime::Event> all;
  for (const std::set<runtime::Event>& kept : events_) {
    std::copy_n(kept.rbegin(), std::min(count, kept.size()), std::back_inserter(all));
  }
  std::ranges::sort(all, std::greater());
  all.resize(std::min(count, all.size()));
  return all;
}

}  // namespace quorate::server
