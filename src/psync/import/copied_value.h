// CopiedValue: a key's value on its way from one server to another, or to be compared.
//
// Servers give values in the encodings of DUMP. One that Quorate does not know, or that may not be
// asked for, is read by the commands of its type instead. Thread: that of the works.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/runtime/error.h"

#include "psync/import/remote_server.h"

namespace quorate::redis {

// Expiry times that are this close count as equal, because each is derived from a time to live.
inline constexpr uint64_t kExpiryToleranceMs = 2000;

struct CopiedValue {
  std::string payload = {};  // Empty if the key does not exist or could not be read.
  uint64_t expiry_ms = 0;    // On this machine's monotonic clock; 0 if the key does not expire.
  std::string error = {};    // Why the key could not be read.
};

// One value for each key. Errors: those of the connection. What concerns one key is in its value.
runtime::Result<std::vector<CopiedValue>> read_values(Work& work, RemoteServer& server, unsigned db,
                                                      const std::vector<std::string>& keys);

bool is_same_expiry(uint64_t one_ms, uint64_t other_ms);

// One number for a text and a number, each of which changes it all.
uint64_t hash_of(std::string_view text, uint64_t number = 0);

// The same number for the same value, in whatever encoding and order; never 0. Nothing if Quorate
// cannot read the payload.
std::optional<uint64_t> digest_of_payload(std::string_view payload);

}  // namespace quorate::redis
