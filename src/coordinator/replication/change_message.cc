#include "coordinator/replication/change_message.h"

namespace quorate::coordinator {
namespace {

constexpr uint64_t kStampFlag = uint64_t{1} << 55;

}  // namespace

void encode_head(const ChangeMessage& message, std::string& bytes) {
  object::ByteWriter out(bytes);
  out.varint(0);
  out.varint(0);
  out.varint((message.is_copy ? 1 : 0) | (message.stamp.term != 0 ? kStampFlag : 0));
  if (message.is_copy) {
    out.fixed64(1);
    out.varint(0);
  }
  if (message.stamp.term != 0) {
    out.varint(message.stamp.term);
    out.varint(message.stamp.sequence);
    out.varint(message.stamp.committed);
  }
  out.sized({});
}

std::optional<ChangeMessage> decode_message(std::string_view bytes) {
  object::ByteReader in(bytes);
  ChangeMessage message;
  in.varint();
  in.varint();
  const uint64_t flags = in.varint();
  message.is_copy = (flags & ~kStampFlag) != 0;
  if (message.is_copy) {
    in.fixed64();
    in.varint();
  }
  if ((flags & kStampFlag) != 0) message.stamp = {in.varint(), in.varint(), in.varint()};
  in.sized();
  if (!in.ok()) return std::nullopt;
  message.batch = bytes.substr(bytes.size() - in.remaining());
  return message;
}

}  // namespace quorate::coordinator
