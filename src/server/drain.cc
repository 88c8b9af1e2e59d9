#include "server/drain.h"

#include <algorithm>
#include <numeric>
#include <utility>

#include "quorate/engine/shard_engine.h"
#include "quorate/session/session_table.h"

#include "server/each_shard.h"

namespace quorate::server {
namespace {

// Docker kills a container ten seconds after it has asked it to stop.
constexpr uint64_t kSeconds = 5;

}  // namespace

void Drain::start(const ShardThreads& shards, std::function<void()> ended) {
  ended_ = std::move(ended);
  timer_ = loop_.start_timer(kSeconds * 1'000'000, 0, [this] { all_gone(); });
  const auto notify = [](ShardThread& shard, auto done) {
    done(shard.engine().sessions().send_clients_away(kSeconds));
  };
  on_each_shard<size_t>(loop_, shards, notify).then([this](const std::vector<size_t>& clients) {
    on_notified(std::reduce(clients.begin(), clients.end()));
  });
}

void Drain::on_notified(size_t clients) {
  if (!ended_) return;
  const auto others = static_cast<int64_t>(connected_.load()) - static_cast<int64_t>(clients);
  staying_ = std::max<int64_t>(0, others);
  if (clients == 0 || static_cast<int64_t>(connected_.load()) <= staying_) all_gone();
}

void Drain::all_gone() {
  if (const auto ended = std::exchange(ended_, nullptr)) ended();
}

void Drain::end() {
  staying_ = -1;
  ended_ = nullptr;
  timer_ = nullptr;
}

// `ended` waits for all shards, because the clients of one may need the others for their last
// replies.
void Drain::finish(const ShardThreads& shards, std::function<void()> ended) {
  const auto drain = [](ShardThread& shard, auto done) { shard.engine().sessions().drain(done); };
  on_each_shard(loop_, shards, drain).then(std::move(ended));
}

}  // namespace quorate::server
