// ReplicationBacklog keeps the most recent bytes of the replication stream, addressed by offset. It
// serves partial resynchronisations and is also the output buffer of all Redis replicas.
//
// Thread: one at a time.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <string>
#include <string_view>

namespace quorate::redis {

class ReplicationBacklog {
 public:
  // The offsets of the first byte that is kept, and of the next byte to be appended.
  uint64_t begin() const { return end_ - bytes_; }
  uint64_t end() const { return end_; }

  void append(std::string_view bytes) {
    if (bytes.empty()) return;
    if (blocks_.empty() || blocks_.back().size() >= kBlockBytes) blocks_.emplace_back();
    blocks_.back() += bytes;
    bytes_ += bytes.size();
    end_ += bytes.size();
  }
  // Returns the bytes from that offset to the end of their block. REQUIRES: begin() <= from <
  // end().
  std::string_view read(uint64_t from) const {
    uint64_t at = begin();
    for (const std::string& block : blocks_) {
      if (from < at + block.size()) return std::string_view(block).substr(from - at);
      at += block.size();
    }
    return {};
  }
  // Discards the blocks that lie entirely before that offset.
  void discard_before(uint64_t offset) {
    while (!blocks_.empty() && begin() + blocks_.front().size() <= offset) {
      bytes_ -= blocks_.front().size();
      blocks_.pop_front();
    }
  }

 private:
  static constexpr size_t kBlockBytes = size_t{64} << 10;

  std::deque<std::string> blocks_;
  uint64_t bytes_ = 0, end_ = 0;
};

}  // namespace quorate::redis
