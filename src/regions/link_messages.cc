#include "regions/link_messages.h"

#include <algorithm>
#include <utility>

namespace quorate::redis {
namespace {

constexpr uint8_t kLinkVersion = 1;

}  // namespace

void LinkRequest::encode_head(std::string& bytes) const {
  object::ByteWriter out(bytes);
  out.byte(std::to_underlying(service));
  out.sized(region);
  object::write_actor(out, actor);
  out.varint(shard);
}

std::optional<LinkRequest> LinkRequest::decode(std::string_view bytes) {
  object::ByteReader in(bytes);
  const LinkRequest request{LinkService{in.byte()}, in.sized(), object::read_actor(in), in.varint(),
                            in.raw(in.remaining())};
  return in.ok() ? std::optional(request) : std::nullopt;
}

void LinkFrame::encode_head(std::string& bytes) const {
  object::ByteWriter out(bytes);
  out.byte(kLinkVersion);
  out.varint(id);
  out.raw({reinterpret_cast<const char*>(target.node.data()), target.node.size()});
  out.varint(target.shard);
}

std::optional<LinkFrame> LinkFrame::decode(std::string_view bytes) {
  object::ByteReader in(bytes);
  if (in.byte() != kLinkVersion) return std::nullopt;
  LinkFrame frame{in.varint(), {}};
  std::ranges::copy(in.raw(frame.target.node.size()), frame.target.node.begin());
  frame.target.shard = in.varint();
  frame.request = in.raw(in.remaining());
  return in.ok() ? std::optional(frame) : std::nullopt;
}

void encode_link_response(const LinkResponse& response, std::string& bytes) {
  bytes += response ? '\1' : '\0';
  bytes += response ? *response : response.error().message;
}

LinkResponse decode_link_response(std::string_view bytes) {
  if (bytes.empty()) return malformed_link_message();
  if (bytes.front() == '\1') return bytes.substr(1);
  return runtime::fail(printable_error(bytes.substr(1)));
}

std::string printable_error(std::string_view text) {
  constexpr size_t kBytesMax = 300;
  std::string shown(text.substr(0, kBytesMax));
  std::ranges::replace_if(shown, [](char byte) { return byte < ' ' || byte > '~'; }, '?');
  return shown;
}

}  // namespace quorate::redis
