#include "quorate/snapshot/snapshot_messages.h"

#include "quorate/object/codec.h"

namespace quorate::redis {

std::string SnapshotRequest::encode() const {
  std::string encoded;
  object::ByteWriter out(encoded);
  out.byte(static_cast<uint8_t>(step));
  out.fixed64(id);
  out.varint(pause_us);
  out.byte(for_replica ? 1 : 0);
  coordinated.encode(encoded);
  read.encode(encoded);
  if (origin != RdbOrigin()) encoded += origin.word();
  return encoded;
}

std::optional<SnapshotRequest> SnapshotRequest::decode(std::string_view bytes) {
  object::ByteReader in(bytes);
  SnapshotRequest request{static_cast<Step>(in.byte()), in.fixed64(), in.varint(), in.byte() != 0};
  for (object::SlotSet* const slots : {&request.coordinated, &request.read}) {
    const auto decoded = object::SlotSet::decode(in);
    if (!decoded) return std::nullopt;
    *slots = *decoded;
  }
  if (in.remaining() != 0) {
    const auto origin = RdbOrigin::of_word(in.raw(in.remaining()));
    if (!origin) return std::nullopt;
    request.origin = *origin;
  }
  const bool valid =
      request.step <= Step::prepare_restore_point && request.pause_us <= kSnapshotPauseMaxUs;
  return valid && in.finished() ? std::optional(request) : std::nullopt;
}

std::string SnapshotResponse::encode() const {
  std::string encoded;
  object::ByteWriter out(encoded);
  out.byte(static_cast<uint8_t>(kind));
  out.varint(number);
  out.raw(bytes);
  return encoded;
}

SnapshotResponse SnapshotResponse::decode(std::string_view bytes) {
  object::ByteReader in(bytes);
  const auto kind = static_cast<Kind>(in.byte());
  const uint64_t number = in.varint();
  if (!in.ok() || kind > Kind::failed) return {Kind::failed, "a node's response is malformed"};
  return {kind, std::string(in.raw(in.remaining())), number};
}

}  // namespace quorate::redis
