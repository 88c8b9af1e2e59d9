// Join<T> collects the results of concurrent operations, such as calls to all members, in the order
// of their arrival. Give each operation a callback from expect(), and then call either then() or
// all(), once.
//
// Copies of a Join share its state, and the operations keep that state alive. Thread: one loop's.
// Other threads may copy and destroy the callbacks.
#pragma once

#include <concepts>
#include <functional>
#include <memory>
#include <utility>
#include <variant>
#include <vector>

#include "quorate/runtime/async.h"

namespace quorate::runtime {

template <class T = std::monostate>
class Join {
 public:
  using Results = std::vector<T>;

  // Returns a callback that must be called once, with the operation's result or without arguments.
  auto expect() const {
    ++state_->missing;
    return [state = state_](auto... result) {
      (state->results.push_back(std::move(result)), ...);
      state->count_down();
    };
  }
  // Calls done(results) or done() when all operations have ended, which may be at once.
  void then(auto done) const {
    if constexpr (std::invocable<decltype(done)&>) {
      state_->done = [done = std::move(done)](const Results&) mutable { done(); };
    } else {
      state_->done = std::move(done);
    }
    state_->count_down();
  }
  // The same for a coroutine, which is resumed within the last callback.
  Async<Results> all() const { return await(*this); }

 private:
  struct State {
    Results results;
    size_t missing = 1;  // The extra one stands for the call of then().
    std::move_only_function<void(Results)> done;

    void count_down() {
      if (--missing == 0) std::exchange(done, nullptr)(std::move(results));
    }
  };

  static Async<Results> await(Join join) {
    const Channel<Results> ended;
    join.then([send = ended.sender()](Results results) { send(std::move(results)); });
    co_return co_await ended;
  }

  std::shared_ptr<State> state_ = std::make_shared<State>();
};

}  // namespace quorate::runtime
