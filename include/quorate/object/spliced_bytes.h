// A message can leave large values out of its own bytes, and share them with other messages. They
// are spliced in when it is written to a connection. Thread: values.
#pragma once

#include <concepts>
#include <cstddef>
#include <span>
#include <string>
#include <string_view>

#include "quorate/object/blob.h"

namespace quorate::object {

struct Splice {
  std::size_t offset = 0;  // in the message's own bytes
  BlobRef value;
};

// A view of such a message, or of plain bytes.
class SplicedBytes {
 public:
  SplicedBytes() = default;
  // REQUIRES: the offsets ascend, and are at most the size of `own`.
  template <std::convertible_to<std::string_view> Bytes>
  // NOLINTNEXTLINE(google-explicit-constructor): it converts like std::string_view.
  SplicedBytes(const Bytes& own, std::span<const Splice> splices = {})
      : own_(own), splices_(splices), size_(own_.size()) {
    for (const Splice& splice : splices) size_ += splice.value.size();
  }

  [[nodiscard]] std::size_t size() const { return size_; }
  void append_to(std::string& out) const {
    if (!splices_.empty()) out.reserve(out.size() + size_);
    std::size_t from = 0;
    for (const auto& [offset, value] : splices_) {
      out.append(own_.substr(from, offset - from)).append(value.view());
      from = offset;
    }
    out.append(own_.substr(from));
  }

 private:
  std::string_view own_;
  std::span<const Splice> splices_;
  std::size_t size_ = 0;
};

}  // namespace quorate::object
