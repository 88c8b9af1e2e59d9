#include "membership/reconfiguration.h"

#include <algorithm>
#include <array>
#include <utility>

#include "quorate/runtime/log.h"
#include "quorate/runtime/mutants.h"

#include "membership/gossip_lane.h"

namespace quorate::server {
namespace {

using cluster::Configuration;
using cluster::Member;
using object::NodeId;
using runtime::ErrorCode;

constexpr uint64_t kReportEveryUs = 200'000;
constexpr uint64_t kCommandTimeoutUs = 5'000'000, kHandOverTimeoutUs = 30'000'000;
constexpr uint64_t kProposerBackoffUs = 20'000;
constexpr unsigned kProposerDoublingsMax = 6;
constexpr std::array<std::string_view, 3> kStageNames{"stable", "copying", "handover"};

constexpr const char* kNoMajorityOfMembers =
    "a majority of the members must respond. If the others are lost for good, remove them with "
    "CLUSTER FORGET and FORCE, which may lose acknowledged writes";
constexpr const char* kNotAllMembers = "all members that are not named must respond";

// Commands through different nodes may name each other's node.
bool removes_all_members(const Configuration& configuration) {
  return std::ranges::all_of(configuration.active.members, [&](const cluster::RingMember& member) {
    const cluster::Departure* const departure = configuration.departure_of(member.id);
    return departure != nullptr && departure->cause == cluster::Departure::Cause::forgotten;
  });
}

}  // namespace

Reconfiguration::Reconfiguration(Parts parts)
    : parts_(std::move(parts)),
      paxos_({parts_.loop, parts_.random, parts_.links, parts_.promise_file, self(), current_,
              parts_.cluster_key,
              [this](const NodeId& node) { parts_.gossip().exchange_with(node); }}) {}

// ---- the configuration in use

bool Reconfiguration::follow_member_list() {
  const cluster::Setting* const newest = members().setting(cluster::kConfigurationSetting);
  if (newest != nullptr) {
    const cluster::Setting* const saved = parts_.member_file.saved().setting(newest->name);
    const bool is_saved = (saved != nullptr && *saved == *newest) ||
                          runtime::mutant(runtime::Mutant::configuration_unsynced);
    if (adopted_ == *newest || !is_saved) return false;
    adopted_ = *newest;
  }
  const Configuration before = std::exchange(current_, Configuration::of(members()));
  if (current_ == before) return false;
  if (current_.is_chosen()) {
    spdlog::info("Configuration {} has {} members and {} replicas, in the stage '{}'",
                 current_.number, current_.active.members.size(), current_.active.quorum.replicas,
                 kStageNames.at(std::to_underlying(current_.stage)));
  }
  return true;
}

// A list that is read at the start is in use even if the disk is too full to save it again.
void Reconfiguration::reset() {
  attempt_ = {};
  ready_.clear();
  adopted_.reset();
  has_founded_ = false;
  current_ = Configuration::of(members());
  for (Command& command : std::exchange(commands_, {})) {
    if (command.done) command.done(runtime::fail("This node has left its cluster"));
  }
}

bool Reconfiguration::responds(const NodeId& node) const {
  return members().belongs(node) && parts_.gossip().liveness(node) <= cluster::Liveness::impaired;
}

std::vector<const Member*> Reconfiguration::responding_members() const {
  std::vector<const Member*> found;
  for (const auto& [id, member] : members().members()) {
    if (responds(id)) found.push_back(&member);
  }
  return found;
}

std::optional<NodeId> Reconfiguration::planner() const {
  for (const cluster::RingMember& member : current_.active.members) {
    const bool is_healthy =
        responds(member.id) && parts_.gossip().liveness(member.id) != cluster::Liveness::impaired;
    if (is_healthy && !current_.has_given_up(member.id)) return member.id;
  }
  return std::nullopt;
}

// ---- who chooses

// A lone node has admitted only members that know configurations.
bool Reconfiguration::may_choose_first(const Configuration& next) const {
  const bool has_admitted_others =
      current_.active.members.size() == 1 && current_.other.members.empty() && members().size() > 1;
  return has_admitted_others || std::ranges::all_of(members().members(), [&](const auto& entry) {
           return !entry.second.belongs() || next.has_given_up(entry.first) ||
                  data_format_of(members(), entry.first) >= cluster::kConfigurationFormat;
         });
}

// Configuration 1 has no predecessor whose majorities overlap, so it needs all its members. The
// same holds if all acceptors are given up.
Acceptors Reconfiguration::acceptors_for(const Configuration& next, bool is_forced) const {
  Acceptors acceptors;
  for (const cluster::RingMember& member : current_.active.members) {
    if (current_.has_given_up(member.id)) continue;
    acceptors.all.push_back(member.id);
    if (!is_forced || !next.has_given_up(member.id)) acceptors.required.push_back(member.id);
  }
  if (current_.is_chosen()) acceptors.majority = acceptors.all.size() / 2 + 1;
  if (runtime::mutant(runtime::Mutant::configuration_without_majority)) acceptors.majority = 1;
  if (!acceptors.required.empty()) return acceptors;
  acceptors = {};
  for (const Member* const member : responding_members()) {
    if (!next.has_given_up(member->id)) acceptors.all.push_back(member->id);
  }
  acceptors.required = acceptors.all;
  return acceptors;
}

bool Reconfiguration::can_reach(const Acceptors& acceptors) const {
  const auto is_up = std::bind_front(&Reconfiguration::responds, this);
  return acceptors.has_quorum(is_up, is_up);
}

// ---- commands

void Reconfiguration::remove(const std::vector<NodeId>& nodes, cluster::Departure::Cause cause,
                             bool is_forced, Done done) {
  if (!done && !commands_.empty()) return;
  if (runtime::mutant(runtime::Mutant::force_implied)) {
    cause = cluster::Departure::Cause::given_up;
    is_forced = true;
  }
  std::vector<NodeId> awaited;
  for (const NodeId& node : nodes) {
    if (done && responds(node)) awaited.push_back(node);
  }
  auto apply = [this, nodes, cause](Configuration& next) {
    for (const NodeId& node : nodes) add_departure(next, *members().find(node), cause);
    replace_lost_ring(next, *members().find(self()));
  };
  submit({std::move(apply), is_forced, std::move(awaited), std::move(done)});
}

void Reconfiguration::change_quorum(const cluster::Quorum& quorum, Done done) {
  submit(
      {.apply = [quorum](Configuration& next) { next.wanted = quorum; }, .done = std::move(done)});
}

// The running attempt may be waiting for the very members that the command gives up.
void Reconfiguration::submit(Command command) {
  command.since_us = now_us();
  if (const auto outcome = outcome_of(command)) {
    if (command.done) command.done(*outcome);
    return;
  }
  if (commands_.empty()) attempt_ = {};
  commands_.push_back(std::move(command));
}

Configuration Reconfiguration::amended_by(const Command& command) const {
  Configuration next = current_;
  command.apply(next);
  return next;
}

std::optional<runtime::Status> Reconfiguration::outcome_of(const Command& command) const {
  const uint64_t waited_us = now_us() - command.since_us;
  const Configuration next = amended_by(command);
  if (next == current_) {
    const auto belongs = [this](const NodeId& node) { return members().find(node)->belongs(); };
    if (std::ranges::none_of(command.awaited, belongs)) return runtime::Status();
    if (waited_us < kHandOverTimeoutUs) return std::nullopt;
    return runtime::fail(ErrorCode::try_again, "the node is still handing over its slots");
  }
  if (!current_.is_chosen() && !may_choose_first(next)) return runtime::fail(kUpgradeUnfinished);
  if (removes_all_members(next)) return runtime::fail("No member would remain");
  if (waited_us < kCommandTimeoutUs && can_reach(acceptors_for(next, command.is_forced)))
    return std::nullopt;
  if (command.is_uncertain || (attempt_.is_running() && paxos_.has_offered_value()))
    return runtime::fail(ErrorCode::uncertain, "the members may still choose this change");
  return runtime::fail(ErrorCode::no_quorum,
                       command.is_forced ? kNotAllMembers : kNoMajorityOfMembers);
}

// An attempt must not outlast a command that has failed.
void Reconfiguration::end_commands() {
  for (auto at = commands_.begin(); at != commands_.end();) {
    const std::optional<runtime::Status> outcome = outcome_of(*at);
    if (!outcome) {
      ++at;
      continue;
    }
    if (!*outcome) attempt_ = {};
    if (at->done) at->done(*outcome);
    at = commands_.erase(at);
  }
}

// ---- moves

void Reconfiguration::note_transferred(const cluster::ClusterView& view, unsigned shard,
                                       uint64_t ring_digest) {
  if (std::exchange(transferred_ring_, ring_digest) != ring_digest) transferred_.clear();
  transferred_.insert(shard);
  const bool is_current = view.ring_digest() == ring_digest && view.configuration() == current_;
  if (is_current && transferred_.size() == parts_.settings.shards)
    ready_[self()].version = current_.version();
}

void Reconfiguration::report_readiness(const cluster::ClusterView& view) {
  const std::optional<NodeId> to = planner();
  Report& own = ready_[self()];
  own.definitions = view.definitions().digest();
  if (own.version != current_.version() || !to || to == self()) return;
  if (std::exchange(reported_, own) == own && now_us() < next_report_us_) return;
  next_report_us_ = now_us() + kReportEveryUs;
  parts_.links.send(*to, kStageDone, wire::encode(own));
}

bool Reconfiguration::receive(const NodeId& from, uint8_t type, std::string_view body) {
  if (type != kStageDone) return paxos_.receive(from, type, body);
  object::ByteReader in(body);
  const auto report = wire::read<Report>(in);
  const bool is_repeated = std::exchange(ready_[from], report) == report;
  if (is_repeated && report.definitions != ready_[self()].definitions)
    parts_.gossip().exchange_with(from);
  return true;
}

void Reconfiguration::update(const cluster::ClusterView& view) {
  end_commands();
  if (view.is_moving()) report_readiness(view);
  if (view.is_moving() || !commands_.empty()) parts_.loop.start_once(wake_, kReportEveryUs, [] {});
  const cluster::Setting* const newest = members().setting(cluster::kConfigurationSetting);
  const bool is_outdated = newest != nullptr && newest->version != current_.version();
  if (!is_outdated && !attempt_.is_running()) propose_next(view);
}

void Reconfiguration::propose_next(const cluster::ClusterView& view) {
  if (current_.active.members.empty()) {
    if (!parts_.may_found() && !runtime::mutant(runtime::Mutant::founded_without_seeds)) return;
    return propose(
        founded_by(responding_members(), parts_.settings.quorum, coordinators_of(members())),
        acceptors_for({}, false));
  }
  for (const Command& command : commands_) {
    Configuration next = amended_by(command);
    if (next == current_) continue;
    Acceptors acceptors = acceptors_for(next, command.is_forced);
    if (command.is_forced && acceptors.required.size() < acceptors.majority) ++next.forces;
    return propose(std::move(next), std::move(acceptors));
  }
  if (view.alone() && !current_.is_chosen()) return;
  Acceptors acceptors = acceptors_for(current_, false);
  if (current_.is_chosen() && paxos_.may_have_forgotten() && can_reach({{}, acceptors.required}))
    return propose(current_, {acceptors.all, acceptors.required});
  if (planner() != self() || !can_reach(acceptors)) return;
  if (!current_.is_chosen()) {
    if (may_choose_first(current_)) propose(current_, std::move(acceptors));
    return;
  }
  // The members that end a stage have the same definitions, so the next majorities have them too.
  const Report wanted{current_.version(), view.definitions().digest()};
  const auto is_ready = [&](const NodeId& node) { return ready_[node] == wanted; };
  Configuration next = next_step(view, members(), parts_.may_join, is_ready);
  if (next != current_) propose(std::move(next), std::move(acceptors));
}

void Reconfiguration::propose(Configuration next, Acceptors acceptors) {
  next.number = current_.number + 1;
  next.cluster_key = parts_.cluster_key;
  attempt_ = attempt(std::move(next), std::move(acceptors));
  attempt_.start();
}

runtime::Async<void> Reconfiguration::attempt(Configuration next, Acceptors acceptors) {
  const bool founds = current_.active.members.empty();
  const bool is_unanimous = acceptors.majority == SIZE_MAX;
  const runtime::Result<Configuration> chosen =
      co_await paxos_.propose(std::move(next), std::move(acceptors));
  if (chosen) {
    failures_ = 0;
    has_founded_ = has_founded_ || founds;
    if (is_unanimous) paxos_.set_may_have_forgotten(false, [](bool) {});
    parts_.gossip().announce_urgently(chosen->setting());
    co_return;
  }
  for (Command& command : commands_)
    command.is_uncertain = command.is_uncertain || chosen.error().code == ErrorCode::uncertain;
  const uint64_t limit_us = kProposerBackoffUs << std::min(failures_++, kProposerDoublingsMax);
  co_await runtime::delay(parts_.loop, parts_.random.below(limit_us));
}

}  // namespace quorate::server
