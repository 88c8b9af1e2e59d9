#include "quorate/config/access.h"

#include <algorithm>
#include <string>
#include <utility>

#include "quorate/acl/acl_text.h"
#include "quorate/runtime/uv_loop.h"

namespace quorate::server {
namespace {

constexpr std::string_view kTooManyClients = "-ERR max number of clients reached\r\n";
constexpr std::string_view kProtectedMode =
    "-DENIED Redis is running in protected mode because protected mode is enabled and no password "
    "is set for the default user. In this mode connections are only accepted from the loopback "
    "interface. If you want to connect from external computers to Redis you may adopt one of the "
    "following solutions: 1) Just disable protected mode sending the command 'CONFIG SET "
    "protected-mode no' from the loopback interface by connecting to Redis from the same host the "
    "server is running, however MAKE SURE Redis is not publicly accessible from internet if you do "
    "so. Use CONFIG REWRITE to make this change permanent. 2) Alternatively you can just disable "
    "the protected mode by editing the Redis configuration file, and setting the protected mode "
    "option to 'no', and then restarting the server. 3) If you started the server manually just "
    "for testing, restart it with the '--protected-mode no' option. 4) Setup a an authentication "
    "password for the default user. NOTE: You only need to do one of the above things in order for "
    "the server to start accepting connections from the outside.\r\n";

// The kernel assigns the lowest free descriptor. So a descriptor this close to the limit means that
// too few are left for the journal and for peers.
constexpr uint64_t kReservedFiles = 5;

// The ACL rules of the default user, if it has any, override requirepass.
std::optional<std::string_view> rules_of_default_user(const Config& config) {
  constexpr std::string_view kName = "user default ";
  const size_t at = config.users.find(kName);
  if (at == std::string::npos) return std::nullopt;
  const std::string_view rules = std::string_view(config.users).substr(at + kName.size());
  return rules.substr(0, rules.find('\n'));
}

}  // namespace

bool needs_no_password(const Config& config) {
  const auto rules = rules_of_default_user(config);
  if (!rules) return config.requirepass.empty();
  return rules->starts_with("on nopass") || rules->starts_with("off nopass");
}

bool has_outdated_requirepass(const Config& config) {
  const auto rules = rules_of_default_user(config);
  return rules && !config.requirepass.empty() &&
         !rules->contains("#" + redis::password_digest(config.requirepass));
}

bool is_reserved_descriptor(const Config& config, int descriptor) {
  return static_cast<uint64_t>(descriptor) + kReservedFiles >= config.open_files_max;
}

std::optional<std::string_view> refusal_of_client(const Config& config, uint64_t connected,
                                                  int descriptor) {
  if (connected >= config.maxclients || is_reserved_descriptor(config, descriptor))
    return kTooManyClients;
  const bool guarded = config.protected_mode && needs_no_password(config);
  if (guarded && !runtime::is_local_socket(descriptor)) return kProtectedMode;
  return std::nullopt;
}

uint64_t clients_possible(uint64_t open_files) {
  constexpr uint64_t kReserved = 32;  // as in Redis
  return std::max(open_files, kReserved + 1) - kReserved;
}

std::optional<std::string> limit_clients(Config& config, uint64_t open_files) {
  config.open_files_max = open_files;
  const uint64_t at_most = clients_possible(open_files);
  if (config.maxclients <= at_most) return std::nullopt;
  const uint32_t wanted = std::exchange(config.maxclients, static_cast<uint32_t>(at_most));
  return "maxclients is " + std::to_string(at_most) + " instead of " + std::to_string(wanted) +
         ", because no more than " + std::to_string(open_files) +
         " files may be open: raise 'ulimit -n'";
}

bool may_connect_node(const Config& config, int descriptor, bool open) {
  return !open || !config.protected_mode || runtime::is_local_socket(descriptor);
}

bool serves_only_tls(const Config& config) { return config.port == 0 && config.tls_port != 0; }

bool admits_only_certificates(const Config& config) {
  return serves_only_tls(config) && config.tls.peers == runtime::TlsPeers::yes &&
         config.tls_cluster != TlsCluster::yes;
}

bool is_open_to_others(const Config& config) {
  const bool here_only = std::ranges::all_of(config.bind, [](std::string_view address) {
    if (address.starts_with('-')) address.remove_prefix(1);
    return address.starts_with("127.") || address == "::1";
  });
  return !config.protected_mode && (config.bind.empty() || !here_only);
}

}  // namespace quorate::server
