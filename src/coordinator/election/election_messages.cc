#include "coordinator/election/election_messages.h"

#include <utility>

namespace quorate::coordinator {
namespace {

// These parts of a vote are unused, but 0.14.0 expects them.
constexpr std::string_view kUnusedFlags("\1\1", 2), kUnusedFields("\0\0\0", 3);

// These are in the order of ElectionRequest::fields.
enum class ElectionKind : uint8_t { vote, share, install, receipt, term, barrier, closure };

void encode_fields(const VoteRequest& request, std::string& body) {
  object::ByteWriter out(body);
  request.ballot.encode(out);
  out.byte(request.is_closing ? 1 : 0);
}

void encode_fields(const ShareRequest& request, std::string& body) {
  object::ByteWriter out(body);
  request.ballot.encode(out);
  storage::encode_nodes(request.sources, out);
  request.slots.encode(body);
}

void encode_fields(const InstallRequest& request, std::string& body) {
  object::ByteWriter out(body);
  storage::encode_term(request.term, out);
  out.byte(static_cast<uint8_t>(request.stage));
  out.varint(request.committed);
  out.sized(request.tail);
  out.varint(request.last_turn);
  out.sized(request.records);
  out.byte(1);  // This tells 0.14.0 that the winner has every committed change.
  if (request.rollback != storage::Rollback()) request.rollback.encode(out);
}

void encode_fields(const ReceiptRequest& request, std::string& body) {
  object::ByteWriter out(body);
  request.term.encode(out);
  out.fixed64(request.sender);
  out.varint(request.number);
  out.varint(request.since);
}

void encode_fields(const TermRequest& /*request*/, std::string& /*body*/) {}

void encode_fields(const BarrierRequest& request, std::string& body) {
  object::ByteWriter out(body);
  request.term.encode(out);
}

void encode_fields(const ClosureRequest& request, std::string& body) {
  object::ByteWriter out(body);
  request.closed.encode(out);
  request.slots.encode(body);
}

object::SlotSet decode_slots(object::ByteReader& in) {
  const auto slots = object::SlotSet::decode(in);
  if (!slots) in.reject();
  return slots.value_or(object::SlotSet());
}

ShareRequest decode_share(object::ByteReader& in) {
  const Ballot ballot = Ballot::decode(in);
  std::vector<object::NodeId> sources = storage::decode_nodes(in);
  return {ballot, decode_slots(in), std::move(sources)};
}

InstallRequest decode_install(object::ByteReader& in) {
  InstallRequest request{storage::decode_term(in),
                         static_cast<InstallRequest::Stage>(in.byte()),
                         in.varint(),
                         std::string(in.sized()),
                         in.varint(),
                         std::string(in.sized())};
  in.byte();
  if (in.remaining() != 0) request.rollback = storage::Rollback::decode(in);
  if (request.stage > InstallRequest::Stage::established) in.reject();
  return request;
}

}  // namespace

std::string encode_election_request(const ElectionRequest& request) {
  std::string body(1, static_cast<char>(request.fields.index()));
  object::ByteWriter(body).fixed64(request.group);
  std::visit([&body](const auto& fields) { encode_fields(fields, body); }, request.fields);
  return body;
}

std::optional<ElectionRequest> decode_election_request(std::string_view body) {
  object::ByteReader in(body);
  const auto kind = static_cast<ElectionKind>(in.byte());
  ElectionRequest request{in.fixed64(), TermRequest()};
  if (kind == ElectionKind::vote) {
    request.fields = VoteRequest{Ballot::decode(in), in.byte() != 0};
  } else if (kind == ElectionKind::share) {
    request.fields = decode_share(in);
  } else if (kind == ElectionKind::install) {
    request.fields = decode_install(in);
  } else if (kind == ElectionKind::receipt) {
    request.fields = ReceiptRequest{Ballot::decode(in), in.fixed64(), in.varint(), in.varint()};
  } else if (kind == ElectionKind::barrier) {
    request.fields = BarrierRequest{Ballot::decode(in)};
  } else if (kind == ElectionKind::closure) {
    request.fields = ClosureRequest{Ballot::decode(in), decode_slots(in)};
  } else if (kind != ElectionKind::term) {
    in.reject();
  }
  if (!in.finished()) return std::nullopt;
  return request;
}

std::string encode_term_response(const TermResponse& response) {
  std::string body;
  object::ByteWriter out(body);
  response.term.encode(out);
  out.varint(response.committed);
  return body;
}

std::optional<TermResponse> decode_term_response(std::string_view body) {
  object::ByteReader in(body);
  const TermResponse response{Ballot::decode(in), in.varint()};
  if (!in.finished()) return std::nullopt;
  return response;
}

std::string encode_vote(const Vote& vote) {
  std::string body;
  object::ByteWriter out(body);
  out.byte(vote.is_granted ? 1 : 0);
  vote.standing.encode(out);
  out.byte(vote.has_tail ? 1 : 0);
  out.sized(vote.tail);
  vote.receipts.encode(out);
  out.raw(kUnusedFlags);
  out.sized(vote.tail_records);
  out.sized(vote.records);
  out.raw(kUnusedFields);
  if (vote.memory == storage::Memory::intact && vote.history == storage::GroupHistory() &&
      vote.unlisted.empty()) {
    return body;
  }
  out.byte(std::to_underlying(vote.memory));
  vote.history.encode(out);
  if (!vote.unlisted.empty()) storage::encode_nodes(vote.unlisted, out);
  return body;
}

std::optional<Vote> decode_vote(const object::NodeId& voter, std::string_view body) {
  object::ByteReader in(body);
  Vote vote{voter,          in.byte() != 0,          storage::Standing::decode(in),
            in.byte() != 0, std::string(in.sized()), ReceiptLog::decode(in)};
  in.raw(kUnusedFlags.size());
  vote.tail_records = in.sized();
  vote.records = in.sized();
  in.raw(kUnusedFields.size());
  if (in.remaining() != 0) {
    vote.memory = static_cast<storage::Memory>(in.byte());
    vote.history = storage::GroupHistory::decode(in);
  }
  if (in.remaining() != 0) vote.unlisted = storage::decode_nodes(in);
  if (!in.finished() || vote.memory > storage::Memory::unproven) return std::nullopt;
  return vote;
}

std::string encode_receipt_response(const ReceiptResponse& response) {
  std::string body;
  object::ByteWriter out(body);
  out.byte(static_cast<uint8_t>(response.state));
  for (const std::string& reply : response.replies) out.sized(reply);
  return body;
}

std::optional<ReceiptResponse> decode_receipt_response(std::string_view body) {
  object::ByteReader in(body);
  ReceiptResponse response{static_cast<ReceiptResponse::State>(in.byte())};
  while (in.remaining() != 0) response.replies.emplace_back(in.sized());
  if (!in.ok() || response.state > ReceiptResponse::State::known) return std::nullopt;
  return response;
}

void TurnHeader::encode(std::string& out) const {
  object::ByteWriter writer(out);
  writer.fixed64(committed);
  ballot.encode(writer);
  writer.varint(turn);
  writer.varint(previous);
  writer.byte(keys ? 1 : 0);
  if (keys) writer.sized(*keys);
  writer.sized(receipts);
  writer.sized(records);
  writer.fixed64(group);
}

TurnHeader TurnHeader::decode(object::ByteReader& in) {
  TurnHeader header{in.fixed64(), Ballot::decode(in), in.varint(), in.varint(), std::nullopt};
  if (in.byte() != 0) header.keys = in.sized();
  header.receipts = in.sized();
  header.records = in.sized();
  header.group = in.fixed64();
  return header;
}

void TurnHeader::set_committed(std::string& message, size_t offset, uint64_t committed) {
  object::PlaceWriter(message.data() + offset).fixed64(committed);
}

}  // namespace quorate::coordinator
