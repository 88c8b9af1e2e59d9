#include "quorate/cluster/peer_links.h"

#include <algorithm>

namespace quorate::cluster {
namespace {

using object::NodeId;
using runtime::ErrorCode;
using Role = PeerHandshake::Role;

constexpr size_t kReadBufferBytes = size_t{256} << 10;
constexpr unsigned kDoublingsMax = 16;

bool is_incompatibility(const Refusal& refusal) {
  using enum Objection;
  const Objection objection = refusal.objection;
  return objection != malformed && objection != itself && objection != deadline &&
         refusal.code != ErrorCode::address_reused;
}

}  // namespace

PeerLinks::PeerLinks(Parts parts, PeerLinksSettings settings)
    : parts_(parts), settings_(std::move(settings)), read_buffer_(kReadBufferBytes) {}

PeerLink* PeerLinks::make_link(Role role, std::unique_ptr<runtime::Stream> stream,
                               LinkEntry entry) {
  PeerHello hello = settings_.hello;
  parts_.random.fill(hello.nonce);
  if (entry.routed) hello.last_seen_watermark = parts_.owner.last_seen_watermark(entry.expected);
  const PeerLinkSettings settings{.proof = settings_.proof,
                                  .handshake_timeout_us = settings_.handshake_timeout_us,
                                  .queued_bytes_max = settings_.queued_bytes_max,
                                  .awaited_bytes_max = settings_.awaited_bytes_max,
                                  .read_buffer = read_buffer_};
  PeerLinkOwner& owner = *this;
  entry.link = std::make_unique<PeerLink>(role, std::move(stream), std::move(hello), settings,
                                          parts_.loop, owner);
  PeerLink* const link = entry.link.get();
  links_.push_back(std::move(entry));
  return link;
}

std::vector<PeerLinks::LinkEntry>::iterator PeerLinks::entry_of(const PeerLink& link) {
  return std::ranges::find(links_, &link, [](const LinkEntry& entry) { return entry.link.get(); });
}

void PeerLinks::accept(std::unique_ptr<runtime::Stream> stream) {
  if (shut_ || unauthenticated_ >= settings_.strangers_max) return;
  ++unauthenticated_;
  make_link(Role::accepts, std::move(stream), {.unauthenticated = true});
}

// ---- sending

bool PeerLinks::up(const NodeId& node) const {
  const auto at = routes_.find(node);
  return at != routes_.end() && at->second.link != nullptr && at->second.link->ready();
}

size_t PeerLinks::queued_bytes(const NodeId& node) const {
  const auto at = routes_.find(node);
  return at == routes_.end() || at->second.link == nullptr ? 0 : at->second.link->queued_bytes();
}

uint64_t PeerLinks::large_frame_bytes(const NodeId& node) const {
  uint64_t bytes = 0;
  for (const LinkEntry& entry : links_) {
    if (entry.link->ready() && entry.link->peer().node == node) {
      bytes += entry.link->large_frame_bytes();
    }
  }
  return bytes;
}

bool PeerLinks::send(const NodeId& to, uint8_t type, std::string_view head,
                     object::SplicedBytes rest, Need need) {
  Route* const route = connect(to, need);
  if (route == nullptr) return false;
  if (route->link != nullptr && route->link->ready()) {
    const SendResult result =
        route->link->send(type, [&](std::string& out) { rest.append_to(out.append(head)); }, need);
    if (result == SendResult::queued) {
      schedule_write(to, *route->link);
      return true;
    }
  } else if (route->waiting_bytes + head.size() + rest.size() <= settings_.waiting_bytes_max) {
    rest.append_to(route->waiting.emplace_back(type, head).second);
    route->waiting_bytes += head.size() + rest.size();
    if (need == Need::awaited) route->has_waiting_responses = true;
    return true;
  }
  return false;
}

void PeerLinks::schedule_write(const NodeId& to, const PeerLink& link) {
  if (is_deferring_ && link.queued_bytes() < kDeferredBytes) {
    if (!std::ranges::contains(deferred_, to)) deferred_.push_back(to);
    parts_.loop.start_once(deferral_, kDeferredUs, [this] { release_deferred(); });
  } else if (to_flush_.empty() || to_flush_.back() != to) {
    to_flush_.push_back(to);
  }
}

void PeerLinks::release_deferred() {
  to_flush_.insert(to_flush_.end(), deferred_.begin(), deferred_.end());
  deferred_.clear();
}

void PeerLinks::when_free(const NodeId& to, std::move_only_function<void()> run) {
  Route* const route = connect(to, Need::awaited);
  if (route == nullptr) return;
  if (route->link == nullptr || !route->link->ready()) route->has_waiting_responses = true;
  route->waiters.push_back(std::move(run));
  run_waiters(to);
}

// Looks the route up again for each waiter, because a waiter may open or close links.
void PeerLinks::run_waiters(const NodeId& to) {
  while (true) {
    const auto at = routes_.find(to);
    if (at == routes_.end() || at->second.waiters.empty()) return;
    const PeerLink* const link = at->second.link;
    if (link == nullptr || !link->ready()) return;
    // Waiters beyond the limit run early, because a lost response would stall an election.
    const bool may_wait = at->second.waiters.size() <= settings_.waiters_max;
    if (may_wait && link->queued_bytes() >= kFreeBytes) return;
    auto run = std::move(at->second.waiters.front());
    at->second.waiters.pop_front();
    run();
  }
}

void PeerLinks::on_drained(PeerLink& link) { run_waiters(link.peer().node); }

void PeerLinks::flush() {
  while (!to_flush_.empty()) {
    flushing_.swap(to_flush_);
    for (const NodeId& node : flushing_) {
      const auto at = routes_.find(node);
      if (at == routes_.end() || at->second.link == nullptr) continue;
      at->second.link->flush();
      if (!at->second.waiters.empty()) run_waiters(node);  // waiters may send more
    }
    flushing_.clear();
  }
}

void PeerLinks::send_waiting(Route& route) {
  for (const auto& [type, body] : std::exchange(route.waiting, {})) {
    route.link->send(type, [&body = body](std::string& out) { out.append(body); });
  }
  route.waiting_bytes = 0;
  route.has_waiting_responses = false;
  route.link->flush();
}

// ---- connecting

// Returns the route to a node and starts connecting if necessary. Returns null if the node cannot
// be reached at present. Need::awaited bypasses the backoff, because a node that waits for a
// response has just sent a request.
PeerLinks::Route* PeerLinks::connect(const NodeId& to, Need need) {
  if (shut_) return nullptr;
  Route& route = routes_[to];
  if (route.link != nullptr || route.pending) return &route;
  const bool waits = parts_.loop.clock().monotonic_us() < route.retry_at_us;
  if (waits && need != Need::awaited) return nullptr;
  const auto address = parts_.owner.address_of(to);
  if (!address) return nullptr;
  route.pending = parts_.connector.connect_tcp(
      address->ip, address->peer_port, settings_.connect_timeout_us,
      [this, to](runtime::Result<std::unique_ptr<runtime::Stream>> got) {
        begin_route(to, std::move(got));
      });
  return &route;
}

void PeerLinks::begin_route(const NodeId& to,
                            runtime::Result<std::unique_ptr<runtime::Stream>> got) {
  Route& route = routes_[to];
  const auto done = std::move(route.pending);
  if (!got) return route_failed(to, got.error());
  route.link = make_link(Role::connects, *std::move(got), {.expected = to, .routed = true});
}

void PeerLinks::route_failed(const NodeId& to, const runtime::Error& why) {
  Route& route = routes_[to];
  // The peer may have refused this node because it did not know it yet. It has connected to us
  // since, so it knows us now and is waiting for responses: retry at once.
  if (std::exchange(route.is_back, false) && connect(to) != nullptr) return;
  route.waiting.clear();
  route.waiting_bytes = 0;
  if (std::exchange(route.has_waiting_responses, false)) {
    close_incoming(to, "its responses cannot be sent");
  }
  const auto lost = std::exchange(route.waiters, {});  // destroyed last, on return
  const uint64_t wait_us = std::min(
      settings_.retry_max_us, settings_.retry_min_us << std::min(route.failures, kDoublingsMax));
  ++route.failures;
  // Jitter keeps nodes that lost the same peer from reconnecting at the same time.
  route.retry_at_us =
      parts_.loop.clock().monotonic_us() + wait_us / 2 + parts_.random.below(wait_us / 2 + 1);
  parts_.owner.on_down(to, why);
}

void PeerLinks::close_incoming(const NodeId& node, const std::string& reason) {
  for (const LinkEntry& entry : links_) {
    PeerLink& link = *entry.link;
    if (link.role() == Role::accepts && link.ready() && link.peer().node == node)
      link.close(reason);
  }
}

void PeerLinks::meet(const std::string& host, uint16_t port, Met done) {
  if (shut_) return done(runtime::fail("this node stops"));
  const uint64_t id = ++meetings_begun_;
  Meeting& meeting = meetings_[id];
  meeting.done = std::move(done);
  meeting.pending = parts_.connector.connect_tcp(
      host, port, settings_.connect_timeout_us,
      [this, id](runtime::Result<std::unique_ptr<runtime::Stream>> got) {
        if (!got) return finish_meeting(id, std::unexpected(got.error()));
        make_link(Role::connects, *std::move(got), {.meeting = id});
      });
}

void PeerLinks::finish_meeting(uint64_t id, runtime::Result<NodeId> result) {
  const auto at = meetings_.find(id);
  if (at == meetings_.end()) return;
  Meeting meeting = std::move(at->second);
  meetings_.erase(at);
  meeting.done(std::move(result));
}

// ---- links

runtime::Status PeerLinks::judge(PeerLink& link, const PeerHello& peer) {
  const auto at = entry_of(link);
  if (at != links_.end() && at->routed && at->expected != peer.node) {
    return runtime::fail(ErrorCode::address_reused, kAddressReused);
  }
  return parts_.owner.judge(peer);
}

void PeerLinks::on_ready(PeerLink& link) {
  const NodeId node = link.peer().node;
  parts_.owner.on_proved(link.peer(), link.local_address());
  LinkEntry& entry = *entry_of(link);  // looked up now, since on_proved() may have added links
  entry.since_us = parts_.loop.clock().monotonic_us();
  if (std::exchange(entry.unauthenticated, false)) {
    --unauthenticated_;
    replace_earlier(link);
    // The peer is evidently up again. Reset the backoff, because responses to its requests need our
    // outgoing connection.
    const auto back = routes_.find(node);
    if (back != routes_.end()) {
      Route& route = back->second;
      route.failures = 0;
      route.retry_at_us = 0;
      route.is_back = route.pending != nullptr || (route.link != nullptr && !route.link->ready());
    }
    return;
  }
  const uint64_t meeting = std::exchange(entry.meeting, 0);
  Route& route = routes_[node];
  if (route.link != nullptr && route.link != &link) {
    // meet() has reached a node that is already connected. One connection is enough.
    link.close("there is a connection already");
  } else {
    entry.expected = node;
    entry.routed = true;
    route.pending.reset();
    route.link = &link;
    route.failures = 0;
    route.retry_at_us = 0;
    route.is_back = false;
    send_waiting(route);
    parts_.owner.on_up(node);
    run_waiters(node);
  }
  if (meeting != 0) finish_meeting(meeting, node);
}

// A peer that connects again has abandoned its previous connection, which may already be closed
// here. This does not apply to the gossip lane, where meet() opens additional connections.
void PeerLinks::replace_earlier(const PeerLink& accepted) {
  if (settings_.hello.lane == PeerLane::gossip) return;
  for (LinkEntry& entry : links_) {
    PeerLink& link = *entry.link;
    const bool earlier = &link != &accepted && link.role() == Role::accepts && link.ready() &&
                         link.peer().node == accepted.peer().node;
    if (!earlier) continue;
    entry.replaced = true;
    link.close("it has reconnected");
  }
  parts_.owner.on_incoming_reset(accepted.peer().node);
}

void PeerLinks::on_message(PeerLink& link, const PeerMessage& message) {
  parts_.owner.on_message(link.peer().node, message.type, message.body);
}

void PeerLinks::on_closed(PeerLink& link, const std::string& reason) {
  const auto at = entry_of(link);
  const LinkEntry entry = std::move(*at);
  links_.erase(at);
  if (entry.unauthenticated) --unauthenticated_;
  const auto& refusal = entry.link->refusal();
  const auto why = runtime::Error::with_code(refusal ? refusal->code : ErrorCode::other, reason);
  const bool itself = refusal && refusal->objection == Objection::itself;
  if (refusal && is_incompatibility(*refusal) && entry.meeting == 0) {
    parts_.owner.on_incompatible(entry.routed ? &entry.expected : nullptr, link.peer_address(),
                                 reason);
  }
  if (entry.meeting != 0 && itself) {
    finish_meeting(entry.meeting, settings_.hello.node);
  } else if (entry.meeting != 0) {
    finish_meeting(entry.meeting, std::unexpected(why));
  }
  if (!entry.routed) {
    const bool was_receiving =
        entry.since_us != 0 && entry.link->role() == Role::accepts && !entry.replaced;
    if (was_receiving) parts_.owner.on_incoming_reset(entry.link->peer().node);
    if (refusal && entry.unauthenticated && !itself)
      parts_.owner.on_refused(link.peer_address(), reason);
    return;
  }
  const auto route = routes_.find(entry.expected);
  if (route == routes_.end() || route->second.link != &link) return;
  route->second.link = nullptr;
  route_failed(entry.expected, why);
}

std::vector<PeerLinks::LinkStats> PeerLinks::established() const {
  std::vector<LinkStats> stats;
  for (const LinkEntry& entry : links_) {
    const PeerLink& link = *entry.link;
    if (!link.ready()) continue;
    const bool outgoing = link.role() == Role::connects;
    stats.push_back({link.peer().node, outgoing, entry.since_us, link.queued_bytes()});
  }
  return stats;
}

void PeerLinks::shut() {
  constexpr const char* kReason = "this node stops";
  shut_ = true;
  meetings_.clear();
  for (const LinkEntry& entry : links_) entry.link->close(kReason);
  std::vector<NodeId> cancelled;
  for (auto& [node, route] : routes_) {
    if (std::exchange(route.pending, nullptr)) cancelled.push_back(node);
  }
  for (const NodeId& node : cancelled) route_failed(node, {.message = kReason});
}

void PeerLinks::drop(const NodeId& node, const std::string& reason) {
  for (const LinkEntry& entry : links_) {
    PeerLink& link = *entry.link;
    const bool its =
        entry.routed ? entry.expected == node : link.ready() && link.peer().node == node;
    if (its) link.close(reason);
  }
  const auto route = routes_.find(node);
  if (route == routes_.end() || route->second.link != nullptr) return;
  if (std::exchange(route->second.pending, nullptr)) return route_failed(node, {.message = reason});
  routes_.erase(route);
}

void PeerLinks::renew(const NodeId& node) {
  const runtime::Error why{.message = "it did not respond"};
  const auto at = routes_.find(node);
  if (at == routes_.end()) return;
  Route& route = at->second;
  route.failures = 0;
  route.retry_at_us = 0;
  if (PeerLink* const old = std::exchange(route.link, nullptr)) {
    const bool was_up = old->ready();
    old->flush();
    old->close(why.message);
    if (was_up) route_failed(node, why);  // fails the requests in flight on it
    connect(node, Need::awaited);         // new messages queue for this connection
    return;
  }
  const bool waits = std::exchange(route.pending, nullptr) != nullptr;
  if (waits && connect(node) == nullptr) route_failed(node, why);
}

}  // namespace quorate::cluster
