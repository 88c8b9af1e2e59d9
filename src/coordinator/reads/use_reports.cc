#include "quorate/coordinator/reads/use_reports.h"

#include <algorithm>
#include <utility>

#include "quorate/storage/store/removal/key_pools.h"
#include "quorate/storage/table/eviction.h"

namespace quorate::coordinator {
namespace {

// A used key is reported once per period: 2^2 s under LRU, or 2^6 s if only OBJECT IDLETIME cares.
constexpr unsigned kLruPeriodBits = 2, kIdlePeriodBits = 6;
// Under LRU, each key created since the last batch lets the next batch report this many more keys
// without rate limit (UseReports::kPromptKeys). A cache that creates many keys also evicts many,
// and needs recent access times. A report costs about a fiftieth of a replicated write.
constexpr size_t kPromptKeysPerCreatedKey = 8;
constexpr size_t kUseBatchBytesMax = size_t{4} << 20;
constexpr size_t kUseRequestBytes = size_t{32} << 10;
constexpr uint64_t kUseTimeoutUs = 1'000'000;

struct UseBatch : wire::List<UseReport> {
  static constexpr auto kService = cluster::PeerService::use_report;
  using Response = wire::Nothing;
  size_t name_bytes = 0;  // the size of the key names; not part of the message
};

bool evicts_by_recency(const storage::KeyPool& pool) {
  return (pool.eviction().uses_lru() || pool.eviction().is_adaptive()) && pool.evicts();
}

}  // namespace

UseReports::UseReports(runtime::Loop& loop, cluster::PeerCalls& calls, storage::ShardStore& store)
    : loop_(loop), calls_(calls), store_(store) {
  calls_.serve<UseBatch>([this](const object::NodeId&, const UseBatch& batch, auto reply) {
    receive(batch.elements);
    reply({});
  });
}

UseReports::~UseReports() { store_.set_use_observer(nullptr); }

void UseReports::set_view(std::shared_ptr<const cluster::ClusterView> view) {
  view_ = std::move(view);
  const bool has_replicas = !view_->alone() && view_->quorum().replicas > 1;
  store_.set_use_observer(has_replicas || view_->regions().is_linked() ? this : nullptr);
}

// Decides whether to report a use of the key. The entry's access field shows whether it was used
// earlier in the period, so most reads end here after a few comparisons.
void UseReports::used(const object::Key& key, uint32_t access_before, uint32_t access_after) {
  const storage::KeyPool& pool = store_.pools().of(key.db);
  const storage::EvictionSettings& eviction = pool.eviction();
  const bool lru = evicts_by_recency(pool);
  if (access_before == access_after && !lru) return;
  if (eviction.uses_lfu()) {
    return add(key,
               storage::lfu_uses_between(eviction, access_before, access_after, store_.now_ms()),
               true);
  }
  if (!lru && view_->self_leads(key.slot)) return;
  // The periods of different keys begin at different seconds, which spreads their reports.
  const unsigned bits = lru ? kLruPeriodBits : kIdlePeriodBits;
  const uint64_t phase = key.hash & UINT8_MAX;
  const uint64_t now_s = store_.now_ms() / 1000 + phase;
  const uint64_t before_s = now_s - storage::idle_s(eviction, access_before, store_.now_ms());
  const bool new_period = before_s >> bits != now_s >> bits;
  if (new_period || batch_.size() < prompt_keys_) add(key, 0, lru);
}

void UseReports::add(const object::Key& key, uint64_t uses, bool is_for_all) {
  if (key.name.size() > kKeyBytesMax || names_.size() > kUseBatchBytesMax) return;
  if (batch_.empty()) timer_ = loop_.start_timer(kBatchUs, 0, [this] { send_batch(); });
  const auto [at, is_new] = indexes_.try_emplace(key.id(), batch_.size());
  if (is_new) {
    batch_.push_back({names_.size(), key.name.size(), 0, key.slot, key.location(), is_for_all});
    names_.append(key.name);
  }
  batch_[at->second].uses += uses;
}

void UseReports::send_batch() {
  using Place = cluster::ClusterView::Place;
  std::vector<UseBatch> requests(view_->members().size());
  const auto send = [&](size_t place) {
    calls_.call(view_->members()[place].id, std::exchange(requests[place], {}),
                cluster::CallTimeout::while_healthy(kUseTimeoutUs), [](const auto&) {});
  };
  const bool to_regions = regions_ != nullptr && view_->regions().is_linked();
  for (const Use& use : batch_) {
    const std::string_view name = std::string_view(names_).substr(use.name_offset, use.name_bytes);
    const UseReport report{{use.location, name}, use.uses};
    if (to_regions && use.is_for_all) regions_->report_use(use.slot, wire::encode(report));
    for (const Place place : view_->replicas(use.slot)) {
      if (place == view_->self() || !view_->member(place).healthy()) continue;
      if (!use.is_for_all && place != view_->leader(use.slot)) continue;
      requests[place].elements.push_back(report);
      requests[place].name_bytes += name.size();
      if (requests[place].name_bytes >= kUseRequestBytes) send(place);
    }
  }
  if (to_regions) regions_->send_uses();
  for (size_t place = 0; place < requests.size(); ++place) {
    if (!requests[place].elements.empty()) send(place);
  }
  batch_.clear();
  names_.clear();
  indexes_.clear();
  const uint64_t created = store_.core().counters().created_keys() -
                           std::exchange(created_keys_, store_.core().counters().created_keys());
  const bool has_lru = std::ranges::any_of(
      store_.pools().all(), [](const auto& pool) { return evicts_by_recency(*pool); });
  prompt_keys_ = kPromptKeys + (has_lru ? kPromptKeysPerCreatedKey * created : 0);
}

void UseReports::receive(std::span<const UseReport> reported) {
  const storage::StoreShape& shape = store_.shape();
  std::vector<std::pair<object::Key, uint64_t>> reports;
  for (const auto& [name, uses] : reported) {
    const object::Key key = name.key(shape.hash_seed);
    if (key.db < shape.databases && shape.owns(key.slot)) reports.emplace_back(key, uses);
  }
  for (size_t i = 0; i < reports.size(); ++i) {
    store_.prefetch_ahead(i, reports.size(), storage::ShardStore::For::look_up,
                          [&](size_t of) { return reports[of].first; });
    store_.core().note_reported_uses(reports[i].first, reports[i].second);
  }
}

}  // namespace quorate::coordinator
