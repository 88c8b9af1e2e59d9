#include "simulator/tls_acceptor.h"

#include <algorithm>
#include <array>
#include <cstdlib>
#include <filesystem>
#include <gtest/gtest.h>
#include <string>
#include <unistd.h>
#include <utility>

#include "quorate/runtime/tls.h"
#include "quorate/runtime/tls_connector.h"

namespace quorate::sim {
namespace {

using runtime::Stream;
using runtime::StreamHandler;

// One certificate for all nodes, which is its own authority. Signatures by RSA are equally long.
runtime::TlsContext make_context() {
  std::string folder = (std::filesystem::temp_directory_path() / "quorate-sim-XXXXXX").string();
  EXPECT_NE(::mkdtemp(folder.data()), nullptr);
  runtime::TlsSettings settings;
  settings.cert_file = settings.ca_file = folder + "/certificate";
  settings.key_file = folder + "/key";
  const std::string make =
      "openssl req -x509 -newkey rsa:2048 -nodes -days 2 -subj /CN=node -keyout " +
      settings.key_file + " -out " + settings.cert_file + " 2>/dev/null";
  EXPECT_EQ(std::system(make.c_str()), 0);  // NOLINT(bugprone-command-processor)
  auto files = runtime::TlsFiles::open(settings);
  EXPECT_TRUE(files) << files.error().message;
  runtime::TlsContext context =
      files->context([](const runtime::Error& error) { ADD_FAILURE() << error.message; });
  std::filesystem::remove_all(folder);
  return context;
}

const runtime::TlsContext& node_context() {
  static const runtime::TlsContext context = make_context();
  return context;
}

// Gives its handler first what was read before it came.
class ReadStream final : public Stream {
 public:
  ReadStream(std::unique_ptr<Stream> inner, std::string read, runtime::Loop& loop)
      : inner_(std::move(inner)), read_(std::move(read)), loop_(loop) {}

  void start(StreamHandler& handler) override {
    soon_ = loop_.start_timer(0, 0, [this, &handler] {
      const auto timer = std::move(soon_);
      const std::span<char> buffer = handler.read_buffer();
      ASSERT_GE(buffer.size(), read_.size());
      std::ranges::copy(read_, buffer.begin());
      inner_->start(handler);
      handler.on_read(read_.size());
    });
  }
  void pause_reading() override { inner_->pause_reading(); }
  void resume_reading() override { inner_->resume_reading(); }
  size_t try_write(std::string_view bytes) override { return inner_->try_write(bytes); }
  void write(std::string_view bytes) override { inner_->write(bytes); }
  void close() override { inner_->close(); }
  std::string peer_address() const override { return inner_->peer_address(); }
  std::string local_address() const override { return inner_->local_address(); }

 private:
  std::unique_ptr<Stream> inner_;
  const std::string read_;
  runtime::Loop& loop_;
  std::unique_ptr<runtime::Timer> soon_;
};

}  // namespace

std::unique_ptr<runtime::Connector> connector_over_tls(runtime::Connector& plain,
                                                       runtime::Loop& loop) {
  return std::make_unique<runtime::TlsConnector>(plain, loop, [] { return node_context(); }, false);
}

class TlsAcceptor::Guest final : public StreamHandler {
 public:
  Guest(TlsAcceptor& door, std::unique_ptr<Stream> stream)
      : acceptor_(door), stream_(std::move(stream)) {
    stream_->start(*this);
  }

  std::span<char> read_buffer() override { return buffer_; }
  void on_read(size_t size) override {
    read_.append(buffer_.data(), size);
    const cluster::LaneRequest request = cluster::peek_lane(read_);
    if (request.state == cluster::LaneRequest::State::incomplete) return;
    lane_ = request.lane;
    stream_->pause_reading();
    soon_ = acceptor_.loop_.start_timer(0, 0, [this] {
      const auto timer = std::move(soon_);
      acceptor_.let_in(*this);
    });
  }
  void on_drained() override {}
  void on_closed() override {
    soon_ = acceptor_.loop_.start_timer(0, 0, [this] {
      const auto timer = std::move(soon_);
      std::erase_if(acceptor_.guests_, [this](const auto& guest) { return guest.get() == this; });
    });
  }

  std::unique_ptr<Stream> take() {
    return std::make_unique<ReadStream>(std::move(stream_), std::move(read_), acceptor_.loop_);
  }
  cluster::PeerLane lane() const { return lane_; }

 private:
  TlsAcceptor& acceptor_;
  std::unique_ptr<Stream> stream_;
  std::array<char, 4096> buffer_{};
  std::string read_;
  cluster::PeerLane lane_ = cluster::PeerLane::data;
  std::unique_ptr<runtime::Timer> soon_;
};

TlsAcceptor::TlsAcceptor(runtime::Loop& loop, Accept on_accept)
    : loop_(loop), on_accept_(std::move(on_accept)) {}
TlsAcceptor::~TlsAcceptor() = default;

void TlsAcceptor::take(std::unique_ptr<Stream> stream) {
  auto session = runtime::make_tls_session(node_context(), runtime::TlsSide::accepts);
  auto over_tls = runtime::make_tls_stream(std::move(stream), std::move(session), loop_);
  guests_.push_back(std::make_unique<Guest>(*this, std::move(over_tls)));
}

void TlsAcceptor::let_in(Guest& guest) {
  const auto at = std::ranges::find(guests_, &guest, [](const auto& of) { return of.get(); });
  const std::unique_ptr<Guest> leaving = std::move(*at);
  guests_.erase(at);
  on_accept_(leaving->lane(), leaving->take());
}

}  // namespace quorate::sim
