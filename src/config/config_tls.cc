// This file defines the TLS directives.
#include "config/config_types.h"

namespace quorate::server {
namespace {

using Settings = runtime::TlsSettings;

// Returns an accessor for a field of Config::tls, usable like a pointer to a member of Config.
template <class T>
auto in_tls(T Settings::* field) {
  return [field](auto& config) -> auto& { return config.tls.*field; };
}

constexpr int64_t kSessionsMax = std::numeric_limits<int32_t>::max();

}  // namespace

// CONFIG SET reloads the files whenever it names them, because their contents may have changed.
void add_tls_directives(std::vector<Directive>& table) {
  table.push_back(integer("tls-port", &Config::tls_port, 0, 65535, kMutable | kLocal,
                          "TCP port for clients with TLS; 0 for none"));
  table.push_back(choice("tls-cluster", &Config::tls_cluster, {"no", "yes", "prefer"}, 0,
                         "Whether nodes talk to each other over TLS"));
  table.push_back(text("tls-cert-file", in_tls(&Settings::cert_file), kMutable | kLocal,
                       "The server's certificate, with those that lead to its authority"));
  table.push_back(text("tls-key-file", in_tls(&Settings::key_file), kMutable | kLocal,
                       "The certificate's key"));
  table.push_back(text("tls-key-file-pass", in_tls(&Settings::key_pass),
                       kMutable | kLocal | kSensitive, "Password of the key's file"));
  table.push_back(text("tls-client-cert-file", in_tls(&Settings::client_cert_file),
                       kMutable | kLocal,
                       "The certificate for outgoing connections; empty for tls-cert-file"));
  table.push_back(text("tls-client-key-file", in_tls(&Settings::client_key_file), kMutable | kLocal,
                       "The client certificate's key"));
  table.push_back(text("tls-client-key-file-pass", in_tls(&Settings::client_key_pass),
                       kMutable | kLocal | kSensitive, "Password of the client key's file"));
  table.push_back(text("tls-ca-cert-file", in_tls(&Settings::ca_file), kMutable | kLocal,
                       "Authorities that sign clients' certificates"));
  table.push_back(text("tls-ca-cert-dir", in_tls(&Settings::ca_dir), kMutable | kLocal,
                       "A directory with more of them"));
  table.push_back(choice("tls-auth-clients", in_tls(&Settings::peers), {"no", "yes", "optional"},
                         kMutable, "Whether clients must show a certificate"));
  table.push_back(choice("tls-auth-clients-user", &Config::tls_users_by_name, {"off", "CN"},
                         kMutable, "Whether a certificate's common name logs its user in"));
  table.push_back(text("tls-protocols", in_tls(&Settings::protocols), kMutable,
                       "Versions of TLS; empty for 1.2 and 1.3"));
  table.push_back(text("tls-ciphers", in_tls(&Settings::ciphers), kMutable,
                       "Ciphers of TLS 1.2; empty for OpenSSL's"));
  table.push_back(text("tls-ciphersuites", in_tls(&Settings::ciphersuites), kMutable,
                       "Ciphers of TLS 1.3; empty for OpenSSL's"));
  table.push_back(yes_no("tls-prefer-server-ciphers", in_tls(&Settings::prefers_own_ciphers),
                         kMutable, "Choose the cipher by the server's order"));
  table.push_back(text("tls-dh-params-file", in_tls(&Settings::dh_params_file), kMutable | kLocal,
                       "Parameters for Diffie-Hellman; empty for OpenSSL's"));
  table.push_back(yes_no("tls-session-caching", in_tls(&Settings::caches_sessions), kMutable,
                         "Let clients that come back go on with their keys"));
  table.push_back(integer("tls-session-cache-size", in_tls(&Settings::cached_sessions_max), 0,
                          kSessionsMax, kMutable, "Sessions that are kept; 0 for no limit"));
  table.push_back(integer("tls-session-cache-timeout", in_tls(&Settings::session_timeout_s), 0,
                          kSessionsMax, kMutable, "Seconds for which they are kept"));
}

}  // namespace quorate::server
