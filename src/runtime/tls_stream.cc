// TLS over another stream. OpenSSL reads and writes through a BIO of its own, which takes what has
// arrived and gives what is to leave, so that an idle connection keeps no buffers.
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

constexpr size_t kArrivedMax = 64u << 10;  // in a turn, as everywhere
constexpr size_t kSealedMax = 64u << 10;   // at once

class TlsStream final : public Stream, private StreamHandler {
 public:
  TlsStream(std::unique_ptr<Stream> inner, TlsSession session, Loop& loop)
      : inner_(std::move(inner)), session_(std::move(session)), loop_(loop) {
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

  // Shakes hands before there is a handler, which start() gives it then.
  void shake(TlsShaken shaken) {
    shaken_ = std::move(shaken);
    started_ = reading_ = true;
    inner_->start(*this);
    open({});
  }

  void pause_reading() override {
    reading_ = false;
    inner_->pause_reading();
  }

  void resume_reading() override {
    if (std::exchange(reading_, true) || closing_) return;
    if (kept_.empty() && SSL_has_pending(session_.get()) == 0) return inner_->resume_reading();
    again_ = loop_.start_timer(0, 0, [this] {
      const auto timer = std::move(again_);
      if (!reading_ || closing_) return;
      const std::string kept = std::exchange(kept_, {});
      open(kept);
      if (reading_ && !closing_) inner_->resume_reading();
    });
  }

  // What was sealed, but not sent, is not said to be taken: the same bytes are given once more.
  size_t try_write(std::string_view bytes) override {
    if (closing_ || writing_) return 0;
    size_t taken = std::exchange(sealed_, 0);
    while (taken < bytes.size() && !writing_ && !closing_) {
      const size_t sealed = seal(bytes.substr(taken, kSealedMax));
      send_sealed();
      if (sealed == 0) break;  // hands are not shaken yet
      writing_ ? sealed_ = sealed : taken += sealed;
    }
    return taken;
  }

  void write(std::string_view bytes) override {
    rest_ = bytes;
    waits_ = true;
    if (writing_ || !write_rest()) return;
    drained_ = loop_.start_timer(0, 0, [this] {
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

  // Empty if TLS has nothing to add to the fact that the stream has ended.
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
  // ---- of the stream below
  std::span<char> read_buffer() override {
    thread_local std::array<char, kArrivedMax> arrived;
    return arrived_ = arrived;
  }
  void on_read(size_t size) override { open({arrived_.data(), size}); }
  bool on_end() override { return handler_ != nullptr && handler_->on_end(); }
  void on_drained() override {
    unsent_ = std::exchange(late_, {});
    writing_ = !unsent_.empty();
    if (writing_) return inner_->write(unsent_);
    if (waits_ && write_rest()) handler_->on_drained();
  }
  void on_closed() override {
    closing_ = true;
    if (shaken_) {
      again_.reset();
      return std::exchange(shaken_, nullptr)(fail(failure()));
    }
    if (handler_ != nullptr) handler_->on_closed();
  }

  // ---- in
  // Gives the handler what the bytes say, for as long as it reads.
  void open(std::string_view bytes) {
    in_ = bytes;
    ERR_clear_error();
    if (shaken_ && !closing_) go_on_shaking();
    while (reading_ && !closing_ && !shaken_) {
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
      send_sealed();  // a step of the handshake, or why it ends
      if (why == SSL_ERROR_WANT_READ) break;
      if (why == SSL_ERROR_ZERO_RETURN && handler_->on_end()) return pause_reading();
      return close();
    }
    kept_.append(in_);
    in_ = {};
    // What was to be written before hands were shaken.
    if (waits_ && !writing_ && !closing_ && write_rest()) handler_->on_drained();
  }

  void go_on_shaking() {
    const int done = SSL_do_handshake(session_.get());
    const int why = SSL_get_error(session_.get(), done);
    if (why == SSL_ERROR_SSL) failure_ = session_failure(*session_);
    send_sealed();
    if (done != 1 && why != SSL_ERROR_WANT_READ) return close();
    if (done != 1) return;
    pause_reading();
    // Not now: whoever is told may destroy this.
    again_ = loop_.start_timer(0, 0, [this] {
      const auto timer = std::move(again_);
      std::exchange(shaken_, nullptr)(Status());
    });
  }

  // ---- out
  // Leaves in out() what the bytes become; returns how many they are.
  size_t seal(std::string_view bytes) {
    ERR_clear_error();
    size_t sealed = 0;
    while (sealed < bytes.size()) {
      const int size =
          SSL_write(session_.get(), bytes.data() + sealed, static_cast<int>(bytes.size() - sealed));
      if (size <= 0) break;
      sealed += static_cast<size_t>(size);
    }
    return sealed;
  }
  void send_sealed() {
    std::string& sealed = out();
    if (writing_) {
      late_ += sealed;
    } else if (!sealed.empty()) {
      const size_t sent = inner_->try_write(sealed);
      if (sent < sealed.size() && !closing_) {
        unsent_.assign(sealed, sent);
        writing_ = true;
        inner_->write(unsent_);
      }
    }
    sealed.clear();
  }
  // Whether that was all.
  bool write_rest() {
    rest_.remove_prefix(try_write(rest_));
    if (!rest_.empty() || closing_) return false;
    waits_ = false;
    return true;
  }

  // What is to leave: no longer than a call of this, so that one of each thread is enough.
  static std::string& out() {
    thread_local std::string sealed;
    return sealed;
  }

  // ---- what OpenSSL calls
  static const BIO_METHOD* method() {
    static BIO_METHOD* const made = [] {
      BIO_METHOD* const of = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "stream");
      BIO_meth_set_read(of, [](BIO* bio, char* to, int size) {
        return static_cast<TlsStream*>(BIO_get_data(bio))->give(bio, to, static_cast<size_t>(size));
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
  int give(BIO* bio, char* to, size_t size) {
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
  Loop& loop_;
  StreamHandler* handler_ = nullptr;
  std::span<char> arrived_;
  std::string_view in_;    // of what has arrived, while it is opened
  std::string kept_;       // of it, since the handler reads no more
  std::string_view rest_;  // of what write() was given
  std::string unsent_;     // sealed, on its way
  std::string late_;       // … and what OpenSSL had to say meanwhile
  size_t sealed_ = 0;      // how many bytes it was, which were not said to be taken
  bool started_ = false, reading_ = false, closing_ = false;
  TlsShaken shaken_;       // until hands are shaken, if shake() has begun that
  bool writing_ = false;   // unsent_
  bool waits_ = false;     // on_drained() is due
  bool received_ = false;  // The handler has been given data.
  std::string failure_;
  std::unique_ptr<Timer> again_, drained_;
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

std::unique_ptr<Stream> shake_hands(std::unique_ptr<Stream> inner, TlsSession session, Loop& loop,
                                    TlsShaken shaken) {
  auto stream = std::make_unique<TlsStream>(std::move(inner), std::move(session), loop);
  stream->shake(std::move(shaken));
  return stream;
}

}  // namespace quorate::runtime
