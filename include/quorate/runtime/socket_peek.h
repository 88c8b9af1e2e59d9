// These types support peeking at the first bytes of an accepted socket, to decide who will own it.
//
// The bytes stay in the socket (MSG_PEEK), so its next reader receives them. A peek is limited in
// bytes and in time. Thread: that of the loop that peeks. Units: bytes, microseconds.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string_view>

#include "quorate/runtime/error.h"

namespace quorate::runtime {

// A peek in progress. Destroying it closes the socket without calling its handler.
class PendingPeek {
 public:
  virtual ~PendingPeek() = default;
};

struct PeekLimits {
  size_t bytes_max = 512;
  uint64_t timeout_us = 2'000'000;
};

// Returns whether the bytes so far are enough to decide. More may be waiting in the socket.
using PeekEnough = std::move_only_function<bool(std::string_view bytes)>;
// Receives the descriptor, or the reason why the socket was closed: the connection ended, timed
// out, or sent `bytes_max` bytes that were not enough. It is called once, on a later turn, and may
// destroy the PendingPeek.
using PeekHandler = std::move_only_function<void(Result<int> descriptor)>;

}  // namespace quorate::runtime
