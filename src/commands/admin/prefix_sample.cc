#include "commands/admin/prefix_sample.h"

#include <algorithm>
#include <cmath>
#include <functional>
#include <memory>
#include <vector>

#include "quorate/acl/acl_users.h"
#include "quorate/engine/own_key.h"
#include "quorate/object/codec.h"

namespace quorate::redis {

class PrefixSampler {
 public:
  PrefixSampler(ShardEnv& env, const AclUsers& users, PrefixQuery query)
      : env_(env), query_(std::move(query)), user_(users.find(query_.restricted_as)) {}

  runtime::Async<PrefixSample> run();

 private:
  static constexpr double kFirstSampleKeys = 30'000;
  // These are shares of all bytes.
  static constexpr double kStandardErrorMax = 0.007, kUnexplainedMax = 0.015;
  static constexpr size_t kKeysPerTurn = 2000, kPrefixBytesMax = 64;
  static constexpr size_t kTalliedPrefixesMax = 50'000, kReportedPrefixes = 200;

  struct Place {
    uint16_t db = 0, slot = 0;
  };
  struct Amount {
    double keys = 0, bytes = 0;
  };

  void list_places();
  bool visit(Place place, uint64_t& from, uint64_t to);
  void tally(uint16_t db, const storage::Entry& entry);
  bool may_read(uint16_t db, std::string_view key) const;
  bool is_precise(double fraction) const;
  void extrapolate();

  ShardEnv& env_;
  const PrefixQuery query_;
  const std::shared_ptr<const AclUser> user_;
  std::vector<Place> places_;  // those with keys in memory
  Amount all_, visited_;       // in those places, with tombstones and keys that do not count
  double counted_bytes_ = 0, counted_squares_ = 0;
  size_t budget_ = 0;
  PrefixSample sample_;
};

void PrefixSampler::list_places() {
  const storage::ShardStore& store = env_.store();
  const storage::Table& table = store.table();
  for (unsigned number = 0; number < table.databases(); ++number) {
    const auto db = static_cast<uint16_t>(number);
    if (store.keys(db) == 0) continue;
    for (const uint16_t slot : object::slots_of_shard(env_.shard(), store.shape().shards)) {
      if (query_.slots && !query_.slots->contains(slot)) continue;
      const storage::SlotCounts& counts = table.counts(db, slot);
      sample_.keys_on_disk += std::min(counts.cold, counts.live);
      if (counts.resident == 0) continue;
      places_.push_back({db, slot});
      all_.keys += counts.resident;
      all_.bytes +=
          static_cast<double>(counts.entry_bytes + counts.resident * sizeof(storage::Cell));
    }
  }
}

bool PrefixSampler::may_read(uint16_t db, std::string_view key) const {
  if (query_.restricted_as == 0) return true;
  const uint16_t shown = env_.databases().shown(db);
  const auto lets = [&](const AclSelector& each) {
    return each.lets_read(*query_.spec, shown, key);
  };
  return user_ != nullptr && std::ranges::any_of(user_->selectors(), lets);
}

void PrefixSampler::tally(uint16_t db, const storage::Entry& entry) {
  const uint64_t bytes = sizeof(storage::Cell) + entry.memory_bytes();
  const auto size = static_cast<double>(bytes);
  visited_.keys += 1;
  visited_.bytes += size;
  const std::string_view key = entry.key();
  if (!key.starts_with(query_.base) || !entry.live_at(env_.store().due_ms())) return;
  if (is_own_key(key) || !may_read(db, key)) return;
  ++sample_.sampled_keys;
  counted_bytes_ += size;
  counted_squares_ += size * size;
  const size_t colon = key.substr(query_.base.size(), kPrefixBytesMax).find(':');
  const size_t length = query_.base.size() + (colon == std::string_view::npos ? 0 : colon + 1);
  const uint64_t lasts = entry.state().expiry_ms == 0 ? 1 : 0;
  if (sample_.shares.size() >= kTalliedPrefixesMax) sample_.keep_largest(kReportedPrefixes);
  sample_.shares[{env_.databases().shown(db), std::string(key.substr(0, length))}].add(
      {1, bytes, lasts, lasts * bytes});
}

// Visits the hashes from `from` to `to`. If the turn's budget ends first, it advances `from` and
// returns false.
bool PrefixSampler::visit(Place place, uint64_t& from, uint64_t to) {
  bool is_complete = true;
  const auto visit_entry = [&](uint64_t hash, const storage::Entry* entry) {
    if (hash > to) return false;
    if (budget_ == 0) {
      from = hash;
      is_complete = false;
      return false;
    }
    --budget_;
    tally(place.db, *entry);
    return true;
  };
  env_.store().table().visit_slot(place.db, place.slot, from, visit_entry);
  budget_ -= std::min<size_t>(budget_, 1);
  return is_complete;
}

bool PrefixSampler::is_precise(double fraction) const {
  const double error = std::sqrt(counted_squares_ * (1 - fraction));
  const double explained = visited_.bytes / std::max(visited_.keys, 1.0) * all_.keys;
  return error < kStandardErrorMax * counted_bytes_ &&
         std::abs(explained - all_.bytes) < kUnexplainedMax * all_.bytes;
}

void PrefixSampler::extrapolate() {
  const auto scale = [factor = all_.keys / std::max(visited_.keys, 1.0)](PrefixShare& share) {
    for (uint64_t* const number :
         {&share.keys, &share.bytes, &share.keys_without_expiry, &share.bytes_without_expiry}) {
      *number = static_cast<uint64_t>(std::llround(static_cast<double>(*number) * factor));
    }
  };
  for (auto& [prefix, share] : sample_.shares) scale(share);
  scale(sample_.others);
}

runtime::Async<PrefixSample> PrefixSampler::run() {
  list_places();
  double fraction = kFirstSampleKeys / std::max(all_.keys, 1.0);
  for (uint64_t begin = 0;; fraction *= 2) {
    const uint64_t end = fraction >= 1 ? UINT64_MAX : static_cast<uint64_t>(fraction * 0x1p64);
    for (const Place place : places_) {
      for (uint64_t from = begin; budget_ == 0 || !visit(place, from, end);) {
        co_await runtime::yield(env_.loop());
        budget_ = kKeysPerTurn;
      }
    }
    if (fraction >= 1 || is_precise(fraction)) break;
    begin = end + 1;
  }
  sample_.keep_largest(kReportedPrefixes);
  if (fraction < 1) extrapolate();
  co_return std::move(sample_);
}

runtime::Async<PrefixSample> sample_prefixes(ShardEnv& env, const AclUsers& users,
                                             PrefixQuery query) {
  PrefixSampler sampler(env, users, std::move(query));
  co_return co_await sampler.run();
}

// ---- the result

void PrefixShare::add(const PrefixShare& other) {
  keys += other.keys;
  bytes += other.bytes;
  keys_without_expiry += other.keys_without_expiry;
  bytes_without_expiry += other.bytes_without_expiry;
}

void PrefixSample::add(const PrefixSample& other) {
  for (const auto& [prefix, share] : other.shares) shares[prefix].add(share);
  others.add(other.others);
  sampled_keys += other.sampled_keys;
  keys_on_disk += other.keys_on_disk;
}

void PrefixSample::keep_largest(size_t count) {
  if (shares.size() <= count) return;
  std::vector<decltype(shares)::iterator> all;
  all.reserve(shares.size());
  for (auto at = shares.begin(); at != shares.end(); ++at) all.push_back(at);
  const auto smaller = all.begin() + static_cast<ptrdiff_t>(count);
  std::ranges::nth_element(all, smaller, std::greater(), [](auto at) { return at->second.bytes; });
  for (const auto at : std::ranges::subrange(smaller, all.end()))
    others.add(shares.extract(at).mapped());
}

std::string PrefixSample::encode() const { return wire::encode(*this); }

std::optional<PrefixSample> PrefixSample::decode(std::string_view bytes) {
  return wire::decode<PrefixSample>(bytes);
}

}  // namespace quorate::redis
