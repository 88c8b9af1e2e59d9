// StreamRef is the typed reference through which commands read and change a stream.
//
// Entries and metadata are all elements of one collection. The first byte of an element's name is
// its kind, so that they sort in this order:
//
//   head      the last id and the counts; it keeps a stream without entries in existence
//             Longer names of this kind hold the state of StreamProducers and the number of the
//             last XNACK. Releases before 0.12.1 ignore them.
//   entry     the id; the value holds field names and values, each prefixed with its size
//   group     the size and name of a consumer group, followed by one of:
//     state     nothing; the value holds the last delivered id and the count of entries read
//     unread    the id of an entry that a write that may conflict has added, until it is delivered
//     consumer  its name
//     pending   the id of an entry that was delivered and not acknowledged
//
// Thread: the shard's. Times: Unix ms.
#pragma once

#include <algorithm>
#include <compare>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "quorate/coordinator/values/collection_ref.h"
#include "quorate/types/stream/stream_metadata.h"

namespace quorate::redis {

struct StreamConsumerState {
  uint64_t seen_ms = 0;    // when it last tried to read
  uint64_t active_ms = 0;  // when it last received an entry, or 0
};

// An entry that XNACK has released has no consumer, and the number of its release in place of a
// time. Older formats and servers can carry that, and offer such entries first for claiming.
struct StreamDelivery {
  static constexpr uint64_t kReleasesMax = uint64_t{1} << 39;  // As a time, this is in 1987.
  static constexpr uint64_t kDeliveriesMax = INT64_MAX;

  uint64_t delivered_ms = 0;
  uint64_t deliveries = 0;
  std::string consumer;

  bool is_released() const { return consumer.empty() && delivered_ms < kReleasesMax; }
  bool is_owned_by(std::string_view name) const { return consumer == name && !is_released(); }
  uint64_t shown_ms() const { return is_released() ? 0 : delivered_ms; }
  // The clock of the node that delivered the entry may be ahead.
  uint64_t idle_ms(uint64_t now_ms) const { return now_ms - std::min(now_ms, shown_ms()); }
  bool is_idle_for(uint64_t ms, uint64_t now_ms) const {
    return shown_ms() == 0 || idle_ms(now_ms) >= ms;
  }
  void count_delivery() { deliveries += deliveries < kDeliveriesMax ? 1 : 0; }
};

class StreamRef : public coordinator::CollectionRef {
 public:
  static constexpr storage::ElementType kType = storage::ElementType::stream;
  using Way = storage::ElementTree::Way;

  // REQUIRES: the key does not exist, or is a stream.
  StreamRef(coordinator::KeySpace& space, const coordinator::KeyRef& key)
      : CollectionRef(space, key, kType) {}

  StreamHead head();
  // The same as head().entries_added, without a search after set_head().
  uint64_t entries_added() { return entries_added_ ? *entries_added_ : head().entries_added; }
  void set_head(const StreamHead& head);
  size_t length() const;
  // Returns a number that changes with the entries and the expiry, but not with the consumer
  // groups. REQUIRES: the stream exists.
  uint64_t version();
  // How many entries come before that id.
  size_t rank(StreamId id) const;

  // `fields` holds alternating names and values, each prefixed with its size. REQUIRES: the stream
  // has no entry with this id.
  void add(StreamId id, std::string_view fields);
  // Adds the entry of an XADD, and updates the head. REQUIRES: `head` is head(), with a lower last
  // id.
  void append(StreamHead head, StreamId id, std::string_view fields);
  // Returns whether it existed.
  bool erase(StreamId id) { return remove(entry_name(id)); }
  // Removes the oldest `count` entries. REQUIRES: there are that many.
  void remove_first(size_t count) {
    space_.remove_run(key_, rank_of(std::string(1, kEntry)), count);
  }
  bool contains(StreamId id) const { return exists() && place_from(entry_name(id)).found; }
  // Returns the fields of an entry. The result views `scratch` or the stream.
  std::optional<std::string_view> fields(StreamId id, std::string& scratch) {
    return get(entry_name(id), scratch);
  }

  // Calls visit(id, fields) for the entries from `from` to `to` inclusive, forwards or backwards,
  // until it returns false. `fields` views the stream.
  template <class Visit>
  void visit_entries(StreamId from, StreamId to, Way way, Visit&& visit) const {
    walk(entry_name(from), entry_name(to), way,
         [&](std::string_view name, std::string_view value) { return visit(id_in(name), value); });
  }
  // Returns the fields of the oldest entry, as fields() does. REQUIRES: there is one.
  std::string_view first_fields(std::string& scratch) const;
  std::optional<StreamId> first_id(StreamId from = {}) const;

  // The parsed name of an element. It views that name.
  struct Part {
    enum class Kind : uint8_t { head, entry, group, consumer, delivery, unread, other };
    Kind kind{};
    StreamId id = {};  // of an entry or a delivery
    std::string_view group = {}, consumer = {};
  };
  static Part part_of(std::string_view name);
  // An id as part of a name. id_in() reads it from the end.
  static std::string id_bytes(StreamId id);
  static StreamId id_in(std::string_view name);

  // ---- consumer groups
  //
  // Changes to consumer groups do not notify listeners by themselves, because each blocked
  // XREADGROUP would then wake itself and all others. A command calls this where it is needed.
  void notify() { space_.notify(key_.key); }
  static constexpr size_t kGroupBytesMax = UINT16_MAX;  // of a name
  std::optional<StreamGroupState> group(std::string_view name) const;
  // Sets the state, and makes the group skip all entries up to its id.
  void set_group(std::string_view name, StreamGroupState state);
  // Sets the state after a delivery.
  void advance_group(std::string_view name, StreamGroupState state);
  // A merge can insert entries behind a group's position, which it finds by their unread marks.
  // This removes marks up to `last`, and returns at most `count` of their entries that still exist.
  std::vector<StreamId> take_unread(std::string_view group, StreamId last, size_t count = SIZE_MAX);
  size_t count_unread(std::string_view group, StreamId last) const;
  bool is_unread(std::string_view group, StreamId id) { return has(unread_name(group, id)); }
  void remove_group(std::string_view name);
  // Calls visit(name, state) for each group.
  template <class Visit>
  void visit_groups(Visit&& visit) const {
    for (std::string from(1, kGroup);;) {
      std::optional<std::string> found;
      walk(from, std::string(1, kEnd), Way::forward, [&](std::string_view name, std::string_view) {
        found = group_in(name);
        return false;
      });
      if (!found) return;
      // Parts of a group outlive an XGROUP DESTROY that was concurrent with their writes.
      if (const auto state = group(*found)) visit(*found, *state);
      from = group_name(*found, kBehind);
    }
  }

  std::optional<StreamConsumerState> consumer(std::string_view group, std::string_view name);
  void set_consumer(std::string_view group, std::string_view name,
                    const StreamConsumerState& state);
  void remove_consumer(std::string_view group, std::string_view name) {
    remove(group_name(group, kConsumer, name));
  }
  std::vector<std::pair<std::string, StreamConsumerState>> consumers(std::string_view group) const;

  std::optional<StreamDelivery> delivery(std::string_view group, StreamId id);
  void set_delivery(std::string_view group, StreamId id, const StreamDelivery& delivery);
  // The number of the last release of a pending entry, in any group.
  uint64_t last_release();
  // Returns whether it existed.
  bool remove_delivery(std::string_view group, StreamId id);
  size_t count_deliveries(std::string_view group) const;
  // Calls visit(id, delivery) for the pending entries from `from` to `to` inclusive, until it
  // returns false.
  template <class Visit>
  void visit_deliveries(std::string_view group, StreamId from, StreamId to, Visit&& visit) const {
    walk(group_name(group, kPending, id_bytes(from)), group_name(group, kPending, id_bytes(to)),
         Way::forward, [&](std::string_view name, std::string_view value) {
           return visit(id_in(name), delivery_in(value));
         });
  }

 private:
  friend class StreamProducers;

  static constexpr char kHead = 0, kEntry = 1, kGroup = 2, kEnd = 3;
  // Parts of a group.
  static constexpr char kState = 0, kConsumer = 1, kPending = 2, kBehind = 3;

  static std::string entry_name(StreamId id);
  static std::string group_name(std::string_view group, char part, std::string_view rest = {});
  // A mark extends the name of the state, where releases before 0.12.1 skip it.
  static std::string unread_name(std::string_view group, StreamId id) {
    return group_name(group, kState, id_bytes(id));
  }
  // These parse the names and values of elements.
  static std::string_view group_in(std::string_view name);
  static StreamConsumerState consumer_in(std::string_view value);
  static StreamDelivery delivery_in(std::string_view value);

  // Decodes the element with this name, and joins its concurrent versions.
  template <class Metadata>
  std::optional<Metadata> joined(std::string_view name) const;
  void mark_unread(StreamId id);

  // Returns the lower bound of the name. The place may be one past the last element of a leaf.
  storage::ElementPlace place_from(std::string_view name) const;
  size_t rank_of(std::string_view name) const;
  std::string name_at(size_t rank) const {
    return std::string(name_of(elements().tree().at(rank)));
  }
  // These two notify no listeners. REQUIRES, for a removal: the element exists.
  void put_metadata(std::string_view name, std::string_view value) {
    space_.note_element(key_, id_of(name), value, 0);
  }
  void remove_metadata(std::string_view name) { space_.forget_element(key_, id_of(name)); }

  // Calls visit(name, value) for the elements between two names, both included.
  template <class Visit>
  void walk(std::string_view from, std::string_view to, Way way, Visit&& visit) const {
    if (!exists()) return;
    const storage::ElementTree& tree = elements().tree();
    const bool on = way == Way::forward;
    storage::ElementPlace place = place_from(on ? from : to);
    const bool at_one = place.index < place.leaf->size();
    if (on ? !at_one : !(at_one && name_of(place.element()) == to)) {
      if (on) --place.index;
      if (!tree.move(place, way)) return;
    }
    std::string scratch;
    do {
      const storage::ElementView element = place.element();
      if (!elements().is_shown(element)) return;
      const std::string_view name = name_of(element);
      if (on ? name > to : name < from) return;
      if (!visit(name, space_.text(element.state, scratch))) return;
    } while (tree.move(place, way));
  }

  std::optional<uint64_t> entries_added_;
};

}  // namespace quorate::redis
