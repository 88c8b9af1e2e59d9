#include "quorate/profiling/hot_key_tracker.h"

#include <algorithm>
#include <functional>
#include <tuple>
#include <utility>

#include "quorate/engine/shard_env.h"
#include "quorate/object/wire.h"
#include "quorate/runtime/assert.h"

namespace quorate::redis {
namespace {

// The size of a line such as "$12\r\n".
size_t resp_header_bytes(size_t number) {
  size_t bytes = 4;
  for (; number >= 10; number /= 10) ++bytes;
  return bytes;
}

size_t resp_request_bytes(Args args) {
  size_t bytes = resp_header_bytes(args.size());
  for (const std::string_view arg : args) bytes += resp_header_bytes(arg.size()) + arg.size() + 2;
  return bytes;
}

}  // namespace

// ---- HeavyHitters

void HeavyHitters::add(std::string_view name, uint64_t weight) {
  if (weight == 0) return;
  const auto [at, is_new] = counters_.try_emplace(std::hash<std::string_view>()(name));
  Counter& counter = at->second;
  if (is_new) counter = {{std::string(name.substr(0, kNameBytesMax))}, evicted_bound_};
  counter.key.weight += weight;
  counter.upper_bound += weight;
  if (counters_.size() > kCounters) evict_lighter_half();
}

void HeavyHitters::evict_lighter_half() {
  std::vector<std::pair<uint64_t, uint64_t>> bounds;  // with the hash
  bounds.reserve(counters_.size());
  for (const auto& [hash, counter] : counters_) bounds.emplace_back(counter.upper_bound, hash);
  const auto median = bounds.begin() + kCounters / 2;
  std::nth_element(bounds.begin(), median, bounds.end());
  evicted_bound_ = median->first;
  for (auto at = bounds.begin(); at != median; ++at) counters_.erase(at->second);
}

std::vector<WeightedKey> HeavyHitters::top(size_t count) const {
  std::vector<const WeightedKey*> all;
  all.reserve(counters_.size());
  for (const auto& [hash, counter] : counters_) all.push_back(&counter.key);
  std::ranges::sort(all, [](const WeightedKey* a, const WeightedKey* b) {
    return std::tie(b->weight, a->name) < std::tie(a->weight, b->name);
  });
  std::vector<WeightedKey> heaviest(std::min(count, all.size()));
  for (size_t i = 0; i < heaviest.size(); ++i) heaviest[i] = *all[i];
  return heaviest;
}

// ---- HotKeyReport

std::string HotKeyReport::encode() const { return wire::encode(*this); }

void HotKeyReport::merge(std::string_view encoded) {
  object::ByteReader in(encoded);
  auto other = wire::read<HotKeyReport>(in);
  if (!in.ok() || other.options.started_ms < options.started_ms) return;
  if (other.options.started_ms > options.started_ms) {
    *this = std::move(other);
    return;
  }
  active = active || other.active;
  duration_ms = std::max(duration_ms, other.duration_ms);
  user_cpu_ms += other.user_cpu_ms;
  system_cpu_ms += other.system_cpu_ms;
  for (size_t i = 0; i < HotKeyOptions::kMetrics; ++i) {
    const Metric& added = other.metrics[i];
    metrics[i].of_all += added.of_all;
    metrics[i].of_selected_slots += added.of_selected_slots;
    metrics[i].of_sampled += added.of_sampled;
    for (const WeightedKey& key : added.keys.top(kReportedKeys)) {
      metrics[i].keys.add(key.name, key.weight);
    }
  }
}

// ---- HotKeyTracker

void HotKeyTracker::start(const HotKeyOptions& options) {
  reset();
  report_.options = options;
  report_.active = true;
  selects_all_slots_ = options.slots.empty();
  started_us_ = env_.loop().clock().monotonic_us();
  started_cpu_ = runtime::process_cpu();
  if (options.duration_s != 0) {
    deadline_ = env_.loop().start_timer(options.duration_s * 1'000'000, 0, [this] { stop(); });
  }
  toggled_();
}

void HotKeyTracker::stop() {
  read_clocks();
  report_.active = false;
  toggled_();
}

void HotKeyTracker::reset() {
  stop();
  deadline_ = nullptr;
  report_ = HotKeyReport();
}

void HotKeyTracker::record(const Request& request, uint64_t us, size_t reply_bytes,
                           bool by_script) {
  QUORATE_ASSERT(active());
  // An internal command wraps those of a client, and `slots` marks a request of another node.
  if (request.spec->has(command_flag::kInternal) || request.slots != nullptr) return;
  // A script that declares no key may have a placeholder by which it was routed.
  const bool is_keyless_script = request.spec->has(command_flag::kNoMandatoryKeys) &&
                                 request.args.size() > 2 && request.args[2] == "0";
  const auto named = request.keys.first(is_keyless_script ? 0 : request.keys.size());
  const HotKeyOptions& options = report_.options;
  const auto is_selected = [&](const object::Key& key) {
    return selects_all_slots_ || options.slots.contains(key.slot);
  };
  const bool selected = std::ranges::any_of(named, is_selected);
  const bool sampled =
      selected && (options.sample_ratio == 1 || env_.random().below(options.sample_ratio) == 0);
  const std::array<uint64_t, HotKeyOptions::kMetrics> costs{
      us, by_script ? 0 : resp_request_bytes(request.args) + reply_bytes};
  for (size_t i = 0; i < costs.size(); ++i) {
    HotKeyReport::Metric& metric = report_.metrics[i];
    const uint64_t total = by_script ? 0 : costs[i];
    metric.of_all += total;
    if (selected) metric.of_selected_slots += total;
    if (sampled) metric.of_sampled += total;
    if (!sampled || !options.tracks[i]) continue;
    // The remainder goes to random keys. Otherwise an MGET that takes less than a microsecond for
    // each key would count for none of them.
    const size_t keys = named.size();
    uint64_t carry = keys > 1 ? env_.random().below(keys) : 0;
    for (const object::Key& key : named) {
      carry += costs[i];
      if (is_selected(key)) metric.keys.add(key.name, carry / keys);
      carry %= keys;
    }
  }
}

const HotKeyReport& HotKeyTracker::report() {
  read_clocks();
  return report_;
}

void HotKeyTracker::read_clocks() {
  if (!active()) return;
  report_.duration_ms = (env_.loop().clock().monotonic_us() - started_us_) / 1000;
  if (env_.shard() != 0) return;  // The CPU times are those of the whole process.
  const runtime::ProcessCpu cpu = runtime::process_cpu();
  report_.user_cpu_ms = static_cast<uint64_t>((cpu.user_s - started_cpu_.user_s) * 1000);
  report_.system_cpu_ms = static_cast<uint64_t>((cpu.system_s - started_cpu_.system_s) * 1000);
}

}  // namespace quorate::redis
