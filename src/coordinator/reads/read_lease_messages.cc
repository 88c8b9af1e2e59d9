#include "coordinator/reads/read_lease_messages.h"

#include <algorithm>

#include "quorate/object/codec.h"
#include "quorate/object/key.h"

namespace quorate::coordinator {

std::string encode(const LeaseRequest& request) {
  std::string bytes;
  object::ByteWriter out(bytes);
  out.fixed64(request.ring_digest);
  out.varint(request.released_term);
  request.wanted.encode(bytes);
  request.differing.encode(bytes);
  return bytes;
}

std::optional<LeaseRequest> decode_lease_request(std::string_view bytes) {
  object::ByteReader in(bytes);
  const uint64_t ring_digest = in.fixed64();
  const uint64_t released_term = in.varint();
  const auto wanted = object::SlotSet::decode(in);
  const auto differing = object::SlotSet::decode(in);
  if (!wanted || !differing || !in.finished()) return std::nullopt;
  return LeaseRequest{ring_digest, released_term, *wanted, *differing};
}

std::string encode(const LeaseResponse& response) {
  std::string bytes;
  object::ByteWriter out(bytes);
  out.varint(response.term);
  out.varint(response.sequence);
  out.varint(response.committed);
  object::write_actor(out, response.actor);
  for (const GrantedSlot& granted : response.slots) {
    out.varint(granted.slot);
    out.varint(granted.last_dot);
    out.fixed64(granted.digest);
  }
  return bytes;
}

std::optional<LeaseResponse> decode_lease_response(std::string_view bytes) {
  object::ByteReader in(bytes);
  LeaseResponse response;
  response.term = in.varint();
  response.sequence = in.varint();
  response.committed = in.varint();
  response.actor = object::read_actor(in);
  while (in.ok() && in.remaining() > 0) {
    const uint64_t slot = in.varint();
    if (slot >= object::kSlots) in.reject();
    const uint64_t last_dot = in.varint();
    response.slots.push_back({static_cast<uint16_t>(slot), last_dot, in.fixed64()});
  }
  if (!in.ok()) return std::nullopt;
  return response;
}

std::string encode(const LeaseNotice& notice) {
  std::string bytes;
  object::ByteWriter out(bytes);
  out.byte(static_cast<uint8_t>(notice.kind));
  out.varint(notice.term);
  out.varint(notice.sequence);
  return bytes;
}

std::optional<LeaseNotice> decode_lease_notice(std::string_view bytes) {
  object::ByteReader in(bytes);
  LeaseNotice notice;
  notice.kind = static_cast<LeaseNotice::Kind>(in.byte());
  notice.term = in.varint();
  notice.sequence = in.varint();
  const bool is_known =
      notice.kind == LeaseNotice::Kind::commit || notice.kind == LeaseNotice::Kind::revoke;
  if (!in.finished() || !is_known) return std::nullopt;
  return notice;
}

// Nodes number their actors differently, so the runs are in no common order, and are summed.
uint64_t clock_digest(const object::CausalContext& clock, object::Dot last,
                      const object::ActorTable& actors) {
  uint64_t sum = 0;
  for (const auto& run : clock.runs()) {
    const uint64_t end = run.actor == last.actor ? std::min(run.last, last.n) : run.last;
    if (end < run.first) continue;
    sum += actors.digest({run.actor, end}) - actors.digest({run.actor, run.first - 1});
  }
  return sum;
}

}  // namespace quorate::coordinator
