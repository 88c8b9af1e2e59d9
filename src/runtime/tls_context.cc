#include <algorithm>
#include <array>
#include <ctime>
#include <memory>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <sstream>
#include <string>
#include <string_view>
#include <sys/stat.h>
#include <utility>

#include "quorate/runtime/certificate_expiry.h"
#include "quorate/runtime/connector.h"
#include "quorate/runtime/tls.h"
#include "quorate/runtime/utc_time.h"
#include "quorate/runtime/words.h"

#include "runtime/tls_errors.h"

namespace quorate::runtime {

// The two contexts are the same unless a client certificate is configured.
struct TlsContextsBySide {
  std::shared_ptr<SSL_CTX> accepts, connects;
};

namespace {

struct Protocol {
  std::string_view name;  // in lower case
  uint64_t disabling_option;
};
constexpr std::array<Protocol, 4> kProtocols{{{"tlsv1", SSL_OP_NO_TLSv1},
                                              {"tlsv1.1", SSL_OP_NO_TLSv1_1},
                                              {"tlsv1.2", SSL_OP_NO_TLSv1_2},
                                              {"tlsv1.3", SSL_OP_NO_TLSv1_3}}};

Status set_protocols(SSL_CTX* context, const std::string& names) {
  std::array<bool, kProtocols.size()> wanted{false, false, true, true};
  if (!names.empty()) wanted.fill(false);
  std::istringstream words(names);
  for (std::string word; words >> word;) {
    const auto at = std::ranges::find(kProtocols, lower_case(word), &Protocol::name);
    if (at == kProtocols.end()) {
      return fail(
          "Invalid tls-protocols specified. Use a combination of 'TLSv1', 'TLSv1.1', "
          "'TLSv1.2' and 'TLSv1.3'.");
    }
    wanted[static_cast<size_t>(at - kProtocols.begin())] = true;
  }
  for (size_t i = 0; i < wanted.size(); ++i) {
    if (!wanted[i]) SSL_CTX_set_options(context, kProtocols[i].disabling_option);
  }
  const bool old = wanted[0] || wanted[1];
  SSL_CTX_set_min_proto_version(context, old ? TLS1_VERSION : TLS1_2_VERSION);
  return {};
}

int password_callback(char* to, int size, int /*writes*/, void* password) {
  const auto& text = *static_cast<const std::string*>(password);
  if (text.size() > static_cast<size_t>(size)) return -1;
  std::ranges::copy(text, to);
  return static_cast<int>(text.size());
}

Status set_certificate(SSL_CTX* context, const TlsSettings& settings) {
  if (settings.cert_file.empty() && settings.is_client) return {};
  if (settings.cert_file.empty()) return fail("No tls-cert-file configured!");
  if (settings.key_file.empty()) return fail("No tls-key-file configured!");
  if (SSL_CTX_use_certificate_chain_file(context, settings.cert_file.c_str()) != 1) {
    return fail_tls("Failed to load certificate: " + settings.cert_file);
  }
  SSL_CTX_set_default_passwd_cb(context, &password_callback);
  SSL_CTX_set_default_passwd_cb_userdata(context, const_cast<std::string*>(&settings.key_pass));
  const int used =
      SSL_CTX_use_PrivateKey_file(context, settings.key_file.c_str(), SSL_FILETYPE_PEM);
  SSL_CTX_set_default_passwd_cb_userdata(context, nullptr);
  SSL_CTX_set_default_passwd_cb(context, nullptr);
  if (used != 1) return fail_tls("Failed to load private key: " + settings.key_file);
  return {};
}

Status set_authorities(SSL_CTX* context, const TlsSettings& settings) {
  const auto name = [](const std::string& path) { return path.empty() ? nullptr : path.c_str(); };
  if (settings.ca_file.empty() && settings.ca_dir.empty()) {
    if (settings.is_client) {
      SSL_CTX_set_default_verify_paths(context);
      SSL_CTX_set_verify(context, SSL_VERIFY_PEER, nullptr);
      return {};
    }
    if (settings.peers == TlsPeers::no) return {};
    return fail(
        "Either tls-ca-cert-file or tls-ca-cert-dir must be specified when tls-cluster, "
        "tls-replication or tls-auth-clients are enabled!");
  }
  if (SSL_CTX_load_verify_locations(context, name(settings.ca_file), name(settings.ca_dir)) != 1) {
    return fail_tls("Failed to configure CA certificate(s) file/directory");
  }
  if (settings.peers != TlsPeers::no) {
    const int must = settings.peers == TlsPeers::yes ? SSL_VERIFY_FAIL_IF_NO_PEER_CERT : 0;
    SSL_CTX_set_verify(context, SSL_VERIFY_PEER | must, nullptr);
  }
  return {};
}

Status set_ciphers(SSL_CTX* context, const TlsSettings& settings) {
  if (!settings.ciphers.empty() &&
      SSL_CTX_set_cipher_list(context, settings.ciphers.c_str()) != 1) {
    return fail_tls("Failed to configure ciphers: " + settings.ciphers);
  }
  if (!settings.ciphersuites.empty() &&
      SSL_CTX_set_ciphersuites(context, settings.ciphersuites.c_str()) != 1) {
    return fail_tls("Failed to configure ciphersuites: " + settings.ciphersuites);
  }
  if (settings.dh_params_file.empty()) {
    SSL_CTX_set_dh_auto(context, 1);
    return {};
  }
  const std::unique_ptr<BIO, decltype(&BIO_free)> file(
      BIO_new_file(settings.dh_params_file.c_str(), "r"), &BIO_free);
  EVP_PKEY* const params = file ? PEM_read_bio_Parameters(file.get(), nullptr) : nullptr;
  if (params == nullptr || SSL_CTX_set0_tmp_dh_pkey(context, params) != 1) {
    EVP_PKEY_free(params);
    return fail_tls("Failed to load DH params file: " + settings.dh_params_file);
  }
  return {};
}

void set_sessions(SSL_CTX* context, const TlsSettings& settings) {
  if (!settings.caches_sessions) {
    SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
    return;
  }
  constexpr std::string_view kId = "quorate";
  SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_SERVER);
  SSL_CTX_sess_set_cache_size(context, settings.cached_sessions_max);
  SSL_CTX_set_timeout(context, settings.session_timeout_s);
  SSL_CTX_set_session_id_context(context, reinterpret_cast<const unsigned char*>(kId.data()),
                                 kId.size());
}

Result<std::shared_ptr<SSL_CTX>> make_openssl_context(const TlsSettings& settings) {
  ERR_clear_error();
  std::shared_ptr<SSL_CTX> context(SSL_CTX_new(TLS_method()), &SSL_CTX_free);
  if (context == nullptr) return fail_tls("Failed to create a TLS context");
  SSL_CTX_set_options(context.get(), SSL_OP_NO_COMPRESSION | SSL_OP_NO_RENEGOTIATION |
                                         SSL_OP_IGNORE_UNEXPECTED_EOF);
  if (settings.prefers_own_ciphers) {
    SSL_CTX_set_options(context.get(), SSL_OP_CIPHER_SERVER_PREFERENCE);
  }
  // An idle connection keeps no buffers.
  SSL_CTX_set_mode(context.get(), SSL_MODE_ENABLE_PARTIAL_WRITE |
                                      SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER |
                                      SSL_MODE_RELEASE_BUFFERS);
  set_sessions(context.get(), settings);
  if (auto done = set_protocols(context.get(), settings.protocols); !done) {
    return std::unexpected(done.error());
  }
  for (const auto set : {&set_certificate, &set_authorities, &set_ciphers}) {
    if (auto done = set(context.get(), settings); !done) return std::unexpected(done.error());
  }
  return context;
}

Result<TlsContext> make_tls_context(const TlsSettings& settings) {
  const auto accepts = make_openssl_context(settings);
  if (!accepts) return std::unexpected(accepts.error());
  TlsContextsBySide contexts{*accepts, *accepts};
  if (!settings.client_cert_file.empty()) {
    if (settings.client_key_file.empty()) return fail("No tls-client-key-file configured!");
    TlsSettings outgoing = settings;
    outgoing.cert_file = settings.client_cert_file;
    outgoing.key_file = settings.client_key_file;
    outgoing.key_pass = settings.client_key_pass;
    const auto connects = make_openssl_context(outgoing);
    if (!connects) return std::unexpected(connects.error());
    contexts.connects = *connects;
  }
  return std::make_shared<const TlsContextsBySide>(std::move(contexts));
}

}  // namespace

std::unexpected<Error> fail_tls(const std::string& what) {
  std::string message = what;
  // The first error in the queue is the root cause.
  if (const auto code = ERR_get_error(); code != 0) {
    std::array<char, 256> text{};
    ERR_error_string_n(code, text.data(), text.size());
    message += std::string(": ") + text.data();
  }
  ERR_clear_error();
  return fail(std::move(message));
}

std::string session_failure(const ssl_st& session) {
  const auto code = ERR_get_error();
  ERR_clear_error();
  if (code == 0) return {};
  const std::string prefix(kTlsErrorPrefix);
  const auto verified = SSL_get_verify_result(&session);
  if (verified != X509_V_OK && SSL_get_verify_mode(&session) != SSL_VERIFY_NONE) {
    return prefix + "the peer's certificate is refused: " + X509_verify_cert_error_string(verified);
  }
  const char* const text = ERR_reason_error_string(code);
  const std::string reason = text != nullptr ? text : "code " + std::to_string(code);
  const int kind = ERR_GET_LIB(code) == ERR_LIB_SSL ? ERR_GET_REASON(code) : 0;
  if (kind == SSL_R_WRONG_VERSION_NUMBER) return prefix + "the peer does not use TLS: " + reason;
  if (kind >= SSL_AD_REASON_OFFSET) return prefix + "the peer refuses the connection: " + reason;
  return prefix + reason;
}

Status check_expiry(const TlsSettings& settings) {
  for (const std::string* const path : {&settings.cert_file, &settings.client_cert_file}) {
    const auto expiry_s = certificate_expiry_s(*path);
    if (!expiry_s || std::cmp_greater(*expiry_s, std::time(nullptr))) continue;
    return fail("the certificate in '" + *path + "' expired at " + format_utc_time(*expiry_s));
  }
  return {};
}

// ---- files that change

namespace {

// Returns a fingerprint (inode, size, modification time) that changes when any of the files is
// replaced or modified.
std::string fingerprint_files(const TlsSettings& settings) {
  std::string fingerprint;
  for (const std::string* path :
       {&settings.cert_file, &settings.key_file, &settings.client_cert_file,
        &settings.client_key_file, &settings.ca_file, &settings.ca_dir, &settings.dh_params_file}) {
    struct stat file{};
    if (path->empty() || ::stat(path->c_str(), &file) != 0) file = {};
    for (const auto part :
         {static_cast<int64_t>(file.st_ino), static_cast<int64_t>(file.st_size),
          static_cast<int64_t>(file.st_mtim.tv_sec), static_cast<int64_t>(file.st_mtim.tv_nsec)}) {
      fingerprint += std::to_string(part) + ' ';
    }
  }
  return fingerprint;
}

}  // namespace

Result<TlsFiles> TlsFiles::open(TlsSettings settings) {
  // Take the fingerprint first, so that a concurrent change causes a reload.
  std::string fingerprint = fingerprint_files(settings);
  auto context = make_tls_context(settings);
  if (!context) return std::unexpected(context.error());
  return TlsFiles(std::move(settings), std::move(fingerprint), std::move(*context));
}

const TlsContext& TlsFiles::context(const std::function<void(const Error&)>& on_error) {
  std::string now = fingerprint_files(settings_);
  if (now == fingerprint_) return context_;
  fingerprint_ = std::move(now);
  if (const Status valid = check_expiry(settings_); !valid) {
    on_error(valid.error());
  } else if (auto fresh = make_tls_context(settings_)) {
    context_ = std::move(*fresh);
  } else {
    on_error(fresh.error());
  }
  return context_;
}

void FreeTlsSession::operator()(ssl_st* session) const { SSL_free(session); }

TlsSession make_tls_session(const TlsContext& context, TlsSide side) {
  const bool accepts = side == TlsSide::accepts;
  TlsSession session(SSL_new((accepts ? context->accepts : context->connects).get()));
  if (accepts) {
    SSL_set_accept_state(session.get());
  } else {
    SSL_set_connect_state(session.get());
  }
  return session;
}

void set_server_name(ssl_st& session, const std::string& host) {
  if (!is_ip_address(host)) SSL_set_tlsext_host_name(&session, host.c_str());
}

bool has_certificate_for(const ssl_st& session, const std::string& host) {
  X509* const certificate = SSL_get0_peer_certificate(&session);
  if (certificate == nullptr) return false;
  if (is_ip_address(host)) return X509_check_ip_asc(certificate, host.c_str(), 0) == 1;
  return X509_check_host(certificate, host.data(), host.size(), 0, nullptr) == 1;
}

}  // namespace quorate::runtime
