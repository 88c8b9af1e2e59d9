// A stream that moves between a shard and its I/O threads loses, repeats and reorders no byte.
#include "quorate/runtime/stream_relay.h"

#include <array>
#include <gtest/gtest.h>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "quorate/runtime/relay_worker.h"

#include "runtime/relay_batch.h"
#include "simulator/seeds.h"
#include "simulator/sim_link.h"

namespace quorate::sim {
namespace {

// One end of a connection. It sends what it is given in random pieces, and keeps what arrives.
class RelayTestEnd final : public runtime::StreamHandler {
 public:
  RelayTestEnd(std::unique_ptr<runtime::Stream> stream, runtime::Random& random)
      : stream_(std::move(stream)), random_(random) {
    stream_->start(*this);
  }

  runtime::Stream& stream() { return *stream_; }
  bool is_closed() const { return stream_ == nullptr; }
  const std::string& received() const { return received_; }
  size_t accepted_bytes() const { return accepted_; }
  bool is_writing() const { return writing_ != 0; }

  // REQUIRES: `all` outlives the end, and is the same in each call.
  void send_more(std::string_view all) {
    if (is_closed() || is_writing()) return;
    const std::string_view piece =
        all.substr(accepted_, random_.below(8) == 0 ? 300'000 : 1 + random_.below(2000));
    const size_t written = stream_->try_write(piece);
    accepted_ += written;
    writing_ = piece.size() - written;
    if (is_writing()) stream_->write(piece.substr(written));
  }

 private:
  std::span<char> read_buffer() override {
    space_.resize(1 + random_.below(30'000));
    return space_;
  }
  void on_read(size_t size) override { received_.append(space_, 0, size); }
  void on_drained() override { accepted_ += std::exchange(writing_, 0); }
  void on_closed() override { stream_.reset(); }

  std::unique_ptr<runtime::Stream> stream_;
  runtime::Random& random_;
  std::string space_, received_;
  size_t accepted_ = 0, writing_ = 0;
};

class RelayRig {
 public:
  static constexpr size_t kSocketBytes = 50'000;

  explicit RelayRig(uint64_t seed) : world(seed) {
    shard->set_turn_end([this] { relay.end_turn(); });
    for (size_t i = 0; text.size() < 2'000'000; ++i) text += std::to_string(i) + " ";
    use_workers(2);
    in_shard([this] { server.emplace(relay.wrap(link.take(SimLink::Side::first)), random); });
    world.run_for(kMs);
  }

  void in_shard(runtime::Task task) { shard->post(std::move(task)); }
  void use_workers(size_t count) {
    runtime::RelaySettings settings{.workers = {}, .is_always_active = true};
    for (size_t i = 0; i < count; ++i) settings.workers.push_back(&workers.at(i));
    in_shard([this, settings] { relay.apply(settings); });
  }
  void send_from_both(uint64_t duration_us) {
    for (uint64_t at = 0; at < duration_us; at += 200) {
      in_shard([this] { server->send_more(text); });
      client.send_more(text);
      world.run_for(200);
    }
  }

  SimWorld world;
  runtime::Random& random = world.random();
  std::string text;
  std::unique_ptr<SimLoop> shard = world.make_loop(1), remote = world.make_loop(2);
  std::array<std::unique_ptr<SimLoop>, 2> io{world.make_loop(1), world.make_loop(1, {1, 900})};
  std::array<runtime::RelayWorker, 2> workers{runtime::RelayWorker(*io[0]),
                                              runtime::RelayWorker(*io[1])};
  runtime::StreamRelay relay{*shard};
  SimLink link{world, *shard, *remote, {.window_bytes = kSocketBytes}};
  RelayTestEnd client{link.take(SimLink::Side::second), random};
  std::optional<RelayTestEnd> server;
};

void set_reading(RelayTestEnd& end, bool reads) {
  if (reads) return end.stream().resume_reading();
  end.stream().pause_reading();
}

TEST(StreamRelay, KeepsAllBytesInOrderWhileStreamsMoveAndPause) {
  const Seeds seeds = Seeds::from_environment(12);
  uint64_t moves = 0;
  for (uint64_t seed = seeds.first; seed < seeds.first + seeds.count; ++seed) {
    RelayRig rig(seed);
    const auto is_done = [&] {
      return rig.client.received().size() + rig.server->received().size() == 2 * rig.text.size();
    };
    while (!is_done() && rig.world.now_us() < 10 * kSecond) {
      rig.use_workers(rig.random.below(3));
      rig.in_shard([&, reads = rig.random.below(4) != 0] { set_reading(*rig.server, reads); });
      set_reading(rig.client, rig.random.below(4) != 0);
      rig.send_from_both(rig.random.below(3000));
    }
    EXPECT_TRUE(rig.client.received() == rig.text) << "QUORATE_SEED=" << seed;
    EXPECT_TRUE(rig.server->received() == rig.text) << "QUORATE_SEED=" << seed;
    moves += rig.relay.stats().moves;
  }
  EXPECT_GT(moves, 2 * seeds.count);
}

TEST(StreamRelay, BoundsWhatWaitsForAnEndThatDoesNotRead) {
  RelayRig rig(1);
  ASSERT_EQ(rig.relay.stats().shard.streams, 0U);
  rig.in_shard([&] { set_reading(*rig.server, false); });
  set_reading(rig.client, false);
  rig.send_from_both(kSecond);
  EXPECT_LE(rig.server->accepted_bytes(), runtime::kRelayWindowBytes + RelayRig::kSocketBytes);
  EXPECT_LE(rig.client.accepted_bytes(), runtime::kRelayWindowBytes + 2 * RelayRig::kSocketBytes);
}

TEST(StreamRelay, SendsAcceptedBytesBeforeTheClose) {
  RelayRig rig(1);
  set_reading(rig.client, false);
  const std::string_view last = std::string_view(rig.text).substr(0, 100'000);
  rig.in_shard([&] {
    EXPECT_EQ(rig.server->stream().try_write(last), last.size());
    rig.server->stream().close();
  });
  rig.world.run_for(10 * kMs);
  EXPECT_TRUE(rig.server->is_closed());
  bool is_drained = false;
  rig.io[0]->post([&] { rig.workers[0].drain([&] { is_drained = true; }); });
  rig.world.run_for(500 * kMs);
  EXPECT_FALSE(is_drained);
  set_reading(rig.client, true);
  rig.world.run_for(100 * kMs);
  EXPECT_TRUE(rig.client.received() == last);
  EXPECT_TRUE(rig.client.is_closed());
  EXPECT_TRUE(is_drained);
}

TEST(StreamRelay, ClosesAStreamWhoseClientNeverReadsTheRest) {
  RelayRig rig(1);
  set_reading(rig.client, false);
  rig.in_shard([&] {
    rig.server->stream().try_write(rig.text);
    rig.server->stream().close();
  });
  rig.world.run_for(kPatienceUs);
  set_reading(rig.client, true);
  rig.world.run_for(kSecond);
  EXPECT_EQ(rig.client.received().size(), RelayRig::kSocketBytes);
  EXPECT_TRUE(rig.client.is_closed());
}

TEST(StreamRelay, ReportsThatTheClientHasClosedAfterItsLastBytes) {
  RelayRig rig(1);
  rig.client.stream().try_write("last words");
  rig.client.stream().close();
  rig.world.run_for(10 * kMs);
  EXPECT_EQ(rig.server->received(), "last words");
  EXPECT_TRUE(rig.server->is_closed());
  EXPECT_EQ(rig.relay.stats().workers.at(0).streams, 0U);
}

}  // namespace
}  // namespace quorate::sim
