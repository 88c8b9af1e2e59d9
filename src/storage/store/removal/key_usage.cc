#include "storage/store/removal/key_usage.h"

#include <algorithm>
#include <bit>
#include <utility>

namespace quorate::storage {
namespace {

// A key is protected until one or two such parts of all keys have been created after it, and for a
// second at most.
constexpr uint64_t kProtectedKeysDivisor = 64, kProtectedMs = 1000;
constexpr uint64_t kCellsPerKey = 2;
// The access data of cold keys takes about this part of the memory limit at most.
constexpr uint64_t kColdMapDivisor = 16;

// Keys of different databases may have the same name.
uint64_t identity_of(const object::Key& key) { return key.hash + key.db * 0x9e3779b97f4a7c15; }

}  // namespace

uint32_t KeyUsage::note_created(const object::Key& key) {
  const uint64_t now_ms = core_.now_ms();
  ++created_keys_;
  if (ghosts_ == nullptr) return initial_access(eviction_, now_ms);
  ++core_.statistics().refilled_keys;
  core_.statistics().refilled_ghosts += ghosts_->take(identity_of(key));
  const std::optional<uint32_t> count = evicted_.take(identity_of(key));
  if (!count) return initial_access(eviction_, now_ms);
  return next_access(eviction_, access_with_count(*count), now_ms, core_.random());
}

void KeyUsage::note_reported(const object::Key& key, uint64_t uses) {
  const uint64_t now_ms = core_.now_ms();
  if (Entry* const entry = core_.find(key)) {
    note_hit(entry->access());
    entry->set_referenced(true);
    entry->set_reused(true);
    entry->set_access(reported_access(eviction_, entry->access(), uses, now_ms, core_.random()));
  } else if (!cold_.empty() && core_.is_cold(key)) {
    const std::optional<uint32_t> known = cold_.find(identity_of(key));
    if (known) note_hit(*known);
    const uint32_t before = known.value_or(initial_access(eviction_, now_ms));
    cold_.put(identity_of(key), reported_access(eviction_, before, uses, now_ms, core_.random()));
  }
}

KeyUse KeyUsage::use_of(const Entry& entry) const {
  return key_use(eviction_, entry.access(), entry.reused(), core_.now_ms());
}

KeyUse KeyUsage::use_of_cold(const object::Key& key, object::Hlc written) const {
  const EvictionSample sample = sample_of_cold(key, written, core_.now_ms());
  return key_use(eviction_, sample.access, sample.reused, core_.now_ms());
}

void KeyUsage::adopt(const object::Key& key, const KeyUse& use) {
  const uint32_t access = access_after(eviction_, use, core_.now_ms());
  if (Entry* const entry = core_.find(key)) {
    entry->set_referenced(true);
    entry->set_reused(true);
    entry->set_access(access);
  } else if (!cold_.empty() && core_.is_cold(key)) {
    cold_.put(identity_of(key), access);
  }
}

// The row of a key that was never reused has the time of its last access.
void KeyUsage::note_demoted(const object::Key& key, const Entry& entry) {
  if (cold_.empty() || entry.form() == Form::tombstone) return;
  const bool has_returned = eviction_.is_adaptive() && use_count(entry.access()) != 0;
  if (entry.reused() || has_returned) cold_.put(identity_of(key), entry.access());
}

void KeyUsage::note_loaded(const object::Key& key, Entry& entry) {
  const std::optional<uint32_t> known = cold_.take(identity_of(key));
  const uint64_t now_ms = core_.now_ms();
  const uint64_t used_ms = cold_.empty() ? now_ms : std::min(object::hlc_ms(entry.hlc()), now_ms);
  entry.set_access(known.value_or(initial_access(eviction_, used_ms)));
  entry.set_reused(known.has_value());
}

void KeyUsage::note_victim() {
  if (!eviction_.is_adaptive()) return;
  const uint64_t now_us = core_.loop().clock().monotonic_us();
  if (density_ == nullptr) density_ = std::make_unique<HitDensity>(now_us);
  density_->note_eviction(keys_, now_us);
}

void KeyUsage::note_evicted(const object::Key& key, const Entry& entry, uint64_t cache_bytes) {
  if (ghosts_ == nullptr) ghosts_ = std::make_unique<GhostList>();
  ghosts_->add(identity_of(key), entry.memory_bytes(), cache_bytes);
  if (eviction_.is_adaptive()) evicted_.put(identity_of(key), use_count(entry.access()));
}

void KeyUsage::end_turn() {
  if (!eviction_.is_adaptive()) density_.reset();
  if (eviction_.policy == EvictionPolicy::noeviction && memory_bytes() == 0) return;
  keys_ = pool_.candidates();
  if (created_keys_ - created_at_mark_ > keys_ / kProtectedKeysDivisor) {
    created_at_mark_ = created_keys_;
    protected_after_ = std::exchange(mark_, core_.hlc().last());
  }
  resize_maps();
}

void KeyUsage::resize_maps() {
  const StoreSettings& settings = core_.settings();
  const bool has_evicted = ghosts_ != nullptr;
  evicted_.resize(has_evicted && eviction_.is_adaptive() ? kCellsPerKey * keys_ : 0);
  const bool evicts_cold_keys = pool_.is_common() && settings.disk_bytes_max != 0 &&
                                eviction_.policy != EvictionPolicy::noeviction;
  const uint64_t cells_max = settings.memory_bytes_max / kColdMapDivisor / sizeof(uint32_t);
  cold_.resize(evicts_cold_keys ? std::min(kCellsPerKey * keys_, cells_max) : 0);
}

EvictionRank KeyUsage::rank(Entry& entry, uint64_t now_ms, Census census) {
  const uint64_t bytes = eviction_.is_adaptive() ? entry.memory_bytes() : 0;
  const EvictionRank result =
      rank(take_sample(eviction_, entry), entry.hlc(), bytes, now_ms, census);
  if (result.is_eligible || !pool_.is_cache()) return result;
  // Protecting a key that can never fit would only empty the cache.
  const bool fits = entry.memory_bytes() < pool_.node_bytes_max();
  return fits ? result : EvictionRank{.is_eligible = true, .score = UINT64_MAX};
}

EvictionSample KeyUsage::sample_of_cold(const object::Key& key, object::Hlc written,
                                        uint64_t now_ms) const {
  const std::optional<uint32_t> known = cold_.find(identity_of(key));
  const uint64_t written_ms = std::min(object::hlc_ms(written), now_ms);
  return {.access = known.value_or(initial_access(eviction_, written_ms)),
          .reused = known.has_value()};
}

EvictionRank KeyUsage::rank_cold(const object::Key& key, const EntryState& state, uint64_t bytes,
                                 uint64_t now_ms, Census census) {
  EvictionSample sample = sample_of_cold(key, state.hlc, now_ms);
  sample.expiry_ms = state.expiry_ms;
  EvictionRank result = rank(sample, state.hlc, bytes, now_ms, census);
  result.is_cold = true;
  return result;
}

EvictionRank KeyUsage::rank(const EvictionSample& sample, object::Hlc written, uint64_t bytes,
                            uint64_t now_ms, Census census) {
  uint64_t score = 0;
  if (eviction_.is_adaptive()) {
    const uint32_t idle = idle_s(eviction_, sample.access, now_ms);
    const double hits_per_s = density_ == nullptr
                                  ? 1.0 / (idle + 1)
                                  : density_->sample(use_count(sample.access), idle, census);
    // Positive numbers have the same order as their bits.
    score = std::bit_cast<uint64_t>(static_cast<double>(bytes) / hits_per_s);
  } else {
    score = eviction_score(eviction_, sample, now_ms, core_.random());
  }
  const uint64_t written_ms = object::hlc_ms(written);
  const bool is_recent = written_ms + kProtectedMs > now_ms && written_ms < now_ms + kProtectedMs;
  if (written > protected_after_ && is_recent) return {.score = UINT64_MAX - written};
  return {.is_eligible = true, .score = score};
}

}  // namespace quorate::storage
