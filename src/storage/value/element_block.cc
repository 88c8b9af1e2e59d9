// The bytes of an element: form and flags, id, payload, [actor], n, hlc, [expiry]; numbers as
// varints, n and hlc as zigzag differences to those of the block's first element.
#include "quorate/storage/value/element_block.h"

#include <algorithm>
#include <array>
#include <bit>
#include <boost/container/small_vector.hpp>
#include <cstring>
#include <new>
#include <utility>

#include "quorate/object/codec.h"
#include "quorate/runtime/assert.h"
#include "quorate/runtime/prefetch.h"

namespace quorate::storage {
namespace {

constexpr uint8_t kElementFormMask = 0x03;
constexpr uint8_t kElementExpires = 0x04;
constexpr uint8_t kElementOtherActor = 0x08;  // the actor differs from the first element's
constexpr uint8_t kElementBits = kElementFormMask | kElementExpires | kElementOtherActor;
constexpr size_t kSlotBytes = sizeof(uint32_t);
constexpr unsigned kTagShift = 16;
// Flags, two sizes, actor, n, hlc and expiry, each at its longest.
constexpr size_t kNumbersBytesMax = 1 + 6 * object::PlaceWriter::kVarintBytesMax;

size_t varint_bytes(uint64_t value) {
  return (static_cast<size_t>(std::bit_width(value | 1)) + 6) / 7;
}

// Reads bytes that a block wrote, without bounds checks.
class Unpacker {
 public:
  explicit Unpacker(const char* at) : at_(at) {}
  uint8_t byte() { return static_cast<uint8_t>(*at_++); }
  uint64_t varint() {
    uint64_t value = byte();
    if (value < 0x80) [[likely]]
      return value;
    value &= 0x7f;
    for (unsigned shift = 7;; shift += 7) {
      const uint64_t part = byte();
      value |= (part & 0x7f) << shift;
      if (part < 0x80) return value;
    }
  }
  std::string_view sized() {
    const size_t size = varint();
    at_ += size;
    return {at_ - size, size};
  }

 private:
  const char* at_;
};

// `in` is an Unpacker or, for untrusted bytes, an object::ByteReader.
template <class Reader>
uint8_t read_element(Reader& in, const ElementBlock::Packed& first, ElementView& element) {
  const uint8_t flags = in.byte();
  element.id = in.sized();
  EntryState& state = element.state;
  state.form = static_cast<Form>(flags & kElementFormMask);
  state.payload = in.sized();
  state.dot.actor = first.first_dot.actor;
  if ((flags & kElementOtherActor) != 0)
    state.dot.actor = static_cast<object::ActorId>(in.varint());
  state.dot.n = first.first_dot.n + object::from_zigzag(in.varint());
  state.hlc = first.first_hlc + object::from_zigzag(in.varint());
  state.expiry_ms = (flags & kElementExpires) != 0 ? in.varint() : 0;
  return flags;
}

}  // namespace

size_t ElementBlock::Packed::write_head(char* to) const {
  object::PlaceWriter out(to);
  out.varint(count);
  out.varint(static_cast<uint32_t>(first_dot.actor));
  out.varint(first_dot.n);
  out.varint(first_hlc);
  out.varint(data.size());
  return static_cast<size_t>(out.end() - to);
}

ElementBlock::Packed ElementBlock::Packed::read(object::ByteReader& in) {
  Packed packed;
  packed.count = in.varint();
  packed.first_dot.actor = static_cast<object::ActorId>(in.varint());
  packed.first_dot.n = in.varint();
  packed.first_hlc = in.varint();
  packed.data = in.sized();
  return packed;
}

ElementBlock* ElementBlock::allocate(size_t bytes) {
  const size_t whole = allocation_bytes(sizeof(ElementBlock) + bytes);
  auto* const block = new (::operator new(whole)) ElementBlock;
  block->capacity_ = static_cast<uint32_t>((whole - sizeof(ElementBlock)) & ~(kSlotBytes - 1));
  return block;
}

void ElementBlock::destroy(ElementBlock* block) {
  block->~ElementBlock();
  ::operator delete(static_cast<void*>(block));
}

size_t ElementBlock::memory_bytes() const {
  return allocation_bytes(sizeof(ElementBlock) + capacity_);
}

// Grows the block, if necessary, to fit one more element of this size.
ElementBlock* ElementBlock::reserve(ElementBlock* block, size_t bytes) {
  const size_t slots = kSlotBytes * block->count_;
  const size_t wanted = block->used_ + bytes + slots + kSlotBytes;
  if (wanted <= block->capacity_) return block;
  // Spare capacity is capped at a full block, which is one of the allocator's size classes.
  constexpr size_t kFull = kBytesMax - sizeof(ElementBlock);
  ElementBlock* const grown =
      allocate(std::max(wanted, std::min(kFull, wanted + block->used_ / 8)));
  grown->used_ = block->used_;
  grown->count_ = block->count_;
  grown->first_actor_ = block->first_actor_;
  grown->first_n_ = block->first_n_;
  grown->first_hlc_ = block->first_hlc_;
  std::memcpy(grown->data(), block->data(), block->used_);
  std::memcpy(grown->data() + grown->capacity_ - slots, block->data() + block->capacity_ - slots,
              slots);
  destroy(block);
  return grown;
}

// Encodes one element relative to a block's first element.
class ElementBlock::ElementEncoder {
 public:
  ElementEncoder(const Packed& block, const ElementView& element) : element_(element) {
    const EntryState& state = element.state;
    QUORATE_ASSERT(state.collection == nullptr);
    flags_ = static_cast<unsigned>(state.form);
    if (state.dot.actor != block.first_dot.actor) {
      flags_ |= kElementOtherActor;
      behind_.varint(static_cast<uint32_t>(state.dot.actor));
    }
    behind_.varint(object::zigzag(state.dot.n - block.first_dot.n));
    behind_.varint(object::zigzag(state.hlc - block.first_hlc));
    if (state.expiry_ms != 0) {
      flags_ |= kElementExpires;
      behind_.varint(state.expiry_ms);
    }
  }

  size_t bytes() const {
    const size_t id = element_.id.size(), payload = element_.state.payload.size();
    return 1 + varint_bytes(id) + id + varint_bytes(payload) + payload + rest().size();
  }
  void write(char* to) const {
    object::PlaceWriter out(to);
    out.byte(static_cast<uint8_t>(flags_));
    out.varint(element_.id.size());
    out.raw(element_.id);
    out.varint(element_.state.payload.size());
    out.raw(element_.state.payload);
    out.raw(rest());
  }

 private:
  std::string_view rest() const { return {numbers_.data(), behind_.end()}; }

  const ElementView& element_;
  unsigned flags_ = 0;
  std::array<char, kNumbersBytesMax> numbers_{};
  object::PlaceWriter behind_{numbers_.data()};
};

ElementBlock* ElementBlock::append(ElementBlock* block, const ElementView& element, uint16_t tag) {
  const EntryState& state = element.state;
  if (block == nullptr) block = allocate(element.id.size() + state.payload.size());
  QUORATE_ASSERT(block->used_ <= UINT16_MAX);
  if (block->count_ == 0) {
    block->first_actor_ = state.dot.actor;
    block->first_n_ = state.dot.n;
    block->first_hlc_ = state.hlc;
  }
  const ElementEncoder writing(block->packed(), element);
  const size_t bytes = writing.bytes();
  block = reserve(block, bytes);
  writing.write(block->data() + block->used_);
  block->slot(block->count_++) = uint32_t{tag} << kTagShift | block->used_;
  block->used_ += static_cast<uint32_t>(bytes);
  return block;
}

ElementBlock::Packed ElementBlock::pack(std::span<const ElementView> elements, std::string& data) {
  Packed packed{elements.size(), elements.front().state.dot, elements.front().state.hlc, {}};
  size_t bytes = 0;
  for (const ElementView& element : elements) {
    const ElementEncoder writing(packed, element);
    const size_t begin = std::exchange(bytes, bytes + writing.bytes());
    if (data.size() < bytes) data.resize(bytes);
    writing.write(data.data() + begin);
  }
  packed.data = {data.data(), bytes};
  return packed;
}

bool ElementBlock::overwrite(size_t index, const ElementView& element) {
  const ElementEncoder writing(packed(), element);
  const size_t end = end_of(index), new_end = offset(index) + writing.bytes();
  if (new_end != end) {
    if (bytes() - end + new_end > std::min(kBytesMax, sizeof(ElementBlock) + capacity_))
      return false;
    std::memmove(data() + new_end, data() + end, used_ - end);
    const auto growth = static_cast<uint32_t>(new_end - end);  // modulo 2^32
    used_ += growth;
    for (size_t i = count_ - 1; i > index; --i) slot(i) += growth;
  }
  writing.write(data() + offset(index));
  return true;
}

void ElementBlock::erase(size_t index, size_t count) {
  const size_t begin = offset(index);
  const size_t bytes = end_of(index + count - 1) - begin;
  std::memmove(data() + begin, data() + begin + bytes, used_ - begin - bytes);
  used_ -= static_cast<uint32_t>(bytes);
  count_ -= static_cast<uint32_t>(count);
  for (size_t i = index; i < count_; ++i) {
    slot(i) = slot(i + count) - static_cast<uint32_t>(bytes);
  }
}

void ElementBlock::move_last_to(size_t index) {
  const size_t from = offset(count_ - 1), to = offset(index);
  const auto bytes = static_cast<uint32_t>(used_ - from);
  const uint32_t tag = slot(count_ - 1) >> kTagShift;
  const boost::container::small_vector<char, 512> last(data() + from, data() + used_);
  std::memmove(data() + to + bytes, data() + to, from - to);
  std::memcpy(data() + to, last.data(), bytes);
  for (size_t i = count_ - 1; i > index; --i) slot(i) = slot(i - 1) + bytes;
  slot(index) = tag << kTagShift | static_cast<uint32_t>(to);
}

ElementView ElementBlock::at(size_t index) const {
  ElementView element;
  Unpacker in(data() + offset(index));
  read_element(in, packed(), element);
  return element;
}

size_t ElementBlock::find_tag(size_t index, uint16_t tag) const {
  while (index < count_ && slot(index) >> kTagShift != tag) ++index;
  return index;
}

size_t ElementBlock::find(std::string_view id, uint16_t tag) const {
  size_t index = find_tag(0, tag);
  while (index < count_ && this->id(index) != id) index = find_tag(index + 1, tag);
  return index;
}

std::optional<EntryState> ElementBlock::find_in(Packed packed, std::string_view id) {
  Unpacker in(packed.data.data());
  ElementView element;
  for (; packed.count > 0; --packed.count) {
    read_element(in, packed, element);
    if (element.id == id) return element.state;
  }
  return std::nullopt;
}

void ElementBlock::prefetch_slots() const {
  if (count_ == 0) return;
  constexpr size_t kLineBytes = 64;
  runtime::prefetch_lines(data() + capacity_ - kSlotBytes * count_,
                          static_cast<int>(1 + kSlotBytes * count_ / kLineBytes));
}

void ElementBlock::prefetch_element(uint16_t tag) const {
  const size_t index = find_tag(0, tag);
  if (index < count_) runtime::prefetch_lines(data() + offset(index), 1);
}

bool ElementBlock::unpack_one(Packed& packed, ElementView& element) {
  object::ByteReader in(packed.data);
  const uint8_t flags = read_element(in, packed, element);
  const EntryState& state = element.state;
  const bool expires = (flags & kElementExpires) != 0;
  if (!in.ok() || (flags & ~kElementBits) != 0 || expires != (state.expiry_ms != 0)) return false;
  if (static_cast<uint32_t>(state.dot.actor) >= Entry::kActorsMax || state.dot.n == 0 ||
      state.dot.n > object::Dot::kMaxN || state.hlc > object::kMaxHlc) {
    return false;
  }
  packed.data.remove_prefix(packed.data.size() - in.remaining());
  return true;
}

}  // namespace quorate::storage
