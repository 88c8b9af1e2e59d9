#include "search/shard/worker.h"

#include <algorithm>
#include <optional>
#include <string>
#include <utility>

#include "search/base/refusal.h"

namespace quorate::redis::search {
namespace {

// The parsers limit their depth so that this is enough. Only the pages in use take memory.
constexpr size_t kFiberStackBytes = size_t{4} << 20;

// The replica of a Redis shows expired keys to its master's commands, one of which may have been
// the last to run. A search must not find such keys.
class ExpiredKeysHidden {
 public:
  explicit ExpiredKeysHidden(storage::ShardStore& store)
      : removals_(store.removals()), were_shown_(removals_.shows_expired()) {
    if (were_shown_) removals_.hide_expired(true);
  }
  ~ExpiredKeysHidden() {
    if (were_shown_) removals_.hide_expired(false);
  }
  ExpiredKeysHidden(const ExpiredKeysHidden&) = delete;
  ExpiredKeysHidden& operator=(const ExpiredKeysHidden&) = delete;

 private:
  storage::RemovalPolicy& removals_;
  const bool were_shown_;
};

}  // namespace

Worker::Worker(ShardEnv& env, bool& is_runnable, std::function<bool()> background)
    : env_(env),
      is_runnable_(is_runnable),
      background_(std::move(background)),
      fiber_(kFiberStackBytes, [this] { run(); }) {}

void Worker::submit(Job job) {
  jobs_.push_back(std::move(job));
  wake();
}

void Worker::run_slice() {
  slice_end_us_ = env_.loop().turn_us() + slice_us_;
  const auto resume = [this] {
    const ExpiredKeysHidden hidden(env_.store());
    return fiber_.resume();
  };
  // A task may submit the next job of the same request.
  for (bool goes_on = true; goes_on;) {
    const bool has_finished = resume();
    is_runnable_ = !is_waiting_ && (!has_finished || is_woken_);
    for (runtime::Task& task : std::exchange(outside_, {})) task();
    goes_on = has_finished && !jobs_.empty() && !is_slice_over();
  }
}

// One round. Alternating keeps the jobs and the background work from starving each other.
void Worker::run() {
  is_woken_ = false;
  for (size_t left = jobs_.size(); left > 0; --left) {
    Job job = std::move(jobs_.front());
    jobs_.pop_front();
    if (!job()) submit(std::move(job));
    slice_us_ = kSliceUs;  // The job may have timed out in repeat_in_longer_slices().
    if (is_slice_over()) fiber_.leave();
  }
  if (background_()) is_woken_ = true;
}

Pace Worker::pace(uint64_t deadline_us) {
  return Pace([this, deadline_us] {
    if (!is_slice_over()) return;
    fiber_.leave();
    if (now_us() > deadline_us) throw Refusal("Timeout limit was reached");
  });
}

void Worker::repeat_in_longer_slices(Pace& pace, const std::function<bool()>& attempt) {
  while (!attempt()) {
    slice_us_ = std::min(2 * slice_us_, kSliceUsMax);
    slice_end_us_ = 0;
    pace.check();
  }
  slice_us_ = kSliceUs;
  slice_end_us_ = std::min(slice_end_us_, env_.loop().turn_us() + kSliceUs);
}

void Worker::wait(const std::function<void(const std::function<void()>& done)>& start) {
  is_waiting_ = true;
  start([this] {
    is_waiting_ = false;
    is_runnable_ = true;
  });
  if (is_waiting_) fiber_.leave();
}

void Worker::visit_keys(std::span<const object::Key> keys, Pace& pace,
                        const std::function<void(size_t)>& visit) {
  storage::ShardStore& store = env_.store();
  std::vector<size_t> cold;
  for (size_t i = 0; i < keys.size(); ++i) {
    pace.check();  // The visit of one key may take long.
    if (store.needs_load(keys[i])) {
      cold.push_back(i);
    } else {
      visit(i);
    }
  }
  if (cold.empty()) return;
  std::optional<std::string> error;
  size_t missing = cold.size();
  const auto loaded = [&](size_t i, const runtime::Status& status) {
    if (error) return;
    try {
      if (!status)
        throw Refusal("ERR a key could not be read from disk: " + status.error().message);
      const ExpiredKeysHidden hidden(store);
      visit(i);
    } catch (const Refusal& refusal) {
      error = refusal.what();
    }
  };
  wait([&](const std::function<void()>& done) {
    for (const size_t i : cold) {
      store.load(keys[i], [&, i, done](const runtime::Status& status) {
        loaded(i, status);
        if (--missing == 0) done();
      });
    }
  });
  if (error) throw Refusal(*error);
}

}  // namespace quorate::redis::search
