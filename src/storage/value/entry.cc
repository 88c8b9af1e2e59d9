#include "quorate/storage/value/entry.h"

#include <algorithm>
#include <cstring>
#include <new>
#include <utility>

#include "quorate/runtime/allocator.h"
#include "quorate/runtime/assert.h"
#include "quorate/storage/value/collection.h"

namespace quorate::storage {
namespace {

constexpr bool is_blob_size(size_t payload_bytes) { return payload_bytes >= Entry::kBlobBytesMin; }

constexpr size_t inline_bytes(size_t payload_bytes) {
  return is_blob_size(payload_bytes) ? sizeof(void*) : payload_bytes;
}

size_t blob_memory_bytes(size_t payload_bytes) {
  return is_blob_size(payload_bytes) ? allocation_bytes(sizeof(object::Blob) + payload_bytes) : 0;
}

template <unsigned Bits>
constexpr uint64_t kLowBits = (uint64_t{1} << Bits) - 1;

}  // namespace

size_t Entry::allocated_bytes(Shape shape, size_t key_bytes, size_t payload_bytes) {
  return allocation_bytes(sizeof(Entry) + kShapeBytes[std::to_underlying(shape)] + key_bytes +
                          inline_bytes(payload_bytes));
}

Entry* Entry::allocate(Shape at_least, std::string_view key, const EntryState& state,
                       size_t payload_bytes, Lifetime lifetime) {
  QUORATE_ASSERT(key.size() < kKeyBytesMax && payload_bytes <= object::Blob::kMaxBytes);
  const Shape shape = std::max({at_least, shape_for(state.expiry_ms, state.dot, state.hlc),
                                key.size() >= kLongKey ? Shape::wide : Shape::lasting});
  // Allocate the whole size class, because assign() may use the spare bytes later.
  const size_t bytes = allocated_bytes(shape, key.size(), payload_bytes);
  void* memory = lifetime == Lifetime::long_lived ? runtime::allocate_long_lived(bytes)
                                                  : ::operator new(bytes);
  // The analyzer does not see that a size class is never smaller than the requested size.
  // NOLINTNEXTLINE(clang-analyzer-cplusplus.PlacementNew)
  auto* entry = new (memory) Entry;
  entry->shape_ = std::to_underlying(shape) & kLowBits<2>;
  entry->key_bytes_ = std::min<size_t>(key.size(), kLongKey) & kLongKey;
  entry->payload_bytes_ = std::min(payload_bytes, kBlobBytesMin) & kBlobBytesMin;
  if (entry->is_wide()) {
    const Wide wide{0, 0, {}, static_cast<uint32_t>(key.size())};
    std::memcpy(entry->writable(entry->after_header() + kExpiryBytes), &wide, sizeof wide);
  }
  entry->set_header(state);
  key.copy(entry->writable(entry->tail()), key.size());
  return entry;
}

Entry* Entry::make(std::string_view key, const EntryState& state, Lifetime lifetime) {
  const std::string_view payload = state.payload;
  if (is_blob_size(payload.size())) return make(key, state, object::Blob::make(payload));
  Entry* entry = allocate(Shape::lasting, key, state, payload.size(), lifetime);
  payload.copy(entry->writable(entry->after_key()), payload.size());
  return entry;
}

Entry* Entry::make(std::string_view key, const EntryState& state, object::BlobRef blob) {
  if (!is_blob_size(blob.size())) {
    EntryState inlined = state;
    inlined.payload = blob.view();
    return make(key, inlined);
  }
  Entry* entry = allocate(Shape::wide, key, state, blob.size());
  entry->set_payload_pointer(std::move(blob).detach());
  return entry;
}

Entry* Entry::make(std::string_view key, const EntryState& state,
                   std::unique_ptr<Collection> collection) {
  EntryState head = state;
  head.form = Form::collection;
  Entry* entry = allocate(Shape::holding, key, head, sizeof(void*));
  entry->set_payload_pointer(collection.release());
  return entry;
}

void Entry::destroy(Entry* entry) {
  delete entry->collection();
  if (is_blob_size(entry->payload_bytes_)) {
    const object::BlobRef released =
        object::BlobRef::attach(entry->payload_pointer<object::Blob>());
  }
  entry->~Entry();
  ::operator delete(static_cast<void*>(entry));
}

bool Entry::assign(const EntryState& state) {
  if (form() == Form::collection || state.form == Form::collection) return false;
  if (compressed() || state.compressed) return false;
  if (!has_room_for(state.expiry_ms, state.dot, state.hlc)) return false;
  const size_t size = state.payload.size(), before = payload().size();
  if (size != before && (allocated_bytes(shape(), key().size(), size) !=
                             allocated_bytes(shape(), key().size(), before) ||
                         blob_memory_bytes(size) != blob_memory_bytes(before))) {
    return false;
  }
  if (is_blob_size(size)) {
    // The payload may be this entry's own, so the new blob is made before the old one is released.
    const object::BlobRef released = object::BlobRef::attach(payload_pointer<object::Blob>());
    set_payload_pointer(object::Blob::make(state.payload).detach());
  } else {
    if (size > 0) std::memmove(writable(after_key()), state.payload.data(), size);
    payload_bytes_ = size & kBlobBytesMin;
  }
  set_header(state);
  return true;
}

object::BlobRef Entry::blob() const {
  if (!is_blob_size(payload_bytes_)) return {};
  // attach() borrows the entry's reference so that it can be copied; detach() returns it.
  object::BlobRef own = object::BlobRef::attach(payload_pointer<object::Blob>());
  object::BlobRef shared = own;
  static_cast<void>(std::move(own).detach());
  return shared;
}

std::unique_ptr<Collection> Entry::release_collection() {
  std::unique_ptr<Collection> released(payload_pointer<Collection>());
  set_payload_pointer(nullptr);
  return released;
}

void Entry::set_expiry(uint64_t expiry_ms, object::Dot dot, object::Hlc hlc) {
  QUORATE_ASSERT(has_room_for(expiry_ms, dot, hlc) &&
                 static_cast<uint32_t>(dot.actor) < kActorsMax);
  if (shape() != Shape::lasting) std::memcpy(writable(after_header()), &expiry_ms, kExpiryBytes);
  if (is_wide()) {
    const Wide fields{hlc, dot.n, dot.actor, wide().key_bytes};
    std::memcpy(writable(after_header() + kExpiryBytes), &fields, sizeof fields);
    return;
  }
  hlc_ = hlc & kLowBits<kHlcBits>;
  dot_n_ = dot.n & kLowBits<kDotBits>;
  actor_ = static_cast<uint32_t>(dot.actor) & kLowBits<kActorBits>;
}

size_t Entry::memory_bytes() const {
  const Collection* const elements = collection();
  return memory_bytes_with(payload().size()) + (elements == nullptr ? 0 : elements->memory_bytes());
}

size_t Entry::memory_bytes_with(size_t payload_bytes) const {
  return allocated_bytes(shape(), key().size(), payload_bytes) + blob_memory_bytes(payload_bytes);
}

void Entry::touch_memory() const {
  const char* last = after_key() + inline_bytes(payload_bytes_) - 1;
  [[maybe_unused]] const volatile char byte = *static_cast<const volatile char*>(last);
}

void Entry::set_header(const EntryState& state) {
  form_ = std::to_underlying(state.form) & kLowBits<3>;
  compressed_ = state.compressed;
  set_expiry(state.expiry_ms, state.dot, state.hlc);
}

void Entry::set_payload_pointer(const void* payload) {
  std::memcpy(writable(after_key()), static_cast<const void*>(&payload), sizeof payload);
}

}  // namespace quorate::storage
