// Async<T> is a coroutine that runs on one event loop, so that a protocol reads from top to bottom.
// Future<T> and Channel<T> connect such a coroutine to an interface with callbacks.
//
// A coroutine begins when it is awaited or started. Destroying its Async cancels it at the point
// where it waits, together with the coroutines that it awaits. A callback that arrives afterwards
// is ignored.
//
// The captures of a lambda do not outlive it, so coroutines are named functions with parameters by
// value. Thread: the loop's.
// REQUIRES: a coroutine does not destroy its own Async.
#pragma once

#include <coroutine>
#include <cstdint>
#include <exception>
#include <list>
#include <memory>
#include <optional>
#include <utility>
#include <variant>
#include <vector>

#include "quorate/runtime/error.h"
#include "quorate/runtime/loop.h"

namespace quorate::runtime {

// The part of a coroutine's promise that holds its result.
template <class T>
struct AsyncResult {
  std::optional<T> result;

  void return_value(T value) { result.emplace(std::move(value)); }
  T take() { return std::move(result).value(); }
};

template <>
struct AsyncResult<void> {
  void return_void() const {}
  void take() const {}
};

template <class T>
class [[nodiscard]] Async {
 public:
  struct promise_type;  // NOLINT(readability-identifier-naming): the language requires this name.
  using Handle = std::coroutine_handle<promise_type>;

  struct ResumeCaller : std::suspend_always {
    std::coroutine_handle<> await_suspend(Handle ended) const noexcept {
      return ended.promise().caller;
    }
  };
  struct promise_type : AsyncResult<T> {  // NOLINT(readability-identifier-naming)
    std::coroutine_handle<> caller = std::noop_coroutine();
    bool is_started = false;

    Async get_return_object() { return Async(Handle::from_promise(*this)); }
    std::suspend_always initial_suspend() const noexcept { return {}; }
    ResumeCaller final_suspend() const noexcept { return {}; }
    void unhandled_exception() const { std::terminate(); }
  };

  Async() = default;
  Async(Async&& other) noexcept : handle_(std::exchange(other.handle_, {})) {}
  Async& operator=(Async other) noexcept {
    std::swap(handle_, other.handle_);
    return *this;
  }
  ~Async() {
    if (handle_) handle_.destroy();
  }

  // Runs the coroutine until it waits for the first time.
  void start() {
    if (!std::exchange(handle_.promise().is_started, true)) handle_.resume();
  }
  bool is_running() const { return handle_ && !handle_.done(); }

  struct Awaiter {
    Handle handle;

    bool await_ready() const { return handle.done(); }
    void await_suspend(std::coroutine_handle<> caller) const { handle.promise().caller = caller; }
    T await_resume() const { return handle.promise().take(); }
  };
  Awaiter operator co_await() {
    start();
    return {handle_};
  }

 private:
  explicit Async(Handle handle) : handle_(handle) {}

  Handle handle_;
};

// Takes the first value of its callbacks or of its timeout. It resumes the coroutine in a task of
// its own, so a callback may come from code that the coroutine will destroy.
template <class T>
class Future {
 public:
  explicit Future(Loop& loop) : state_(std::make_shared<State>(loop)) {}
  Future(const Future&) = delete;
  Future& operator=(const Future&) = delete;
  ~Future() { state_->waiter = {}; }

  // Returns a copyable callback that sets the value. Only the first call of any of them counts.
  auto setter() const {
    return [state = state_](T value) {
      if (state->value) return;
      state->value.emplace(std::move(value));
      if (!state->waiter) return;
      state->loop.post([state] {
        if (state->waiter) std::exchange(state->waiter, {}).resume();
      });
    };
  }
  // Sets `value` after the delay, unless another value has been set by then.
  void set_after(uint64_t delay_us, T value) {
    timer_ = state_->loop.start_timer(delay_us, 0,
                                      [set = setter(), value = std::move(value)] { set(value); });
  }

  bool is_set() const { return state_->value.has_value(); }
  // REQUIRES: is_set().
  T take() const { return std::move(state_->value).value(); }

  struct Awaiter {
    const Future& future;

    bool await_ready() const { return future.is_set(); }
    void await_suspend(std::coroutine_handle<> waiter) const { future.state_->waiter = waiter; }
    T await_resume() const { return future.take(); }
  };
  Awaiter operator co_await() const { return {*this}; }

 private:
  struct State {
    explicit State(Loop& its_loop) : loop(its_loop) {}
    Loop& loop;
    std::optional<T> value;
    std::coroutine_handle<> waiter;
  };

  const std::shared_ptr<State> state_;
  std::unique_ptr<Timer> timer_;
};

// Takes any number of values, and each co_await returns the next. It resumes a waiting coroutine
// within the callback. The coroutine can therefore use what is valid only during that call, such as
// a view of a response or the admission of a key. A value that no coroutine awaits is queued.
template <class T>
class Channel {
  struct State {
    std::vector<T> values;
    size_t next = 0;
    std::coroutine_handle<> waiter;
    bool is_open = true;
  };

 public:
  // A callback whose arguments initialize a T. Any thread may copy and destroy it.
  class Sender {
   public:
    explicit Sender(std::shared_ptr<State> state) : state_(std::move(state)) {}

    // Whether the Channel still exists.
    bool is_open() const { return state_->is_open; }
    template <class... Arguments>
    void operator()(Arguments&&... arguments) const {
      if (!is_open()) return;
      state_->values.push_back(T{std::forward<Arguments>(arguments)...});
      if (state_->waiter) std::exchange(state_->waiter, {}).resume();
    }

   private:
    std::shared_ptr<State> state_;
  };

  Channel() = default;
  Channel(const Channel&) = delete;
  Channel& operator=(const Channel&) = delete;
  ~Channel() {
    state_->is_open = false;
    state_->values.clear();
  }

  Sender sender() const { return Sender(state_); }

  struct Awaiter {
    State& state;

    bool await_ready() const { return !state.values.empty(); }
    void await_suspend(std::coroutine_handle<> waiter) const { state.waiter = waiter; }
    T await_resume() const {
      T value = std::move(state.values[state.next++]);
      if (state.next == state.values.size()) {
        state.values.clear();
        state.next = 0;
      }
      return value;
    }
  };
  // REQUIRES: the Channel is destroyed with a coroutine that is cancelled while it waits here.
  Awaiter operator co_await() const { return {*state_}; }

 private:
  const std::shared_ptr<State> state_ = std::make_shared<State>();
};

// A Channel for callbacks without arguments.
using Signal = Channel<std::monostate>;

// Owns coroutines that nothing awaits. Each is destroyed when it ends, or cancelled with the set.
class AsyncSet {
 public:
  // Runs the coroutine until it waits for the first time. Its result is ignored.
  template <class T>
  void start(Async<T> work) {
    const auto at = running_.emplace(running_.end());
    *at = run(std::move(work), at);
    at->start();
  }
  // The same for the coroutine job->run(). The job is destroyed with it.
  template <class Job>
  void start(std::unique_ptr<Job> job) {
    start(run_job(std::move(job)));
  }
  void cancel() { running_.clear(); }

 private:
  using List = std::list<Async<void>>;

  template <class Job>
  static Async<void> run_job(std::unique_ptr<Job> job) {
    co_await job->run();
  }

  // This coroutine cannot destroy itself, so the next one that ends does that.
  template <class T>
  Async<void> run(Async<T> work, List::iterator at) {
    co_await work;
    work = {};
    ended_.clear();
    ended_.splice(ended_.end(), running_, at);
  }

  List running_, ended_;
};

inline Async<void> delay(Loop& loop, uint64_t delay_us) {
  Future<bool> is_over(loop);
  is_over.set_after(delay_us, true);
  co_await is_over;
}

// Lets the loop serve its connections before the caller continues.
inline Async<void> yield(Loop& loop) {
  const Signal is_due;
  loop.post(is_due.sender());
  co_await is_due;
}

// Runs the coroutines concurrently, and returns their results in the same order.
template <class T>
Async<std::vector<T>> results_of(std::vector<Async<T>> all) {
  for (Async<T>& each : all) each.start();
  std::vector<T> results;
  results.reserve(all.size());
  for (Async<T>& each : all) {
    T result = co_await each;
    results.push_back(std::move(result));
  }
  co_return results;
}

// Runs the coroutines concurrently. The first error in their order cancels the others.
inline Async<Status> when_all(std::vector<Async<Status>> all) {
  for (Async<Status>& each : all) each.start();
  for (Async<Status>& each : all) {
    Status status = co_await each;
    if (!status) co_return status;
  }
  co_return Status();
}

}  // namespace quorate::runtime
