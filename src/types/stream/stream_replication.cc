// Builds the commands that send streams to Redis replicas.
#include <algorithm>
#include <any>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "quorate/object/codec.h"
#include "quorate/psync/master/backup_marks.h"
#include "quorate/psync/master/replica_ops.h"
#include "quorate/rdb/stream_id.h"
#include "quorate/session/internal/propagated_command.h"
#include "quorate/types/stream/stream_ref.h"

#include "types/stream/stream_producers.h"
#include "types/stream/stream_type.h"

namespace quorate::redis {
namespace {

using coordinator::KeyRef;
using coordinator::KeySpace;

class StreamWriter {
 public:
  using Kind = StreamRef::Part::Kind;

  // With `until`, the copy has all groups and consumers, but only the entries and deliveries with
  // lower ids.
  explicit StreamWriter(const ReplicaCopy& copy, std::optional<StreamId> until = std::nullopt)
      : to_(copy.to), name_(copy.name), stream_(copy.space, copy.key), until_(until) {}

  // XCLAIM needs the entry, so entries are removed after the deliveries are written.
  bool write(const KeyChanges& changes) {
    const auto* const old_head = std::any_cast<StreamHead>(&changes.replica_state);
    if (!classify(changes) || !can_add(old_head)) return false;
    if (old_head != nullptr) copy_head_ = *old_head;
    for (const StreamId id : added_) add_entry(id);
    std::vector<std::string_view> other_names;
    for (const auto& [id, had] : changes.elements) {
      const auto part = part_of(id);
      if (!part) continue;
      write_group_part(*part, had);
      if (part->kind == Kind::other) other_names.push_back(std::string_view(id).substr(1));
    }
    remove_entries();
    // A copy that is sent in pieces gets all idempotent IDs with the last one.
    if (!until_) write_patches(StreamProducers::patches_of(stream_, other_names));
    if (!until_ && (skipped_ || (old_head != nullptr && head_differs()))) {
      write_head();
      // The copy has limited the groups' counts to the number of entries that it knew of.
      if (stream_.head().entries_added > copy_head_.entries_added) write_all_entries_read();
    }
    return true;
  }

  std::optional<StreamId> write_piece(StreamId from, size_t bytes) {
    std::vector<std::string> groups;
    stream_.visit_groups(
        [&](const std::string& group, const StreamGroupState&) { groups.push_back(group); });
    if (from == StreamId{}) create(groups);
    const StreamId last = last_of_piece(groups, from, bytes);
    until_ = last.next();
    stream_.visit_entries(from, last, StreamRef::Way::forward, [&](StreamId id, std::string_view) {
      added_.insert(id);
      return true;
    });
    std::vector<std::pair<std::string_view, StreamId>> deliveries;
    for (const std::string& group : groups) {
      stream_.visit_deliveries(group, from, last, [&](StreamId id, const StreamDelivery&) {
        deliveries.emplace_back(group, id);
        if (added_.insert(id).second) removed_.insert(id);
        return true;
      });
    }
    for (const StreamId id : added_) add_entry(id);
    for (const auto& [group, id] : deliveries) write_delivery(group, id, false);
    remove_entries();
    if (until_) return until_;
    write_head();
    write_all_entries_read();
    write_patches(StreamProducers::patches_of(stream_));
    return std::nullopt;
  }

  void write_details() {
    const StreamHead head = stream_.head();
    if (head.entries_added != stream_.length() || head.max_deleted_id != StreamId{}) write_counts();
    write_all_entries_read();
    write_patches(StreamProducers::patches_of(stream_));
  }

 private:
  // Returns nothing for an element that does not belong to the copy.
  std::optional<StreamRef::Part> part_of(std::string_view id) const {
    if (storage::Collection::is_expiry(id)) return std::nullopt;
    const StreamRef::Part part = StreamRef::part_of(id.substr(1));
    const bool has_id = part.kind == Kind::entry || part.kind == Kind::delivery;
    if (has_id && until_ && part.id >= *until_) return std::nullopt;
    return part;
  }

  // Collects the added and removed entries, which precede the deliveries in `changes`. Returns
  // false if a delivery has changed whose entry was removed from the copy earlier.
  bool classify(const KeyChanges& changes) {
    std::set<StreamId> skipped;
    for (const auto& [id, had] : changes.elements) {
      const auto part = part_of(id);
      if (part && part->kind == Kind::entry) {
        const bool here = stream_.contains(part->id);
        if (here && !had) added_.insert(part->id);
        if (!here) (had ? removed_ : skipped).insert(part->id);
      }
      if (!part || part->kind != Kind::delivery || removed_.contains(part->id)) continue;
      if (!stream_.delivery(part->group, part->id) || stream_.contains(part->id)) continue;
      if (!skipped.contains(part->id)) return false;
      added_.insert(part->id);
      removed_.insert(part->id);
    }
    skipped_ = !skipped.empty();
    return true;
  }

  // Redis can only append entries, but a merge may insert earlier ones here.
  bool can_add(const StreamHead* old_head) {
    if (added_.empty()) return true;
    if (until_) return false;
    const StreamId first = *added_.begin();
    // The copy refuses XADD up to its last id. XSETID may have lowered ours, and a stream that is
    // moved or merged in ranges gets its head before its entries.
    if (first <= (old_head != nullptr ? *old_head : stream_.head()).last_id) return false;
    const auto stays = [this](StreamId id) { return !removed_.contains(id); };
    return stream_.length() - stream_.rank(first) ==
           static_cast<size_t>(std::ranges::count_if(added_, stays));
  }

  // Only XGROUP creates a stream without using up an id.
  void create(const std::vector<std::string>& groups) {
    to_.add({"XGROUP", "CREATE", name_, "none", "0", "MKSTREAM"});
    to_.add({"XGROUP", "DESTROY", name_, "none"});
    for (const std::string& group : groups) {
      write_group(group, false);
      for (const auto& [consumer, seen] : stream_.consumers(group)) {
        to_.add_newer({"XGROUP", "CREATECONSUMER", name_, group, consumer});
      }
    }
  }

  // The entries get `bytes`, and the deliveries of all groups together as much again.
  StreamId last_of_piece(const std::vector<std::string>& groups, StreamId from,
                         size_t bytes) const {
    StreamId last = StreamId::last();
    size_t weight = 0;
    const auto add = [&](StreamId id, size_t more) {
      weight += more;
      if (weight >= bytes) last = id;
      return weight < bytes;
    };
    stream_.visit_entries(from, last, StreamRef::Way::forward,
                          [&](StreamId id, std::string_view fields) {
                            return add(id, kSentElementWeight + fields.size());
                          });
    for (const std::string& group : groups) {
      weight = 0;
      stream_.visit_deliveries(group, from, last, [&](StreamId id, const StreamDelivery& of) {
        return add(id, groups.size() * (kSentElementWeight + group.size() + of.consumer.size()));
      });
    }
    return last;
  }

  void remove_entries() {
    if (removed_.empty()) return;
    const auto first = stream_.first_id();
    const StreamId last_removed = *removed_.rbegin();
    if (!first || last_removed < *first) {  // the oldest ones
      const size_t length = until_ ? stream_.rank(*until_) : stream_.length();
      to_.add({"XTRIM", name_, "MAXLEN", std::to_string(length)});
      return;
    }
    for (const StreamId id : removed_) to_.add({"XDEL", name_, stream_id_text(id)});
    copy_head_.max_deleted_id = std::max(copy_head_.max_deleted_id, last_removed);
  }

  // An entry that has gone but is still pending gets a placeholder, which the same batch removes.
  void add_entry(StreamId id) {
    std::string scratch;
    const std::string text = stream_id_text(id);
    std::vector<std::string_view> arguments{"XADD", name_, text};
    if (const auto fields = stream_.fields(id, scratch)) {
      for (object::ByteReader in(*fields); in.ok() && in.remaining() > 0;) {
        arguments.push_back(in.sized());
      }
    } else {
      arguments.insert(arguments.end(), {"removed", "1"});
    }
    to_.add(arguments);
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
    // A stream that is being restored in pieces gets its count with the last one.
    const uint64_t added = std::max<uint64_t>(head.entries_added, stream_.length());
    to_.add_newer({"XSETID", name_, stream_id_text(head.last_id), "ENTRIESADDED",
                   std::to_string(added), "MAXDELETEDID", stream_id_text(head.max_deleted_id)});
  }

  // No command of Redis can record the idempotent ID of an entry that has been trimmed, and Redis
  // before 8.6 has none at all. So only backups get the IDs.
  void write_patches(const std::vector<std::string>& patches) {
    for (const std::string& patch : patches) {
      to_.add_newer({"PING", backup_command_mark({"XCFGSET", name_, kIdmpPatchOption, patch})});
    }
  }

  // ---- consumer groups

  void write_group_part(const StreamRef::Part& part, bool had) {
    if (part.kind == Kind::group) return write_group(part.group, had);
    if (part.group.empty() || !stream_.group(part.group)) return;  // The group was destroyed.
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
  void write_all_entries_read() {
    stream_.visit_groups([&](const std::string& group, const StreamGroupState& state) {
      write_entries_read(group, state);
    });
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
  std::optional<StreamId> until_;
  std::set<StreamId> removed_, added_;  // A placeholder is in both.
  StreamHead copy_head_;                // after the commands written so far
  bool skipped_ = false;                // Some entries were added and removed again.
};

// Writes what RDB version 9 omits: how many entries were ever added, how many of them each
// group has read, and the idempotent IDs.
void write_stream_details(const ReplicaCopy& copy) { StreamWriter(copy).write_details(); }

// Saves the head before its first change, because the copy still has that last id and those counts.
void save_stream_head(KeyChanges& changes, KeySpace& space, const KeyRef& key,
                      std::string_view element_id) {
  const bool is_head = storage::Collection::type_of(element_id) == StreamRef::kType &&
                       StreamRef::part_of(element_id.substr(1)).kind == StreamRef::Part::Kind::head;
  if (is_head) changes.replica_state = StreamRef(space, key).head();
}

bool write_stream_changes(const ReplicaCopy& copy, const KeyChanges& changes,
                          const TransferCursor* until) {
  std::optional<StreamId> end;
  if (until != nullptr) end = until->entry_id;
  return StreamWriter(copy, end).write(changes);
}

// The piece from 0-0 creates the copy, and the last piece sets its head.
bool send_stream_piece(const ReplicaCopy& copy, TransferCursor& cursor, size_t bytes) {
  const auto next = StreamWriter(copy).write_piece(cursor.entry_id, bytes);
  if (next) cursor.entry_id = *next;
  return !next;
}

}  // namespace

constinit const ReplicaOps kStreamReplica{
    .write_whole = write_restore,
    .write_details = write_stream_details,
    .details_visit_all = false,
    .before_change = save_stream_head,
    .write_changes = write_stream_changes,
    .write_piece = send_stream_piece,
};

}  // namespace quorate::redis
