#include "quorate/regions/shard_regions.h"

#include <algorithm>
#include <fmt/format.h>
#include <utility>

#include "quorate/engine/dispatch_env.h"
#include "quorate/runtime/assert.h"
#include "quorate/session/session_table.h"

#include "regions/region_catch_up.h"
#include "regions/region_registrar.h"
#include "regions/region_wait.h"
#include "regions/tombstone_check.h"

namespace quorate::redis {

ShardRegions::ShardRegions(DispatchEnv& env, const Parts& parts, LinkConnector connector)
    : env_(env),
      started_with_links_(!env.settings().region.links.empty()),
      context_(std::make_unique<RegionContext>(env, parts, std::move(connector))),
      router_(
          std::make_unique<RegionRouter>(*context_, std::bind_front(&ShardRegions::serve, this))),
      inbox_(std::make_unique<RegionInbox>(*context_)),
      catch_up_(std::make_unique<RegionCatchUp>(*context_, *inbox_, *router_)),
      registrar_(std::make_unique<RegionRegistrar>(*context_, *router_, links_)) {
  QUORATE_ASSERT(!context_->has_view());
  env.shard_cluster()->set_regions(*this);
}

ShardRegions::~ShardRegions() {
  env_.store().unsubscribe(storage::StoreEvent::local_change, *this);
  env_.store().removals().set_horizon(nullptr);
}

// ---- views and settings

void ShardRegions::view_changed() { update_links(); }

void ShardRegions::settings_changed() {
  if (context_->has_view()) update_links();
}

RegionLink* ShardRegions::find_link(std::string_view region) const {
  const auto at = std::ranges::find(links_, region, &RegionLink::region);
  return at == links_.end() ? nullptr : at->get();
}

void ShardRegions::add_link(const std::string& region) {
  constexpr uint64_t kTickUs = 100'000;
  if (find_link(region) == nullptr)
    links_.push_back(std::make_unique<RegionLink>(*context_, region));
  if (timer_ == nullptr) timer_ = env_.loop().start_timer(0, kTickUs, [this] { tick(); });
}

void ShardRegions::update_links() {
  const cluster::RegionState& state = context_->view().regions();
  for (const auto& [region, urls] : env_.settings().region.links) add_link(region);
  for (const auto& [region, record] : state.others) {
    if (!record.forgotten) add_link(region);
  }
  env_.availability().set_awaits_copy(awaits_copy());
  if (links_.empty()) return;
  linked_.clear();
  for (const auto& link : links_) {
    link->update();
    if (state.is_linked_to(link->region())) linked_.push_back(link.get());
  }
  storage::ShardStore& store = env_.store();
  if (linked_.empty()) {
    store.unsubscribe(storage::StoreEvent::local_change, *this);
    store.removals().set_horizon(nullptr);
  } else {
    store.subscribe(storage::StoreEvent::local_change, *this);
    store.removals().set_horizon(std::bind_front(&ShardRegions::expiry_horizon_ms, this));
  }
}

// A write before the first copy would give a new region data of its own.
bool ShardRegions::awaits_copy() const {
  using Stage = cluster::RegionIdentity::Stage;
  const Stage stage = context_->identity().stage;
  if (stage >= Stage::copying) return stage == Stage::copying;
  if (env_.settings().region.links.empty() || context_->view().followed()) return false;
  return stage == Stage::empty ||
         (started_with_links_ && env_.control().info().recovered_keys == 0 &&
          !env_.store().was_written());
}

// ---- turns

void ShardRegions::tick() {
  for (const auto& link : links_) link->tick();
  // A node that has just returned may not know its region's latest rounds yet.
  env_.availability().set_obsolete_region(
      context_->view().self_is_alive() &&
      std::ranges::any_of(linked_, &RegionLink::is_own_region_obsolete));
  env_.store().removals().forbid_eviction(
      std::ranges::any_of(linked_, &RegionLink::keeps_all_keys));
  catch_up_->tick();
  registrar_->tick();
}

void ShardRegions::end_turn_of_links() {
  for (RegionLink* const link : linked_) link->outbox().end_turn();
  catch_up_->end_turn();
  context_->end_turn();
  inbox_->end_turn();
  for (const auto& link : links_) link->connection().flush();
  if (env_.clustered()) env_.shard_cluster()->repair_parts().bulk.flush();
}

void ShardRegions::stop() {
  inbox_->close();
  for (RegionLink* const link : linked_) link->outbox().flush();
}

// ---- what the own region does

void ShardRegions::changed(const object::Change& change) {
  for (RegionLink* const link : linked_) link->outbox().add(change);
}

bool ShardRegions::any_predates(uint64_t format) const {
  return std::ranges::any_of(linked_, [format](const RegionLink* link) {
    return link->other() && link->other()->data_format < format;
  });
}

void ShardRegions::merged(uint16_t slot) {
  for (RegionLink* const link : linked_) link->slots().doubt(slot);
}

void ShardRegions::report_use(uint16_t slot, std::string_view report) {
  for (RegionLink* const link : linked_) link->report_use(slot, report);
}

void ShardRegions::send_uses() {
  for (RegionLink* const link : linked_) link->send_uses();
}

void ShardRegions::publish(bool is_shard_channel, std::string_view channel,
                           std::string_view message) {
  for (RegionLink* const link : linked_)
    link->outbox().add_message(is_shard_channel, channel, message);
}

void ShardRegions::confirm(const std::vector<repair::SlotClock>& slots, Confirmed done) {
  check_tombstones(*context_, linked_, slots, std::move(done));
}

uint64_t ShardRegions::expiry_horizon_ms(uint16_t slot, storage::Form form) const {
  uint64_t horizon_ms = UINT64_MAX;
  for (const RegionLink* const link : linked_) {
    horizon_ms = std::min(horizon_ms, link->expiry_horizon_ms(slot, form));
  }
  return horizon_ms;
}

void ShardRegions::wait(ClientState& client, int64_t wanted, uint64_t timeout_ms, Waited done) {
  if (!context_->has_view()) return done(0);
  std::make_shared<RegionWait>(*context_, *router_, wanted, std::move(done))
      ->start(client, timeout_ms);
}

RegionStats ShardRegions::stats() const {
  RegionStats stats;
  if (links_.empty()) return stats;
  for (const auto& link : links_) {
    if (link->is_configured() || context_->view().regions().is_linked_to(link->region())) {
      stats.links[link->region()] = link->stats();
    }
  }
  if (context_->identity().stage == cluster::RegionIdentity::Stage::copying) {
    catch_up_->copied().for_each(
        [&](uint16_t slot) { stats.copied_slots += context_->is_settled(slot) ? 1 : 0; });
  }
  return stats;
}

void ShardRegions::gather_stats(std::move_only_function<void(const RegionStats&)> done) {
  if (!context_->has_view()) return done({});
  router_->gather_stats(
      [done = std::move(done)](const RegionStats& stats, bool) mutable { done(stats); });
}

// ---- requests

runtime::Status ShardRegions::receive(uint64_t client_id, std::string_view bytes) {
  const auto frame = wire::decode<LinkFrame>(bytes);
  const auto request = frame ? wire::decode<LinkRequest>(frame->request) : std::nullopt;
  if (!request || request->service >= LinkService::stats) return malformed_link_message();
  if (!context_->has_view()) return runtime::fail("the node is starting");
  auto respond = [this, client_id, id = frame->id](const LinkResponse& response) {
    SessionTable& sessions = context_->parts().sessions;
    if (!sessions.contains(client_id)) return;
    std::string reply = encode_link_response(response, wire::encode(id));
    sessions.push(client_id, fmt::format("${}\r\n", reply.size()));
    sessions.push(client_id, reply.append("\r\n"));
  };
  if (request->service == LinkService::hello) {
    serve_hello(*request, respond);
  } else {
    router_->forward(frame->target, frame->request, respond);
  }
  return {};
}

// A node that is cut off from its cluster would describe routes that lead nowhere.
void ShardRegions::serve_hello(const LinkRequest& request, Done done) {
  auto own = context_->describe();
  if (!own) return done(std::unexpected(own.error()));
  const cluster::ClusterView& view = context_->view();
  if (!view.alone() && view.healthy_members() < view.quorum().write) {
    return done(runtime::fail("the node reaches no write quorum"));
  }
  RegionLink* const link = find_link(request.region);
  own->reverse = link == nullptr ? ReverseLink::unconfigured : link->state_for(request);
  done(own->encode(object::ByteReader(request.body).fixed64()));
}

void ShardRegions::serve(std::string_view bytes, Done done) {
  const auto request = wire::decode<LinkRequest>(bytes);
  if (!request) return done(malformed_link_message());
  switch (request->service) {
    case LinkService::stats: {
      RegionStats own = stats();
      own.was_written = context_->identity().data_set == 0 && env_.store().was_written();
      own.keeps_hints = context_->view().conflict_policies().any_sloppy() &&
                        context_->shard_cluster().keeps_hints();
      return done(wire::encode(own));
    }
    case LinkService::wait:
      return RegionWait::serve(*context_, linked_, request->body, std::move(done));
    case LinkService::pull:
      return catch_up_->serve_pull(*request, std::move(done));
    default:
      return serve_region(*request, std::move(done));
  }
}

void ShardRegions::serve_region(const LinkRequest& request, Done done) {
  RegionLink* const link = find_link(request.region);
  if (link == nullptr || !link->accepts(request)) {
    return done(runtime::fail("a coordinator has no link to the sender yet"));
  }
  if (request.service <= LinkService::audit) {
    if (const auto open = inbox_->check_open(); !open) return done(std::unexpected(open.error()));
  }
  switch (request.service) {
    case LinkService::changes:
      return inbox_->receive_changes(request.body, std::move(done));
    case LinkService::messages:
      return inbox_->receive_messages(request.body, std::move(done));
    case LinkService::audit:
      return catch_up_->serve_audit(*link, request, std::move(done));
    case LinkService::heartbeat:
      link->receive_heartbeat(request);
      return done({});
    case LinkService::uses:
      if (const auto uses = wire::decode<wire::List<coordinator::UseReport>>(request.body))
        context_->shard_cluster().receive_uses(uses->elements);
      return done({});
    case LinkService::pages:
    case LinkService::ranges:
    case LinkService::coverage:
      return catch_up_->serve_source(request, std::move(done));
    default:
      return done(malformed_link_message());
  }
}

}  // namespace quorate::redis
