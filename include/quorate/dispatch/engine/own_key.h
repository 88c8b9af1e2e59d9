// The one key that the server keeps for itself among those of clients, in the databases that it
// needs it in: SCAN, KEYS, RANDOMKEY, DBSIZE and dumps leave it out.
//
// It lies there because it changes together with other keys, in transactions (redis/following).
// Thread: values.
#pragma once

#include <string_view>

namespace quorate::redis {

inline constexpr std::string_view kOwnKey = "__quorate:replicaof";

}  // namespace quorate::redis
