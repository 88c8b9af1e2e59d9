// The connection to another server: replies, raw bytes, backpressure, timeouts and lifetimes.
#include "quorate/psync/remote/server_connection.h"

#include <functional>
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "redis/memory_stream.h"
#include "simulator/sim_loop.h"

namespace quorate::redis {
namespace {

class ServerConnectionTest : public testing::Test,
                             public ServerConnection::Owner,
                             public runtime::Connector {
 protected:
  std::unique_ptr<runtime::PendingConnection> connect_tcp(
      const std::string& /*host*/, uint16_t /*port*/, uint64_t /*timeout_us*/,
      runtime::ConnectHandler on_done) override {
    on_done_ = std::move(on_done);
    return std::make_unique<runtime::PendingConnection>();
  }
  void on_input() override { reaction_(); }
  void on_lost(const runtime::Error& error) override { losses_.push_back(error); }

  void open(const ServerConnection::Options& options) {
    connection_ = std::make_unique<ServerConnection>(*this, options);
    connection_->open(*loop_, *this, "host", 1, sim::kSecond);
  }
  // The connection has the end of the wire that other tests give to the server.
  void accept() {
    wire_ = std::make_shared<Wire>();
    std::exchange(on_done_, nullptr)(std::make_unique<MemoryStream>(*loop_, wire_));
  }
  void receive(const std::string& bytes) {
    wire_->to_server += bytes;
    wire_->stream->deliver();
  }
  const std::string& sent() const { return wire_->to_client; }
  void settle() { world_.run_for(10 * sim::kMs); }

  sim::SimWorld world_{1};
  std::unique_ptr<sim::SimLoop> loop_ = world_.make_loop(1);
  runtime::ConnectHandler on_done_;
  std::shared_ptr<Wire> wire_;
  std::function<void()> reaction_ = [] {};
  std::vector<runtime::Error> losses_;
  std::unique_ptr<ServerConnection> connection_;
};

TEST_F(ServerConnectionTest, SendsEarlyAndBlockedOutputInOrder) {
  open({});
  connection_->send("one ");
  accept();
  wire_->room_bytes = 2;
  connection_->send("two ");
  connection_->send("three");
  EXPECT_EQ(sent(), "one tw");
  EXPECT_TRUE(connection_->is_writing());
  wire_->room_bytes = 100;
  wire_->stream->drain();
  settle();
  EXPECT_EQ(sent(), "one two three");
  EXPECT_EQ(connection_->sent_bytes(), sent().size());
  EXPECT_FALSE(connection_->is_writing());
}

TEST_F(ServerConnectionTest, CanHoldOutputUntilTheNextFlush) {
  open({.flushes_itself = false});
  connection_->send("one");
  accept();
  EXPECT_EQ(sent(), "");
  connection_->flush();
  EXPECT_EQ(sent(), "one");
}

TEST_F(ServerConnectionTest, WritesLongOutputInPieces) {
  open({.piece_bytes = 4});
  connection_->send("0123456789");
  accept();
  EXPECT_EQ(sent(), "0123");
  settle();
  EXPECT_EQ(sent(), "0123456789");
}

TEST_F(ServerConnectionTest, SplitsRepliesAndHandsOverTheBytesAfterThem) {
  open({.read_bytes = 3});
  accept();
  receive("+OK\r\n*1\r\n$2\r\na");
  EXPECT_EQ(connection_->count_replies(2), 1U);
  receive("b\r\nraw\r\nbytes");
  ASSERT_EQ(connection_->count_replies(2), 2U);
  EXPECT_EQ(connection_->reply(0), "+OK\r\n");
  EXPECT_EQ(connection_->reply(1), "*1\r\n$2\r\nab\r\n");
  connection_->consume(connection_->reply(0).size() + connection_->reply(1).size());
  EXPECT_EQ(connection_->take_input(), "raw\r\nbytes");
  EXPECT_EQ(connection_->input(), "");
}

TEST_F(ServerConnectionTest, DoesNotCopyLargeInput) {
  open({});
  accept();
  const std::string large(size_t{2} << 20, 'x');
  receive(large);
  const void* const place = connection_->input().data();
  const std::string taken = connection_->take_input();
  EXPECT_EQ(static_cast<const void*>(taken.data()), place);
  EXPECT_TRUE(taken == large);
}

TEST_F(ServerConnectionTest, ReportsAFailedAttemptWithItsCode) {
  open({});
  std::exchange(on_done_, nullptr)(runtime::fail(runtime::ErrorCode::tls_failed, "why"));
  ASSERT_EQ(losses_.size(), 1U);
  EXPECT_EQ(losses_[0].code, runtime::ErrorCode::tls_failed);
  EXPECT_FALSE(connection_->is_open());
  EXPECT_FALSE(connection_->has_connected());
}

TEST_F(ServerConnectionTest, ReportsTheEndOnceAndKeepsTheInput) {
  open({});
  accept();
  connection_->set_timeout(sim::kSecond);
  receive("last");
  wire_->stream->close();
  world_.run_for(5 * sim::kSecond);
  connection_->abort({.message = "again"});
  ASSERT_EQ(losses_.size(), 1U);
  EXPECT_EQ(losses_[0].message, "the connection has ended");
  EXPECT_EQ(connection_->input(), "last");
}

TEST_F(ServerConnectionTest, TimesOutAfterAPeriodWithoutInput) {
  open({});
  connection_->set_timeout(sim::kSecond);
  world_.run_for(3 * sim::kSecond);
  accept();
  receive("+");
  world_.run_for(1500 * sim::kMs);
  EXPECT_THAT(losses_, testing::IsEmpty());
  world_.run_for(sim::kSecond);
  ASSERT_EQ(losses_.size(), 1U);
  EXPECT_EQ(losses_[0].message, "it does not respond");
}

TEST_F(ServerConnectionTest, IsNotSilentWhileReadingIsPaused) {
  open({});
  accept();
  connection_->set_paused(true);
  receive("held");
  world_.run_for(sim::kSecond);
  EXPECT_EQ(connection_->input(), "");
  EXPECT_EQ(connection_->silent_us(), 0U);
  connection_->set_paused(false);
  settle();
  EXPECT_EQ(connection_->input(), "held");
}

TEST_F(ServerConnectionTest, MayBeDestroyedWhileItsOwnerReadsTheInput) {
  open({.read_bytes = 20});
  accept();
  reaction_ = [this] {
    const std::string_view input = connection_->input();
    connection_ = nullptr;
    EXPECT_EQ(input, std::string(20, 'x'));
  };
  receive(std::string(50, 'x'));
  settle();
  EXPECT_EQ(wire_->stream, nullptr);
  EXPECT_THAT(losses_, testing::IsEmpty());
}

TEST_F(ServerConnectionTest, TheEndOfAnEarlierStreamDoesNotEndTheNextOne) {
  open({});
  accept();
  reaction_ = [this] { connection_->open(*loop_, *this, "host", 1, sim::kSecond); };
  receive("old");
  accept();
  settle();
  EXPECT_TRUE(connection_->is_open());
  EXPECT_EQ(connection_->input(), "");
  EXPECT_THAT(losses_, testing::IsEmpty());
}

}  // namespace
}  // namespace quorate::redis
