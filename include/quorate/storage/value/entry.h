// An Entry is one key of the object table together with its value, in one allocation.
//
// Nearly every string has a single version, and the slot clock covers its causal context. Such an
// entry stores the version's dot, HLC and expiry in its header and the payload after the key, so a
// GET reads no other memory. Anything more complex (siblings, contexts, baselines) has
// Form::encoded, whose payload is the output of Object::encode() (stored_object.h). A collection is
// either a Collection that the entry owns or, if it is small and idle, a PackedCollection.
//
// A tombstone represents a deleted key whose row is still on disk, or whose deletion may not have
// reached all replicas. It has a payload, as in Form::encoded, only if its causal context is ahead
// of the slot clock or it keeps counter totals.
//
// The payload of a string or of a packed collection may be compressed (compressed_value.h,
// terse_collection.h, key_context.h): read it through ShardStore::read().
//
// Layout:  header (20) | expiry (8) | Wide (24) | key | payload
//
// The header's fields are just wide enough for nearly all keys. The expiry is present only if
// needed. Wide is present only if a header field is too narrow or the payload is stored elsewhere:
// in a Collection or, from kBlobBytesMin bytes on, in an object::Blob that the journal, checkpoints
// and replies can share.
//
// Invariants: the key never changes, and memory_bytes() changes only when the collection does.
// `dirty` means that the row in LMDB, if any, does not yet reflect this entry. A dirty entry never
// leaves memory. Thread: the shard's. Units: bytes, Unix ms. See docs/internals/storage.md and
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
  encoded,    // payload: Object::encode() of the whole object
  tombstone,  // invisible to clients; payload: none, or Object::encode() of the context
  // The elements are in EntryState::collection or, if that is null, encoded in the payload
  // (collection.h).
  collection,
};

// The contents of an entry without its key. `payload` is borrowed.
//
// If there is a single version (raw, counter), `dot` and `hlc` are that version's. Otherwise `dot`
// is a dot of the key that the slot clock covers, usually that of the last change, and `hlc` is at
// least the HLC of every version. `expiry_ms` is the expiry of the value that plain commands
// return, and 0 for a tombstone.
struct EntryState {
  Form form = Form::raw;
  object::Dot dot{};
  object::Hlc hlc = 0;
  uint64_t expiry_ms = 0;  // Unix time; 0: never
  std::string_view payload{};
  const Collection* collection = nullptr;
  bool compressed = false;  // only in the table and in rows; never in journals or on the wire
};

// An entry is long-lived if it has its final form after compression. Such entries are allocated
// apart from the others, so that the pages of uncompressed values become free as a whole.
enum class Lifetime : uint8_t { unknown, long_lived };

class [[gnu::packed, gnu::aligned(4)]] Entry {
 public:
  static constexpr size_t kBlobBytesMin = 4095;
  // Actor handles must be below kActorsMax, and keys shorter than kKeyBytesMax.
  static constexpr uint32_t kActorsMax = 1u << 21;
  static constexpr size_t kKeyBytesMax = size_t{1} << 29;

  // Allocates an entry that is aligned to 16 bytes, with access() 0 and no mark set.
  static Entry* make(std::string_view key, const EntryState& state,
                     Lifetime lifetime = Lifetime::unknown);
  // The same, but the payload is `blob` and state.payload is ignored. The blob is shared if it has
  // at least kBlobBytesMin bytes, and copied otherwise.
  static Entry* make(std::string_view key, const EntryState& state, object::BlobRef blob);
  // The same, but the entry owns `collection` and has Form::collection regardless of state.form.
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
    if (payload_bytes_ < kBlobBytesMin) return {after_key(), payload_bytes_};
    return payload_pointer<object::Blob>()->view();
  }
  // The shared payload, or null when it is held inline.
  object::BlobRef blob() const;
  // Returns null unless the entry is a collection that is not packed.
  Collection* collection() const {
    return shape() == Shape::holding ? payload_pointer<Collection>() : nullptr;
  }
  // Whether the entry is a collection that is stored in encoded form (PackedCollection).
  bool packed() const { return form() == Form::collection && shape() != Shape::holding; }
  // Afterwards the entry may only be removed. REQUIRES: collection() is not null.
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
    return shape() == Shape::lasting ? 0 : load<uint64_t>(after_header());
  }
  // Whether set_expiry() can store these values. Always true if the entry owns a Collection or a
  // blob.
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
  // Whether the key's row will be a tombstone once the running checkpoint has committed.
  bool row_tombstone() const { return (marks_ & kRowTombstone) != 0; }
  void set_row_tombstone(bool on) { set_mark(kRowTombstone, on); }
  // Whether that row has an expiry.
  bool row_expires() const { return (marks_ & kRowExpires) != 0; }
  void set_row_expires(bool on) { set_mark(kRowExpires, on); }
  // The second-chance bit of the CLOCK algorithm. Every access sets it.
  void set_referenced(bool on) { set_mark(kReferenced, on); }
  // Whether the key was used, on any node, after the command that created it.
  bool reused() const { return (marks_ & kReused) != 0; }
  void set_reused(bool on) { set_mark(kReused, on); }
  // queued(): the entry is in the CompressionQueue. used(): it was accessed since it was queued.
  bool queued() const { return queued_ != 0; }
  void set_queued(bool on) { queued_ = on; }
  bool used() const { return used_ != 0; }
  void set_used(bool on) { used_ = on; }
  // The number of the checkpoint that last wrote the entry, modulo kGenerations. The entry must
  // stay in memory while that checkpoint is running.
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

  // The bytes that the allocator uses for this entry, including its blob or collection.
  size_t memory_bytes() const;
  // An estimate of memory_bytes() if the payload had this size.
  size_t memory_bytes_with(size_t payload_bytes) const;
  // Reads the entry's first and last byte to bring it into the CPU cache.
  void touch_memory() const;

 private:
  static constexpr uint8_t kDirty = 1, kStored = 2, kReferenced = 4, kRowExpires = 8;
  static constexpr uint8_t kRowTombstone = 16, kReused = 32, kMarks = 63;
  static constexpr unsigned kGenerationShift = 6;
  void set_mark(uint8_t mark, bool on) {
    marks_ = static_cast<uint8_t>(on ? marks_ | mark : marks_ & ~mark);
  }

  // The optional fields between header and key. Each shape includes the fields of the previous
  // ones: none, the expiry, Wide. `holding` is `wide` with a pointer to a Collection as the
  // payload.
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
  // These widths suffice for times before the year 2109, 4,096 node incarnations, and 2^30 changes
  // per slot and incarnation.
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
                         size_t payload_bytes, Lifetime lifetime = Lifetime::unknown);
  void set_header(const EntryState& state);
  void set_payload_pointer(const void* payload);

  template <class Value>
  static Value load(const char* from) {
    Value value{};
    std::memcpy(&value, from, sizeof value);
    return value;
  }
  Shape shape() const { return static_cast<Shape>(shape_); }
  bool is_wide() const { return shape() >= Shape::wide; }
  Wide wide() const { return load<Wide>(after_header() + kExpiryBytes); }
  template <class Payload>
  Payload* payload_pointer() const {
    return static_cast<Payload*>(load<void*>(after_key()));
  }
  const char* after_header() const { return reinterpret_cast<const char*>(this + 1); }
  const char* tail() const { return after_header() + kShapeBytes[shape_]; }
  const char* after_key() const { return tail() + key().size(); }
  char* writable(const char* part) {
    return reinterpret_cast<char*>(this + 1) + (part - after_header());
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
  uint32_t key_bytes_ : 8 = 0;       // kLongKey means that the size is in Wide
  uint32_t payload_bytes_ : 12 = 0;  // kBlobBytesMin means that the size is in the blob
  uint32_t actor_ : kActorBits = 0;
};
static_assert(sizeof(Entry) == 20);

// OwnedEntry owns an entry that is not in a table.
struct DestroyEntry {
  void operator()(Entry* entry) const { Entry::destroy(entry); }
};
using OwnedEntry = std::unique_ptr<Entry, DestroyEntry>;

// Returns the allocated size for a request of `bytes` (jemalloc's size classes: four per
// doubling).
inline size_t allocation_bytes(size_t bytes) {
  if (bytes <= 8) return 8;
  if (bytes <= 128) return (bytes + 15) & ~size_t{15};
  const size_t step = std::bit_floor(bytes - 1) >> 2;
  return (bytes + step - 1) & ~(step - 1);
}

}  // namespace quorate::storage
