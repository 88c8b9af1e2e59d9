// The types of messages on the lane for gossip. A receiver skips those that it does not know.
#pragma once

#include <cstddef>
#include <cstdint>

namespace quorate::server {

inline constexpr uint8_t kGossipMessage = 1;  // cluster/gossip_message.h
inline constexpr uint8_t kMeetMessage = 2;    // no body: from now on listen to me
inline constexpr uint8_t kRefusal = 3;        // your list is not merged; the body says why
inline constexpr uint8_t kJoinFirst =
    4;  // the body names nodes that are to meet again as joining ones
inline constexpr size_t kRefusalBytesMax = 512;

}  // namespace quorate::server
