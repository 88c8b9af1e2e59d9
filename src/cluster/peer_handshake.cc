#include "quorate/cluster/peer_handshake.h"

#include <algorithm>
#include <cstring>
#include <fmt/format.h>
#include <utility>

#include "quorate/cluster/data_format.h"
#include "quorate/runtime/assert.h"

namespace quorate::cluster {
namespace {

// The first byte is not ASCII, so a Redis client or a browser is rejected at once.
constexpr std::string_view kHandshakeMagic = "\xf1Quorate";
constexpr size_t kPacketHeaderBytes = 3;
constexpr size_t kHelloBytesMax = 1024;
constexpr size_t kRefusalBytesMax = 512;
constexpr size_t kProofBytes = sizeof(runtime::Sha256);

constexpr const char* kOtherSecret =
    "the cluster's secret differs between the two sides; if none is set, a node that joins "
    "needs the requirepass of the cluster";
constexpr const char* kNoCommonCredential =
    "this side admits new nodes only with a cluster-secret, because its clients need certificates "
    "and tls-cluster is off, or because it knows its passwords only as hashes";

std::string printable(std::string_view text) {
  std::string shown(text);
  for (char& c : shown) {
    if (c < ' ' || c > '~') c = '?';
  }
  return shown;
}

runtime::ErrorCode code_of_peer_reason(std::string_view reason) {
  if (reason == kAddressReused) return runtime::ErrorCode::address_reused;
  if (reason == kOtherClustersData) return runtime::ErrorCode::foreign_cluster;
  return runtime::ErrorCode::refused;
}

// Whether the text is safe to include in logs and in replies to clients.
bool is_plain_word(std::string_view text) {
  return std::ranges::all_of(text, [](char c) { return c > ' ' && c <= '~'; });
}

std::string_view view_of(const auto& bytes) {
  return {reinterpret_cast<const char*>(bytes.data()), bytes.size()};
}

size_t body_bytes_of(std::string_view packet) {
  return static_cast<uint8_t>(packet[1]) | static_cast<size_t>(static_cast<uint8_t>(packet[2]))
                                               << 8;
}

PeerHandshake::Role other(PeerHandshake::Role role) {
  using Role = PeerHandshake::Role;
  return role == Role::connects ? Role::accepts : Role::connects;
}

}  // namespace

// ---- PeerHello

runtime::Result<PeerHello> PeerHello::decode(std::string_view body) {
  object::ByteReader in(body);
  auto hello = wire::read<PeerHello>(in);
  if (!in.ok()) return runtime::fail("a hello that is truncated or has a number out of range");
  if (hello.version_min > hello.version_max || hello.lane > PeerLane::bulk ||
      hello.cluster_name.size() > kClusterNameBytesMax || hello.ip.size() > kAddressBytesMax ||
      !is_plain_word(hello.ip)) {
    return runtime::fail("a hello with an impossible version, lane, name or address");
  }
  return hello;
}

LaneRequest peek_lane(std::string_view bytes) {
  using State = LaneRequest::State;
  constexpr size_t kBodyBegin = kHandshakeMagic.size() + kPacketHeaderBytes;
  const LaneRequest other{State::other, PeerLane::gossip, 0};
  if (!kHandshakeMagic.starts_with(bytes.substr(0, kHandshakeMagic.size()))) return other;
  if (bytes.size() < kBodyBegin) return {};
  constexpr char kHelloType = 1;
  if (bytes[kHandshakeMagic.size()] != kHelloType) return other;
  const size_t body_bytes = body_bytes_of(bytes.substr(kHandshakeMagic.size()));
  const std::string_view body = bytes.substr(kBodyBegin, body_bytes);
  object::ByteReader in(body);
  in.varint();  // the versions
  in.varint();
  in.sized();  // the cluster name
  in.raw(sizeof(object::NodeId));
  in.varint();  // the epoch
  const uint8_t lane = in.byte();
  const uint64_t index = in.varint();
  if (in.ok() && lane <= static_cast<uint8_t>(PeerLane::bulk) && index <= UINT16_MAX) {
    return {State::known, static_cast<PeerLane>(lane), static_cast<uint16_t>(index)};
  }
  const bool more_to_come = body.size() < body_bytes && bytes.size() < kLanePeekBytes;
  return !in.ok() && more_to_come ? LaneRequest{} : other;
}

bool holds_older_format(const PeerHello& peer, uint64_t announced) {
  return peer.databases == 0 && announced != 0 && announced < kLastReleaseFormat;
}

std::optional<uint16_t> common_version(const PeerHello& a, const PeerHello& b) {
  const uint16_t highest = std::min(a.version_max, b.version_max);
  if (highest < std::max(a.version_min, b.version_min)) return std::nullopt;
  return highest;
}

// ---- PeerHandshake

PeerHandshake::PeerHandshake(Role role, PeerHello own, PeerProof proof, Judge judge)
    : role_(role), own_(std::move(own)), proof_(std::move(proof)), judge_(std::move(judge)) {
  own_.known_key_digest = proof_.key_digest();
  if (role_ == Role::connects) send_hello();
}

std::string_view PeerHandshake::receive(std::string_view bytes) {
  while (state_ == State::under_way && collect_packet(bytes)) {
    handle_packet();
    packet_.clear();
  }
  return state_ == State::done ? bytes : std::string_view{};
}

std::string PeerHandshake::take_output() { return std::exchange(output_, {}); }

void PeerHandshake::refuse(Objection objection, const std::string& reason) {
  if (state_ != State::under_way) return;
  state_ = State::refused;
  const std::string text = printable(reason);
  refusal_ = {objection, false, "refused here: " + text};
  if (!magic_seen_) return;
  std::string body(1, static_cast<char>(objection));
  body += std::string_view(text).substr(0, kRefusalBytesMax - 1);
  send(Packet::refusal, body);
}

// Moves bytes to `packet_` until it has `size` of them. Returns false if there are too few.
bool PeerHandshake::collect(std::string_view& bytes, size_t size) {
  const size_t step = std::min(size - std::min(size, packet_.size()), bytes.size());
  packet_.append(bytes.substr(0, step));
  bytes.remove_prefix(step);
  return packet_.size() >= size;
}

// Returns whether `packet_` is complete. Refuses malformed input as early as possible.
bool PeerHandshake::collect_packet(std::string_view& bytes) {
  if (!magic_seen_) {
    const bool whole = collect(bytes, kHandshakeMagic.size());
    if (!kHandshakeMagic.starts_with(packet_)) {
      malformed("the other side does not speak the peer protocol");
      return false;
    }
    if (!whole) return false;
    magic_seen_ = true;
    packet_.clear();
  }
  if (!collect(bytes, kPacketHeaderBytes)) return false;
  const size_t body_bytes = body_bytes_of(packet_);
  size_t limit = 0;
  switch (static_cast<Packet>(packet_.front())) {
    case Packet::hello:
      limit = kHelloBytesMax;
      break;
    case Packet::proof:
      limit = (PeerProof::kPasswordKeysMax + 1) * kProofBytes;
      break;
    case Packet::refusal:
      limit = kRefusalBytesMax;
      break;
  }
  if (body_bytes == 0 || body_bytes > limit) {
    malformed(fmt::format("a packet of type {} with {} bytes",
                          static_cast<unsigned char>(packet_.front()), body_bytes));
    return false;
  }
  return collect(bytes, kPacketHeaderBytes + body_bytes);
}

void PeerHandshake::handle_packet() {
  const auto type = static_cast<Packet>(packet_.front());
  const std::string_view body = std::string_view(packet_).substr(kPacketHeaderBytes);
  if (type == Packet::refusal) return handle_refusal(body);
  if (type == Packet::hello && expected_ == Expected::hello) return handle_hello(body);
  if (type == Packet::proof && expected_ == Expected::proof) return handle_proof(body);
  malformed("an unexpected packet");
}

void PeerHandshake::handle_hello(std::string_view body) {
  // Check the versions first, because an unknown version may encode the other fields differently.
  object::ByteReader in(body);
  PeerHello versions;
  wire::Reader{in}(versions.version_min, versions.version_max);
  const auto version = common_version(own_, versions);
  if (in.ok() && versions.version_min <= versions.version_max && !version) {
    return refuse(Objection::version,
                  fmt::format("no common protocol version: the other side speaks {} to {}, "
                              "this one {} to {}",
                              versions.version_min, versions.version_max, own_.version_min,
                              own_.version_max));
  }
  auto hello = PeerHello::decode(body);
  if (!hello) return malformed(hello.error().message);
  peer_ = std::move(*hello);
  peer_hello_ = packet_;
  version_ = *version;
  if (objects_to_hello()) return;
  secrets_ = proof_.shared_with(peer_.known_key_digest);
  if (secrets_.empty()) return refuse(Objection::secret, kNoCommonCredential);
  expected_ = Expected::proof;
  if (role_ == Role::accepts) {
    own_.lane = peer_.lane;
    own_.lane_index = peer_.lane_index;
    return send_hello();
  }
  // The digests of one cluster key differ under different secrets, so those are compared first.
  const runtime::Status welcome = judge_(peer_);
  const bool may_go_on = welcome || welcome.error().code == runtime::ErrorCode::foreign_cluster;
  if (may_go_on || !judge_objects()) send_proofs();
}

bool PeerHandshake::objects_to_hello() {
  if (peer_.cluster_name != own_.cluster_name) {
    refuse(Objection::cluster_name, fmt::format("the other side belongs to cluster '{}', this one "
                                                "to '{}'",
                                                peer_.cluster_name, own_.cluster_name));
  } else if (peer_.node == own_.node) {
    refuse(Objection::itself,
           fmt::format("both sides are node {}", object::node_id_text(own_.node)));
  } else if (!peer_.is_supported) {
    refuse(Objection::version, kReleaseTooOld);
    refusal_.code = runtime::ErrorCode::release_too_old;
  }
  return state_ != State::under_way;
}

bool PeerHandshake::judge_objects() {
  if (const auto welcome = judge_(peer_); !welcome) {
    refuse(Objection::judged, welcome.error().message);
    if (is_handshake_refusal(welcome.error().code)) refusal_.code = welcome.error().code;
  }
  return state_ != State::under_way;
}

void PeerHandshake::handle_proof(std::string_view body) {
  const auto is_proved = [&](const std::string& secret) {
    const std::string expected = proof_of(other(role_), secret);
    bool is_found = false;
    for (size_t at = 0; at < body.size(); at += kProofBytes) {
      is_found =
          runtime::equal_in_constant_time(body.substr(at, kProofBytes), expected) || is_found;
    }
    return is_found;
  };
  const auto common = std::ranges::find_if(secrets_, is_proved);
  if (common == secrets_.end()) return refuse(Objection::secret, kOtherSecret);
  const bool is_judged =
      role_ == Role::connects && peer_.cluster_key_digest == own_.cluster_key_digest;
  if (!is_judged && judge_objects()) return;
  if (role_ == Role::accepts) send(Packet::proof, proof_of(role_, *common));
  state_ = State::done;
}

void PeerHandshake::handle_refusal(std::string_view body) {
  const auto code = static_cast<uint8_t>(body.front());
  const bool known = code <= static_cast<uint8_t>(Objection::deadline);
  const std::string_view reason = body.substr(1);
  state_ = State::refused;
  refusal_ = {known ? static_cast<Objection>(code) : Objection::other, true,
              "refused by the other side, in its words: " + printable(reason),
              code_of_peer_reason(reason)};
}

void PeerHandshake::send(Packet type, std::string_view body) {
  if (!std::exchange(magic_sent_, true)) output_ += kHandshakeMagic;
  output_ += static_cast<char>(type);
  output_ += static_cast<char>(body.size());
  output_ += static_cast<char>(body.size() >> 8);
  output_ += body;
}

void PeerHandshake::send_hello() {
  QUORATE_ASSERT(own_.cluster_name.size() <= kClusterNameBytesMax &&
                 own_.ip.size() <= kAddressBytesMax);
  const std::string body = wire::encode(own_);
  send(Packet::hello, body);
  own_hello_ = output_.substr(output_.size() - kPacketHeaderBytes - body.size());
}

void PeerHandshake::send_proofs() {
  std::string proofs;
  for (const std::string& secret : secrets_) proofs += proof_of(role_, secret);
  send(Packet::proof, proofs);
}

std::string PeerHandshake::proof_of(Role role, std::string_view secret) const {
  std::string proved(1, static_cast<char>(role));
  const bool own_first = role_ == Role::connects;
  proved += own_first ? own_hello_ : peer_hello_;
  proved += own_first ? peer_hello_ : own_hello_;
  return std::string(view_of(runtime::hmac_sha256(secret, proved)));
}

}  // namespace quorate::cluster
