// Random numbers: xoshiro256** (Blackman and Vigna, 2018), seeded by splitmix64 or by the system.
#include "quorate/runtime/random.h"

#include <algorithm>
#include <array>
#include <bit>
#include <cstdlib>
#include <openssl/rand.h>

#include "quorate/runtime/log.h"

namespace quorate::runtime {
namespace {

class Xoshiro256 : public Random {
 public:
  // REQUIRES: not all zero.
  explicit Xoshiro256(const std::array<uint64_t, 4>& state) : state_(state) {}

  uint64_t next() final {
    const uint64_t result = std::rotl(state_[1] * 5, 7) * 9;
    const uint64_t shifted = state_[1] << 17;
    state_[2] ^= state_[0];
    state_[3] ^= state_[1];
    state_[1] ^= state_[2];
    state_[0] ^= state_[3];
    state_[2] ^= shifted;
    state_[3] = std::rotl(state_[3], 45);
    return result;
  }

  void fill(std::span<unsigned char> bytes) override {
    uint64_t word = 0;
    for (size_t i = 0; i < bytes.size(); ++i) {
      if (i % sizeof(word) == 0) word = next();
      bytes[i] = static_cast<unsigned char>(word);  // lowest byte first, on every machine
      word >>= 8;
    }
  }

 private:
  std::array<uint64_t, 4> state_;
};

uint64_t splitmix64(uint64_t& state) {
  state += 0x9e3779b97f4a7c15;
  uint64_t mixed = state;
  mixed = (mixed ^ (mixed >> 30)) * 0xbf58476d1ce4e5b9;
  mixed = (mixed ^ (mixed >> 27)) * 0x94d049bb133111eb;
  return mixed ^ (mixed >> 31);
}

// Aborts on failure, because a node must not continue with a guessable identity or secret.
void fill_from_system(std::span<unsigned char> bytes) {
  constexpr size_t kStepBytes = 1 << 20;  // RAND_bytes takes an int
  while (!bytes.empty()) {
    const size_t step = std::min(bytes.size(), kStepBytes);
    if (RAND_bytes(bytes.data(), static_cast<int>(step)) != 1) {
      spdlog::critical("the system's random generator failed, aborting");
      std::abort();
    }
    bytes = bytes.subspan(step);
  }
}

class SystemRandom final : public Xoshiro256 {
 public:
  using Xoshiro256::Xoshiro256;
  void fill(std::span<unsigned char> bytes) override { fill_from_system(bytes); }
};

}  // namespace

std::unique_ptr<Random> make_system_random() {
  std::array<uint64_t, 4> state{};
  fill_from_system({reinterpret_cast<unsigned char*>(state.data()), sizeof(state)});
  return std::make_unique<SystemRandom>(state);
}

std::unique_ptr<Random> make_seeded_random(uint64_t seed) {
  std::array<uint64_t, 4> state{};
  for (uint64_t& word : state) word = splitmix64(seed);
  return std::make_unique<Xoshiro256>(state);
}

}  // namespace quorate::runtime
