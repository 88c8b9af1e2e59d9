#include "redis/outgoing/stream_commands.h"

#include <algorithm>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/coordinator/values/stream_ref.h"
#include "quorate/object/codec.h"

#include "redis/engine/stream_id.h"

namespace quorate::redis {
namespace {

using coordinator::KeyRef;
using coordinator::KeySpace;
using coordinator::StreamDelivery;
using coordinator::StreamGroupState;
using coordinator::StreamHead;
using coordinator::StreamId;
using coordinator::StreamRef;

class StreamWriter {
 public:
  using Kind = StreamRef::Part::Kind;

  StreamWriter(KeyCommands& to, KeySpace& space, const KeyRef& key)
      : to_(to), name_(key.key.name), stream_(space, key) {}

  // Redis keeps no delivery of an entry that has gone, unless it comes with the whole stream, and
  // adds entries at the end only. Merging may bring earlier ones.
  bool can_write(const KeyChanges& changes) {
    std::optional<StreamId> first_added;
    size_t added = 0;
    for (const auto& [id, had] : changes.elements) {
      const auto part = part_of(id);
      const bool entry = part && part->kind == Kind::entry && !had && stream_.contains(part->id);
      if (entry && ++added == 1) first_added = part->id;
      if (!part || part->kind != Kind::delivery) continue;
      if (!stream_.contains(part->id) && stream_.delivery(part->group, part->id)) return false;
    }
    if (!first_added) return true;
    // XSETID may have lowered the last id, and then the copy would refuse XADD.
    if (changes.copy_head && *first_added <= changes.copy_head->last_id) return false;
    return stream_.length() - stream_.rank(*first_added) == added;
  }

  void write(const KeyChanges& changes) {
    for (const auto& [id, had] : changes.elements) {
      if (const auto part = part_of(id)) sort_out(*part, had);
    }
    copy_head_ = changes.copy_head.value_or(StreamHead());
    remove_entries();
    for (const StreamId id : added_) add_entry(id);
    if (skipped_ || (changes.copy_head && head_differs())) write_head();
    for (const auto& [id, had] : changes.elements) {
      if (const auto part = part_of(id)) write_group_part(*part, had);
    }
  }

  void write_details() {
    const StreamHead head = stream_.head();
    if (head.entries_added != stream_.length() || head.max_deleted_id != StreamId{}) write_counts();
    stream_.visit_groups([&](const std::string& group, const StreamGroupState& state) {
      write_entries_read(group, state);
      return true;
    });
  }

 private:
  static std::optional<StreamRef::Part> part_of(std::string_view id) {
    if (id == storage::Collection::kExpiryId) return std::nullopt;
    return StreamRef::part_of(id.substr(1));
  }

  void sort_out(const StreamRef::Part& part, bool had) {
    if (part.kind != Kind::entry) return;
    const bool here = stream_.contains(part.id);
    if (here && !had) added_.push_back(part.id);
    if (!here && had) removed_.push_back(part.id);
    if (!here && !had) skipped_ = true;
  }

  void remove_entries() {
    if (removed_.empty()) return;
    const auto first = stream_.first_id();
    if (!first || removed_.back() < *first) {  // the oldest ones
      to_.add({"XTRIM", name_, "MAXLEN", std::to_string(stream_.length() - added_.size())});
      return;
    }
    for (const StreamId id : removed_) to_.add({"XDEL", name_, stream_id_text(id)});
    copy_head_.max_deleted_id = std::max(copy_head_.max_deleted_id, removed_.back());
  }

  void add_entry(StreamId id) {
    std::string scratch;
    const std::string text = stream_id_text(id);
    std::vector<std::string_view> words{"XADD", name_, text};
    const auto fields = stream_.fields(id, scratch);
    for (object::ByteReader in(*fields); in.ok() && in.remaining() > 0;)
      words.push_back(in.sized());
    to_.add(words);
    copy_head_.last_id = id;
    ++copy_head_.entries_added;
  }

  bool head_differs() {
    const StreamHead head = stream_.head();
    return head.last_id != copy_head_.last_id || head.entries_added != copy_head_.entries_added ||
           head.max_deleted_id != copy_head_.max_deleted_id;
  }

  void write_head() {
    to_.add({"XSETID", name_, stream_id_text(stream_.head().last_id)});
    write_counts();
  }
  void write_counts() {
    const StreamHead head = stream_.head();
    to_.add_newer({"XSETID", name_, stream_id_text(head.last_id), "ENTRIESADDED",
                   std::to_string(head.entries_added), "MAXDELETEDID",
                   stream_id_text(head.max_deleted_id)});
  }

  // ---- consumer groups

  void write_group_part(const StreamRef::Part& part, bool had) {
    if (part.kind == Kind::group) return write_group(part.group, had);
    if (part.group.empty() || !stream_.group(part.group)) return;  // they have gone with it
    if (part.kind == Kind::consumer) write_consumer(part.group, part.consumer, had);
    if (part.kind == Kind::delivery) write_delivery(part.group, part.id, had);
  }

  void write_group(std::string_view group, bool had) {
    const auto state = stream_.group(group);
    if (!state) {
      if (had) to_.add({"XGROUP", "DESTROY", name_, group});
      return;
    }
    to_.add(
        {"XGROUP", had ? "SETID" : "CREATE", name_, group, stream_id_text(state->last_delivered)});
    write_entries_read(group, *state);
  }
  void write_entries_read(std::string_view group, const StreamGroupState& state) {
    const bool known = state.entries_read != StreamGroupState::kUnknown;
    to_.add_newer({"XGROUP", "SETID", name_, group, stream_id_text(state.last_delivered),
                   "ENTRIESREAD", known ? std::to_string(state.entries_read) : "-1"});
  }

  void write_consumer(std::string_view group, std::string_view name, bool had) {
    const bool here = stream_.consumer(group, name).has_value();
    if (here && !had) to_.add_newer({"XGROUP", "CREATECONSUMER", name_, group, name});
    if (!here && had) to_.add({"XGROUP", "DELCONSUMER", name_, group, name});
  }

  void write_delivery(std::string_view group, StreamId id, bool had) {
    const auto delivery = stream_.delivery(group, id);
    if (!delivery) {
      if (had) to_.add({"XACK", name_, group, stream_id_text(id)});
      return;
    }
    to_.add({"XCLAIM", name_, group, delivery->consumer, "0", stream_id_text(id), "TIME",
             std::to_string(delivery->delivered_ms), "RETRYCOUNT",
             std::to_string(delivery->deliveries), "FORCE", "JUSTID"});
  }

  KeyCommands& to_;
  const std::string_view name_;
  StreamRef stream_;
  std::vector<StreamId> removed_, added_;
  StreamHead copy_head_;  // after the commands written so far
  bool skipped_ = false;  // some entries have come and gone
};

}  // namespace

bool write_stream_changes(KeyCommands& to, KeySpace& space, const KeyRef& key,
                          const KeyChanges& changes) {
  StreamWriter writer(to, space, key);
  if (!writer.can_write(changes)) return false;
  writer.write(changes);
  return true;
}

bool is_stream_head(std::string_view element) {
  return element != storage::Collection::kExpiryId &&
         storage::Collection::type_of(element) == storage::ElementType::stream &&
         StreamRef::part_of(element.substr(1)).kind == StreamRef::Part::Kind::head;
}

void write_stream_details(KeyCommands& to, KeySpace& space, const KeyRef& key) {
  StreamWriter(to, space, key).write_details();
}

}  // namespace quorate::redis
