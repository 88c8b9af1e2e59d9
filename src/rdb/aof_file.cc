#include "quorate/rdb/aof_file.h"

#include <algorithm>

namespace quorate::redis {
namespace {

constexpr size_t kReadBytes = 1 << 20;

}  // namespace

AofReader::AofReader(runtime::File& file, uint64_t begin, uint64_t end)
    : file_(file), offset_(begin), end_(end) {
  parser_.limits().bulk_bytes_max = INT64_MAX;
}

runtime::Result<std::optional<AofCommand>> AofReader::next() {
  while (true) {
    const bool at_command = skip_annotations();
    const std::string_view rest = std::string_view(bytes_).substr(at_);
    if (at_command && rest.front() != '*') return malformed("no command begins here");
    const ParseStatus status = at_command ? parser_.parse(rest) : ParseStatus::incomplete;
    if (status == ParseStatus::error) return malformed(parser_.error());
    if (status == ParseStatus::complete) {
      if (parser_.args().empty()) return malformed("a command without a name");
      at_ += parser_.consumed();
      return AofCommand{parser_.args(), rest.substr(0, parser_.consumed())};
    }
    if (offset_ == end_ || parser_.needed() > end_ - position()) {
      cut_off_bytes_ = at_command ? end_ - position() : 0;
      return std::nullopt;
    }
    if (auto read = read_more(); !read) return std::unexpected(read.error());
  }
}

// Skips lines that begin with '#', such as "#TS:1671600000". Returns whether anything follows.
bool AofReader::skip_annotations() {
  while (at_ < bytes_.size() && bytes_[at_] == '#') {
    const size_t line_end = bytes_.find('\n', at_);
    if (line_end == std::string::npos) return false;
    at_ = line_end + 1;
  }
  return at_ < bytes_.size();
}

runtime::Status AofReader::read_more() {
  bytes_.erase(0, at_);
  at_ = 0;
  const size_t kept = bytes_.size();
  const size_t missing = std::max(parser_.needed(), kept) - kept;
  const uint64_t wanted = std::min<uint64_t>(end_ - offset_, std::max(missing, kReadBytes));
  bytes_.resize(kept + wanted);
  const auto read = file_.read_at(offset_, {bytes_.data() + kept, bytes_.size() - kept});
  if (!read) return std::unexpected(read.error());
  if (*read != wanted) return runtime::fail("the file has become shorter");
  offset_ += *read;
  return {};
}

std::unexpected<runtime::Error> AofReader::malformed(std::string_view reason) const {
  return runtime::fail("byte " + std::to_string(position()) + ": " + std::string(reason));
}

}  // namespace quorate::redis
