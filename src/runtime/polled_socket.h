// A PolledSocket owns a socket that has no Stream yet, and reports when it is ready.
//
// libuv refers to the poll handle until uv_close() has called back, so the handle is in a heap
// block that frees itself. Thread: the loop's.
#pragma once

#include <functional>
#include <memory>
#include <utility>
#include <uv.h>

#include "runtime/descriptor.h"
#include "runtime/uv_stream.h"

namespace quorate::runtime {

class PolledSocket {
 public:
  // `status` is 0 or a negative errno. The handler may destroy the PolledSocket.
  using Handler = std::move_only_function<void(int status)>;

  explicit PolledSocket(Descriptor descriptor) : descriptor_(std::move(descriptor)) {}
  ~PolledSocket() { detach(); }

  int descriptor() const { return descriptor_.number(); }

  // Puts the socket on the loop, and makes it non-blocking. Returns 0 or an errno.
  int attach(Loop& loop, Handler on_ready) {
    auto poll = std::make_unique<Poll>();
    const int code = uv_poll_init(uv_loop_of(loop), &poll->handle, descriptor());
    if (code != 0) return -code;
    poll->on_ready = std::move(on_ready);
    poll_ = poll.release();
    poll_->handle.data = poll_;
    return 0;
  }
  // `events` is UV_READABLE or UV_WRITABLE. REQUIRES: the socket is attached.
  void watch(int events) {
    uv_poll_start(&poll_->handle, events, [](uv_poll_t* handle, int status, int /*events*/) {
      static_cast<Poll*>(handle->data)->on_ready(status);
    });
  }
  // The handler is not called afterwards.
  void detach() {
    if (poll_ == nullptr) return;
    uv_close(reinterpret_cast<uv_handle_t*>(&std::exchange(poll_, nullptr)->handle),
             [](uv_handle_t* handle) { delete static_cast<Poll*>(handle->data); });
  }
  // Detaches the socket, and hands it to the caller.
  Descriptor take() {
    detach();
    return std::move(descriptor_);
  }

 private:
  struct Poll {
    uv_poll_t handle{};
    Handler on_ready;
  };

  Descriptor descriptor_;
  Poll* poll_ = nullptr;
};

}  // namespace quorate::runtime
