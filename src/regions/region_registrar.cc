#include "regions/region_registrar.h"

#include <utility>

#include "quorate/engine/ask_control.h"
#include "quorate/runtime/log.h"

namespace quorate::redis {
namespace {

using RegionStage = cluster::RegionIdentity::Stage;

constexpr uint64_t kLinkRoundUs = 60'000'000;

}  // namespace

bool RegionRegistrar::is_in_charge() const {
  const cluster::RegionSettings& settings = context_.env().settings().region;
  return context_.is_settled(0) && !settings.name.empty() && !settings.links.empty() &&
         !context_.env().availability().loading_locally() && !context_.view().followed();
}

void RegionRegistrar::tick() {
  if (is_busy_ || !is_in_charge()) return;
  if (auto records = new_records(); !records.empty()) {
    return store([records = std::move(records)](const auto&) { return records; });
  }
  for (const auto& link : links_) {
    const bool is_refused = link->is_own_region_obsolete();
    if (is_refused == context_.view().regions().refused_by.contains(link->region())) continue;
    return store([region = link->region(), is_refused](const cluster::MemberList& members) {
      return std::vector{cluster::refusal_setting(members, region, is_refused)};
    });
  }
  // A store may be renamed until it has been linked. It could be a clone, so it gets a new data
  // set.
  if (context_.identity().stage == RegionStage::complete) {
    const bool is_renamed = context_.identity().name != context_.env().settings().region.name;
    if (is_renamed && context_.view().regions().others.empty()) found_data_set();
    return;
  }
  is_busy_ = true;
  router_.gather_stats(
      [this, version = context_.view().version()](const RegionStats& stats, bool complete) {
        is_busy_ = false;
        if (version == context_.view().version() && is_in_charge()) advance(stats, complete);
      });
}

void RegionRegistrar::advance(const RegionStats& stats, bool complete) {
  const std::string& name = context_.env().settings().region.name;
  cluster::RegionIdentity identity = context_.identity();
  if (identity.stage == RegionStage::copying) {
    identity.stage = RegionStage::complete;
    if (stats.copied_slots == object::kSlots) store(identity);
    return;
  }
  // A member that has not responded may have data, or may run an older release.
  if (!complete) return;
  if (stats.was_written) return found_data_set();
  if (identity.name != name) return store({RegionStage::empty, name});
  bool is_first = true;
  for (const auto& link : links_) {
    if (!link->is_configured()) continue;
    const RegionDescription* const other = link->other();
    if (other != nullptr && other->is_complete()) return join_data_set(*other);
    is_first =
        is_first && other != nullptr && other->state.identity.data_set == 0 && name < other->name();
  }
  if (is_first) found_data_set();
}

void RegionRegistrar::found_data_set() {
  store({RegionStage::complete, context_.env().settings().region.name,
         context_.env().random().next() | 1, 1});
}

void RegionRegistrar::join_data_set(const RegionDescription& other) {
  cluster::RegionIdentity identity = context_.identity();
  identity.stage = RegionStage::copying;
  identity.data_set = other.state.identity.data_set;
  identity.incarnation = other.state.record_of(identity.name).incarnation + 1;
  store([identity, map = other.database_map,
         rules = other.colocation.rules](const cluster::MemberList& members) {
    std::vector settings{identity.setting(members)};
    cluster::Setting databases = cluster::DatabaseMap::of(members).setting(members);
    if (std::exchange(databases.value, map) != map) settings.push_back(std::move(databases));
    const auto own = cluster::Colocation::of(members);
    if (own.rules != rules) settings.push_back(own.closed_for(rules).completed().setting());
    return settings;
  });
}

// Regions also learn from each other which regions exist and which are forgotten.
std::vector<cluster::Setting> RegionRegistrar::new_records() {
  std::vector<cluster::Setting> records;
  const auto own = context_.describe();
  if (!own || own->state.identity.data_set == 0) return records;
  const auto note = [&](const std::string& region, const cluster::RegionRecord& record) {
    if (region != own->name() && record > own->state.record_of(region)) {
      records.push_back(record.setting(region));
    }
  };
  const bool is_round_due = context_.now_us() >= next_round_us_;
  if (is_round_due) next_round_us_ = context_.now_us() + kLinkRoundUs;
  for (const auto& link : links_) {
    const RegionDescription* const other = link->other();
    if (other == nullptr || other->state.identity.data_set == 0) continue;
    uint64_t round = own->round_with(*other);
    if (is_round_due && link->is_up() && round <= other->round_with(*own)) ++round;
    note(other->name(), {other->state.identity.incarnation, false, round});
    for (const auto& [region, record] : other->state.others) {
      note(region, {record.incarnation, record.forgotten, 0});
    }
  }
  return records;
}

void RegionRegistrar::store(const cluster::RegionIdentity& identity) {
  store([identity](const auto& members) { return std::vector{identity.setting(members)}; });
}

// The member list may be newer than the view from which the change was derived, as when a node has
// just joined. Its region's identity must not be overwritten then.
void RegionRegistrar::store(SettingsChange change) {
  constexpr uint64_t kRetryUs = 5'000'000;
  is_busy_ = true;
  auto if_unchanged = [change = std::move(change), known = context_.identity().setting({}).value](
                          const cluster::MemberList& members) mutable {
    const bool is_same = cluster::RegionState::of(members).identity.setting({}).value == known;
    return is_same ? change(members) : std::vector<cluster::Setting>();
  };
  change_settings(context_.env(), std::move(if_unchanged), [this](const runtime::Status& status) {
    if (!status) spdlog::warn("The region's state cannot be saved: {}", status.error().message);
    context_.env().run_after(status ? 0 : kRetryUs, [this] { is_busy_ = false; });
  });
}

}  // namespace quorate::redis
