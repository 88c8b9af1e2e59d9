// This file wraps a Stream in TLS, transparently to the stream's user.
//
//   TlsFiles               loads the certificate, key and options, and reloads renewed files
//   make_tls_session()     creates the TLS state of one connection
//   UvLoop::tls_handshake()  runs the handshake, on a loop that can afford the CPU time
//   make_tls_stream()      wraps the connection afterwards, on the loop that owns it
//
// A connection keeps the context that it started with. Thread: any for contexts; one at a time for
// a session.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "quorate/runtime/error.h"
#include "quorate/runtime/loop.h"
#include "quorate/runtime/stream.h"

struct ssl_st;  // OpenSSL's
struct x509_st;

namespace quorate::runtime {

// Whether clients must present a certificate signed by a trusted CA. The order matches the values
// of tls-auth-clients in redis.conf.
enum class TlsPeers : uint8_t { no, yes, optional };

struct TlsSettings {
  std::string cert_file, key_file, key_pass, dh_params_file;
  // For outgoing connections. Without a client_cert_file they use the certificate above.
  std::string client_cert_file, client_key_file, client_key_pass;
  std::string ca_file, ca_dir;
  TlsPeers peers = TlsPeers::yes;
  // The context is only for outgoing connections. It needs no certificate, and trusts the system's
  // CAs unless others are configured.
  bool is_client = false;
  std::string protocols;              // as "TLSv1.2 TLSv1.3"; empty: both
  std::string ciphers, ciphersuites;  // for TLS 1.2 and 1.3; empty: OpenSSL's defaults
  bool prefers_own_ciphers = false;
  bool caches_sessions = true;
  uint32_t cached_sessions_max = 20 * 1024;  // 0: unlimited
  uint32_t session_timeout_s = 300;

  bool operator==(const TlsSettings&) const = default;
};

struct TlsContextsBySide;
using TlsContext = std::shared_ptr<const TlsContextsBySide>;

// Returns an error if one of the certificates that the settings name has expired.
Status check_expiry(const TlsSettings& settings);

struct FreeTlsSession {
  void operator()(ssl_st* session) const;
};
using TlsSession = std::unique_ptr<ssl_st, FreeTlsSession>;
// Keeps a TlsContext up to date when its files are replaced in place, as certbot does. Thread: one
// at a time.
class TlsFiles {
 public:
  // Errors name the file or value at fault.
  static Result<TlsFiles> open(TlsSettings settings);

  // Returns the context, after reloading the files if they have changed. If they are invalid or
  // have expired, the old context is kept and `on_error` is called once with the reason.
  const TlsContext& context(const std::function<void(const Error&)>& on_error);

 private:
  TlsFiles(TlsSettings settings, std::string fingerprint, TlsContext context)
      : settings_(std::move(settings)),
        fingerprint_(std::move(fingerprint)),
        context_(std::move(context)) {}

  TlsSettings settings_;
  std::string fingerprint_;  // the files' fingerprint at the last load
  TlsContext context_;
};

// Returns the common name of the certificate's subject. Returns an empty string if there is none,
// or if it contains a NUL byte, which could be used to impersonate the name before the NUL.
std::string common_name(const x509_st* certificate);

// The first byte of a TLS handshake. No other protocol here begins with it.
inline constexpr char kTlsBegin = 22;

enum class TlsSide : uint8_t { accepts, connects };
TlsSession make_tls_session(const TlsContext& context, TlsSide side = TlsSide::accepts);
// Sets the host name that is sent to the server (SNI). An IP address is not sent.
void set_server_name(ssl_st& session, const std::string& host);
// Whether the peer's certificate is for this host name or IP address. REQUIRES: the handshake has
// succeeded.
bool has_certificate_for(const ssl_st& session, const std::string& host);

// The prefix of errors that need an operator's attention, such as an untrusted certificate.
// Ordinary connection failures do not have it.
inline constexpr std::string_view kTlsErrorPrefix = "TLS error: ";

// Describes why a stream has ended, with the TLS cause if there is one. Accepts any stream.
std::string close_reason(const Stream& stream);

// The stream performs the handshake itself if it has not been done. REQUIRES: `loop` is the loop of
// `inner`, and outlives both streams.
std::unique_ptr<Stream> make_tls_stream(std::unique_ptr<Stream> inner, TlsSession session,
                                        Loop& loop);

// Like make_tls_stream(), but for the connecting side, and starts the handshake immediately.
// `on_handshake` is called once, on a later turn; call start() only after that. If the handshake
// fails, the stream is closed.
using TlsHandshakeHandler = std::move_only_function<void(Status)>;
std::unique_ptr<Stream> tls_handshake(std::unique_ptr<Stream> inner, TlsSession session, Loop& loop,
                                      TlsHandshakeHandler on_handshake);

}  // namespace quorate::runtime
