#include "quorate/dispatch/colocation/automatic_rules.h"

#include <algorithm>
#include <fmt/ranges.h>
#include <utility>

#include "quorate/dispatch/colocation/rule_changes.h"
#include "quorate/dispatch/colocation/spanning_writes.h"
#include "quorate/protocol/resp/quoted_text.h"
#include "quorate/runtime/events.h"
#include "quorate/runtime/log.h"
#include "quorate/runtime/process.h"

namespace quorate::redis {
namespace {

// The bounds of the exponential backoff after a failed attempt to add colocation rules. Each
// attempt may block clients for a while.
constexpr uint64_t kRuleBackoffUsMin = 1'000'000, kRuleBackoffUsMax = 300'000'000;
// Rules for job queues are added only up to half of the limit. The rest is left for the operator.
constexpr size_t kAutomaticRulesMax = cluster::ColocationRules::kPatternsMax / 2;
constexpr double kQueueMemoryShareMax = 0.05;

}  // namespace

void AutomaticRules::check() {
  warn_of_growth();
  const uint64_t now_us = env_.loop().clock().monotonic_us();
  if (now_us < next_attempt_us_ || env_.availability().loading() || env_.placement().is_changing())
    return;
  if (Rules rules = missing_configured_rules(); !rules.empty()) {
    return env_.coroutines().start(add(std::move(rules), "the configuration has them"));
  }
  if (Rules rules = rules_for_queues(); !rules.empty()) {
    env_.coroutines().start(
        add(std::move(rules), "scripts keep using these keys together (auto-colocate)"));
  }
}

void AutomaticRules::warn_of_growth() {
  const cluster::ClusterView& view = env_.cluster().view();
  const bool has_outgrown = view.members().size() > view.configured().replicas;
  const uint64_t writes = env_.statistics().spanning_writes;
  if (std::exchange(has_outgrown_replicas_, has_outgrown) || !has_outgrown || writes == 0) return;
  const std::string rule = spanning_writes_.remedy().rule;
  spdlog::warn(
      "Shard {} has had {} writes with keys in several slots. With more nodes than replicas, such "
      "writes are distributed transactions, which cost several times as much. Keep related keys "
      "together with a hash tag, or with DYN.COLOCATE ADD '{}'",
      env_.shard(), writes, rule.empty() ? "RULE" : redacted(rule));
}

AutomaticRules::Rules AutomaticRules::missing_configured_rules() {
  if (env_.shard() != 0 || has_configured_rules_) return {};
  Rules missing = env_.settings().colocation_rules;
  for (const std::string& rule : env_.placement().state().rules.all()) std::erase(missing, rule);
  has_configured_rules_ = missing.empty();
  return missing;
}

AutomaticRules::Rules AutomaticRules::rules_for_queues() {
  constexpr size_t kExaminedMax = 8;
  constexpr uint64_t kExamineUs = 10'000'000;
  const cluster::ClusterView& view = env_.cluster().view();
  const bool are_slots_apart = env_.shards() > 1 || has_outgrown_replicas_ ||
                               view.coordinators() == cluster::Coordinators::spread;
  const bool is_wanted =
      env_.settings().auto_colocate && !env_.settings().redirects && are_slots_apart;
  if (!is_wanted) return {};
  const cluster::ColocationRules& present = env_.placement().state().rules;
  Rules rules = spanning_writes_.queues();
  std::erase_if(rules,
                [&](const std::string& prefix) { return present.tag_of(prefix).has_value(); });
  const size_t room = kAutomaticRulesMax - std::min(kAutomaticRulesMax, present.all().size());
  rules.resize(std::min({rules.size(), room, kExaminedMax}));
  if (rules.empty() || !rule_changes_.may_begin()) return {};
  next_attempt_us_ = env_.loop().clock().monotonic_us() + kExamineUs;
  std::erase_if(rules, [this](const std::string& prefix) { return !is_small(prefix); });
  return rules;
}

// Whether the keys with the prefix are small enough to share one slot. They are still spread over
// all slots, so their size is estimated from the first key of each slot.
bool AutomaticRules::is_small(const std::string& prefix) {
  storage::ShardStore& store = env_.store();
  if (!store.table().has_database(0)) return true;
  uint64_t bytes = 0;
  for (const uint16_t slot : object::slots_of_shard(store.shape().shard, store.shape().shards)) {
    store.table().visit_slot(0, slot, 0, [&](uint64_t, const storage::Entry* entry) {
      if (!storage::is_visible(entry)) return true;
      if (entry->key().starts_with(prefix))
        bytes += entry->memory_bytes() * store.table().counts(0, slot).live;
      return false;
    });
  }
  const cluster::ClusterView& view = env_.cluster().view();
  const uint64_t of_all_nodes = bytes * view.members().size() / view.quorum().replicas;
  const uint64_t limit = store.settings().resident_bytes_max();
  const uint64_t memory = limit != 0 ? limit : runtime::physical_memory() / env_.shards();
  return static_cast<double>(of_all_nodes) < kQueueMemoryShareMax * static_cast<double>(memory);
}

runtime::Async<void> AutomaticRules::add(Rules rules, std::string reason) {
  next_attempt_us_ = UINT64_MAX;
  auto changing = rule_changes_.change(
      [&](const cluster::ColocationRules& present) { return present.with(rules); });
  const runtime::Status status = co_await changing;
  const std::string shown = redacted(fmt::to_string(fmt::join(rules, " ")));
  if (status) {
    runtime::log_event(runtime::EventKind::configuration, runtime::Severity::notice,
                       fmt::format("Added the colocation rules '{}', because {}", shown, reason));
  } else {
    spdlog::warn("The colocation rules '{}' cannot be added yet: {}", shown,
                 status.error().message);
  }
  backoff_us_ = std::clamp(status ? 0 : 2 * backoff_us_, kRuleBackoffUsMin, kRuleBackoffUsMax);
  next_attempt_us_ = env_.loop().clock().monotonic_us() + backoff_us_;
}

}  // namespace quorate::redis
