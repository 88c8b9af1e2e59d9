#include "regions/region_link.h"

#include <algorithm>
#include <fmt/format.h>
#include <utility>

#include "quorate/runtime/log.h"
#include "quorate/runtime/mutants.h"

namespace quorate::redis {
namespace {

constexpr uint64_t kHelloUs = 1'000'000, kHeartbeatUs = 500'000, kLinkReconnectUs = 250'000;
// A node that has just started is unknown in the other region for a moment.
constexpr uint64_t kUnknownSenderUs = 5'000'000;
constexpr uint64_t kClockSkewToleranceMs = 500;

LinkFault difference_between(const RegionDescription& own, const RegionDescription& other) {
  if (other.users_digest == 0) return LinkFault::none;
  const bool users_differ = own.users_digest != other.users_digest;
  if (own.indexes_digest == other.indexes_digest)
    return users_differ ? LinkFault::users_differ : LinkFault::none;
  return users_differ ? LinkFault::users_and_indexes_differ : LinkFault::indexes_differ;
}

}  // namespace

RegionLink::RegionLink(RegionContext& context, std::string region)
    : context_(context),
      region_(std::move(region)),
      slots_(context.env().loop().clock()),
      outbox_(context, slots_, std::bind_front(&RegionLink::call, this)),
      audits_(context, slots_, outbox_, std::bind_front(&RegionLink::call, this)),
      connection_(context.env().loop(), std::bind_front(&RegionLink::on_lost, this)) {}

void RegionLink::update() {
  const auto& links = context_.env().settings().region.links;
  const auto configured = links.find(region_);
  auto urls = configured == links.end() ? std::vector<std::string>() : configured->second;
  if (urls != urls_) {
    urls_ = std::move(urls);
    connection_.close("region-link has changed");
    // The shards spread their connections over the URLs.
    attempts_ = context_.env().random().below(cluster::RegionSettings::kUrlsPerLinkMax);
    next_connect_us_ = 0;
  }
  follow_own_routes();
  judge();
}

void RegionLink::follow_own_routes() {
  using State = LinkSlots::State;
  const uint64_t digest = context_.routes() == nullptr ? 0 : context_.routes()->digest();
  if (std::exchange(own_routes_, digest) == digest) return;
  heartbeats_.clear();
  for (uint16_t slot = 0; slot < object::kSlots; ++slot) {
    if (!context_.leads(slot)) {
      slots_.set(slot, State::elsewhere);
    } else if (slots_.state(slot) == State::elsewhere) {
      slots_.set(slot, is_up() ? State::unverified : State::paused);
    }
  }
  outbox_.fail_waiters();
}

void RegionLink::tick() {
  const uint64_t now_us = context_.now_us();
  if (is_configured() && !connection_.is_open() && now_us >= next_connect_us_) connect();
  connection_.check_silence();
  if (connection_.is_open() && !awaits_hello_ && now_us >= next_hello_us_) send_hello();
  audits_.tick();
  outbox_.check_waiters();
  if (now_us >= next_heartbeat_us_) send_heartbeats();
  if (slots_.behind_count() == 0) refusal_.clear();
  if (context_.env().shard() == 0) log_change();
}

// ---- the connection

void RegionLink::connect() {
  next_connect_us_ = context_.now_us() + kLinkReconnectUs;
  const auto url = parse_server_url(urls_[attempts_++ % urls_.size()]);
  if (!url) return on_lost(url.error());
  address_ = url->address();
  const auto connector = context_.connector()(*url);
  if (!connector) return on_lost(connector.error());
  connection_.open(*url, *connector);
  next_hello_us_ = 0;
  fastest_round_trip_us_ = UINT32_MAX;
  recognized_us_ = context_.now_us();
}

void RegionLink::on_lost(const runtime::Error& error) {
  const bool names_address = error.code == runtime::ErrorCode::unreachable;
  const std::string reason = names_address ? error.message : address_ + ": " + error.message;
  connection_error_ = runtime::Error::with_code(error.code, printable_error(reason));
  is_connected_ = false;
  outbox_.set_routes(nullptr);
}

void RegionLink::call(const LinkEndpoint& target, LinkService service, std::string_view body,
                      LinkDone done) {
  if (!is_up()) return done(runtime::fail("the link is down"));
  connection_.call(target, context_.request(service, body),
                   [this, done = std::move(done)](const LinkResponse& response) mutable {
                     if (!response && is_connected_) {
                       refusal_ = response.error().message;
                       next_hello_us_ = 0;  // The routes may have changed.
                     }
                     done(response);
                   });
}

// ---- descriptions

void RegionLink::send_hello() {
  awaits_hello_ = true;
  next_hello_us_ = context_.now_us() + kHelloUs;
  std::string body;
  object::ByteWriter(body).fixed64(other_ ? other_->routes->digest() : 0);
  connection_.call({}, context_.request(LinkService::hello, body),
                   [this, sent_us = context_.now_us()](const LinkResponse& response) {
                     on_hello(response, sent_us);
                   });
}

// After a refusal the next connection may reach another node.
void RegionLink::on_hello(const LinkResponse& response, uint64_t sent_us) {
  awaits_hello_ = false;
  if (!response) return connection_.close(response.error().message);
  const auto known = other_ ? other_->routes : nullptr;
  auto other = RegionDescription::decode(*response, known);
  if (!other) return connection_.close(malformed_link_message().error().message);
  if (other->configured_name != region_) {
    return connection_.close("it belongs to region " + other->configured_name);
  }
  other_ = std::move(other);
  // The first hello has also waited for the connection, so it says little about the clock.
  if (std::exchange(is_connected_, true)) {
    measure_clock(sent_us);
  } else {
    next_hello_us_ = 0;
  }
  if (other_->routes != known) {
    // A node that has restarted may have lost what it had acknowledged.
    heartbeats_.clear();
    for (uint16_t slot = 0; slot < object::kSlots; ++slot) {
      if (other_->is_complete()) {
        slots_.doubt(slot);
      } else {
        slots_.pause(slot);
      }
    }
  }
  if (other_->reverse != ReverseLink::unknown_sender) recognized_us_ = context_.now_us();
  judge();
  if (verdict_ && (!is_established_ || other_->reverse != ReverseLink::up)) next_hello_us_ = 0;
  audits_.tick();
}

// A hello that has queued behind other data in one direction would distort the skew.
void RegionLink::measure_clock(uint64_t sent_us) {
  constexpr uint64_t kJitterUs = 50'000;
  round_trip_us_ = context_.now_us() - sent_us;
  fastest_round_trip_us_ = std::min(fastest_round_trip_us_, round_trip_us_);
  if (round_trip_us_ > fastest_round_trip_us_ + kJitterUs) return;
  const uint64_t other_ms = other_->wall_ms + round_trip_us_ / 2000;
  clock_skew_ms_ = static_cast<int64_t>(other_ms - context_.wall_ms());
  clock_offset_ms_ = other_ms - context_.now_us() / 1000;
}

void RegionLink::judge() {
  if (!other_) return;
  const auto own = context_.describe();
  verdict_ = own ? check_link(*own, *other_) : std::unexpected(own.error());
  if (verdict_ && other_->reverse == ReverseLink::unknown_sender &&
      context_.now_us() > recognized_us_ + kUnknownSenderUs) {
    verdict_ =
        runtime::fail(fmt::format("region {} reaches another store under the name {}: this one is "
                                  "a clone, or the region-link there is wrong",
                                  region_, own->name()));
  }
  is_established_ =
      is_configured() && verdict_ && own->has_recorded(*other_) && other_->has_recorded(*own);
  owners_differ_ = own && own->owners_digest != other_->owners_digest;
  if (own) is_obsolete_ = is_obsolete(*own, *other_);
  difference_ = own ? difference_between(*own, *other_) : LinkFault::none;
  outbox_.set_routes(is_up() && own->is_complete() ? other_->routes : nullptr);
  audits_.set_enabled(other_->reverse == ReverseLink::up);
}

// ---- requests of the other region

bool RegionLink::is_member(const object::Actor& actor) const {
  return std::ranges::count(other_->routes->members(), actor) != 0;
}

bool RegionLink::accepts(const LinkRequest& request) {
  if (is_established_ && is_member(request.actor)) return true;
  next_hello_us_ = 0;
  return false;
}

ReverseLink RegionLink::state_for(const LinkRequest& hello) {
  if (!is_configured()) return ReverseLink::unconfigured;
  if (!is_connected_) return ReverseLink::down;
  if (accepts(hello)) return ReverseLink::up;
  return is_member(hello.actor) ? ReverseLink::linking : ReverseLink::unknown_sender;
}

// ---- expiry

void RegionLink::send_heartbeats() {
  constexpr uint64_t kMarginMs = 100;  // for changes that were collected or prepared before that
  const auto routes = outbox_.routes();
  if (routes == nullptr || outbox_.is_congested()) return;
  next_heartbeat_us_ = context_.now_us() + kHeartbeatUs;
  outbox_.flush();
  const uint64_t time_ms = context_.wall_ms() - outbox_.queue_age_us() / 1000 - kMarginMs;
  const std::string body =
      wire::encode(LinkHeartbeat{own_routes_, routes->digest(), time_ms, slots_.behind()});
  std::vector<bool> is_sent(routes->endpoints().size());
  for (uint16_t slot = 0; slot < object::kSlots; ++slot) {
    const size_t endpoint = routes->endpoint_of(slot);
    if (slots_.state(slot) != LinkSlots::State::in_sync || is_sent[endpoint]) continue;
    is_sent[endpoint] = true;
    call(routes->endpoints()[endpoint], LinkService::heartbeat, body, [](const auto&) {});
  }
}

// A heartbeat counts only if both sides agree on the slots that it is about.
void RegionLink::receive_heartbeat(const LinkRequest& request) {
  const auto beat = wire::decode<LinkHeartbeat>(request.body);
  if (!beat || beat->sender_routes != other_->routes->digest() ||
      beat->receiver_routes != own_routes_)
    return;
  if (std::ranges::count(other_->routes->endpoints(), request.sender()) == 0) return;
  heartbeats_[request.sender()] = {beat->time_ms, beat->behind};
}

// EXPIRE rewrites a plain string, which then survives a concurrent removal. So such a key only
// waits for the other region's clock, and not for its changes.
uint64_t RegionLink::expiry_horizon_ms(uint16_t slot, storage::Form form) const {
  if (runtime::mutant(runtime::Mutant::expiry_ignores_regions)) return UINT64_MAX;
  if (form == storage::Form::raw) {
    // The monotonic clock advances the measurement, because the own wall clock may have jumped.
    if (!clock_offset_ms_) return 0;
    return context_.now_us() / 1000 + *clock_offset_ms_ + kClockSkewToleranceMs;
  }
  if (other_ && !other_->is_complete()) return other_->wall_ms;  // It took no writes until then.
  if (heartbeats_.empty()) return 0;
  const RegionRoutes& routes = *other_->routes;
  const auto heartbeat = heartbeats_.find(routes.endpoints()[routes.endpoint_of(slot)]);
  if (heartbeat == heartbeats_.end() || heartbeat->second.behind.contains(slot)) return 0;
  return heartbeat->second.time_ms;
}

// ---- eviction

// A congested link drops the reports.
void RegionLink::report_use(uint16_t slot, std::string_view report) {
  const auto& routes = outbox_.routes();
  if (routes == nullptr || !other_->evicts || outbox_.is_congested()) return;
  uses_.resize(routes->endpoints().size());
  uses_[routes->endpoint_of(slot)] += report;
}

void RegionLink::send_uses() {
  const auto routes = outbox_.routes();
  const std::vector<std::string> uses = std::exchange(uses_, {});
  for (size_t i = 0; i < uses.size(); ++i) {
    if (!uses[i].empty())
      call(routes->endpoints()[i], LinkService::uses, uses[i], [](const auto&) {});
  }
}

// ---- reporting

bool RegionLink::is_own_region_obsolete() const {
  return is_configured() &&
         is_obsolete_.value_or(context_.view().regions().refused_by.contains(region_));
}

LinkFault RegionLink::fault() const {
  if (context_.view().regions().record_of(region_).forgotten && (!is_connected_ || !verdict_))
    return LinkFault::other_forgotten;
  if (is_own_region_obsolete()) return LinkFault::own_obsolete;
  if (is_connected_) return difference_;
  const bool is_about_access = connection_error_.code == runtime::ErrorCode::access_denied ||
                               connection_error_.code == runtime::ErrorCode::tls_failed;
  return is_about_access ? LinkFault::access : LinkFault::none;
}

RegionLinkStats RegionLink::stats() const {
  RegionLinkStats stats{.queued_bytes = outbox_.queued_bytes(),
                        .clock_skew_ms = clock_skew_ms_,
                        .round_trip_ms = round_trip_us_ / 1000,
                        .sent_bytes = connection_.sent_bytes(),
                        .received_bytes = connection_.received_bytes(),
                        .fault = fault()};
  const bool is_complete = context_.identity().stage == cluster::RegionIdentity::Stage::complete;
  if (is_complete && context_.view().regions().is_linked_to(region_)) {
    stats.lag_ms = outbox_.lag_us() / 1000;
    stats.slots_behind = slots_.behind_count();
  }
  const auto with = [&stats](LinkState state, std::string error = {}) {
    stats.state = state;
    stats.error = std::move(error);
    return stats;
  };
  if (!is_configured()) return with(LinkState::unconfigured, "a node has no region-link for it");
  if (!is_connected_) return with(LinkState::down, connection_error_.message);
  if (!verdict_) {
    const bool has_identity = context_.identity().stage != cluster::RegionIdentity::Stage::none;
    return with(has_identity ? LinkState::refused : LinkState::linking, verdict_.error().message);
  }
  if (other_->reverse == ReverseLink::down) {
    return with(LinkState::down, "it cannot connect to this region");
  }
  if (!is_established_ || other_->reverse != ReverseLink::up) return with(LinkState::linking);
  if (!is_complete || stats.slots_behind != 0) return with(LinkState::catching_up, refusal_);
  return with(LinkState::up, owners_differ_ ? "its conflict-policy names other owners" : "");
}

void RegionLink::log_change() {
  if (address_.empty() || (connection_.is_open() && !is_connected_)) return;
  const RegionLinkStats now = stats();
  if (now.state == LinkState::catching_up || now.state == LinkState::linking) return;
  // The errors of several URLs alternate, so only the first one is logged.
  const std::string_view state = link_state_text(now.state);
  const std::string change = now.state == LinkState::refused ? now.error : std::string(state);
  if (std::exchange(logged_, change) == change) return;
  spdlog::log(now.error.empty() ? spdlog::level::info : spdlog::level::warn,
              "The link to region {} is {}{}{}", region_, state, now.error.empty() ? "" : ": ",
              now.error);
}

}  // namespace quorate::redis
