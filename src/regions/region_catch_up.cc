#include "regions/region_catch_up.h"

#include <algorithm>

#include "quorate/runtime/join.h"
#include "quorate/runtime/log.h"

namespace quorate::redis {
namespace {

constexpr uint64_t kAuditResponseUs = 1'000'000;

repair::RepairParts parts_for_regions(const repair::RepairParts& local, RegionInbox& inbox,
                                      cluster::PeerCaller& regions) {
  return {local.loop,  local.random, local.calls, local.bulk,
          local.store, local.actors, inbox,       &regions};
}

object::NodeId source_id_of(const LinkEndpoint& endpoint) {
  object::NodeId id = endpoint.node;
  object::put_big_endian(id.data(), static_cast<uint16_t>(endpoint.shard));
  return id;
}

}  // namespace

RegionCatchUp::RegionCatchUp(RegionContext& context, RegionInbox& inbox, RegionRouter& router)
    : context_(context),
      inbox_(inbox),
      router_(router),
      parts_(parts_for_regions(context.shard_cluster().repair_parts(), inbox, *this)),
      ranges_(parts_, false),
      puller_(parts_, ranges_) {
  puller_.set_witnesses(std::bind_front(&RegionCatchUp::other_members, this));
}

void RegionCatchUp::tick() {
  for (; !audits_.empty() && audits_.front()->deadline_us <= context_.now_us();
       audits_.pop_front()) {
    respond(*audits_.front());
  }
  if (!pulled_.empty()) update_replicas();
}

// ---- audits

void RegionCatchUp::serve_audit(RegionLink& link, const LinkRequest& request, LinkDone done) {
  auto clocks = wire::decode<repair::CompareRequest>(request.body);
  if (!clocks) return done(malformed_link_message());
  const object::NodeId source = source_id_of(request.sender());
  sources_[source] = {&link, request.sender()};
  const auto audit = std::make_shared<Audit>(Audit{*std::move(clocks), std::move(done)});
  inbox_.after_earlier([this, audit, source] { begin(audit, source); }, request.body.size());
}

void RegionCatchUp::begin(const std::shared_ptr<Audit>& audit, const object::NodeId& source) {
  if (!sources_.at(source).first->is_up()) return respond(*audit);
  const auto handles = repair::handles_of(audit->clocks.actors, parts_.actors);
  audit->open_pulls = 1;
  for (const repair::SlotClock& of : audit->clocks.slots) {
    if (!context_.is_settled(of.slot) || repair::has_all(parts_.store, of, handles)) continue;
    ++audit->open_pulls;
    const auto [at, is_first] = pulling_.try_emplace(of.slot);
    std::erase_if(at->second, [](const auto& waiting) { return waiting.expired(); });
    at->second.push_back(audit);
    if (!is_first) continue;
    puller_.pull_missing(of.slot, source, std::bind_front(&RegionCatchUp::pulled, this, of.slot));
  }
  if (--audit->open_pulls == 0) return respond(*audit);
  audit->deadline_us = context_.now_us() + kAuditResponseUs;
  audits_.push_back(audit);
}

void RegionCatchUp::pulled(uint16_t slot, const runtime::Status& status) {
  constexpr uint64_t kWarningUs = 60'000'000;
  if (status) {
    pulled_.add(slot);
  } else if (context_.now_us() >= next_warning_us_) {
    next_warning_us_ = context_.now_us() + kWarningUs;
    spdlog::warn("Slot {} cannot be pulled from another region now: {}", slot,
                 status.error().message);
  }
  const auto ended = pulling_.extract(slot);
  for (const auto& waiting : ended.mapped()) {
    const auto audit = waiting.lock();
    if (audit != nullptr && --audit->open_pulls == 0) respond(*audit);
  }
}

void RegionCatchUp::respond(Audit& audit) {
  if (audit.done == nullptr) return;
  const auto handles = repair::handles_of(audit.clocks.actors, parts_.actors);
  std::string results;
  object::SlotSet covered;
  for (const repair::SlotClock& of : std::exchange(audit.clocks.slots, {})) {
    AuditResult result = AuditResult::lacking;
    if (context_.is_settled(of.slot) && repair::has_all(parts_.store, of, handles)) {
      result = AuditResult::covered;
      covered.add(of.slot);
    } else if (pulling_.contains(of.slot) && audit.open_pulls != 0) {
      result = AuditResult::pulling;
    }
    results += static_cast<char>(result);
  }
  context_.after_commit(
      [this, results, covered, done = std::exchange(audit.done, nullptr)]() mutable {
        if (!context_.shard_cluster().replicator().has_delivered_timed_out()) {
          return done(runtime::fail("changes have reached no quorum"));
        }
        copied_.add(covered);
        done(results);
      });
}

// ---- pages and ranges

std::vector<object::NodeId> RegionCatchUp::other_members(const object::NodeId& source) {
  const auto& [link, endpoint] = sources_.at(source);
  std::vector<object::NodeId> ids;
  if (link->other() == nullptr) return ids;
  for (const object::Actor& member : link->other()->routes->members()) {
    if (member.node == endpoint.node) continue;
    const LinkEndpoint other{member.node, endpoint.shard};
    sources_[ids.emplace_back(source_id_of(other))] = {link, other};
  }
  return ids;
}

void RegionCatchUp::call(const object::NodeId& to, cluster::PeerService service,
                         std::string_view body, cluster::CallTimeout /*timeout*/, Done done) {
  const auto& [link, endpoint] = sources_.at(to);
  const bool is_range = service == cluster::PeerService::ranges;
  link->call(
      endpoint, is_range ? LinkService::ranges : LinkService::pages, body,
      [done = std::move(done)](const LinkResponse& response) mutable {
        done(response ? Response(*response) : std::unexpected(cluster::CallFailure::no_response));
      });
}

void RegionCatchUp::serve_source(const LinkRequest& request, LinkDone done) {
  using cluster::PeerService;
  constexpr uint64_t kCoverageUs = 5'000'000, kPagesUs = 20'000'000, kRangesUs = 120'000'000;
  auto served = [this, done = std::move(done)](const Response& response) mutable {
    if (!response) return done(runtime::fail("a coordinator does not respond"));
    context_.after_commit(
        [body = std::string(*response), done = std::move(done)]() mutable { done(body); });
  };
  if (request.service == LinkService::coverage) {
    parts_.calls.call_locally(PeerService::pull_slot, request.body, kCoverageUs, std::move(served));
  } else if (request.service == LinkService::pages) {
    parts_.bulk.call_locally(PeerService::pull_slot_batch, request.body, kPagesUs,
                             std::move(served));
  } else {
    parts_.bulk.call_locally(PeerService::ranges, request.body, kRangesUs, std::move(served));
  }
}

// ---- the other replicas of the own region

void RegionCatchUp::update_replicas() {
  const cluster::ClusterView& view = context_.view();
  std::map<cluster::ClusterView::Place, object::SlotSet> replicas;
  std::exchange(pulled_, {}).for_each([&](uint16_t slot) {
    for (const auto place : view.replicas(slot)) replicas[place].add(slot);
  });
  replicas.erase(view.self());
  for (const auto& [place, slots] : replicas) {
    const std::string body = wire::encode(slots);
    const object::NodeId node = view.member(place).id;
    router_.call({node, context_.env().shard()}, LinkService::pull, body,
                 [this, node](const LinkResponse& response) {
                   if (response || context_.view().find(node) == cluster::ClusterView::kNobody)
                     return;
                   context_.shard_cluster().replicator().offer(node);
                 });
  }
}

void RegionCatchUp::serve_pull(const LinkRequest& request, LinkDone done) {
  object::ByteReader in(request.body);
  const auto slots = object::SlotSet::decode(in);
  if (!slots) return done(malformed_link_message());
  const runtime::Join<runtime::Status> pulls;
  slots->for_each([&](uint16_t slot) {
    if (!parts_.store.shape().owns(slot)) return;
    context_.shard_cluster().puller().pull(slot, request.actor.node, pulls.expect());
  });
  pulls.then([done = std::move(done)](const std::vector<runtime::Status>& all) mutable {
    const bool is_complete = std::ranges::all_of(all, &runtime::Status::has_value);
    done(is_complete ? LinkResponse() : runtime::fail("a slot cannot be pulled"));
  });
}

}  // namespace quorate::redis
