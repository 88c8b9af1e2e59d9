// Which connections a node takes: not more than maxclients, and under protected mode, without a
// password or a secret, only those of this machine. Source: Redis 7.2, acceptCommonHandler. Thread:
// any.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "quorate/server/config/config.h"

namespace quorate::server {

// Whether the descriptor is one of the last, which the journal and other nodes need.
bool is_scarce(const Config& config, int descriptor);
// What a client that may not connect is told. Nothing if it may.
std::optional<std::string_view> refusal_of_client(const Config& config, uint64_t connected,
                                                  int descriptor);
// How many clients there can be with so many open files.
uint64_t clients_possible(uint64_t open_files);
// Returns what to warn of, if clients have to be fewer than configured.
std::optional<std::string> limit_clients(Config& config, uint64_t open_files);
// `open`: nodes need to know nothing to join.
bool may_connect_node(const Config& config, int descriptor, bool open);
// Whether nodes of other machines may connect then.
bool is_open_to_others(const Config& config);

}  // namespace quorate::server
