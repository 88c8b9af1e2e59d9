// These are the message types of the gossip lane. A receiver skips types that it does not know.
#pragma once

#include <cstddef>
#include <cstdint>

namespace quorate::server {

inline constexpr uint8_t kGossipMessage = 1;  // cluster/gossip_message.h
// Has no body. It requests that the receiver accept gossip from the sender.
inline constexpr uint8_t kMeetMessage = 2;
// The sender refuses to merge the receiver's member list. The body is the reason.
inline constexpr uint8_t kRefusal = 3;
// These two compare wall clocks (clock_watch.h).
inline constexpr uint8_t kClockRequest = 5, kClockResponse = 6;
inline constexpr uint8_t kHistoryMessage = 7;                    // events/cluster_history.h
inline constexpr uint8_t kPaxosRequest = 8, kPaxosResponse = 9;  // configuration_paxos.h
// The sender has done its part in a stage of a move. The body is the configuration's version.
inline constexpr uint8_t kStageDone = 10;
inline constexpr uint8_t kLastSeenWatermark = 11, kOwnWatermark = 12;  // restore_watch.h
inline constexpr size_t kRefusalBytesMax = 512;

}  // namespace quorate::server
