// LmdbPage reads and checks one page of the B+ tree of the rows, in the format of LMDB 0.9.
//
// LMDB has no checksums, but it keeps its pages compact: their nodes fill the space from `upper` to
// the end exactly. So a flipped bit in a count, an offset or a length shows in the page itself. No
// method reads outside the page, whatever its bytes are. Thread: any.
#pragma once

#include <cstddef>
#include <cstdint>
#include <cstring>
#include <map>
#include <string>
#include <string_view>

namespace quorate::storage {

class LmdbPage {
 public:
  static constexpr size_t kHeaderBytes = 16;
  enum class Kind : uint8_t { branch = 1, leaf = 2, overflow = 4 };

  struct Node {
    std::string_view key;
    uint16_t flags = 0;
    uint32_t value_bytes = 0;  // of a leaf's node
    // The value, or the number of its first overflow page if it is large. It is cut off at the end
    // of the page.
    std::string_view data;

    bool is_large() const { return (flags & 1) != 0; }
    uint64_t child() const { return value_bytes | uint64_t{flags} << 32; }
    uint64_t value_page() const { return number_at<uint64_t>(data, 0); }
    size_t bytes_in_leaf() const;
  };

  explicit LmdbPage(std::string_view bytes) : bytes_(bytes) {}

  // LMDB stores numbers in native byte order. Returns 0 beyond the end.
  template <class T>
  static T number_at(std::string_view bytes, size_t offset) {
    T value{};
    if (offset + sizeof(T) <= bytes.size()) std::memcpy(&value, bytes.data() + offset, sizeof(T));
    return value;
  }

  bool has_header(uint64_t number, Kind kind) const;
  size_t count() const;
  Node node(size_t index) const;
  // The nodes lie one after the other from this offset on.
  size_t upper() const { return number_at<uint16_t>(bytes_, 14); }
  Node node_at(size_t offset) const;
  bool is_half_full() const { return 2 * upper() <= bytes_.size(); }

  // Whether the count agrees with the space that the nodes take.
  bool is_compact(Kind kind) const;
  // The same for a page of the rows, whose keys all have one size.
  bool is_compact_branch() const;
  // The same, and whether the keys have the right size and ascend.
  bool is_compact_leaf() const;

  // These return the bytes of a page. REQUIRES: the nodes, whose keys the map's replace, fit.
  static std::string make_leaf(uint64_t number, size_t page_bytes,
                               const std::map<std::string, Node>& nodes);
  static std::string make_overflow(uint64_t number, size_t page_bytes, size_t pages);

 private:
  std::string_view bytes_;
};

}  // namespace quorate::storage
