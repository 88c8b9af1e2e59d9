// These functions decide which connections a node accepts. They enforce maxclients, and protected
// mode, which allows only local connections unless a password or a secret is set.
//
// Thread: any. Source: Redis 7.2, acceptCommonHandler.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "quorate/config/config.h"

namespace quorate::server {

// Whether the default user needs no password.
bool needs_no_password(const Config& config);
// Whether requirepass is set, but the default user's ACL rules do not have that password.
bool has_outdated_requirepass(const Config& config);
// Whether the descriptor is one of the last few, which are reserved for the journal and for peers.
bool is_reserved_descriptor(const Config& config, int descriptor);
// Returns the error reply for a client that may not connect, or nullopt if it may.
std::optional<std::string_view> refusal_of_client(const Config& config, uint64_t connected,
                                                  int descriptor);
// Returns the largest maxclients that this limit on open files allows.
uint64_t clients_possible(uint64_t open_files);
// Lowers maxclients to what `open_files` allows. Returns a warning if it had to.
std::optional<std::string> limit_clients(Config& config, uint64_t open_files);
// Whether to accept a peer connection. `open` means that nodes need no credentials to join.
bool may_connect_node(const Config& config, int descriptor, bool open);
// Whether all TCP connections of clients must use TLS.
bool serves_only_tls(const Config& config);
// Whether clients need a certificate to connect, although nodes need none.
bool admits_only_certificates(const Config& config);
// Whether nodes on other machines can connect even if no credentials are required.
bool is_open_to_others(const Config& config);

}  // namespace quorate::server
