#include "quorate/repair/range_messages.h"

#include <utility>

#include "quorate/object/codec.h"

#include "repair/local_keys.h"

namespace quorate::repair {
namespace {

constexpr uint8_t kReplacesByte = 2;

bool read_flag(object::ByteReader& in) {
  const uint8_t flag = in.byte();
  if (flag > 1) in.reject();
  return flag == 1;
}

}  // namespace

std::string encode_range_request(const RangeRequest& request) {
  std::string body;
  object::ByteWriter out(body);
  out.varint(object::key_location(request.key.name, request.key.db, request.key.slot));
  out.sized(request.key.name);
  out.byte(request.replaces ? kReplacesByte : static_cast<uint8_t>(request.unites));
  out.varint(request.ranges.size());
  for (const RangeRequest::Range& range : request.ranges) {
    out.sized(range.ids.from);
    out.sized(range.ids.until);
    out.fixed64(range.digest);
    out.byte(range.wants_elements ? 1 : 0);
  }
  return body;
}

std::optional<RangeRequest> decode_range_request(std::string_view body) {
  object::ByteReader in(body);
  const uint64_t location = in.varint();
  RangeRequest request{KeyName::of(object::Key::at(location, in.sized(), 0))};
  const uint8_t mode = in.byte();
  request.unites = mode == 1;
  request.replaces = mode == kReplacesByte;
  const uint64_t count = in.varint();
  if (!object::is_location(location) || mode > kReplacesByte || count > kRequestedRangesMax)
    return std::nullopt;
  request.ranges.resize(count);
  for (RangeRequest::Range& range : request.ranges) {
    range.ids.from = in.sized();
    range.ids.until = in.sized();
    range.digest = in.fixed64();
    range.wants_elements = read_flag(in);
  }
  if (!in.finished()) return std::nullopt;
  return request;
}

std::string encode_range_response(const RangeResponse& response) {
  std::string body;
  object::ByteWriter out(body);
  out.fixed64(response.incarnation);
  out.fixed64(response.versions_digest);
  out.fixed64(response.shown_digest);
  out.varint(response.outcomes.size());
  for (const RangeResponse::Outcome outcome : response.outcomes) {
    out.byte(std::to_underlying(outcome));
  }
  out.sized(response.sent_until);
  out.raw(response.changes);
  return body;
}

std::optional<RangeResponse> decode_range_response(std::string_view body) {
  object::ByteReader in(body);
  RangeResponse response{in.fixed64(), in.fixed64(), in.fixed64()};
  response.outcomes.resize(in.count(1));
  for (RangeResponse::Outcome& outcome : response.outcomes) {
    outcome = static_cast<RangeResponse::Outcome>(in.byte());
    if (outcome > RangeResponse::Outcome::sent) in.reject();
  }
  response.sent_until = in.sized();
  response.changes = in.raw(in.remaining());
  if (!in.ok()) return std::nullopt;
  return response;
}

std::vector<KeyName> announced_keys(std::string_view batch) {
  std::vector<KeyName> keys;
  visit_key_changes(batch, {}, [&keys](const object::Change& change, auto) {
    if (change.kind == object::ChangeKind::range) keys.push_back(KeyName::of(change));
  });
  return keys;
}

}  // namespace quorate::repair
