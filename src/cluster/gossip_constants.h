// These are the parameters of gossip that GossipSettings does not cover. Times are in microseconds.
#pragma once

#include <cstddef>
#include <cstdint>

namespace quorate::cluster {

inline constexpr unsigned kHealthMax = 8;  // Lifeguard's S
inline constexpr unsigned kSuspicionSpan = 6;
inline constexpr unsigned kFirstExchanges = 3;
inline constexpr size_t kRelaysMax = 1024;
// A timer that fires this late means that the local loop stalled, so acks may be waiting unread.
inline constexpr uint64_t kLatenessUs = 100'000;
// A member that has been suspected for this long seems gone.
inline constexpr uint64_t kBriefSuspicionUs = 2'000'000;
// A doubted member is probed this many times before it is suspected.
inline constexpr unsigned kDoubtProbes = 4;
// A member that this node has just learned of may need this long to learn of this node in turn.
inline constexpr uint64_t kIntroductionUs = 2'000'000;
// If two member lists still differ this long after the last local change, rumors will not make them
// converge, so the nodes exchange their full lists.
inline constexpr uint64_t kDigestTimeoutUs = 3'000'000;

}  // namespace quorate::cluster
