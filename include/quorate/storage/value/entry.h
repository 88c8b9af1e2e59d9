// Entry: one key of the object table, in one allocation.
//
// At rest nearly every string has one version whose context the slot clock already says; such an
// entry holds the version's dot, HLC and expiry in its header and the payload behind the key, so
// that a GET reads nothing else. Everything richer (siblings, contexts, baselines) is
// Form::encoded: the payload is object::encode()'s canonical form (stored_object.h). A hash is a
// Collection, which the entry owns, or packed, if it is small and at rest. A tombstone stands for a
// deleted key: one whose row is still on disk or, while there are replicas, one they may still have
// to hear of. It has a payload, the same as Form::encoded, only if its slot clock does not say all
// that it saw, or if it keeps totals of counters.
//
// The payload of a string or of a packed collection may be compressed (compressed_value.h,
// terse_collection.h): read it through ShardStore::read().
//
// Layout:  header (20) | expiry (8) | Wide (24) | key | payload
//
// The header's fields are as narrow as nearly all keys allow. An entry has an expiry only if it
// needs one, and Wide only if a field is too narrow or the payload lies elsewhere: in a Collection,
// or, from kBlobBytesMin on, in an object::Blob that journal, checkpoint and replies can share.
//
// Invariants: the key never changes, and memory_bytes() only with the collection; `dirty` means
// that the row in LMDB, if any, does not yet say what this entry says; a dirty entry never leaves
// memory. Thread: the shard's. Units: bytes, Unix ms. See docs/internals/storage.md and
// docs/internals/merging.md.
#pragma once

#include <array>
#include <bit>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <memory>
#include <string_view>

#include "quorate/object/blob.h"
#include "quorate/object/dot.h"
#include "quorate/object/hlc.h"

namespace quorate::storage {

class Collection;

enum class Form : uint8_t {
  raw,        // payload: the string's bytes
  counter,    // payload: one contribution of the dot's actor (SmallTotal)
  encoded,    // payload: object::encode() of the whole object
  tombstone,  // nothing a client sees; payload: none, or object::encode() of what was seen
  // Elements. In memory `collection`, else its encoding as payload (collection.h).
  collection,
};

// What an entry says, apart from its key. `payload` is borrowed. dot and hlc: of the version if
// there is just one (raw, counter), else some dot of the key that its slot clock covers, that of
// the last change as a rule, and an HLC that no version here exceeds. expiry_ms: that of the value
// a plain client sees, 0 for a tombstone.
struct EntryState {
  Form form = Form::raw;
  object::Dot dot{};
  object::Hlc hlc = 0;
  uint64_t expiry_ms = 0;  // Unix time; 0: never
  std::string_view payload{};
  const Collection* collection = nullptr;
  bool compressed = false;  // only in the table and in rows; never in journals or on the wire
};

class [[gnu::packed, gnu::aligned(4)]] Entry {
 public:
  static constexpr size_t kBlobBytesMin = 4095;
  // Handles of actors are below kActorsMax, keys shorter than kKeyBytesMax.
  static constexpr uint32_t kActorsMax = 1u << 21;
  static constexpr size_t kKeyBytesMax = size_t{1} << 29;

  // A new entry, aligned to 16 bytes, with access() 0 and no mark set.
  static Entry* make(std::string_view key, const EntryState& state);
  // The same, sharing `blob` as payload (state.payload is ignored) when it is large enough to be
  // one.
  static Entry* make(std::string_view key, const EntryState& state, object::BlobRef blob);
  // Of Form::collection, whatever `state` says.
  static Entry* make(std::string_view key, const EntryState& state,
                     std::unique_ptr<Collection> collection);
  static void destroy(Entry* entry);

  // Overwrites the state in place if memory_bytes() stays the same, else returns false and changes
  // nothing; always false with a collection or a compressed payload. Marks are left alone.
  // `state.payload` may be this entry's own.
  bool assign(const EntryState& state);

  std::string_view key() const {
    return {tail(), key_bytes_ != kLongKey ? key_bytes_ : wide().key_bytes};
  }
  std::string_view payload() const {
    if (payload_bytes_ < kBlobBytesMin) return {behind_key(), payload_bytes_};
    return held<object::Blob>()->view();
  }
  // The shared payload, or null when it is held inline.
  object::BlobRef blob() const;
  // Null unless the form is collection, and if that is packed.
  Collection* collection() const {
    return shape() == Shape::holding ? held<Collection>() : nullptr;
  }
  // Whether it is a collection of which there are only the bytes (PackedCollection).
  bool packed() const { return form() == Form::collection && shape() != Shape::holding; }
  // The entry is then only good for removal. REQUIRES: collection() is not null.
  std::unique_ptr<Collection> release_collection();
  EntryState state() const {
    const Collection* const elements = collection();
    const std::string_view bytes = elements == nullptr ? payload() : std::string_view();
    return {form(), dot(), hlc(), expiry_ms(), bytes, elements, compressed()};
  }
  bool compressed() const { return compressed_ != 0; }

  Form form() const { return static_cast<Form>(form_); }
  object::Dot dot() const {
    return is_wide() ? object::Dot{wide().actor, wide().dot_n}
                     : object::Dot{static_cast<object::ActorId>(actor_), dot_n_};
  }
  object::Hlc hlc() const { return is_wide() ? wide().hlc : object::Hlc{hlc_}; }
  uint64_t expiry_ms() const {
    return shape() == Shape::lasting ? 0 : load<uint64_t>(behind_header());
  }
  // Whether set_expiry() can keep these; always with a collection in memory or a blob.
  bool has_room_for(uint64_t expiry_ms, object::Dot dot, object::Hlc hlc) const {
    return shape_for(expiry_ms, dot, hlc) <= shape();
  }
  // Changes the expiry together with the dot and time of that change. REQUIRES: has_room_for().
  void set_expiry(uint64_t expiry_ms, object::Dot dot, object::Hlc hlc);

  bool live_at(uint64_t now_ms) const {
    return form() != Form::tombstone && (expiry_ms() == 0 || now_ms < expiry_ms());
  }

  bool dirty() const { return (marks_ & kDirty) != 0; }
  bool stored() const { return (marks_ & kStored) != 0; }  // a row of this key may be on disk
  bool referenced() const { return (marks_ & kReferenced) != 0; }
  void set_dirty(bool on) { set_mark(kDirty, on); }
  void set_stored(bool on) { set_mark(kStored, on); }
  // Whether that row, once the checkpoint under way has committed, is a tombstone's.
  bool row_tombstone() const { return (marks_ & kRowTombstone) != 0; }
  void set_row_tombstone(bool on) { set_mark(kRowTombstone, on); }
  // Whether it has an expiry.
  bool row_expires() const { return (marks_ & kRowExpires) != 0; }
  void set_row_expires(bool on) { set_mark(kRowExpires, on); }
  // The clock hand's second-chance bit, set by every access.
  void set_referenced(bool on) { set_mark(kReferenced, on); }
  // Whether the key was used, on any node, after the command that created it.
  bool reused() const { return (marks_ & kReused) != 0; }
  void set_reused(bool on) { set_mark(kReused, on); }
  // Whether it waits to be compressed (CompressionQueue), and has been used since it began to.
  bool queued() const { return queued_ != 0; }
  void set_queued(bool on) { queued_ = on; }
  bool used() const { return used_ != 0; }
  void set_used(bool on) { used_ = on; }
  // Which checkpoint last wrote it, modulo kGenerations: not evictable while that one is under way.
  static constexpr unsigned kGenerations = 4;
  unsigned generation() const { return uint32_t{marks_} >> kGenerationShift; }
  void set_generation(unsigned generation) {
    marks_ =
        static_cast<uint8_t>((marks_ & kMarks) | ((generation % kGenerations) << kGenerationShift));
  }

  // LRU time or LFU counter, as the eviction policy uses it; modulo kAccessMax + 1.
  static constexpr uint32_t kAccessMax = (1u << 24) - 1;
  uint32_t access() const { return access_; }
  void set_access(uint32_t access) { access_ = access & kAccessMax; }

  // What the allocator spends on this entry, its own blob included.
  size_t memory_bytes() const;
  // About what it would spend with a payload of that size.
  size_t memory_bytes_with(size_t payload_bytes) const;
  // Reads its first and last byte, so that its memory is at hand.
  void touch_memory() const;

 private:
  static constexpr uint8_t kDirty = 1, kStored = 2, kReferenced = 4, kRowExpires = 8;
  static constexpr uint8_t kRowTombstone = 16, kReused = 32, kMarks = 63;
  static constexpr unsigned kGenerationShift = 6;
  void set_mark(uint8_t mark, bool on) {
    marks_ = static_cast<uint8_t>(on ? marks_ | mark : marks_ & ~mark);
  }

  // What stands between header and key; each has what those before it have.
  enum class Shape : uint8_t { lasting, expiring, wide, holding };
  struct Wide {
    object::Hlc hlc;
    uint64_t dot_n;
    object::ActorId actor;
    uint32_t key_bytes;
  };
  static constexpr size_t kExpiryBytes = sizeof(uint64_t);
  static constexpr std::array<uint8_t, 4> kShapeBytes{0, kExpiryBytes, kExpiryBytes + sizeof(Wide),
                                                      kExpiryBytes + sizeof(Wide)};
  // A time before the year 2109, 4,096 lives of nodes, and 2^30 changes of a slot in one life.
  static constexpr unsigned kHlcBits = 58, kActorBits = 12, kDotBits = 30;
  static constexpr uint32_t kLongKey = 255;

  Entry() = default;
  ~Entry() = default;

  static Shape shape_for(uint64_t expiry_ms, object::Dot dot, object::Hlc hlc) {
    const uint64_t beyond =
        hlc >> kHlcBits | dot.n >> kDotBits | static_cast<uint32_t>(dot.actor) >> kActorBits;
    if (beyond != 0) [[unlikely]]
      return Shape::wide;
    return expiry_ms != 0 ? Shape::expiring : Shape::lasting;
  }
  static size_t allocated_bytes(Shape shape, size_t key_bytes, size_t payload_bytes);
  static Entry* allocate(Shape at_least, std::string_view key, const EntryState& state,
                         size_t payload_bytes);
  void set_header(const EntryState& state);
  void hold(const void* payload);

  template <class Value>
  static Value load(const char* from) {
    Value value{};
    std::memcpy(&value, from, sizeof value);
    return value;
  }
  Shape shape() const { return static_cast<Shape>(shape_); }
  bool is_wide() const { return shape() >= Shape::wide; }
  Wide wide() const { return load<Wide>(behind_header() + kExpiryBytes); }
  template <class Payload>
  Payload* held() const {
    return static_cast<Payload*>(load<void*>(behind_key()));
  }
  const char* behind_header() const { return reinterpret_cast<const char*>(this + 1); }
  const char* tail() const { return behind_header() + kShapeBytes[shape_]; }
  const char* behind_key() const { return tail() + key().size(); }
  char* writable(const char* part) {
    return reinterpret_cast<char*>(this + 1) + (part - behind_header());
  }

  uint64_t hlc_ : kHlcBits = 0;
  uint64_t form_ : 3 = 0;
  uint64_t shape_ : 2 = 0;
  uint64_t compressed_ : 1 = 0;
  uint32_t dot_n_ : kDotBits = 0;
  uint32_t queued_ : 1 = 0;
  uint32_t used_ : 1 = 0;
  uint32_t access_ : 24 = 0;
  uint32_t marks_ : 8 = 0;
  uint32_t key_bytes_ : 8 = 0;       // kLongKey: Wide has them
  uint32_t payload_bytes_ : 12 = 0;  // kBlobBytesMin: the blob has them
  uint32_t actor_ : kActorBits = 0;
};
static_assert(sizeof(Entry) == 20);

// One that is in no table.
struct DestroyEntry {
  void operator()(Entry* entry) const { Entry::destroy(entry); }
};
using OwnedEntry = std::unique_ptr<Entry, DestroyEntry>;

// What the allocator hands out for a request of `bytes` (jemalloc's size classes: four per
// doubling).
inline size_t allocation_bytes(size_t bytes) {
  if (bytes <= 8) return 8;
  if (bytes <= 128) return (bytes + 15) & ~size_t{15};
  const size_t step = std::bit_floor(bytes - 1) >> 2;
  return (bytes + step - 1) & ~(step - 1);
}

}  // namespace quorate::storage
