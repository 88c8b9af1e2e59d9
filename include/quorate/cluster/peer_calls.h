// PeerCalls is the RPC layer between nodes: it sends requests and responses over the links of one
// lane (docs/internals/cluster.md). peer_service.h lists the kinds of requests.
//
// call() sends a request to a service of another node and calls back exactly once, with the
// response or with a failure. The failure tells a caller whether it is safe to retry: after
// `not_sent` the other node never saw the request, and after `no_response` it may have (the
// connection ended, the deadline passed, or the node is no longer healthy). A service may respond
// in a later turn. A response that arrives after the call has failed is dropped. Requests to one
// node arrive in order as long as its connection lasts; responses arrive in any order. Calls that
// fail together fail in the order in which they were made.
//
// If a node responds to other nodes but not to this one, requests to it are relayed through a third
// node until the direct link works again.
//
// A request is a message (object/wire.h) that also names its `kService` and its `Response` type. A
// node that does not know a service, or cannot decode a request, responds with `unknown_service`,
// which lets two releases share a cluster. Thread: the loop's. Units:
// microseconds, bytes.
#pragma once

#include <array>
#include <boost/unordered/unordered_flat_map.hpp>
#include <cstdint>
#include <expected>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "quorate/cluster/node_id.h"
#include "quorate/cluster/peer_links.h"
#include "quorate/cluster/peer_service.h"
#include "quorate/object/wire.h"

namespace quorate::cluster {

enum class CallFailure : uint8_t {
  not_sent,         // the node cannot be reached, or does not keep up
  no_response,      // the node may have received the request
  unknown_service,  // the node received the request and did nothing
};

template <class Response>
using CallResult = std::expected<Response, CallFailure>;

// Returns a callback for the bytes of a response, which calls `done` with its CallResult. A
// response that is refused or malformed counts as `no_response`.
template <class Response>
auto decoding(auto done) {
  return [done = std::move(done)](CallResult<std::string_view> bytes) mutable {
    auto response = bytes ? wire::decode<Response>(*bytes) : std::nullopt;
    if (response) return done(CallResult<Response>(*std::move(response)));
    done(CallResult<Response>(std::unexpect, bytes.error_or(CallFailure::no_response)));
  };
}

// Tells PeerCalls which nodes may connect and where they are, and receives connection events.
class PeerDirectory {
 public:
  virtual ~PeerDirectory() = default;
  virtual std::optional<NodeAddress> address_of(const object::NodeId& node) = 0;
  virtual runtime::Status judge(const PeerHello& peer) = 0;
  virtual uint64_t last_seen_watermark(const object::NodeId& /*node*/) { return 0; }
  virtual void on_up(const object::NodeId& /*node*/) {}
  virtual void on_down(const object::NodeId& /*node*/, const std::string& /*reason*/) {}
  // Requests to the node are open, and nothing has arrived from it for PeerCalls::kSilenceUs. This
  // is called repeatedly while that lasts.
  virtual void on_silent(const object::NodeId& /*node*/) {}
  // Returns the other healthy members, which could relay requests to the node. The result is empty
  // if the node itself is not a healthy member.
  virtual std::vector<object::NodeId> relays_for(const object::NodeId& /*node*/) { return {}; }
};

// The timeout of a call. The time that the request's bytes take at kSlowestBytesPerUs is added to
// it. While large messages keep arriving from the target, the response may be one of them or be
// queued behind them, so the deadline is extended by at most the travel time of the largest
// possible message.
struct CallTimeout {
  static constexpr uint64_t kSlowestBytesPerUs = 16;
  static uint64_t travel_us(size_t bytes) { return bytes / kSlowestBytesPerUs; }

  // NOLINTNEXTLINE(google-explicit-constructor): most callers pass only a duration.
  CallTimeout(uint64_t duration_us) : timeout_us(duration_us) {}
  // Such a call also fails when give_up_on() is called for its target. Use it for requests that
  // another node could serve instead.
  static CallTimeout while_healthy(uint64_t timeout_us) {
    CallTimeout timeout(timeout_us);
    timeout.ends_with_health = true;
    return timeout;
  }
  // The same for a request that runs commands. A long command makes its shard silent, so the
  // timeout starts anew as long as a healthy target sends nothing at all, for up to kBusyUsMax.
  static CallTimeout while_working(uint64_t timeout_us) {
    CallTimeout timeout = while_healthy(timeout_us);
    timeout.outlasts_silence = true;
    return timeout;
  }
  static constexpr uint64_t kBusyUsMax = 60'000'000;

  uint64_t timeout_us;
  bool ends_with_health = false;
  bool outlasts_silence = false;
};

// The sending side of PeerCalls, for code that also sends requests to the nodes of other regions.
class PeerCaller {
 public:
  using Response = CallResult<std::string_view>;
  using Done = std::move_only_function<void(Response)>;

  virtual ~PeerCaller() = default;
  // `done` may be called before this returns, with not_sent.
  virtual void call(const object::NodeId& to, PeerService service, std::string_view body,
                    CallTimeout timeout, Done done) = 0;
  // `done` gets a CallResult<Request::Response>, whose views are valid until it returns.
  template <class Request>
  void call(const object::NodeId& to, const Request& request, CallTimeout timeout, auto done) {
    call(to, Request::kService, wire::encode(request), timeout,
         decoding<typename Request::Response>(std::move(done)));
  }
};

template <class Response>
class Responder;

class PeerCalls final : public PeerCaller, private PeerLinksOwner {
 public:
  // The sender that a service sees for a request of call_locally().
  static constexpr object::NodeId kOtherRegion{};
  // A node with open requests that sends nothing for this long is reported as silent.
  static constexpr uint64_t kSilenceUs = 400'000;
  // Deadlines are no longer extended once no part of a large message has arrived for this long.
  static constexpr uint64_t kDeliveryPauseUs = 1'000'000;
  static constexpr uint64_t kDrainUs = 500'000;
  // Requests are relayed if their target responds to another node, but not to this one for this
  // long.
  static constexpr uint64_t kDetourUs = 1'000'000;

  struct Parts {
    runtime::Loop& loop;
    runtime::Connector& connector;
    runtime::Random& random;
    PeerDirectory& directory;
  };

  // Sends the response to a request. Call it at most once, on the loop's thread, while the
  // PeerCalls exists. A request that gets no response times out at its sender.
  class Reply {
   public:
    void operator()(std::string_view body) const { calls_->respond(to_, id_, body); }
    // Sends a part of the response ahead of the rest, to a sender that uses call_in_parts().
    void send_part(std::string_view body) const { calls_->send(to_, part_message, id_, {}, body); }
    // Sends a response of one byte, which is an enumerator, a boolean or a small number.
    template <class Value>
    void with_byte(Value value) const {
      const char byte = static_cast<char>(value);
      (*this)({&byte, 1});
    }
    // Defers a large response: calls `run`, which responds, when that will delay little other
    // traffic (see PeerLinks).
    void when_free(std::move_only_function<void()> run) const {
      if (to_ == kOtherRegion) {
        run();
      } else {
        calls_->links_.when_free(to_, std::move(run));
      }
    }

   private:
    friend class PeerCalls;
    Reply(PeerCalls& calls, const object::NodeId& to, uint64_t id)
        : calls_(&calls), to_(to), id_(id) {}
    PeerCalls* calls_;
    object::NodeId to_;
    uint64_t id_;
  };
  // The handler of a service. `body` is valid until the handler returns.
  using Service =
      std::function<void(const object::NodeId& from, std::string_view body, Reply reply)>;

  // REQUIRES: the parts outlive it.
  PeerCalls(Parts parts, PeerLinksSettings settings);
  PeerCalls(const PeerCalls&) = delete;
  PeerCalls& operator=(const PeerCalls&) = delete;

  PeerLinks& links() { return links_; }
  // Registers a handler. Call it before the first request can arrive. REQUIRES: the service has no
  // handler yet.
  void serve(PeerService service, Service handler);
  // The same for all requests of one service. It calls handler(from, request, Responder) with the
  // first type that the bytes fit. The request's views are valid until the handler returns.
  template <class First, class... Others>
  void serve(auto handler) {
    samples_.insert(samples_.end(), {sample<First>(), sample<Others>()...});
    serve(First::kService,
          [handler](const object::NodeId& from, std::string_view body, Reply reply) {
            if (try_handler<First>(handler, from, body, reply)) return;
            if (!(try_handler<Others>(handler, from, body, reply) || ...))
              reply.calls_->reject(reply);
          });
  }
  // One request of each type that is served in this way, for the fuzzer.
  using Sample = std::pair<PeerService, std::string>;
  const std::vector<Sample>& samples() const { return samples_; }
  using PeerCaller::call;
  void call(const object::NodeId& to, PeerService service, std::string_view body,
            CallTimeout timeout, Done done) override;
  // Like call(). `on_part` gets those parts of the response that arrive before `done` is called. A
  // part may be lost although the rest arrives.
  using OnPart = std::function<void(std::string_view part)>;
  void call_in_parts(const object::NodeId& to, PeerService service, object::SplicedBytes body,
                     CallTimeout timeout, OnPart on_part, Done done);
  // Calls a service of this node on behalf of another region. `done` may be called at once.
  void call_locally(PeerService service, std::string_view body, uint64_t timeout_us, Done done);
  // Fails the calls to or through the node that were made with CallTimeout::while_healthy(), with
  // no_response. Call it when the node stops being healthy.
  void give_up_on(const object::NodeId& node);
  // Tells all connected nodes to send no more requests, because this node is shutting down.
  // `drained` is called once, when all their earlier requests have arrived or kDrainUs has passed.
  void drain(std::function<void()> drained);
  // Sends the buffered messages, with one write per node. Call it at the end of each turn.
  void flush() {
    if (before_flush_) before_flush_();
    links_.flush();
  }
  // Sets a hook that sends the requests and responses which its owner has collected.
  void before_flush(std::function<void()> hook) { before_flush_ = std::move(hook); }

  // When the last message from the node arrived, or 0 if none has.
  uint64_t received_us(const object::NodeId& node) const;
  size_t open_calls() const { return open_.size(); }
  uint64_t served() const { return served_; }  // requests handled for other nodes

 private:
  enum Type : uint8_t {
    request_message = 1,
    response_message = 2,
    unknown_service_message = 3,
    part_message = 4
  };
  struct OpenCall {
    object::NodeId to{};
    object::NodeId about{};  // the final target; it differs from `to` if `to` relays
    uint64_t deadline_us = 0;
    bool sent = false;  // false while it waits for its connection
    CallTimeout timeout = 0;
    Done done;
    OnPart on_part = nullptr;
  };

  template <class Request>
  static Sample sample() {
    return {Request::kService, wire::encode(Request())};
  }
  template <class Request>
  static bool try_handler(const auto& handler, const object::NodeId& from, std::string_view body,
                          Reply reply) {
    std::optional<Request> request = wire::decode<Request>(body);
    if (!request) return false;
    handler(from, *std::move(request), Responder<typename Request::Response>(reply));
    return true;
  }
  void reject(const Reply& reply);

  // PeerLinksOwner
  std::optional<NodeAddress> address_of(const object::NodeId& node) override {
    return directory_.address_of(node);
  }
  runtime::Status judge(const PeerHello& peer) override { return directory_.judge(peer); }
  uint64_t last_seen_watermark(const object::NodeId& node) override {
    return directory_.last_seen_watermark(node);
  }
  void on_message(const object::NodeId& from, uint8_t type, std::string_view body) override;
  void on_up(const object::NodeId& node) override;
  void on_down(const object::NodeId& node, const runtime::Error& why) override;
  void on_incoming_reset(const object::NodeId& node) override;

  void send_request(const object::NodeId& to, const object::NodeId& about, PeerService service,
                    object::SplicedBytes body, CallTimeout timeout, Done done,
                    OnPart on_part = nullptr);
  std::optional<object::NodeId> choose_relay(const object::NodeId& node);
  void relay(const object::NodeId& via, const object::NodeId& to, PeerService service,
             std::string_view body, CallTimeout timeout, Done done, OnPart on_part = nullptr);
  void serve_relays();
  void check_link(const object::NodeId& node);
  void start_relaying(const object::NodeId& node);
  void probe_broken_links();
  size_t queued_bytes(const object::NodeId& node) const;
  void serve_request(const object::NodeId& from, uint64_t id, std::string_view rest);
  bool is_from_wrong_node(const object::NodeId& from, uint64_t id);
  void respond(const object::NodeId& to, uint64_t id, std::string_view body);
  // `service` is the service byte of a request, and empty for other types.
  bool send(const object::NodeId& to, Type type, uint64_t id, std::string_view service,
            object::SplicedBytes body);
  void receive_part(uint64_t id, std::string_view part);
  void finish(uint64_t id, Response result);
  void expire_calls();
  void arm_deadline_timer(uint64_t deadline_us);
  void arm_silence_timer();
  void check_silence();
  uint64_t extended_deadline_us(const OpenCall& open, uint64_t now_us) const;

  runtime::Loop& loop_;
  PeerDirectory& directory_;
  std::array<Service, 256> services_;
  std::vector<Sample> samples_;
  // The open calls by id. Ids start at a random number, so that a response to an earlier
  // incarnation of this node matches none of them.
  boost::unordered_flat_map<uint64_t, OpenCall> open_;
  // What is known about a node that messages were exchanged with. A stalled node may have hundreds
  // of thousands of open calls, so detecting its silence must not iterate over them.
  struct PeerState {
    uint64_t received_us = 0;  // when its last message arrived
    uint64_t silent_us = 0;    // when it was last found silent
    uint64_t waiting_us = 0;   // since when calls to it have been open without a break
    size_t open = 0;
    uint64_t large_frame_bytes = 0;       // received from it as of the last check
    std::optional<uint64_t> delivers_us;  // when that count last grew
    uint64_t draining_until_us = 0;       // it is draining: no requests until then, or a reconnect
    uint64_t responded_us = 0;            // when its last response arrived
    // When the direct link was last probed, when the node then responded to a relayed probe, and
    // how many bytes were queued for it at the time of the probe.
    uint64_t probed_us = 0, reached_us = 0;
    size_t queued_bytes = 0;
    bool has_connected = false;  // at least once
    size_t relay_choice = 0;     // selects one of the possible relays
    bool detour = false;         // requests to it are relayed
  };
  boost::unordered_flat_map<object::NodeId, PeerState, NodeIdHash> peers_;
  std::unique_ptr<runtime::Timer> silence_timer_;  // runs while calls are open
  std::unique_ptr<runtime::Timer> probe_timer_;    // runs while requests to some node are relayed
  const uint64_t first_id_;
  uint64_t next_id_ = first_id_;
  std::string head_;  // scratch space for the header of an outgoing message
  std::unique_ptr<runtime::Timer> timer_;
  uint64_t timer_due_us_ = UINT64_MAX;  // when timer_ fires
  uint64_t served_ = 0;
  std::function<void()> before_flush_;
  PeerLinks links_;  // declared last, so that it is destroyed first
};

// Sends the response to a request, under the conditions of PeerCalls::Reply.
template <class Response>
class Responder {
 public:
  explicit Responder(PeerCalls::Reply reply) : reply_(reply) {}

  void operator()(const Response& response) const { reply_(wire::encode(response)); }
  // Makes the call fail. REQUIRES: no Response is encoded as zero bytes.
  void refuse() const { reply_({}); }

 private:
  PeerCalls::Reply reply_;
};

}  // namespace quorate::cluster
