// Austin Appleby's MurmurHash2, which is part of Redis's formats for HyperLogLogs, Bloom filters
// and count-min sketches. Thread: pure functions.
#pragma once

#include <cstdint>
#include <cstring>
#include <string_view>

namespace quorate::object {

// Mixes the bytes into the hash, one word at a time.
template <class Word, class MixWord>
Word murmur_words(std::string_view bytes, Word hash, Word factor, const MixWord& mix) {
  for (; bytes.size() >= sizeof(Word); bytes.remove_prefix(sizeof(Word))) {
    Word word = 0;
    std::memcpy(&word, bytes.data(), sizeof word);
    hash = mix(hash, word * factor);
  }
  if (bytes.empty()) return hash;
  Word rest = 0;
  std::memcpy(&rest, bytes.data(), bytes.size());
  return (hash ^ rest) * factor;
}

inline constexpr uint64_t kMurmur64Factor = 0xc6a4a7935bd1e995;

// The variant that is known as MurmurHash64A.
inline uint64_t murmur64(std::string_view bytes, uint64_t seed) {
  constexpr uint64_t kFactor = kMurmur64Factor;
  const auto mix = [](uint64_t hash, uint64_t word) {
    return (hash ^ (word ^ word >> 47) * kFactor) * kFactor;
  };
  uint64_t hash = murmur_words<uint64_t>(bytes, seed ^ bytes.size() * kFactor, kFactor, mix);
  hash = (hash ^ hash >> 47) * kFactor;
  return hash ^ hash >> 47;
}

inline uint32_t murmur32(std::string_view bytes, uint32_t seed) {
  constexpr uint32_t kFactor = 0x5bd1e995;
  const auto mix = [](uint32_t hash, uint32_t word) {
    return hash * kFactor ^ (word ^ word >> 24) * kFactor;
  };
  uint32_t hash = murmur_words(bytes, seed ^ static_cast<uint32_t>(bytes.size()), kFactor, mix);
  hash = (hash ^ hash >> 13) * kFactor;
  return hash ^ hash >> 15;
}

}  // namespace quorate::object
