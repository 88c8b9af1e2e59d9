#include "quorate/cluster/peer_calls.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "quorate/object/codec.h"
#include "quorate/runtime/assert.h"
#include "quorate/runtime/join.h"
#include "quorate/runtime/log.h"

namespace quorate::cluster {
namespace {

constexpr uint64_t kReconnectGraceUs = 1'000'000;
constexpr uint64_t kRelayedUsMax = 60'000'000;
constexpr size_t kSocketBytesMax = size_t{8} << 20;  // may sit unsent in socket buffers
constexpr char kFailuresMax = 1 + static_cast<char>(CallFailure::unknown_service);

struct RelayedCall {
  PeerService service = {};
  std::string_view body;
  void fields(this auto& self, auto& io) { io(self.service, wire::rest(self.body)); }
};

struct RelayRequest {
  object::NodeId target{};
  uint64_t timeout_us = 0;
  RelayedCall call;
  void fields(this auto& self, auto& io) { io(self.target, self.timeout_us, self.call); }
};

struct RelayedRequest {
  object::NodeId origin{};
  RelayedCall call;
  void fields(this auto& self, auto& io) { io(self.origin, self.call); }
};

}  // namespace

using object::NodeId;

PeerCalls::PeerCalls(Parts parts, PeerLinksSettings settings)
    : loop_(parts.loop),
      directory_(parts.directory),
      first_id_(parts.random.next()),
      links_(PeerLinks::Parts{parts.loop, parts.connector, parts.random, *this},
             std::move(settings)) {
  serve(PeerService::drain, [this](const NodeId& from, std::string_view, Reply reply) {
    // The mark expires, because this request may be the last thing that arrives from that
    // incarnation of the node.
    peers_[from].draining_until_us = loop_.clock().monotonic_us() + 2 * kDrainUs;
    reply({});
  });
  serve_relays();
}

void PeerCalls::serve(PeerService service, Service handler) {
  Service& registered = services_[std::to_underlying(service)];
  QUORATE_ASSERT(!registered);
  registered = std::move(handler);
}

bool PeerCalls::send(const NodeId& to, Type type, uint64_t id, std::string_view service,
                     object::SplicedBytes body) {
  head_.clear();
  object::ByteWriter writer(head_);
  writer.fixed64(id);
  writer.raw(service);
  const bool awaited = type != request_message;  // the caller learns if a request is not sent
  return links_.send(to, type, head_, body, awaited ? Need::awaited : Need::retryable);
}

// ---- sending requests

void PeerCalls::call(const NodeId& to, PeerService service, std::string_view body,
                     CallTimeout timeout, Done done) {
  call_in_parts(to, service, body, timeout, nullptr, std::move(done));
}

void PeerCalls::call_in_parts(const NodeId& to, PeerService service, object::SplicedBytes body,
                              CallTimeout timeout, OnPart on_part, Done done) {
  if (peers_[to].detour) [[unlikely]] {
    if (const auto via = choose_relay(to)) {
      std::string whole;
      body.append_to(whole);
      return relay(*via, to, service, whole, timeout, std::move(done), std::move(on_part));
    }
  }
  send_request(to, to, service, body, timeout, std::move(done), std::move(on_part));
}

void PeerCalls::send_request(const NodeId& to, const NodeId& about, PeerService service,
                             object::SplicedBytes body, CallTimeout timeout, Done done,
                             OnPart on_part) {
  const uint64_t id = next_id_++;
  const char of = static_cast<char>(service);
  const bool up = links_.up(to);
  const uint64_t now = loop_.clock().monotonic_us();
  if (now < peers_[to].draining_until_us || !send(to, request_message, id, {&of, 1}, body)) {
    return done(std::unexpected(CallFailure::not_sent));
  }
  const uint64_t deadline_us = now + timeout.timeout_us + CallTimeout::travel_us(body.size());
  PeerState& state = peers_[to];
  if (state.open++ == 0) state.waiting_us = now;
  open_.emplace(id,
                OpenCall{to, about, deadline_us, up, timeout, std::move(done), std::move(on_part)});
  arm_deadline_timer(deadline_us);
  arm_silence_timer();
}

void PeerCalls::call_locally(PeerService service, std::string_view body, uint64_t timeout_us,
                             Done done) {
  const Service& handler = services_[std::to_underlying(service)];
  if (!handler) return done(std::unexpected(CallFailure::unknown_service));
  const uint64_t id = next_id_++, deadline_us = loop_.clock().monotonic_us() + timeout_us;
  ++peers_[kOtherRegion].open;
  open_.emplace(
      id, OpenCall{kOtherRegion, kOtherRegion, deadline_us, true, timeout_us, std::move(done)});
  arm_deadline_timer(deadline_us);
  handler(kOtherRegion, body, Reply(*this, kOtherRegion, id));
}

// Calls that still wait for a connection fail with no_response, too, because they may yet be sent.
void PeerCalls::give_up_on(const NodeId& node) {
  std::vector<uint64_t> abandoned;
  for (const auto& [id, open] : open_) {
    const bool concerned = open.to == node || open.about == node;
    if (open.timeout.ends_with_health && concerned) abandoned.push_back(id);
  }
  std::ranges::sort(abandoned);
  for (const uint64_t id : abandoned) finish(id, std::unexpected(CallFailure::no_response));
}

// A node's messages arrive in order, so its response to the drain follows all its earlier requests.
void PeerCalls::drain(std::function<void()> drained) {
  std::vector<NodeId> nodes;
  for (const auto& [node, state] : peers_) {
    if (links_.up(node)) nodes.push_back(node);
  }
  const runtime::Join<Response> calls;
  for (const NodeId& node : nodes) call(node, PeerService::drain, {}, kDrainUs, calls.expect());
  calls.then(std::move(drained));
}

// The callback is copied, because it may make further calls.
void PeerCalls::receive_part(uint64_t id, std::string_view part) {
  const auto at = open_.find(id);
  if (at == open_.end() || !at->second.on_part) return;
  const OnPart on_part = at->second.on_part;
  on_part(part);
}

void PeerCalls::finish(uint64_t id, Response result) {
  const auto at = open_.find(id);
  if (at == open_.end()) return;  // the call has failed already
  Done done = std::move(at->second.done);
  size_t& still_open = peers_[at->second.to].open;
  QUORATE_ASSERT(still_open > 0);
  --still_open;
  open_.erase(at);
  done(result);
}

void PeerCalls::on_up(const NodeId& node) {
  for (auto& [id, open] : open_) open.sent = open.sent || open.to == node;
  directory_.on_up(node);
}

void PeerCalls::on_down(const NodeId& node, const runtime::Error& why) {
  peers_[node].draining_until_us = 0;
  std::vector<std::pair<uint64_t, bool>> lost;
  for (const auto& [id, open] : open_) {
    if (open.to == node) lost.emplace_back(id, open.sent);
  }
  std::ranges::sort(lost);
  for (const auto& [id, sent] : lost) {
    finish(id, std::unexpected(sent ? CallFailure::no_response : CallFailure::not_sent));
  }
  check_link(node);
  directory_.on_down(node, why.message);
}

// The node's incoming connection has closed or was replaced. Responses in flight on it are lost,
// and any others will arrive soon, so the deadlines are shortened.
void PeerCalls::on_incoming_reset(const NodeId& node) {
  if (!std::exchange(peers_[node].has_connected, true)) return;
  const uint64_t until_us = loop_.clock().monotonic_us() + kReconnectGraceUs;
  for (auto& [id, open] : open_) {
    if (open.to != node) continue;
    open.deadline_us = std::min(open.deadline_us, until_us);
    open.timeout.outlasts_silence = false;
  }
  arm_deadline_timer(until_us);
}

void PeerCalls::arm_deadline_timer(uint64_t deadline_us) {
  if (timer_due_us_ <= deadline_us) return;
  timer_due_us_ = deadline_us;
  const uint64_t now = loop_.clock().monotonic_us();
  timer_ =
      loop_.start_timer(deadline_us - std::min(deadline_us, now), 0, [this] { expire_calls(); });
}

void PeerCalls::expire_calls() {
  const uint64_t now = loop_.clock().monotonic_us();
  std::vector<uint64_t> late;
  uint64_t next_us = UINT64_MAX;
  for (const auto& [id, open] : open_) {
    uint64_t deadline_us = open.deadline_us;
    if (deadline_us <= now) deadline_us = std::max(deadline_us, extended_deadline_us(open, now));
    if (deadline_us <= now) {
      late.push_back(id);
    } else {
      next_us = std::min(next_us, deadline_us);
    }
  }
  timer_due_us_ = UINT64_MAX;
  if (next_us != UINT64_MAX) arm_deadline_timer(next_us);
  std::ranges::sort(late);
  // A request that still waits for its connection may yet be sent, so it cannot fail with not_sent.
  for (const uint64_t id : late) finish(id, std::unexpected(CallFailure::no_response));
}

uint64_t PeerCalls::extended_deadline_us(const OpenCall& open, uint64_t now_us) const {
  const PeerState& state = peers_.at(open.to);
  uint64_t deadline_us = 0;
  if (state.delivers_us) {  // Large responses that arrive together take long, but are still useful.
    deadline_us = std::min(*state.delivers_us + kDeliveryPauseUs,
                           open.deadline_us + CallTimeout::travel_us(kMessageBodyBytesMax));
  }
  if (!open.timeout.outlasts_silence) return deadline_us;
  // The silence is not noted yet if it was this shard that was busy.
  const uint64_t silent_us = now_us >= state.received_us + kSilenceUs ? now_us : state.silent_us;
  return std::max(deadline_us, std::min(silent_us + open.timeout.timeout_us,
                                        open.deadline_us + CallTimeout::kBusyUsMax));
}

uint64_t PeerCalls::received_us(const NodeId& node) const {
  const auto at = peers_.find(node);
  return at == peers_.end() ? 0 : at->second.received_us;
}

void PeerCalls::arm_silence_timer() {
  constexpr uint64_t kSilenceCheckUs = kSilenceUs / 4;
  loop_.start_once(silence_timer_, kSilenceCheckUs, [this] {
    check_silence();
    if (!open_.empty()) arm_silence_timer();
  });
}

void PeerCalls::check_silence() {
  const uint64_t now = loop_.clock().monotonic_us();
  std::vector<NodeId> silent;
  for (auto& [node, state] : peers_) {
    if (state.open == 0 || node == kOtherRegion) continue;
    const uint64_t bytes = links_.large_frame_bytes(node);
    if (bytes > state.large_frame_bytes) {
      state.received_us = now;
      state.delivers_us = now;
    }
    state.large_frame_bytes = bytes;
    const uint64_t since_us = std::max(state.received_us, state.waiting_us);
    if (now >= since_us + kSilenceUs) silent.push_back(node);
  }
  for (const NodeId& node : silent) {
    peers_[node].silent_us = now;
    if (!peers_[node].detour) directory_.on_silent(node);
    check_link(node);
  }
}

// ---- relaying around broken links

std::optional<NodeId> PeerCalls::choose_relay(const NodeId& node) {
  std::vector<NodeId> relays = directory_.relays_for(node);
  std::erase_if(relays, [this](const NodeId& via) { return peers_[via].detour; });
  if (relays.empty()) return std::nullopt;
  return relays[peers_[node].relay_choice % relays.size()];
}

size_t PeerCalls::queued_bytes(const NodeId& node) const {
  size_t bytes = 0;
  for (const PeerLinks::LinkStats& link : links_.established()) {
    if (link.node == node) bytes += link.queued_bytes;
  }
  return bytes;
}

// Called when the node is silent or cannot be connected to, which may only mean that it is busy or
// down. The link counts as broken if the node responds to a relayed probe, but not to a direct one
// within the time that the queued bytes may take.
void PeerCalls::check_link(const NodeId& node) {
  PeerState& state = peers_[node];
  const uint64_t now = loop_.clock().monotonic_us();
  if (state.detour) return;
  const bool only_others =
      state.reached_us > state.probed_us && state.responded_us < state.probed_us;
  const uint64_t due_us =
      state.reached_us + kDetourUs + CallTimeout::travel_us(state.queued_bytes + kSocketBytesMax);
  if (only_others && now < due_us + 10 * kDetourUs) {
    if (now >= due_us) start_relaying(node);
    return;
  }
  if (now < state.probed_us + 3 * kDetourUs) return;
  state.probed_us = now;
  state.reached_us = 0;
  state.queued_bytes = queued_bytes(node);
  const auto via = choose_relay(node);
  if (!via) return;
  send_request(node, node, PeerService::probe, {}, kDetourUs, [](const Response&) {});
  relay(*via, node, PeerService::probe, {}, kDetourUs, [this, node](const Response& response) {
    const bool reached = !response && response.error() == CallFailure::unknown_service;
    if (reached) peers_[node].reached_us = loop_.clock().monotonic_us();
  });
}

void PeerCalls::start_relaying(const NodeId& node) {
  peers_[node].detour = true;
  spdlog::warn(
      "Node {} responds to other nodes but not to this one; requests to it are now relayed",
      object::node_id_text(node).substr(0, 12));
  if (probe_timer_ == nullptr) probe_broken_links();
  links_.drop(node, "it does not respond");  // fails the open calls, so that their callers retry
}

void PeerCalls::probe_broken_links() {
  probe_timer_ = loop_.start_timer(kDetourUs, 0, [this] {
    const auto timer = std::move(probe_timer_);
    std::vector<NodeId> broken;
    for (auto& [node, state] : peers_) {
      state.detour = state.detour && directory_.address_of(node);  // false for a former member
      if (state.detour) broken.push_back(node);
    }
    for (const NodeId& node : broken) {
      send_request(
          node, node, PeerService::probe, {}, kDetourUs, [this, node](const Response& response) {
            if (!response && response.error() != CallFailure::unknown_service) return;
            peers_[node].detour = false;
            spdlog::info("Node {} responds again", object::node_id_text(node).substr(0, 12));
          });
    }
    if (!broken.empty()) probe_broken_links();
  });
}

// request  = target node, timeout varint, service u8, body
// response = 0 followed by the body, or 1 + CallFailure
void PeerCalls::relay(const NodeId& via, const NodeId& to, PeerService service,
                      std::string_view body, CallTimeout timeout, Done done, OnPart on_part) {
  const std::string request = wire::encode(RelayRequest{to, timeout.timeout_us, {service, body}});
  send_request(
      via, to, PeerService::relay, request, timeout,
      [this, to, done = std::move(done)](Response response) mutable {
        if (response && response->starts_with('\0')) return done(response->substr(1));
        auto failure = response ? CallFailure::no_response : response.error();
        if (!response && failure == CallFailure::unknown_service) failure = CallFailure::not_sent;
        const char outcome = response && !response->empty() ? response->front() : '\0';
        const bool has_failure = outcome > 0 && outcome <= kFailuresMax;
        if (has_failure) failure = static_cast<CallFailure>(outcome - 1);
        // Try another relay next time.
        if (failure != CallFailure::unknown_service) ++peers_[to].relay_choice;
        done(std::unexpected(failure));
      },
      std::move(on_part));
}

void PeerCalls::serve_relays() {
  serve(PeerService::relay, [this](const NodeId& from, std::string_view body, Reply reply) {
    const auto request = wire::decode<RelayRequest>(body);
    if (!request) return;
    send_request(
        request->target, request->target, PeerService::relayed,
        wire::encode(RelayedRequest{from, request->call}),
        std::min(request->timeout_us, kRelayedUsMax),
        [reply](const Response& response) {
          std::string outcome(1, '\0');
          if (!response) outcome[0] = static_cast<char>(1 + static_cast<uint8_t>(response.error()));
          if (response) outcome += *response;
          reply(outcome);
        },
        [reply](std::string_view part) { reply.send_part(part); });
  });
  serve(PeerService::relayed, [this](const NodeId&, std::string_view body, Reply reply) {
    const auto request = wire::decode<RelayedRequest>(body);
    if (!request) return;
    const auto& [origin, call] = *request;
    const Service& service = services_[std::to_underlying(call.service)];
    if (!service || call.service >= PeerService::relay || directory_.relays_for(origin).empty())
      return reject(reply);
    service(origin, call.body, reply);
  });
}

// ---- handling requests

void PeerCalls::on_message(const NodeId& from, uint8_t type, std::string_view body) {
  if (type < request_message || type > part_message) return;  // sent by a later release
  peers_[from].received_us = loop_.clock().monotonic_us();
  object::ByteReader in(body);
  const uint64_t id = in.fixed64();
  if (!in.ok()) return;
  const std::string_view rest = body.substr(body.size() - in.remaining());
  if (type == request_message) return serve_request(from, id, rest);
  peers_[from].responded_us = peers_[from].received_us;
  if (is_from_wrong_node(from, id)) return;
  if (type == part_message) return receive_part(id, rest);
  // A prompt response shows that no other one is queued behind large messages. Overdue calls have
  // then lost theirs, and must not wait for as long as the node sends large requests.
  PeerState& state = peers_[from];
  const auto call = state.delivers_us ? open_.find(id) : open_.end();
  const bool is_prompt =
      call != open_.end() &&
      state.responded_us + call->second.timeout.timeout_us < call->second.deadline_us + kSilenceUs;
  if (is_prompt) state.delivers_us.reset();
  finish(id,
         type == response_message ? Response(rest) : std::unexpected(CallFailure::unknown_service));
  if (is_prompt) expire_calls();
}

// A node must not be able to complete a call that was made to another node.
bool PeerCalls::is_from_wrong_node(const NodeId& from, uint64_t id) {
  const auto at = open_.find(id);
  return at != open_.end() && at->second.to != from;
}

void PeerCalls::serve_request(const NodeId& from, uint64_t id, std::string_view rest) {
  if (rest.empty()) return;
  const Service& service = services_[static_cast<uint8_t>(rest.front())];
  if (!service) return reject(Reply(*this, from, id));
  ++served_;
  service(from, rest.substr(1), Reply(*this, from, id));
}

void PeerCalls::reject(const Reply& reply) {
  if (reply.to_ == kOtherRegion)
    return finish(reply.id_, std::unexpected(CallFailure::unknown_service));
  send(reply.to_, unknown_service_message, reply.id_, {}, {});
}

void PeerCalls::respond(const NodeId& to, uint64_t id, std::string_view body) {
  if (to == kOtherRegion) return finish(id, body);
  send(to, response_message, id, {}, body);
}

}  // namespace quorate::cluster
