// KeySpace: what a command function sees of the data.
//
// A command works on the keys it declared, on the shard that owns them.
//
// A KeyRef is valid until the next change through the KeySpace. Keys are resident: what runs a
// command has loaded them before. Thread: the shard's. Time: Unix ms of the turn.
#pragma once

#include <cstdint>
#include <expected>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/object/causal_context.h"
#include "quorate/object/counter.h"
#include "quorate/object/key.h"
#include "quorate/object/object.h"
#include "quorate/storage/store/shard_store.h"
#include "quorate/storage/value/stored_object.h"

namespace quorate::coordinator {

struct KeyRef {
  object::Key key;
  storage::Entry* entry = nullptr;  // null when absent; may be a tombstone
  bool exists = false;              // visible now
  // Of a packed entry, once it was asked for (KeySpace::elements).
  mutable std::shared_ptr<const storage::Collection> unpacked = nullptr;

  // Of a key that exists.
  storage::ElementType type() const { return storage::type_of(entry->state()); }
  bool in_pieces() const {
    const storage::Collection* const elements = entry->collection();
    return elements != nullptr && elements->type() == storage::ElementType::piece;
  }
  uint64_t expiry_ms() const { return entry->expiry_ms(); }
};

// Hears of keys that have changed.
class KeyListener {
 public:
  virtual ~KeyListener() = default;
  // Before the command that did it has ended. Must not use the KeySpace.
  virtual void changed(const object::Key& key) = 0;
  // Outside of any command, or in the middle of one.
  virtual void lost(const object::Key& /*key*/, storage::ShardStore::Loss /*loss*/) {}
};

class KeySpace {
 public:
  KeySpace(storage::ShardStore& store, const object::ActorTable& actors)
      : store_(store), actors_(actors) {}

  enum class Touch : uint8_t { yes, no };
  // Looks the key up; removes it first if its time has come.
  KeyRef open(const object::Key& key, Touch touch = Touch::yes);

  // Another number after each change of what the key shows, the same on every node. That of a key
  // that does not exist is at most kAbsentMax, and another one here once the key has come and gone.
  static constexpr uint64_t kAbsentMax = UINT32_MAX;
  uint64_t version(const KeyRef& ref) {
    if (!ref.exists) return version_of_absent(ref.key);
    const storage::Entry& entry = *ref.entry;
    // An element that has come and gone leaves the others as they were.
    const bool of_elements = entry.form() == storage::Form::collection;
    return store_.digest_of(entry) + (of_elements ? actors_.digest(entry.dot()) : 0);
  }

  // Of a key that exists; never compressed. Lasts until the key changes or the command ends.
  storage::EntryState state(const KeyRef& ref) const { return store_.read(ref.key, *ref.entry); }

  // The string that a key which exists, or a state, stands for. May use `scratch`.
  std::string_view text(const KeyRef& ref, std::string& scratch) const {
    return text(state(ref), scratch);
  }
  std::string_view text(const storage::EntryState& state, std::string& scratch) const;

  // Of a string in pieces (string_pieces.h).
  uint64_t size_of_pieces(const storage::Collection& pieces) const;
  std::string_view join_pieces(const storage::Collection& pieces, uint64_t from, uint64_t bytes,
                               std::string& joined) const;

  // Sets the whole value; expiry 0 means none. `payload` must not view the key's own old payload.
  void put(KeyRef& ref, std::string_view payload, uint64_t expiry_ms,
           storage::Form form = storage::Form::raw);
  // REQUIRES: ref.exists.
  void remove(KeyRef& ref);
  void set_expiry(KeyRef& ref, uint64_t expiry_ms);
  // Adds to the integer that the key or, with an id, an element of its collection stands for, or to
  // 0.
  using Sum = std::expected<int64_t, object::CounterError>;
  Sum increment(KeyRef& ref, int64_t amount, std::string_view element = {});

  // ---- elements of collections (ShardStore::put_element)
  // Of a key that exists and is a collection, until it changes. What it costs to unpack a small one
  // is saved by callers that only visit() it or ask for an element().
  const storage::Collection& elements(const KeyRef& ref) const;
  size_t size(const KeyRef& ref) const;
  template <class Visit>
  void visit(const KeyRef& ref, Visit&& visit) const {
    if (is_packed(ref)) return storage::PackedCollection(state(ref).payload).visit(visit);
    elements(ref).visit(visit);
  }
  // Nothing if there is none, or if its time has come. Views the collection.
  std::optional<storage::EntryState> element(const KeyRef& ref, std::string_view id) const;
  void put_element(KeyRef& ref, std::string_view id, std::string_view payload, uint64_t expiry_ms);
  void remove_element(KeyRef& ref, std::string_view id);
  // Removes so many elements of an ordered collection, from the n-th on, but not all.
  void remove_run(KeyRef& ref, size_t first, size_t count);
  // Whether it takes less time to write what is left, as one change, than to remove so many.
  bool keeps_rest(const KeyRef& ref, size_t gone) const;
  // Removes all elements but these, which are there. REQUIRES: keeps_rest().
  void keep_elements(KeyRef& ref, const std::vector<std::string>& ids);
  // As put_element() and remove_element(), without a word to listeners: what is noted beside a
  // value changes nothing for them.
  void note_element(KeyRef& ref, std::string_view id, std::string_view payload, uint64_t expiry_ms);
  void forget_element(KeyRef& ref, std::string_view id);
  // While there are replicas a number that no other change of the key has, anywhere; else 0.
  uint64_t mark_of_next(const KeyRef& ref) const {
    if (!store_.replicated()) return 0;
    return actors_.digest(store_.clocks().next(ref.key.slot));
  }

  // Gives `to` the value and expiry of `from`, which exists. REQUIRES: `to` does not exist.
  void copy(const KeyRef& from, KeyRef& to);
  // The same, and removes `from`.
  void rename(KeyRef& from, KeyRef& to);

  // ---- siblings
  // The key with all its versions, at rest (object.h), as far as a client may see it.
  object::Object object(const KeyRef& ref) const;
  // What was seen here of the key, as far as it matters: the dots of its versions, of its last
  // change, and what its slot clock does not say. A write on top of it supersedes all that the
  // key shows.
  object::CausalContext seen(const KeyRef& ref) const;
  // As put() and remove(), but versions that `seen` does not cover stay as siblings.
  void put_beside(KeyRef& ref, std::string_view payload, uint64_t expiry_ms,
                  const object::CausalContext& seen);
  void remove_seen(KeyRef& ref, const object::CausalContext& seen);
  // How often a value was read or shown that had siblings.
  uint64_t siblings_seen() const { return siblings_seen_; }
  void reset_statistics() { siblings_seen_ = 0; }
  const object::ActorTable& actors() const { return actors_; }

  void tell_of_changes(KeyListener& listener);
  void stop_telling(KeyListener& listener);
  void tell(const object::Key& key) {
    if (listeners_.empty()) [[likely]]
      return;
    has_told_ = true;
    for (KeyListener* const listener : listeners_) listener->changed(key);
  }
  // Whether a listener has heard of a change since the last forget_told().
  bool has_told() const { return has_told_; }
  void forget_told() { has_told_ = false; }

  uint64_t now_ms() const { return store_.now_ms(); }
  uint64_t due_ms() const { return store_.due_ms(); }  // what expires then or before is gone
  storage::ShardStore& store() { return store_; }

 private:
  static bool is_packed(const KeyRef& ref) {
    return ref.entry->packed() && ref.unpacked == nullptr;
  }
  uint64_t version_of_absent(const object::Key& key);
  size_t place_of(const object::Key& key) const { return (key.hash + key.db) % created_.size(); }
  // To be called before something is written to the key.
  void note_if_new(const KeyRef& ref) {
    if (!ref.exists && !created_.empty()) [[unlikely]]
      ++created_[place_of(ref.key)];
  }
  void refresh(KeyRef& ref, storage::Entry* entry) const;
  void make_way(KeyRef& ref);
  void make_whole(KeyRef& ref, const object::CausalContext& seen);
  void drop_if_due(KeyRef& ref, std::string_view id);

  storage::ShardStore& store_;
  const object::ActorTable& actors_;
  std::vector<KeyListener*> listeners_;
  bool has_told_ = false;
  // How many keys were made, by their hash, from the first question for the version of one
  // that does not exist.
  std::vector<uint32_t> created_;
  mutable uint64_t siblings_seen_ = 0;
};

}  // namespace quorate::coordinator
