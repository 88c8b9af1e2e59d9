// The numbers of gossip that no setting changes. Units: microseconds.
#pragma once

#include <cstddef>
#include <cstdint>

namespace quorate::cluster {

inline constexpr unsigned kHealthMax = 8;  // Lifeguard's S
inline constexpr unsigned kSuspicionSpan = 6;
inline constexpr unsigned kFirstExchanges = 3;
inline constexpr size_t kRelaysMax = 1024;
// A timer that is so late says that this loop stood still and has answers to read.
inline constexpr uint64_t kLatenessUs = 100'000;
inline constexpr uint64_t kMomentUs = 2'000'000;  // of suspicion, after which a member seems gone
inline constexpr unsigned kDoubtedAsked = 4;      // times, before a doubted member is suspected
// Lists that still differ this long after the last change here will not become equal by themselves.
inline constexpr uint64_t kDigestPatienceUs = 3'000'000;

}  // namespace quorate::cluster
