#include "storage/table/hit_density.h"

#include <algorithm>
#include <bit>
#include <cmath>
#include <utility>

namespace quorate::storage {
namespace {

constexpr uint64_t kUpdatesPerTurnover = 8, kEvictionsPerUpdateMin = 256;
constexpr double kDecay = 0.9;
// Without evidence, a key is expected to be used once in ten times its idle time. That assumption
// weighs as much as two hits.
constexpr double kPriorHits = 2, kPriorIdleTimes = 10;

// The lowest idle time of the age class, plus one: 1, 2, 3, 4, 6, 8, 12 and so on.
double seconds_of(unsigned age) {
  if (age == 0) return 1;
  return std::ldexp(age % 2 == 0 ? 1.5 : 1, static_cast<int>((age + 1) / 2));
}

}  // namespace

HitDensity::HitDensity(uint64_t now_us) : updated_us_(now_us) {
  for (Ages& ages : classes_) update_values(ages, 0);
}

unsigned HitDensity::age_of(uint32_t idle_s) {
  if (idle_s == 0) return 0;
  const uint32_t seconds = idle_s + 1;
  const unsigned doublings = static_cast<unsigned>(std::bit_width(seconds)) - 1;
  const unsigned upper_half = seconds >> (doublings - 1) & 1;
  return 2 * doublings - 1 + upper_half;
}

double HitDensity::sample(unsigned count, uint32_t idle_s, Census census) {
  Class& of = classes_[count][age_of(idle_s)];
  if (census == Census::no) return of.value;
  of.samples += 1;
  samples_ += 1;
  return of.value;
}

void HitDensity::note_eviction(uint64_t keys, uint64_t now_us) {
  if (++evictions_ < std::max(keys / kUpdatesPerTurnover, kEvictionsPerUpdateMin)) return;
  evictions_ = 0;
  observed_s_ += static_cast<double>(now_us - std::exchange(updated_us_, now_us)) / 1e6;
  const double key_seconds = observed_s_ * static_cast<double>(keys) / std::max(samples_, 1.0);
  for (Ages& ages : classes_) {
    update_values(ages, key_seconds);
    for (Class& of : ages) {
      of.hits *= kDecay;
      of.samples *= kDecay;
    }
  }
  observed_s_ *= kDecay;
  samples_ *= kDecay;
}

void HitDensity::update_values(Ages& ages, double key_seconds_per_sample) {
  for (unsigned age = 0; age < kAges; ++age) {
    double hits = kPriorHits, key_seconds = kPriorHits * kPriorIdleTimes * seconds_of(age);
    double best = 0;
    for (unsigned later = age; later < kAges; ++later) {
      hits += ages[later].hits;
      key_seconds += ages[later].samples * key_seconds_per_sample;
      best = std::max(best, hits / key_seconds);
    }
    ages[age].value = best;
  }
}

}  // namespace quorate::storage
