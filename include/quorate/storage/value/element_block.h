// An ElementBlock packs several elements of a collection into one allocation, like a slotted page.
// Blocks are the leaves of an ElementTree.
//
// An element is an id and an EntryState, the same state that a key has. Dots and HLCs are stored as
// differences from those of the first element. Elements are stored in insertion order. Each has a
// four-byte slot with its offset and a tag, so a search reads little more than the slots. The
// caller chooses the tag, and must always use the same tag for the same id.
//
// Thread: the shard's.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "quorate/object/codec.h"
#include "quorate/storage/value/entry.h"

namespace quorate::storage {

struct ElementView {
  std::string_view id;
  EntryState state;  // never of Form::collection
};

class ElementBlock {
 public:
  // A block is split when it outgrows this size, unless it has only one element.
  static constexpr size_t kBytesMax = 4096;

  // Allocates an empty block with a capacity of kBytesMax.
  static ElementBlock* make_full_size() { return allocate(kBytesMax - sizeof(ElementBlock)); }
  static void destroy(ElementBlock* block);
  // Appends an element and returns the block, which may have been reallocated. Allocates a block if
  // `block` is null. REQUIRES: the element does not point into the block, and the existing elements
  // take less than 64 KiB.
  static ElementBlock* append(ElementBlock* block, const ElementView& element, uint16_t tag);
  // Overwrites the element at `index`, which has the same id. Returns false and changes nothing if
  // the block has no room for it. REQUIRES: the element does not point into the block.
  bool overwrite(size_t index, const ElementView& element);
  void erase(size_t index, size_t count = 1);
  // Puts the last element before the one at `index`. REQUIRES: bytes() <= kBytesMax.
  void move_last_to(size_t index);

  // A cold leaf (element_tree.h) is a block with one placeholder element, whose dot has this actor.
  static constexpr object::ActorId kColdActor{UINT32_MAX};
  bool is_cold() const { return first_actor_ == kColdActor; }

  size_t size() const { return count_; }
  // The results of at() and id() are valid until the block changes.
  ElementView at(size_t index) const;
  std::string_view id(size_t index) const {
    const char* const size = data() + offset(index) + 1;  // a varint after the flags
    if (*size < 0) [[unlikely]]
      return at(index).id;
    return {size + 1, static_cast<size_t>(*size)};
  }
  // Returns the index of the element, or size() if it is not found.
  size_t find(std::string_view id, uint16_t tag) const;

  // The number of bytes in use: the header, the packed elements and their slots.
  size_t bytes() const { return sizeof(ElementBlock) + used_ + sizeof(uint32_t) * count_; }
  size_t element_bytes(size_t index) const { return end_of(index) - offset(index); }
  size_t memory_bytes() const;
  // Adds `by` to the dots of all elements.
  void shift_dots(uint64_t by) { first_n_ += by; }
  // These prefetch what find() reads after the header: first the slots, then the element.
  void prefetch_slots() const;
  void prefetch_element(uint16_t tag) const;

  // The on-disk form of a block. `data` is the block's data(), without the slots.
  struct Packed {
    size_t count = 0;
    object::Dot first_dot{};
    object::Hlc first_hlc = 0;
    std::string_view data;

    static constexpr size_t kHeadBytesMax = 5 * object::PlaceWriter::kVarintBytesMax;
    // Writes what precedes `data`, and returns its size.
    size_t write_head(char* to) const;
    static Packed read(object::ByteReader& in);
  };
  Packed packed() const { return {count_, {first_actor_, first_n_}, first_hlc_, {data(), used_}}; }
  // Packs the elements as a block would. The result points into `data`. REQUIRES: there is at least
  // one element.
  static Packed pack(std::span<const ElementView> elements, std::string& data);
  // Finds an element by id. REQUIRES: `packed` is well-formed.
  static std::optional<EntryState> find_in(Packed packed, std::string_view id);
  // Calls visit(const ElementView&) for each element. Returns false if the bytes are malformed.
  template <class Visit>
  static bool unpack(Packed packed, Visit&& visit) {
    for (; packed.count > 0; --packed.count) {
      ElementView element;
      if (!unpack_one(packed, element)) return false;
      visit(element);
    }
    return packed.data.empty();
  }

 private:
  ElementBlock() = default;
  ~ElementBlock() = default;

  class ElementEncoder;

  static bool unpack_one(Packed& packed, ElementView& element);
  static ElementBlock* allocate(size_t bytes);
  static ElementBlock* reserve(ElementBlock* block, size_t bytes);
  uint32_t& slot(size_t index) {
    return *(reinterpret_cast<uint32_t*>(data() + capacity_) - 1 - index);
  }
  uint32_t slot(size_t index) const { return const_cast<ElementBlock*>(this)->slot(index); }
  // Returns the first index from `index` on with this tag, or size() if there is none.
  size_t find_tag(size_t index, uint16_t tag) const;
  size_t offset(size_t index) const { return slot(index) & 0xffffU; }
  size_t end_of(size_t index) const { return index + 1 == count_ ? used_ : offset(index + 1); }
  char* data() { return reinterpret_cast<char*>(this + 1); }
  const char* data() const { return reinterpret_cast<const char*>(this + 1); }

  uint32_t capacity_ = 0;  // bytes after the header; elements fill the front, slots the back
  uint32_t used_ = 0;
  uint32_t count_ = 0;
  object::ActorId first_actor_{};
  uint64_t first_n_ = 0;
  object::Hlc first_hlc_ = 0;
};

struct DestroyBlock {
  void operator()(ElementBlock* block) const { ElementBlock::destroy(block); }
};
using OwnedBlock = std::unique_ptr<ElementBlock, DestroyBlock>;

}  // namespace quorate::storage
