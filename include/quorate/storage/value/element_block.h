// ElementBlock: some elements of a collection, packed in one allocation.
//
// An element is an id with the state that a key of its own would have (EntryState). Dots and times
// are written as differences to the first element's. Elements lie in the order in which they were
// added. For each there is a slot of four bytes, its offset and a tag, so that a search reads
// little more than the slots. The caller chooses the tag, the same for the same id.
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
  // Blocks are split before they need more, but for one with a single element.
  static constexpr size_t kBytesMax = 4096;

  // An empty one that has room for kBytesMax.
  static ElementBlock* make_roomy() { return allocate(kBytesMax - sizeof(ElementBlock)); }
  static void destroy(ElementBlock* block);
  // Adds an element behind the others; returns where the block is now, made if it was null.
  // REQUIRES: the element views nothing of the block; the others have less than 64 KiB.
  static ElementBlock* append(ElementBlock* block, const ElementView& element, uint16_t tag);
  // Writes an element in the place of the one of the same id, if it takes as many bytes. REQUIRES:
  // it views nothing of the block.
  bool overwrite(size_t index, const ElementView& element);
  void erase(size_t index);
  // Puts the last element before the one at `index`. REQUIRES: bytes() <= kBytesMax.
  void move_last_to(size_t index);

  // The block of a cold leaf (element_tree.h) has one element, whose dot has this actor.
  static constexpr object::ActorId kColdActor{UINT32_MAX};
  bool is_cold() const { return first_actor_ == kColdActor; }

  size_t size() const { return count_; }
  // Both valid until the block changes.
  ElementView at(size_t index) const;
  std::string_view id(size_t index) const;
  // size() if there is no such element.
  size_t find(std::string_view id, uint16_t tag) const;

  // What it needs: its header, the packed elements and their slots.
  size_t bytes() const { return sizeof(ElementBlock) + used_ + sizeof(uint32_t) * count_; }
  size_t element_bytes(size_t index) const { return end_of(index) - offset(index); }
  size_t memory_bytes() const;
  // Of all elements.
  void shift_dots(uint64_t by) { first_n_ += by; }
  // What find() reads once the header is at hand: the slots, then the element.
  void prefetch_slots() const;
  void prefetch_element(uint16_t tag) const;

  // Elements of one block as they are written to disk; `data` is what data() of that block was.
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
  // As a block of these elements would; `data` keeps the bytes. REQUIRES: there is one at least.
  static Packed pack(std::span<const ElementView> elements, std::string& data);
  // The element of that id in what a block wrote, if it is there.
  static std::optional<EntryState> find_in(Packed packed, std::string_view id);
  // Calls visit(const ElementView&) for each; false if they are malformed.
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

  class Writing;

  static bool unpack_one(Packed& packed, ElementView& element);
  static ElementBlock* allocate(size_t bytes);
  static ElementBlock* with_room(ElementBlock* block, size_t bytes);
  uint32_t& slot(size_t index) {
    return *(reinterpret_cast<uint32_t*>(data() + capacity_) - 1 - index);
  }
  uint32_t slot(size_t index) const { return const_cast<ElementBlock*>(this)->slot(index); }
  // From there on the first one of that tag; size() if there is none.
  size_t find_tag(size_t index, uint16_t tag) const;
  size_t offset(size_t index) const { return slot(index) & 0xffffU; }
  size_t end_of(size_t index) const { return index + 1 == count_ ? used_ : offset(index + 1); }
  char* data() { return reinterpret_cast<char*>(this + 1); }
  const char* data() const { return reinterpret_cast<const char*>(this + 1); }

  uint32_t capacity_ = 0;  // behind this header: elements from the front, slots from the back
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
