// KeySpace is the interface through which command handlers read and change the keys of a shard. It
// hides expired keys and tombstones, resolves siblings to one value, and notifies listeners.
//
// A command works on the keys that it has declared, on the shard that owns them.
//
// A KeyRef is valid until the next change through the KeySpace. REQUIRES: the keys are in memory;
// the code that runs a command loads them first. Thread: the shard's. Time: Unix ms, constant
// during a turn.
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
  storage::Entry* entry = nullptr;  // Null if there is no entry. It may be a tombstone.
  bool exists = false;              // Whether clients see the key now.
  bool repeated_expiry = false;     // This command has rewritten the TTL (repeat_expiry()).
  // Caches the elements of a packed entry once KeySpace::elements() has unpacked them.
  mutable std::shared_ptr<const storage::Collection> unpacked = nullptr;

  // REQUIRES, for type(), in_pieces() and expiry_ms(): the key exists.
  storage::ElementType type() const { return storage::type_of(entry->state()); }
  bool in_pieces() const {
    const storage::Collection* const elements = entry->collection();
    return elements != nullptr && elements->type() == storage::ElementType::piece;
  }
  uint64_t expiry_ms() const { return entry->expiry_ms(); }
};

// A KeyListener is notified of keys that have changed.
class KeyListener {
 public:
  virtual ~KeyListener() = default;
  // Runs during the command that changed the key. It must not use the KeySpace.
  virtual void changed(const object::Key& key) = 0;
  // Reports expiry and eviction. It may run between commands or in the middle of one.
  virtual void lost(const object::Key& /*key*/, storage::Loss /*loss*/) {}
};

// VectorGraphs gives access to the nearest-neighbor graphs that the module `search` builds, because
// the RDB encoding of a vector set includes its graph. REQUIRES: each key is a vector set.
class VectorGraphs {
 public:
  // The neighbors of one element on each of its levels, from the lowest on. An element is known by
  // its rank in the order of names, and every link goes both ways.
  using Links = std::vector<std::vector<uint32_t>>;

  virtual ~VectorGraphs() = default;
  // Starts to build the graph in the background, if the set is large and has none.
  virtual void prepare(const KeyRef& key) = 0;
  // Calls prepare(), and returns whether the graph is unfinished, so that links() would be slow.
  virtual bool is_building(const KeyRef& key) = 0;
  // Returns the links of all elements by rank. It builds a graph first if there is none.
  virtual std::vector<Links> links(const KeyRef& key) = 0;
};

class KeySpace final : private storage::StoreSubscriber {
 public:
  KeySpace(storage::ShardStore& store, const object::ActorTable& actors)
      : store_(store), actors_(actors) {}

  // Sets whether the next command's writes may be concurrent with another node's, and must merge
  // with them. REQUIRES: the store is replicated if `may` is true.
  void set_may_conflict(bool may) { may_conflict_ = object::MayConflict{may}; }
  bool may_conflict() const { return may_conflict_ == object::MayConflict::yes; }

  // Whether this node is the only writer, because elections discard the writes of a rival leader.
  bool is_elected_writer() const { return has_elections_ && !may_conflict(); }
  void set_has_elections(bool has) { has_elections_ = has; }

  enum class Touch : uint8_t { yes, no };
  // Looks the key up, and removes it first if it has expired.
  KeyRef open(const object::Key& key, Touch touch = Touch::yes);

  // Returns a number that changes whenever the key's visible value does, and that is the same on
  // every node. REQUIRES: the key exists.
  uint64_t version(const KeyRef& ref) {
    const storage::Entry& entry = *ref.entry;
    // The digest alone would miss an element that was added and removed again.
    const bool of_elements = entry.form() == storage::Form::collection;
    return store_.digest_of(entry) + (of_elements ? actors_.digest(entry.dot()) : 0);
  }

  // Returns the uncompressed state, which is valid until the key changes or the command ends.
  // REQUIRES: the key exists.
  storage::EntryState state(const KeyRef& ref) const { return store_.read(ref.key, *ref.entry); }

  // Returns the string value of an existing key or of a state. The result may view `scratch`.
  std::string_view text(const KeyRef& ref, std::string& scratch) const {
    return text(state(ref), scratch);
  }
  std::string_view text(const storage::EntryState& state, std::string& scratch) const;
  // Like text(), for an element of any type. The siblings of a bit set are combined by OR.
  std::string_view text_of(const storage::ElementView& element, std::string& scratch) const;
  // Returns the element's older siblings, oldest first. To copy the element, write these and then
  // text_of(). The result is empty except for a stream's metadata, whose siblings are all needed
  // because they are merged when it is read.
  std::vector<std::string> siblings_to_copy(const storage::ElementView& element) const;
  // Like note_element(), but with `is_sibling` the value becomes a sibling of the element's
  // existing values instead of replacing them.
  void copy_element(KeyRef& ref, std::string_view id, std::string_view payload, uint64_t expiry_ms,
                    bool is_sibling);

  // These two return the length and a byte range of a string stored in chunks (string_pieces.h).
  uint64_t size_of_pieces(const storage::Collection& pieces) const;
  std::string_view join_pieces(const storage::Collection& pieces, uint64_t from, uint64_t bytes,
                               std::string& joined) const;

  // Sets the whole value; expiry 0 means none. `payload` must not view the key's own old payload.
  void put(KeyRef& ref, std::string_view payload, uint64_t expiry_ms,
           storage::Form form = storage::Form::raw);
  // These two remove the key and set its expiry time. REQUIRES: ref.exists.
  void remove(KeyRef& ref);
  void set_expiry(KeyRef& ref, uint64_t expiry_ms);
  // Removes an expired collection before a write to its key. open() may only have hidden it,
  // because another replica might have extended its TTL.
  void complete_expiry(KeyRef& ref) {
    if (ref.exists || !storage::is_visible(ref.entry)) [[likely]]
      return;
    store_.expire_if_due(ref.key, ref.entry, storage::Removal::expired);
    ref.entry = store_.find(ref.key);
  }
  // Adds to the integer value of the key or, if an id is given, of that element. A missing value
  // counts as 0.
  using Sum = std::expected<int64_t, object::CounterError>;
  Sum increment(KeyRef& ref, int64_t amount, std::string_view element = {});
  // Stores the result of a floating-point increment of the key or its element, with that expiry. If
  // the write may conflict, it is recorded as an increment where possible, so that it merges.
  void put_sum(KeyRef& ref, std::string_view sum, uint64_t expiry_ms,
               std::string_view element = {});

  // ---- elements of collections (ShardStore::put_element)
  //
  // Returns the elements, which are valid until the key changes. This unpacks a small collection,
  // which visit() and element() avoid. REQUIRES: the key exists and is a collection.
  const storage::Collection& elements(const KeyRef& ref) const;
  size_t size(const KeyRef& ref) const;
  // Like size(), but leaves out expired elements, unless the collection has over 1024 elements.
  size_t live_size(const KeyRef& ref) const;
  template <class Visit>
  void visit(const KeyRef& ref, Visit&& visit) const {
    if (is_packed(ref)) return storage::PackedCollection(state(ref).payload).visit(visit);
    elements(ref).visit(visit);
  }
  // Returns nothing if the element does not exist or has expired. The result views the collection.
  std::optional<storage::EntryState> element(const KeyRef& ref, std::string_view id) const;
  void put_element(KeyRef& ref, std::string_view id, std::string_view payload, uint64_t expiry_ms);
  void remove_element(KeyRef& ref, std::string_view id);
  // Call begin_edits() before using an ElementEditor on `ref.key` and `ref.entry`, and end_edits()
  // afterwards, with the result of the editor's finish(). REQUIRES: the key exists, and its
  // elements have no expiry.
  void begin_edits(KeyRef& ref);
  void end_edits(KeyRef& ref, storage::Entry* edited);
  // Replaces all elements of a composite value, such as a JSON document, with one root element. The
  // key keeps its expiry.
  void put_root(KeyRef& ref, std::string_view id, std::string_view payload);
  // These two change an element, but a concurrent removal wins. REQUIRES: the element exists.
  void set_element_expiry(KeyRef& ref, std::string_view id, uint64_t expiry_ms);
  void edit_element(KeyRef& ref, std::string_view id, std::string_view payload);
  // Removes `count` elements of an ordered collection, from the rank `first` on. REQUIRES: at least
  // one element remains.
  void remove_run(KeyRef& ref, size_t first, size_t count);
  // Whether removing `gone` elements is better done by rewriting the collection with the remaining
  // ones (keep_elements()). It is never true in a replicated store.
  bool keeps_rest(const KeyRef& ref, size_t gone) const;
  // Removes all elements except these. REQUIRES: they exist, and keeps_rest() is true.
  void keep_elements(KeyRef& ref, const std::vector<std::string>& ids);
  // Like put_element() and remove_element(), but listeners are not notified. These are for changes
  // that leave the visible value as it is, such as the metadata of a stream.
  void note_element(KeyRef& ref, std::string_view id, std::string_view payload, uint64_t expiry_ms);
  void forget_element(KeyRef& ref, std::string_view id);
  // Returns a cluster-wide unique number for the key's next change, or 0 without replication.
  uint64_t mark_of_next(const KeyRef& ref) const {
    if (!store_.replicated()) return 0;
    return actors_.digest(store_.clocks().next(ref.key.slot));
  }

  // Gives `to` the value and expiry of `from`, which exists. REQUIRES: `to` does not exist.
  void copy(const KeyRef& from, KeyRef& to);
  // Like copy(), but also removes `from`.
  void rename(KeyRef& from, KeyRef& to);

  // ---- siblings
  // Returns the key with all versions that a client may see ("at rest" in object.h).
  object::Object object(const KeyRef& ref) const;
  // Returns the key's causal context on this node: the dots (IDs of changes) of its versions and of
  // its last change, and those that it has seen but the slot's version vector lacks. A write with
  // this context supersedes all of the key's versions.
  object::CausalContext seen(const KeyRef& ref) const;
  // Like put() and remove(), but versions that `seen` does not cover remain as siblings.
  void put_beside(KeyRef& ref, std::string_view payload, uint64_t expiry_ms,
                  const object::CausalContext& seen);
  void remove_seen(KeyRef& ref, const object::CausalContext& seen);
  // How often a value with siblings was read.
  uint64_t siblings_seen() const { return siblings_seen_; }
  void reset_statistics() { siblings_seen_ = 0; }
  const object::ActorTable& actors() const { return actors_; }

  void add_listener(KeyListener& listener);
  void remove_listener(KeyListener& listener);
  void notify(const object::Key& key) {
    if (listeners_.empty()) [[likely]]
      return;
    has_notified_ = true;
    for (KeyListener* const listener : listeners_) listener->changed(key);
  }
  // Whether listeners were notified of a change since this flag was last cleared.
  bool has_notified() const { return has_notified_; }
  void clear_notified() { has_notified_ = false; }

  // Null unless the shard has its search service.
  VectorGraphs* vector_graphs() const { return vector_graphs_; }
  void set_vector_graphs(VectorGraphs* graphs) { vector_graphs_ = graphs; }

  uint64_t now_ms() const { return store_.now_ms(); }
  // Keys and elements that expire at or before this time count as expired.
  uint64_t due_ms() const { return store_.due_ms(); }
  storage::ShardStore& store() { return store_; }

 private:
  void will_lose(const object::Key& key, storage::Loss loss) override;
  static bool is_packed(const KeyRef& ref) {
    return ref.entry->packed() && ref.unpacked == nullptr;
  }
  void refresh(KeyRef& ref, storage::Entry* entry) const;
  void element_written(KeyRef& ref, storage::Entry* entry);
  void repeat_expiry(KeyRef& ref);
  void remove_portion(KeyRef& ref, size_t first, size_t count);
  void remove_at(KeyRef& ref, size_t rank, std::string& id);
  void remove_if_expired(KeyRef& ref);
  void join_unless_seen(KeyRef& ref, const object::CausalContext& seen);
  void remove_element_if_expired(KeyRef& ref, std::string_view id);

  storage::ShardStore& store_;
  const object::ActorTable& actors_;
  std::vector<KeyListener*> listeners_;
  VectorGraphs* vector_graphs_ = nullptr;
  bool has_notified_ = false, has_elections_ = false;
  object::MayConflict may_conflict_ = object::MayConflict::no;
  mutable uint64_t siblings_seen_ = 0;
};

}  // namespace quorate::coordinator
