// TLS around a Stream, so that what uses the stream knows nothing of it.
//
//   make_tls_context()  certificate, key and rules, from TlsSettings; TlsFiles keeps them new
//   make_tls_session()  the keys of one connection
//   UvLoop::shake_hands()  agrees on them, on a loop that may be kept busy by it
//   make_tls_stream()   the connection from then on, on its own loop
//
// A connection keeps the context that it began with. Thread: contexts any; a session one at a time.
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

// Whether clients must show a certificate that the authorities have signed. The order is that of
// the words in redis.conf.
enum class TlsPeers : uint8_t { no, yes, optional };

struct TlsSettings {
  std::string cert_file, key_file, key_pass, dh_params_file;
  // For outgoing connections. Without a client_cert_file they use the certificate above.
  std::string client_cert_file, client_key_file, client_key_pass;
  std::string ca_file, ca_dir;
  TlsPeers peers = TlsPeers::yes;
  // As a client of others alone: it may do without a certificate, and trusts the system's
  // authorities unless others are named.
  bool is_client = false;
  std::string protocols;              // as "TLSv1.2 TLSv1.3"; empty: both
  std::string ciphers, ciphersuites;  // for TLS 1.2 and 1.3; empty: OpenSSL's
  bool prefers_own_ciphers = false;
  bool caches_sessions = true;
  uint32_t cached_sessions_max = 20 * 1024;  // 0: unlimited
  uint32_t session_timeout_s = 300;

  bool operator==(const TlsSettings&) const = default;
};

struct TlsContextsBySide;
using TlsContext = std::shared_ptr<const TlsContextsBySide>;
// Errors name the file or value at fault.
Result<TlsContext> make_tls_context(const TlsSettings& settings);

struct TlsSessionEnd {
  void operator()(ssl_st* session) const;
};
using TlsSession = std::unique_ptr<ssl_st, TlsSessionEnd>;
// The context of settings whose files may be replaced in place, as certbot does. Thread: one.
class TlsFiles {
 public:
  static Result<TlsFiles> open(TlsSettings settings);

  // Reads the files again if they have changed. Should they be of no use, the context stays and
  // `why_not` is told the reason, once.
  const TlsContext& context(const std::function<void(const Error&)>& why_not);

 private:
  TlsFiles(TlsSettings settings, std::string seen, TlsContext context)
      : settings_(std::move(settings)), seen_(std::move(seen)), context_(std::move(context)) {}

  TlsSettings settings_;
  std::string seen_;  // of the files, when they were read last
  TlsContext context_;
};

// Of the certificate's subject. Empty if there is none, or one with a zero in it, which could pass
// for what stands before that.
std::string common_name(const x509_st* certificate);

// The first byte of a TLS handshake. No other protocol here begins with it.
inline constexpr char kTlsBegin = 22;

enum class TlsSide : uint8_t { accepts, connects };
TlsSession make_tls_session(const TlsContext& context, TlsSide side = TlsSide::accepts);
// Tells the server which name it is reached by (SNI). An IP address is not sent.
void set_server_name(ssl_st& session, const std::string& host);
// Whether the peer's certificate is for this host name or IP address. REQUIRES: the handshake has
// succeeded.
bool has_certificate_for(const ssl_st& session, const std::string& host);

// Begins the message of an error that needs an operator, such as a certificate that is not
// trusted. A connection that merely broke has another message.
inline constexpr std::string_view kTlsErrorPrefix = "TLS error: ";

// Why a stream has ended, with the cause if TLS knows one. Any stream may be given.
std::string close_reason(const Stream& stream);

// Shakes hands itself if that was not done. REQUIRES: the loop is that of `inner`, and outlives
// both.
std::unique_ptr<Stream> make_tls_stream(std::unique_ptr<Stream> inner, TlsSession session,
                                        Loop& loop);

// The same for the side that connects, and shakes hands before anything else: `shaken` is called
// once, on a later turn, before start() is. If that has failed the stream has ended.
using TlsShaken = std::move_only_function<void(Status)>;
std::unique_ptr<Stream> shake_hands(std::unique_ptr<Stream> inner, TlsSession session, Loop& loop,
                                    TlsShaken shaken);

}  // namespace quorate::runtime
