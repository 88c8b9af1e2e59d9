// TLS between two streams of a loop, over a pair of sockets whose buffers are small.
#include <array>
#include <cstdlib>
#include <filesystem>
#include <functional>
#include <gtest/gtest.h>
#include <openssl/x509.h>
#include <string>
#include <sys/socket.h>
#include <unistd.h>

#include "quorate/runtime/tls.h"
#include "quorate/runtime/uv_loop.h"

namespace quorate::runtime {
namespace {

class TlsStreamTest : public testing::Test {
 protected:
  static void SetUpTestSuite() {
    std::string name = (std::filesystem::temp_directory_path() / "quorate-tls-XXXXXX").string();
    ASSERT_NE(::mkdtemp(name.data()), nullptr);
    folder() = name;
    const std::string make =
        "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2 -subj "
        "/CN=test -keyout " +
        folder() + "/key -out " + folder() + "/certificate 2>/dev/null";
    ASSERT_EQ(std::system(make.c_str()), 0);  // NOLINT(bugprone-command-processor)
  }
  static void TearDownTestSuite() { std::filesystem::remove_all(folder()); }
  static TlsSettings settings() {
    TlsSettings settings;
    settings.cert_file = settings.ca_file = folder() + "/certificate";
    settings.key_file = folder() + "/key";
    return settings;
  }

  static std::string& folder() {
    static std::string path;
    return path;
  }
};

// Says all it has to say as the sockets take it, and hears what the other says.
class Talker : public StreamHandler {
 public:
  Talker(std::unique_ptr<Stream> stream, std::string says, std::function<void()> on_news)
      : stream_(std::move(stream)), says_(std::move(says)), on_news_(std::move(on_news)) {
    left_ = says_;
    stream_->start(*this);
  }

  void talk() {
    left_.remove_prefix(stream_->try_write(left_));
    if (!left_.empty()) stream_->write(left_);
  }
  void close() { stream_->close(); }
  // Hears nothing for a while after each piece.
  void pause_often(Loop& loop) { loop_ = &loop; }

  const std::string& heard() const { return heard_; }
  bool has_said_all() const { return left_.empty(); }
  bool is_closed() const { return closed_; }

  std::span<char> read_buffer() override { return buffer_; }
  void on_read(size_t size) override {
    heard_.append(buffer_.data(), size);
    if (loop_ != nullptr) {
      stream_->pause_reading();
      again_ = loop_->start_timer(0, 0, [this] { stream_->resume_reading(); });
    }
    on_news_();
  }
  void on_drained() override {
    left_ = {};
    on_news_();
  }
  void on_closed() override {
    closed_ = true;
    on_news_();
  }

 private:
  std::unique_ptr<Stream> stream_;
  const std::string says_;
  std::string_view left_;
  std::function<void()> on_news_;
  std::string heard_;
  std::array<char, 5000> buffer_{};
  bool closed_ = false;
  Loop* loop_ = nullptr;
  std::unique_ptr<Timer> again_;
};

std::string text_of(size_t size) {
  std::string text(size, '\0');
  for (size_t i = 0; i < size; ++i) text[i] = static_cast<char>(i * 31 + i / 251);
  return text;
}

TEST_F(TlsStreamTest, BringsAllThatBothSay) {
  auto files = TlsFiles::open(settings());
  ASSERT_TRUE(files) << files.error().message;
  const TlsContext context = files->context([](const Error& error) { FAIL() << error.message; });
  for (const bool pauses : {false, true}) {
    const auto loop = UvLoop::make();
    std::array<int, 2> ends{};
    ASSERT_EQ(::socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, ends.data()), 0);
    const auto stream = [&](int end, TlsSide side) {
      return make_tls_stream(*loop->adopt_socket(end, 0), make_tls_session(context, side), *loop);
    };
    const std::string question = text_of(3'000'000), answer = text_of(2'000'000);
    std::unique_ptr<Talker> client, server;
    const auto look = [&] {
      if (client->heard().size() == answer.size() && server->heard().size() == question.size()) {
        client->close();
      }
      if (client->is_closed() && server->is_closed()) loop->stop();
    };
    client = std::make_unique<Talker>(stream(ends[0], TlsSide::connects), question, look);
    server = std::make_unique<Talker>(stream(ends[1], TlsSide::accepts), answer, look);
    if (pauses) server->pause_often(*loop);
    loop->post([&] { client->talk(); });
    // The one that accepts may speak when it has heard something.
    const auto begin = loop->start_timer(20'000, 0, [&] { server->talk(); });
    const auto end = loop->start_timer(20'000'000, 0, [&] { loop->stop(); });
    loop->run();
    EXPECT_TRUE(client->heard() == answer);
    EXPECT_TRUE(server->heard() == question);
    EXPECT_TRUE(client->is_closed() && server->is_closed());
  }
}

TEST(TlsNames, OneWithAZeroIsNone) {
  const auto name_in = [](std::string_view name) {
    const std::unique_ptr<X509, decltype(&X509_free)> certificate(X509_new(), &X509_free);
    const auto* const bytes = reinterpret_cast<const unsigned char*>(name.data());
    X509_NAME_add_entry_by_NID(X509_get_subject_name(certificate.get()), NID_commonName,
                               MBSTRING_UTF8, bytes, static_cast<int>(name.size()), -1, 0);
    return common_name(certificate.get());
  };
  EXPECT_EQ(name_in("j\xc3\xb8rgen"), "j\xc3\xb8rgen");
  EXPECT_EQ(name_in({"admin\0.example", 14}), "");
  EXPECT_EQ(common_name(nullptr), "");
}

TEST_F(TlsStreamTest, SaysWhatIsWrongWithItsSettings) {
  const auto reason = [](const std::function<void(TlsSettings&)>& change) {
    TlsSettings changed = settings();
    change(changed);
    const auto made = TlsFiles::open(changed);
    return made ? std::string() : made.error().message;
  };
  EXPECT_EQ(reason([](auto&) {}), "");
  EXPECT_EQ(reason([](auto& of) { of.cert_file = ""; }), "No tls-cert-file configured!");
  EXPECT_EQ(reason([](auto& of) { of.key_file = ""; }), "No tls-key-file configured!");
  EXPECT_TRUE(reason([](auto& of) {
                of.key_file = of.cert_file;
              }).starts_with("Failed to load private key: "));
  EXPECT_EQ(reason([](auto& of) { of.client_cert_file = of.cert_file; }),
            "No tls-client-key-file configured!");
  EXPECT_TRUE(reason([](auto& of) {
                of.client_cert_file = of.client_key_file = "/nowhere";
              }).starts_with("Failed to load certificate: /nowhere"));
  EXPECT_TRUE(reason([](auto& of) { of.ca_file = ""; }).starts_with("Either tls-ca-cert-file or"));
  EXPECT_TRUE(reason([](auto& of) { of.protocols = "TLSv1.4"; }).starts_with("Invalid tls-protoc"));
  EXPECT_TRUE(reason([](auto& of) { of.ciphers = "none"; }).starts_with("Failed to configure ci"));
}

}  // namespace
}  // namespace quorate::runtime
