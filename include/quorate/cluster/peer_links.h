// PeerLinks manages the connections of one lane (a class of traffic, such as gossip) between this
// node and all other nodes, on one event loop.
//
// A node sends only on its outgoing connections and receives on all of them, so two nodes that
// connect to each other at the same time keep both connections. send() connects on demand. Messages
// sent while connecting are queued up to a limit, and dropped if the connection fails. If there are
// responses among them, the peer's connection is closed, so that it stops waiting for them. After a
// failure, the peer is retried with exponential backoff. Delivery is not guaranteed, but the
// messages on one connection arrive in the order in which they were sent.
//
// The handshake establishes the peer's identity, and the owner decides whether to accept that peer.
// Thread: the thread of the loop. Units: microseconds and bytes. See docs/internals/membership.md.
#pragma once

#include <boost/unordered/unordered_flat_map.hpp>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "quorate/cluster/member.h"
#include "quorate/cluster/node_id.h"
#include "quorate/cluster/peer_link.h"
#include "quorate/object/spliced_bytes.h"
#include "quorate/runtime/connector.h"
#include "quorate/runtime/loop.h"
#include "quorate/runtime/random.h"

namespace quorate::cluster {

class PeerLinksOwner {
 public:
  virtual ~PeerLinksOwner() = default;
  // Returns the node's address, or nullopt if it is unknown.
  virtual std::optional<NodeAddress> address_of(const object::NodeId& node) = 0;
  // Decides whether to accept the peer. An error refuses it with that reason.
  virtual runtime::Status judge(const PeerHello& peer) = 0;
  // Returns PeerHello::last_seen_watermark for a connection to the node.
  virtual uint64_t last_seen_watermark(const object::NodeId& /*node*/) { return 0; }
  virtual void on_message(const object::NodeId& from, uint8_t type, std::string_view body) = 0;
  // Called when the outgoing connection to the node has become ready, or has failed or closed. The
  // error has the code of the Refusal, if there was one, or that of the connector.
  virtual void on_up(const object::NodeId& node) = 0;
  virtual void on_down(const object::NodeId& node, const runtime::Error& why) = 0;
  // Called when the node's incoming connection has closed or it has opened a new one. Messages that
  // it sent earlier may have been lost.
  virtual void on_incoming_reset(const object::NodeId& /*node*/) {}
  // Called when a peer has authenticated on an incoming or outgoing connection. This precedes the
  // connection's on_up() and messages.
  virtual void on_proved(const PeerHello& /*peer*/, const std::string& /*local_address*/) {}
  // Called when either side has refused the handshake of an incoming connection.
  virtual void on_refused(const std::string& /*peer_address*/, const std::string& /*reason*/) {}
  // Called, before on_down() or on_refused(), when a handshake has failed because the two nodes'
  // settings, credentials or data do not fit together. `node` is the member to which this node has
  // connected, or null for an incoming connection.
  virtual void on_incompatible(const object::NodeId* /*node*/, const std::string& /*peer_address*/,
                               const std::string& /*reason*/) {}
};

struct PeerLinksSettings {
  PeerHello hello;  // this node's initial hello; each connection gets a fresh nonce
  PeerProof proof;
  uint64_t connect_timeout_us = 1'000'000;
  uint64_t handshake_timeout_us = 2'000'000;
  uint64_t retry_min_us = 100'000;
  uint64_t retry_max_us = 5'000'000;
  size_t waiting_bytes_max = 256 << 10;  // per peer, queued while connecting
  size_t queued_bytes_max = 64 << 20;    // per peer, queued while it does not read
  size_t awaited_bytes_max = 128 << 20;  // extra space per peer, for responses only
  size_t waiters_max = 64;               // per peer, callbacks of when_free()
  // The limit on incoming connections that have not yet authenticated. Further ones are closed.
  size_t strangers_max = 128;
};

class PeerLinks final : private PeerLinkOwner {
 public:
  struct Parts {
    runtime::Loop& loop;
    runtime::Connector& connector;
    runtime::Random& random;
    PeerLinksOwner& owner;
  };

  // REQUIRES: the parts outlive this object.
  PeerLinks(Parts parts, PeerLinksSettings settings);
  PeerLinks(const PeerLinks&) = delete;
  PeerLinks& operator=(const PeerLinks&) = delete;

  // Sets the hello for new connections.
  void set_hello(PeerHello hello) { settings_.hello = std::move(hello); }
  // Sets the credentials for new connections.
  void set_proof(PeerProof proof) { settings_.proof = std::move(proof); }

  // Takes over an incoming connection.
  void accept(std::unique_ptr<runtime::Stream> stream);
  // Connects to the node at that address and calls `done` once with its id, which may be this
  // node's own. `done` is not called if this object is destroyed first.
  using Met = std::move_only_function<void(runtime::Result<object::NodeId>)>;
  void meet(const std::string& host, uint16_t port, Met done);

  // Queues a message whose body is `head` followed by `rest`. Returns false if it was dropped.
  bool send(const object::NodeId& to, uint8_t type, std::string_view head,
            object::SplicedBytes rest = {}, Need need = Need::retryable);
  // Calls `run` once the connection to the node is ready and has less than kFreeBytes queued, which
  // may be at once. The callbacks for one node run in order. If the connection fails or closes
  // first, `run` is destroyed without being called. This is flow control for large transfers: they
  // proceed at the peer's pace, and hardly delay later messages.
  void when_free(const object::NodeId& to, std::move_only_function<void()> run);
  static constexpr size_t kFreeBytes = 1 << 20;
  // Writes the queued messages, with one write per peer. Call this at the end of each turn.
  void flush();
  // While this is on, a message needs no write of its own. It leaves in order with the next one
  // that does, or after kDeferredUs or kDeferredBytes.
  void set_deferring(bool on) { is_deferring_ = on; }
  static constexpr uint64_t kDeferredUs = 2'000;
  static constexpr size_t kDeferredBytes = 256 << 10;
  // Has the next flush() write those messages.
  void release_deferred();

  // Whether the outgoing connection to the node is ready.
  bool up(const object::NodeId& node) const;
  // The bytes queued on the outgoing connection to the node and not yet written to the socket.
  size_t queued_bytes(const object::NodeId& node) const;
  // The sum of FrameReader::large_frame_bytes() over the open connections with the node.
  uint64_t large_frame_bytes(const object::NodeId& node) const;
  // Closes all connections with the node and cancels a pending attempt. on_down() is called for the
  // outgoing one, possibly before this returns.
  void drop(const object::NodeId& node, const std::string& reason);
  // Replaces the outgoing connection to the node, or the pending attempt, with a new one. Call this
  // when the node may be reachable again: TCP's retransmission backoff would otherwise delay
  // recovery by about as long as the outage lasted.
  void renew(const object::NodeId& node);
  // Closes all connections. Afterwards none is opened or accepted.
  void shut();
  size_t links() const { return links_.size(); }
  // The stats of a connection that has completed its handshake.
  struct LinkStats {
    object::NodeId node{};
    bool outgoing = false;
    uint64_t since_us = 0;  // on the loop's monotonic clock
    size_t queued_bytes = 0;
  };
  std::vector<LinkStats> established() const;

 private:
  // The state of the outgoing connection to one node: absent, connecting or established.
  struct Route {
    std::unique_ptr<runtime::PendingConnection> pending;
    PeerLink* link = nullptr;  // owned by links_; in its handshake or ready
    std::vector<std::pair<uint8_t, std::string>> waiting;
    size_t waiting_bytes = 0;
    std::deque<std::move_only_function<void()>> waiters;  // the callbacks of when_free()
    bool has_waiting_responses = false;
    uint64_t retry_at_us = 0;
    bool is_back = false;   // the peer has connected to this node since this attempt began
    unsigned failures = 0;  // consecutive failures, for the backoff
  };
  struct Meeting {
    std::unique_ptr<runtime::PendingConnection> pending;
    Met done;
  };
  struct LinkEntry {
    std::unique_ptr<PeerLink> link = nullptr;
    object::NodeId expected{};  // the node that the route leads to, if `routed`
    bool routed = false;
    uint64_t meeting = 0;  // the key in meetings_, or 0
    bool unauthenticated = false;
    uint64_t since_us = 0;  // when the handshake completed
    bool replaced = false;  // the same node has connected again since
  };

  // PeerLinkOwner
  runtime::Status judge(PeerLink& link, const PeerHello& peer) override;
  void on_ready(PeerLink& link) override;
  void on_message(PeerLink& link, const PeerMessage& message) override;
  void on_closed(PeerLink& link, const std::string& reason) override;
  void on_drained(PeerLink& link) override;

  std::vector<LinkEntry>::iterator entry_of(const PeerLink& link);
  PeerLink* make_link(PeerHandshake::Role role, std::unique_ptr<runtime::Stream> stream,
                      LinkEntry entry);
  Route* connect(const object::NodeId& to, Need need = Need::retryable);
  void begin_route(const object::NodeId& to, runtime::Result<std::unique_ptr<runtime::Stream>> got);
  void route_failed(const object::NodeId& to, const runtime::Error& why);
  void schedule_write(const object::NodeId& to, const PeerLink& link);
  void send_waiting(Route& route);
  void close_incoming(const object::NodeId& node, const std::string& reason);
  void replace_earlier(const PeerLink& accepted);
  void run_waiters(const object::NodeId& to);
  void finish_meeting(uint64_t meeting, runtime::Result<object::NodeId> result);

  const Parts parts_;
  PeerLinksSettings settings_;
  std::vector<char> read_buffer_;
  boost::unordered_flat_map<object::NodeId, Route, NodeIdHash> routes_;
  boost::unordered_flat_map<uint64_t, Meeting> meetings_;
  uint64_t meetings_begun_ = 0;
  size_t unauthenticated_ = 0;
  bool shut_ = false;
  std::vector<object::NodeId> to_flush_, flushing_, deferred_;
  bool is_deferring_ = false;
  std::unique_ptr<runtime::Timer> deferral_;
  // Kept in creation order, so that a simulation closes them in a deterministic order.
  std::vector<LinkEntry> links_;
};

}  // namespace quorate::cluster
