#include "server/node/drain.h"

#include <algorithm>
#include <utility>

#include "quorate/engine/shard_engine.h"
#include "quorate/session/session_table.h"

namespace quorate::server {
namespace {

// Docker kills a container ten seconds after it has asked it to stop.
constexpr uint64_t kSeconds = 5;

}  // namespace

void Drain::start(const std::vector<std::unique_ptr<ShardThread>>& shards,
                  std::function<void()> ended) {
  ended_ = std::move(ended);
  shards_missing_ = shards.size();
  timer_ = loop_.start_timer(kSeconds * 1'000'000, 0, [this] { all_gone(); });
  for (const auto& shard : shards) {
    shard->loop().post([this, &engine = shard->engine()] {
      loop_.post([this, clients = engine.sessions().send_clients_away(kSeconds)] {
        shard_notified(clients);
      });
    });
  }
}

void Drain::shard_notified(size_t clients) {
  notified_ += clients;
  if (--shards_missing_ != 0 || !ended_) return;
  const auto others = static_cast<int64_t>(connected_.load()) - static_cast<int64_t>(notified_);
  staying_ = std::max<int64_t>(0, others);
  if (notified_ == 0 || static_cast<int64_t>(connected_.load()) <= staying_) all_gone();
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
void Drain::finish(const std::vector<std::unique_ptr<ShardThread>>& shards,
                   std::function<void()> ended) {
  const auto missing = std::make_shared<size_t>(shards.size());
  const auto finished = [missing, ended = std::move(ended)] {
    if (--*missing == 0) ended();
  };
  for (const auto& shard : shards) {
    shard->loop().post([this, finished, &engine = shard->engine()] {
      engine.sessions().drain([this, finished] { loop_.post(finished); });
    });
  }
}

}  // namespace quorate::server
