#include "quorate/cluster/peer_calls.h"

#include <algorithm>
#include <spdlog/spdlog.h>
#include <utility>
#include <vector>

#include "quorate/object/codec.h"
#include "quorate/runtime/assert.h"

namespace quorate::cluster {
namespace {

constexpr uint64_t kAnswerAnewUs = 1'000'000;
constexpr uint64_t kRelayedUsMax = 60'000'000;
constexpr size_t kSocketBytesMax = size_t{8} << 20;  // that are no longer ours, nor sent yet
constexpr char kFailuresMax = 1 + static_cast<char>(CallFailure::unknown_service);

}  // namespace

using object::NodeId;

PeerCalls::PeerCalls(Parts parts, PeerLinksSettings settings)
    : loop_(parts.loop),
      directory_(parts.directory),
      life_(parts.random.next()),
      links_(PeerLinks::Parts{parts.loop, parts.connector, parts.random, *this},
             std::move(settings)) {
  serve(PeerService::drain, [this](const NodeId& from, std::string_view, Reply reply) {
    // Not for good: it may come after all else that was heard of that life of the node.
    asked_[from].leaves_until_us = loop_.clock().monotonic_us() + 2 * kDrainUs;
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
                     std::string_view body) {
  head_.clear();
  object::ByteWriter writer(head_);
  writer.fixed64(id);
  writer.raw(service);
  const bool awaited = type != question;  // a question that is not sent is known to be
  return links_.send(to, type, head_, body, awaited ? Need::awaited : Need::told);
}

// ---- asking

void PeerCalls::call(const NodeId& to, PeerService service, std::string_view body,
                     CallTimeout patience, Done done) {
  if (asked_[to].detour) [[unlikely]] {
    if (const auto way = way_around(to)) {
      return relay(*way, to, service, body, patience, std::move(done));
    }
  }
  ask(to, to, service, body, patience, std::move(done));
}

void PeerCalls::ask(const NodeId& to, const NodeId& about, PeerService service,
                    std::string_view body, CallTimeout patience, Done done) {
  const uint64_t id = next_id_++;
  const char of = static_cast<char>(service);
  const bool up = links_.up(to);
  const uint64_t now = loop_.clock().monotonic_us();
  if (now < asked_[to].leaves_until_us || !send(to, question, id, {&of, 1}, body)) {
    return done(std::unexpected(CallFailure::not_sent));
  }
  const uint64_t deadline_us = now + patience.timeout_us + CallTimeout::travel_us(body.size());
  Asked& asked = asked_[to];
  if (asked.open++ == 0) asked.waiting_us = now;
  open_.emplace(id, Open{to, about, deadline_us, up, patience.ends_with_health, std::move(done)});
  watch(deadline_us);
  watch_silence();
}

// Also of those that wait for a connection: they may still leave.
void PeerCalls::give_up_on(const NodeId& node) {
  std::vector<uint64_t> given_up;
  for (const auto& [id, open] : open_) {
    const bool concerned = open.to == node || open.about == node;
    if (open.ends_with_health && concerned) given_up.push_back(id);
  }
  for (const uint64_t id : given_up) finish(id, std::unexpected(CallFailure::no_response));
}

// What a node sends arrives in order: its answer comes behind all its questions.
void PeerCalls::drain(std::function<void()> heard) {
  std::vector<NodeId> nodes;
  for (const auto& [node, asked] : asked_) {
    if (links_.up(node)) nodes.push_back(node);
  }
  const auto missing = std::make_shared<size_t>(nodes.size() + 1);
  const auto one_less = [missing, heard = std::move(heard)] {
    if (--*missing == 0) heard();
  };
  for (const NodeId& node : nodes) {
    call(node, PeerService::drain, {}, kDrainUs, [one_less](const Response&) { one_less(); });
  }
  one_less();
}

void PeerCalls::finish(uint64_t id, Response result) {
  const auto at = open_.find(id);
  if (at == open_.end()) return;  // nobody waits for it any more
  Done done = std::move(at->second.done);
  size_t& still_open = asked_[at->second.to].open;
  QUORATE_ASSERT(still_open > 0);
  --still_open;
  open_.erase(at);
  done(result);
}

void PeerCalls::on_up(const NodeId& node) {
  for (auto& [id, open] : open_) open.sent = open.sent || open.to == node;
  directory_.on_up(node);
}

void PeerCalls::on_down(const NodeId& node, const std::string& reason) {
  asked_[node].leaves_until_us = 0;
  std::vector<std::pair<uint64_t, bool>> lost;
  for (const auto& [id, open] : open_) {
    if (open.to == node) lost.emplace_back(id, open.sent);
  }
  for (const auto& [id, sent] : lost) {
    finish(id, std::unexpected(sent ? CallFailure::no_response : CallFailure::not_sent));
  }
  look_for_detour(node);
  directory_.on_down(node, reason);
}

// Answers that were on their way will not come, others soon.
void PeerCalls::on_unheard(const NodeId& node) {
  if (!std::exchange(asked_[node].has_connected, true)) return;
  const uint64_t until_us = loop_.clock().monotonic_us() + kAnswerAnewUs;
  for (auto& [id, open] : open_) {
    if (open.to == node) open.deadline_us = std::min(open.deadline_us, until_us);
  }
  watch(until_us);
}

void PeerCalls::watch(uint64_t deadline_us) {
  if (watched_us_ <= deadline_us) return;
  watched_us_ = deadline_us;
  const uint64_t now = loop_.clock().monotonic_us();
  timer_ = loop_.start_timer(deadline_us - std::min(deadline_us, now), 0,
                             [this] { give_up_late_ones(); });
}

void PeerCalls::give_up_late_ones() {
  const uint64_t now = loop_.clock().monotonic_us();
  std::vector<uint64_t> late;
  uint64_t next_us = UINT64_MAX;
  for (const auto& [id, open] : open_) {
    uint64_t deadline_us = open.deadline_us;
    if (deadline_us <= now) deadline_us = std::max(deadline_us, put_off_until_us(open));
    if (deadline_us <= now) {
      late.push_back(id);
    } else {
      next_us = std::min(next_us, deadline_us);
    }
  }
  watched_us_ = UINT64_MAX;
  if (next_us != UINT64_MAX) watch(next_us);
  // Not yet connected is not "not sent": it may still leave.
  for (const uint64_t id : late) finish(id, std::unexpected(CallFailure::no_response));
}

// Large answers that come together at a slow node take their time, and are not worth less for it.
uint64_t PeerCalls::put_off_until_us(const Open& open) const {
  const Asked& asked = asked_.at(open.to);
  if (!asked.delivers_us) return 0;
  return std::min(*asked.delivers_us + kDeliveryPauseUs,
                  open.deadline_us + CallTimeout::travel_us(kMessageBodyBytesMax));
}

void PeerCalls::watch_silence() {
  constexpr uint64_t kLookUs = kSilenceUs / 4;
  if (silence_ != nullptr) return;
  silence_ = loop_.start_timer(kLookUs, 0, [this] {
    const auto timer = std::move(silence_);
    look_at_nodes();
    if (!open_.empty()) watch_silence();
  });
}

void PeerCalls::look_at_nodes() {
  const uint64_t now = loop_.clock().monotonic_us();
  std::vector<NodeId> silent;
  for (auto& [node, asked] : asked_) {
    if (asked.open == 0) continue;
    const uint64_t bytes = links_.large_frame_bytes(node);
    if (bytes > asked.large_frame_bytes) {
      asked.heard_us = now;
      asked.delivers_us = now;
    }
    asked.large_frame_bytes = bytes;
    const uint64_t since_us = std::max(asked.heard_us, asked.waiting_us);
    if (now >= since_us + kSilenceUs) silent.push_back(node);
  }
  for (const NodeId& node : silent) {
    if (!asked_[node].detour) directory_.on_silent(node);
    look_for_detour(node);
  }
}

// ---- around broken links

std::optional<NodeId> PeerCalls::way_around(const NodeId& node) {
  std::vector<NodeId> ways = directory_.ways_around(node);
  std::erase_if(ways, [this](const NodeId& way) { return asked_[way].detour; });
  if (ways.empty()) return std::nullopt;
  return ways[asked_[node].way % ways.size()];
}

size_t PeerCalls::queued_bytes(const NodeId& node) const {
  size_t bytes = 0;
  for (const PeerLinks::LinkStats& link : links_.established()) {
    if (link.node == node) bytes += link.queued_bytes;
  }
  return bytes;
}

// The node is silent, or cannot be connected to. It may be busy, or gone. The link is broken only
// if the node answers another one, and not this one in the time that what is on its way may take.
void PeerCalls::look_for_detour(const NodeId& node) {
  Asked& asked = asked_[node];
  const uint64_t now = loop_.clock().monotonic_us();
  if (asked.detour) return;
  const bool only_others = asked.reached_us > asked.tried_us && asked.answered_us < asked.tried_us;
  const uint64_t due_us =
      asked.reached_us + kDetourUs + CallTimeout::travel_us(asked.queued_bytes + kSocketBytesMax);
  if (only_others && now < due_us + 10 * kDetourUs) {
    return now < due_us ? void() : take_detour(node);
  }
  if (now < asked.tried_us + 3 * kDetourUs) return;
  asked.tried_us = now;
  asked.reached_us = 0;
  asked.queued_bytes = queued_bytes(node);
  const auto way = way_around(node);
  if (!way) return;
  ask(node, node, PeerService::probe, {}, kDetourUs, [](const Response&) {});
  relay(*way, node, PeerService::probe, {}, kDetourUs, [this, node](const Response& answer) {
    const bool reached = !answer && answer.error() == CallFailure::unknown_service;
    if (reached) asked_[node].reached_us = loop_.clock().monotonic_us();
  });
}

void PeerCalls::take_detour(const NodeId& node) {
  asked_[node].detour = true;
  spdlog::warn("Node {} answers others, but not this one, which asks it through them now",
               object::node_id_text(node).substr(0, 12));
  if (trial_ == nullptr) try_broken_links();
  links_.drop(node, "it does not answer");  // what waits for an answer is asked again
}

void PeerCalls::try_broken_links() {
  trial_ = loop_.start_timer(kDetourUs, 0, [this] {
    const auto timer = std::move(trial_);
    std::vector<NodeId> broken;
    for (auto& [node, asked] : asked_) {
      asked.detour = asked.detour && directory_.address_of(node);  // else it is no member any more
      if (asked.detour) broken.push_back(node);
    }
    for (const NodeId& node : broken) {
      ask(node, node, PeerService::probe, {}, kDetourUs, [this, node](const Response& answer) {
        if (!answer && answer.error() != CallFailure::unknown_service) return;
        asked_[node].detour = false;
        spdlog::info("Node {} answers again", object::node_id_text(node).substr(0, 12));
      });
    }
    if (!broken.empty()) try_broken_links();
  });
}

// Question: node, timeout varint, service, body. Answer: 0 and the body, or 1 + CallFailure.
void PeerCalls::relay(const NodeId& way, const NodeId& to, PeerService service,
                      std::string_view body, CallTimeout patience, Done done) {
  std::string question(to.begin(), to.end());
  object::ByteWriter out(question);
  out.varint(patience.timeout_us);
  out.byte(std::to_underlying(service));
  out.raw(body);
  ask(way, to, PeerService::relay, question, patience,
      [this, to, done = std::move(done)](Response answer) mutable {
        if (answer && answer->starts_with('\0')) return done(answer->substr(1));
        auto failure = answer ? CallFailure::no_response : answer.error();
        if (!answer && failure == CallFailure::unknown_service) failure = CallFailure::not_sent;
        const char outcome = answer && !answer->empty() ? answer->front() : '\0';
        const bool told = outcome > 0 && outcome <= kFailuresMax;
        if (told) failure = static_cast<CallFailure>(outcome - 1);
        if (failure != CallFailure::unknown_service) ++asked_[to].way;  // another one may reach it
        done(std::unexpected(failure));
      });
}

void PeerCalls::serve_relays() {
  serve(PeerService::relay, [this](const NodeId& from, std::string_view body, Reply reply) {
    object::ByteReader in(body);
    NodeId to{};
    std::ranges::copy(in.raw(to.size()), to.begin());
    const uint64_t timeout_us = in.varint();
    if (!in.ok() || in.remaining() == 0) return;
    std::string question(from.begin(), from.end());
    question += body.substr(body.size() - in.remaining());
    ask(to, to, PeerService::relayed, question, std::min(timeout_us, kRelayedUsMax),
        [reply](const Response& answer) {
          std::string outcome(1, '\0');
          if (!answer) outcome[0] = static_cast<char>(1 + static_cast<uint8_t>(answer.error()));
          if (answer) outcome += *answer;
          reply(outcome);
        });
  });
  serve(PeerService::relayed, [this](const NodeId& from, std::string_view body, Reply reply) {
    NodeId asker{};
    if (body.size() <= asker.size()) return;
    std::ranges::copy(body.substr(0, asker.size()), asker.begin());
    body.remove_prefix(asker.size());
    const auto number = static_cast<uint8_t>(body.front());
    const Service& service = services_[number];
    if (!service || PeerService{number} >= PeerService::relay ||
        directory_.ways_around(asker).empty()) {
      send(from, unknown, reply.id_, {}, {});
      return;
    }
    service(asker, body.substr(1), reply);
  });
}

// ---- serving

void PeerCalls::on_message(const NodeId& from, uint8_t type, std::string_view body) {
  if (type != question && type != answered && type != unknown) return;  // of a later release
  asked_[from].heard_us = loop_.clock().monotonic_us();
  object::ByteReader in(body);
  const uint64_t id = in.fixed64();
  if (!in.ok()) return;
  const std::string_view rest = body.substr(body.size() - in.remaining());
  if (type == question) return serve_question(from, id, rest);
  asked_[from].answered_us = asked_[from].heard_us;
  if (answers_for_another(from, id)) return;
  finish(id, type == answered ? Response(rest) : std::unexpected(CallFailure::unknown_service));
}

// Nobody answers what others were asked.
bool PeerCalls::answers_for_another(const NodeId& from, uint64_t id) {
  const auto at = open_.find(id);
  return at != open_.end() && at->second.to != from;
}

void PeerCalls::serve_question(const NodeId& from, uint64_t id, std::string_view rest) {
  if (rest.empty()) return;
  const Service& service = services_[static_cast<uint8_t>(rest.front())];
  if (!service) {
    send(from, unknown, id, {}, {});
    return;
  }
  ++served_;
  service(from, rest.substr(1), Reply(*this, from, id));
}

void PeerCalls::answer(const NodeId& to, uint64_t id, std::string_view body) {
  send(to, answered, id, {}, body);
}

}  // namespace quorate::cluster
