#include "quorate/protocol/resp/reply_writer.h"

#include <algorithm>

#include "quorate/object/score.h"

namespace quorate::redis {

void ReplyWriter::double_(double value) {
  char text[object::kDoubleBytesMax];
  const std::string_view formatted(text, object::format_double(value, text));
  if (resp3_) {
    line(',', formatted);
  } else {
    bulk(formatted);
  }
}

void ReplyWriter::error(std::string_view text) {
  if (!out_->try_reserve(text.size() + 3)) return;
  char* const to = out_->end();
  to[0] = '-';
  std::transform(text.begin(), text.end(), to + 1,
                 [](char c) { return c == '\r' || c == '\n' ? ' ' : c; });
  to[1 + text.size()] = '\r';
  to[2 + text.size()] = '\n';
  out_->commit(text.size() + 3);
}

void ReplyWriter::verbatim(std::string_view ext, std::string_view text) {
  if (!resp3_) {
    bulk(text);
    return;
  }
  header('=', static_cast<int64_t>(ext.size() + 1 + text.size()));
  out_->append(ext);
  out_->append(":");
  out_->append(text);
  out_->append("\r\n");
}

}  // namespace quorate::redis
