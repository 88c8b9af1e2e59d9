// This file implements TLS on top of another stream. OpenSSL reads and writes through a custom BIO
// that uses per-thread buffers, so an idle connection needs no buffers of its own.
#include <algorithm>
#include <array>
#include <climits>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509.h>
#include <span>
#include <string>
#include <string_view>
#include <utility>

#include "quorate/runtime/tls.h"

#include "runtime/tls_errors.h"

namespace quorate::runtime {
namespace {

constexpr size_t kReadBytesMax = 64u << 10;     // per turn, as for plain connections
constexpr size_t kEncryptBytesMax = 64u << 10;  // per call of encrypt()

class TlsStream final : public Stream, private StreamHandler {
 public:
  TlsStream(std::unique_ptr<Stream> inner, TlsSession session, Loop& loop)
      : inner_(std::move(inner)), session_(std::move(session)), loop_(&loop) {
    BIO* const bio = BIO_new(method());
    BIO_set_data(bio, this);
    BIO_set_init(bio, 1);
    SSL_set_bio(session_.get(), bio, bio);
  }

  void start(StreamHandler& handler) override {
    handler_ = &handler;
    if (std::exchange(started_, true)) return resume_reading();
    reading_ = SSL_has_pending(session_.get()) == 0;
    inner_->start(*this);
    if (reading_) return;
    inner_->pause_reading();
    resume_reading();
  }

  // Starts the handshake before there is a handler. start() sets the handler afterwards.
  void start_handshake(TlsHandshakeHandler on_handshake) {
    on_handshake_ = std::move(on_handshake);
    started_ = reading_ = true;
    inner_->start(*this);
    decrypt({});
  }

  void pause_reading() override {
    reading_ = false;
    inner_->pause_reading();
  }

  void resume_reading() override {
    if (std::exchange(reading_, true) || closing_) return;
    if (buffered_input_.empty() && SSL_has_pending(session_.get()) == 0)
      return inner_->resume_reading();
    deferred_ = loop_->start_timer(0, 0, [this] {
      const auto timer = std::move(deferred_);
      if (!reading_ || closing_) return;
      const std::string buffered = std::exchange(buffered_input_, {});
      decrypt(buffered);
      if (reading_ && !closing_) inner_->resume_reading();
    });
  }

  // Bytes that were encrypted but not yet sent are not reported as written. The caller passes the
  // same bytes again, and they are then skipped.
  size_t try_write(std::string_view bytes) override {
    if (closing_ || writing_) return 0;
    size_t written = std::exchange(unreported_bytes_, 0);
    while (written < bytes.size() && !writing_ && !closing_) {
      const size_t encrypted = encrypt(bytes.substr(written, kEncryptBytesMax));
      send_encrypted();
      if (encrypted == 0) break;  // the handshake is not complete
      if (writing_) {
        unreported_bytes_ = encrypted;
      } else {
        written += encrypted;
      }
    }
    return written;
  }

  void write(std::string_view bytes) override {
    rest_ = bytes;
    drain_pending_ = true;
    if (writing_ || !write_rest()) return;
    drained_ = loop_->start_timer(0, 0, [this] {
      const auto timer = std::move(drained_);
      if (!closing_) handler_->on_drained();
    });
  }

  void close() override {
    if (std::exchange(closing_, true)) return;
    if (!writing_ && SSL_is_init_finished(session_.get()) == 1) {
      SSL_shutdown(session_.get());
      inner_->try_write(out());
    }
    out().clear();
    inner_->close();
  }

  std::string peer_address() const override { return inner_->peer_address(); }
  std::string local_address() const override { return inner_->local_address(); }
  bool is_encrypted() const override { return true; }
  std::string peer_name() const override {
    return common_name(SSL_get0_peer_certificate(session_.get()));
  }

  bool detach() override {
    const bool is_at_rest =
        reading_ && !closing_ && !writing_ && !drain_pending_ && !deferred_ && !drained_;
    if (!is_at_rest || !inner_->detach()) return false;
    reading_ = false;
    return true;
  }
  void attach(Loop& loop) override {
    loop_ = &loop;
    inner_->attach(loop);
  }

  // Returns the TLS-specific reason why the stream ended, or an empty string if there is none.
  std::string failure() const {
    if (!failure_.empty() || received_) return failure_;
    if (SSL_is_init_finished(session_.get()) != 1) {
      return "the peer closed the connection during the TLS handshake; the port may not use TLS";
    }
    // With TLS 1.3 a server checks the client's certificate after the client has finished, and its
    // alert may be lost in the reset of the connection.
    return "the peer closed the connection after the TLS handshake; it may need a client "
           "certificate that it trusts";
  }

 private:
  // ---- the handler of the inner stream
  std::span<char> read_buffer() override {
    thread_local std::array<char, kReadBytesMax> arrived;
    return arrived_ = arrived;
  }
  void on_read(size_t size) override { decrypt({arrived_.data(), size}); }
  bool on_end() override { return handler_ != nullptr && handler_->on_end(); }
  void on_drained() override {
    unsent_ = std::exchange(queued_output_, {});
    writing_ = !unsent_.empty();
    if (writing_) return inner_->write(unsent_);
    if (drain_pending_ && write_rest()) handler_->on_drained();
  }
  void on_closed() override {
    closing_ = true;
    if (on_handshake_) {
      deferred_.reset();
      const ErrorCode code = failure_.empty() ? ErrorCode::other : ErrorCode::tls_failed;
      return std::exchange(on_handshake_, nullptr)(fail(code, failure()));
    }
    if (handler_ != nullptr) handler_->on_closed();
  }

  // ---- reading

  // Decrypts the bytes and passes them to the handler until it pauses reading.
  void decrypt(std::string_view bytes) {
    in_ = bytes;
    ERR_clear_error();
    if (on_handshake_ && !closing_) continue_handshake();
    while (reading_ && !closing_ && !on_handshake_) {
      const std::span<char> space = handler_->read_buffer();
      const int size = SSL_read(session_.get(), space.data(),
                                static_cast<int>(std::min<size_t>(space.size(), INT_MAX)));
      if (size > 0) {
        received_ = true;
        handler_->on_read(static_cast<size_t>(size));
        continue;
      }
      const int why = SSL_get_error(session_.get(), size);
      if (why == SSL_ERROR_SSL) failure_ = session_failure(*session_);
      send_encrypted();  // a handshake message or an alert
      if (why == SSL_ERROR_WANT_READ) break;
      if (why == SSL_ERROR_ZERO_RETURN && handler_->on_end()) return pause_reading();
      return close();
    }
    buffered_input_.append(in_);
    in_ = {};
    // Send the data that was written before the handshake completed.
    if (drain_pending_ && !writing_ && !closing_ && write_rest()) handler_->on_drained();
  }

  void continue_handshake() {
    const int done = SSL_do_handshake(session_.get());
    const int why = SSL_get_error(session_.get(), done);
    if (why == SSL_ERROR_SSL) failure_ = session_failure(*session_);
    send_encrypted();
    if (done != 1 && why != SSL_ERROR_WANT_READ) return close();
    if (done != 1) return;
    pause_reading();
    // Defer the callback, because it may destroy this stream.
    deferred_ = loop_->start_timer(0, 0, [this] {
      const auto timer = std::move(deferred_);
      std::exchange(on_handshake_, nullptr)(Status());
    });
  }

  // ---- writing

  // Appends the ciphertext to out(), and returns the number of plaintext bytes consumed.
  size_t encrypt(std::string_view bytes) {
    ERR_clear_error();
    size_t encrypted = 0;
    while (encrypted < bytes.size()) {
      const int size = SSL_write(session_.get(), bytes.data() + encrypted,
                                 static_cast<int>(bytes.size() - encrypted));
      if (size <= 0) break;
      encrypted += static_cast<size_t>(size);
    }
    return encrypted;
  }
  void send_encrypted() {
    std::string& encrypted = out();
    if (writing_) {
      queued_output_ += encrypted;
    } else if (!encrypted.empty()) {
      const size_t sent = inner_->try_write(encrypted);
      if (sent < encrypted.size() && !closing_) {
        unsent_.assign(encrypted, sent);
        writing_ = true;
        inner_->write(unsent_);
      }
    }
    encrypted.clear();
  }
  // Returns whether all of rest_ was written.
  bool write_rest() {
    rest_.remove_prefix(try_write(rest_));
    if (!rest_.empty() || closing_) return false;
    drain_pending_ = false;
    return true;
  }

  // The outgoing ciphertext. It is emptied within each call into the stream, so one buffer per
  // thread is enough.
  static std::string& out() {
    thread_local std::string encrypted;
    return encrypted;
  }

  // ---- the BIO callbacks
  static const BIO_METHOD* method() {
    static BIO_METHOD* const made = [] {
      BIO_METHOD* const of = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "stream");
      BIO_meth_set_read(of, [](BIO* bio, char* to, int size) {
        return static_cast<TlsStream*>(BIO_get_data(bio))
            ->bio_read(bio, to, static_cast<size_t>(size));
      });
      BIO_meth_set_write(of, [](BIO*, const char* bytes, int size) {
        out().append(bytes, static_cast<size_t>(size));
        return size;
      });
      BIO_meth_set_ctrl(
          of, [](BIO*, int what, long, void*) -> long { return what == BIO_CTRL_FLUSH ? 1 : 0; });
      return of;
    }();
    return made;
  }
  int bio_read(BIO* bio, char* to, size_t size) {
    BIO_clear_retry_flags(bio);
    if (in_.empty()) {
      BIO_set_retry_read(bio);
      return -1;
    }
    const size_t given = std::min(size, in_.size());
    in_.copy(to, given);
    in_.remove_prefix(given);
    return static_cast<int>(given);
  }

  const std::unique_ptr<Stream> inner_;
  const TlsSession session_;
  Loop* loop_;
  StreamHandler* handler_ = nullptr;
  std::span<char> arrived_;
  std::string_view in_;          // the ciphertext that decrypt() has yet to consume
  std::string buffered_input_;   // ciphertext that is buffered while reading is paused
  std::string_view rest_;        // the plaintext from write() that is not yet written
  std::string unsent_;           // ciphertext that the inner stream is writing
  std::string queued_output_;    // ciphertext that OpenSSL has produced in the meantime
  size_t unreported_bytes_ = 0;  // plaintext bytes in unsent_ that are not yet reported as written
  bool started_ = false, reading_ = false, closing_ = false;
  TlsHandshakeHandler on_handshake_;  // set from start_handshake() until the handshake ends
  bool writing_ = false;              // the inner stream is writing unsent_
  bool drain_pending_ = false;        // the handler expects on_drained()
  bool received_ = false;             // the handler has received data
  std::string failure_;
  std::unique_ptr<Timer> deferred_, drained_;
};

}  // namespace

std::string common_name(const x509_st* certificate) {
  if (certificate == nullptr) return {};
  const X509_NAME* const subject = X509_get_subject_name(certificate);
  const int at = X509_NAME_get_index_by_NID(subject, NID_commonName, -1);
  if (at < 0) return {};
  unsigned char* text = nullptr;
  const ASN1_STRING* const value = X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, at));
  const int size = ASN1_STRING_to_UTF8(&text, value);
  if (size < 0) return {};
  std::string name(reinterpret_cast<const char*>(text), static_cast<size_t>(size));
  OPENSSL_free(text);
  return name.contains('\0') ? std::string() : name;
}

std::string close_reason(const Stream& stream) {
  const auto* const tls = dynamic_cast<const TlsStream*>(&stream);
  std::string failure = tls != nullptr ? tls->failure() : std::string();
  if (failure.empty()) return "the connection has ended";
  return failure;
}

std::unique_ptr<Stream> make_tls_stream(std::unique_ptr<Stream> inner, TlsSession session,
                                        Loop& loop) {
  return std::make_unique<TlsStream>(std::move(inner), std::move(session), loop);
}

std::unique_ptr<Stream> tls_handshake(std::unique_ptr<Stream> inner, TlsSession session, Loop& loop,
                                      TlsHandshakeHandler on_handshake) {
  auto stream = std::make_unique<TlsStream>(std::move(inner), std::move(session), loop);
  stream->start_handshake(std::move(on_handshake));
  return stream;
}

}  // namespace quorate::runtime
