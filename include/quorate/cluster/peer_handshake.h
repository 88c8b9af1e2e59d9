// PeerHandshake begins every connection between two nodes. The nodes exchange their ids and
// authenticate each other by challenge and response with a shared secret (peer_proof.h).
//
//   each side   = magic, packet …
//   packet      = type u8, body bytes u16 little-endian, body
//
//   1. The connecting side sends its hello.
//   2. The accepting side checks it and sends its own hello.
//   3. The connecting side sends its proof.
//   4. The accepting side verifies it and sends its own proof.
//
// A proof is HMAC-SHA256(secret, role of the proving side | both hellos as sent). The role prevents
// reflection of a proof, and the nonces in the hellos prevent replay. The hellos determine which
// secrets are acceptable; one may be empty. The connecting side sends a proof for each of them, and
// the accepting side responds with one for the secret that both know. The accepting side reveals
// only its hello to an unauthenticated peer. A side that refuses the connection sends the reason as
// text before it closes, so that both sides can log it; only a peer that has not sent the magic
// gets no response. Later versions may append fields to the hello, but must keep the existing ones.
//
// The class is a state machine without I/O. Every length is limited, and it buffers at most one
// incoming packet. Errors are reported as a Refusal. Thread: plain values without shared state.
#pragma once

#include <array>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/cluster/peer_proof.h"
#include "quorate/object/codec.h"
#include "quorate/object/dot.h"
#include "quorate/object/wire.h"
#include "quorate/runtime/digest.h"
#include "quorate/runtime/error.h"

namespace quorate::cluster {

// The range of peer protocol versions that this release supports.
inline constexpr uint16_t kPeerVersionMin = 2;
inline constexpr uint16_t kPeerVersionMax = 2;

// The reason for refusing a node whose release cannot share a cluster with this one.
inline constexpr const char* kReleaseTooOld =
    "its release or its data format is older than that of 0.14.0: such a cluster upgrades by "
    "stopping all nodes and starting them with the new release";

// These reasons are part of the wire format, because their Objection is only `judged`. The refused
// side derives ErrorCode::address_reused and ErrorCode::foreign_cluster from them.
inline constexpr const char* kAddressReused = "another node has this address now";
inline constexpr const char* kOtherClustersData =
    "both sides hold data or are clusters already, each of its own: only a node that never held "
    "data can join";

inline constexpr size_t kClusterNameBytesMax = 255;
inline constexpr size_t kAddressBytesMax = 255;

// The purpose of a connection. Bulk transfers have their own lane, so that they delay nothing else.
enum class PeerLane : uint8_t { gossip = 0, data = 1, bulk = 2 };

struct PeerHello {
  uint16_t version_min = kPeerVersionMin;
  uint16_t version_max = kPeerVersionMax;
  std::string cluster_name;
  object::NodeId node{};
  uint32_t epoch = 0;
  PeerLane lane = PeerLane::gossip;  // the accepting side echoes the lane and its index
  uint16_t lane_index = 0;
  uint16_t shards = 0;              // the sender's number of shards
  std::array<uint8_t, 16> nonce{};  // from runtime::Random, fresh for each connection
  std::string ip;                   // announced, numeric; if empty, the socket's address applies
  uint16_t client_port = 0;
  uint16_t peer_port = 0;
  // A digest of the cluster key, which must not be revealed to unauthenticated peers. 0 means that
  // the sender will adopt the key of the cluster that it joins.
  uint64_t cluster_key_digest = 0;
  // A digest of the sender's current cluster key, even if it may still adopt another one.
  uint64_t known_key_digest = 0;
  // The hello of a release before 0.14.0 ends before this field, and the handshake refuses it.
  bool is_supported = true;
  // The sender's number of databases. The hello of 0.14.0 ends before this field, which is then 0.
  uint64_t databases = 0;
  // The last one that the connecting side has seen of the other one, or 0 (watermarks.h).
  uint64_t last_seen_watermark = 0;

  friend bool operator==(const PeerHello&, const PeerHello&) = default;

  void fields(this auto& self, auto& io) {
    io(self.version_min, self.version_max, self.cluster_name, self.node, self.epoch, self.lane,
       self.lane_index, self.shards, self.nonce, self.ip, self.client_port, self.peer_port,
       wire::fixed(self.cluster_key_digest));
    if constexpr (wire::Reads<decltype(io)>) self.is_supported = false;
    if (io.has_more()) io(wire::fixed(self.known_key_digest));
    if (io.has_more()) io(self.is_supported);
    if (io.has_more()) io(self.databases);
    if (io.has_more()) io(self.last_seen_watermark);
  }
  // Skips the fields of later releases.
  static runtime::Result<PeerHello> decode(std::string_view body);
};

// Whether the peer is a node of 0.14.0 that keeps an earlier data format under `hold-data-format`.
// `announced` is its format in the member list. For any later release that may just be outdated.
bool holds_older_format(const PeerHello& peer, uint64_t announced);

// Returns the highest version that both sides support.
std::optional<uint16_t> common_version(const PeerHello& a, const PeerHello& b);

// The lane that the first bytes of a connection request. The acceptor peeks at them to choose the
// thread that takes over the connection.
struct LaneRequest {
  enum class State : uint8_t {
    incomplete,  // more bytes are needed
    known,
    other,  // not a hello; the gossip lane's handshake will report the error
  };
  State state = State::incomplete;
  PeerLane lane = PeerLane::gossip;
  uint16_t index = 0;
};
LaneRequest peek_lane(std::string_view bytes);
// peek_lane() never needs more bytes than this.
inline constexpr size_t kLanePeekBytes = 512;

// The reason why a handshake was refused. The values are part of the wire format.
enum class Objection : uint8_t {
  other = 0,  // a reason that only a later release knows
  malformed = 1,
  version = 2,       // there is no common protocol version, or the release is too old
  cluster_name = 3,  // the cluster names differ
  itself = 4,        // the peer has this node's id
  secret = 5,        // the secrets differ
  judged = 6,        // the Judge rejected the peer
  deadline = 7,      // the handshake timed out
};

// Whether this is the code of a Refusal.
constexpr bool is_handshake_refusal(runtime::ErrorCode code) {
  using enum runtime::ErrorCode;
  return code == refused || code == address_reused || code == foreign_cluster ||
         code == release_too_old;
}

struct Refusal {
  Objection objection = Objection::other;
  bool by_peer = false;
  std::string text;  // printable text for the log, which says which side refused
  runtime::ErrorCode code = runtime::ErrorCode::refused;
};

class PeerHandshake {
 public:
  enum class Role : uint8_t { connects = 'c', accepts = 'a' };
  enum class State : uint8_t { under_way, done, refused };
  // Decides whether to accept the peer; an error refuses it. The accepting side calls this after
  // the peer has authenticated. The connecting side calls it before either side has, so there it
  // must not yet act on the contents of the hello.
  using Judge = std::move_only_function<runtime::Status(const PeerHello&)>;

  PeerHandshake(Role role, PeerHello own, PeerProof proof, Judge judge);

  // Consumes received bytes. Once the handshake is done, this returns the remaining bytes, which
  // belong to frames. After a refusal it returns nothing.
  std::string_view receive(std::string_view bytes);
  // Refuses the peer, if the handshake is still in progress.
  void refuse(Objection objection, const std::string& reason);

  // Returns the bytes to send. Call this after each receive() or refuse(), and on the connecting
  // side also after construction.
  [[nodiscard]] std::string take_output();

  [[nodiscard]] State state() const { return state_; }
  // REQUIRES: state() is done.
  [[nodiscard]] const PeerHello& peer() const { return peer_; }
  [[nodiscard]] uint16_t version() const { return version_; }
  // REQUIRES: state() is refused.
  [[nodiscard]] const Refusal& refusal() const { return refusal_; }

 private:
  enum class Packet : uint8_t { hello = 1, proof = 2, refusal = 3 };
  enum class Expected : uint8_t { hello, proof };

  bool collect(std::string_view& bytes, size_t size);
  bool collect_packet(std::string_view& bytes);
  void handle_packet();
  void handle_hello(std::string_view body);
  void handle_proof(std::string_view body);
  void handle_refusal(std::string_view body);
  bool objects_to_hello();
  bool judge_objects();
  void send(Packet type, std::string_view body);
  void send_hello();
  void send_proofs();
  [[nodiscard]] std::string proof_of(Role role, std::string_view secret) const;
  void malformed(const std::string& what) { refuse(Objection::malformed, what); }

  const Role role_;
  PeerHello own_;
  const PeerProof proof_;
  Judge judge_;
  State state_ = State::under_way;
  Expected expected_ = Expected::hello;
  bool magic_sent_ = false;
  bool magic_seen_ = false;
  std::string packet_;  // the peer's current packet, possibly incomplete
  std::string output_;
  std::string own_hello_, peer_hello_;  // complete packets, as sent
  PeerHello peer_;
  std::vector<std::string> secrets_;  // The peer must know one of them.
  uint16_t version_ = 0;
  Refusal refusal_;
};

}  // namespace quorate::cluster
