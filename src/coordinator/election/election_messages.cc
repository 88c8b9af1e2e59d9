#include "coordinator/election/election_messages.h"

#include <algorithm>
#include <utility>

namespace quorate::coordinator {
namespace {

enum class ElectionKind : uint8_t { vote, share, install };  // in the order of ElectionRequest

void encode_fields(const VoteRequest& request, std::string& body) {
  object::ByteWriter out(body);
  request.ballot.encode(out);
  out.fixed64(request.ring_digest);
}

void encode_fields(const ShareRequest& request, std::string& body) {
  object::ByteWriter out(body);
  storage::Term{request.ballot, {}, request.sources}.encode(out);
  request.slots.encode(body);
}

void encode_fields(const InstallRequest& request, std::string& body) {
  object::ByteWriter out(body);
  request.term.encode(out);
  out.byte(static_cast<uint8_t>(request.stage));
  out.varint(request.committed);
  out.sized(request.tail);
}

ShareRequest decode_share(object::ByteReader& in) {
  storage::Term term = storage::Term::decode(in);
  const auto slots = object::SlotSet::decode(in);
  if (!slots) in.reject();
  return {term.ballot, slots.value_or(object::SlotSet()), std::move(term.voters)};
}

InstallRequest decode_install(object::ByteReader& in) {
  InstallRequest request{storage::Term::decode(in), static_cast<InstallRequest::Stage>(in.byte()),
                         in.varint(), std::string(in.sized())};
  if (request.stage > InstallRequest::Stage::complete) in.reject();
  return request;
}

}  // namespace

std::string encode_election_request(const ElectionRequest& request) {
  std::string body(1, static_cast<char>(request.index()));
  std::visit([&body](const auto& fields) { encode_fields(fields, body); }, request);
  return body;
}

std::optional<ElectionRequest> decode_election_request(std::string_view body) {
  object::ByteReader in(body);
  ElectionRequest request;
  const auto kind = static_cast<ElectionKind>(in.byte());
  if (kind == ElectionKind::vote) {
    request = VoteRequest{Ballot::decode(in), in.fixed64()};
  } else if (kind == ElectionKind::share) {
    request = decode_share(in);
  } else if (kind == ElectionKind::install) {
    request = decode_install(in);
  } else {
    in.reject();
  }
  if (!in.finished()) return std::nullopt;
  return request;
}

std::string encode_vote(const Vote& vote) {
  std::string body;
  object::ByteWriter out(body);
  out.byte(vote.is_granted ? 1 : 0);
  vote.standing.encode(out);
  out.byte(vote.has_tail ? 1 : 0);
  out.sized(vote.tail);
  return body;
}

std::optional<Vote> decode_vote(const object::NodeId& voter, std::string_view body) {
  object::ByteReader in(body);
  Vote vote{voter, in.byte() != 0, storage::Standing::decode(in), in.byte() != 0,
            std::string(in.sized())};
  if (!in.finished()) return std::nullopt;
  return vote;
}

void TurnHeader::encode(std::string& out) const {
  object::ByteWriter writer(out);
  writer.fixed64(committed);
  ballot.encode(writer);
  writer.varint(turn);
  writer.varint(previous);
  writer.byte(keys ? 1 : 0);
  if (keys) writer.sized(*keys);
}

TurnHeader TurnHeader::decode(object::ByteReader& in) {
  TurnHeader header{in.fixed64(), Ballot::decode(in), in.varint(), in.varint(), std::nullopt};
  if (in.byte() != 0) header.keys = in.sized();
  return header;
}

void TurnHeader::set_committed(std::string& message, uint64_t committed) {
  object::PlaceWriter(message.data()).fixed64(committed);
}

}  // namespace quorate::coordinator
