#include "server/io_threads.h"

#include <string>
#include <system_error>
#include <utility>

#include "quorate/runtime/log.h"
#include "quorate/runtime/process.h"
#include "quorate/runtime/resource_limits.h"

namespace quorate::server {

std::vector<runtime::RelayWorker*> IoThreads::workers(unsigned count) {
  std::vector<runtime::RelayWorker*> workers;
  while (workers.size() < count) {
    const runtime::Status started =
        workers.size() < threads_.size() ? runtime::Status() : start_thread();
    if (!started) {
      spdlog::warn("Only {} of {} I/O threads could be started: {}", workers.size(), count,
                   started.error().message);
      break;
    }
    workers.push_back(&threads_[workers.size()]->worker);
  }
  return workers;
}

runtime::Status IoThreads::start_thread() {
  // A loop takes five descriptors, and the node needs some for its files.
  constexpr unsigned kSpareFilesMin = 64;
  if (!runtime::can_open_files(kSpareFilesMin)) return runtime::fail("too many open files");
  auto io = std::make_unique<IoThread>();
  try {
    io->thread = std::thread([&loop = *io->loop, number = threads_.size() + 1] {
      runtime::name_this_thread("io-" + std::to_string(number));
      runtime::block_termination_signals();
      loop.run();
    });
  } catch (const std::system_error& error) {
    return runtime::fail(error.what());
  }
  threads_.push_back(std::move(io));
  return {};
}

void IoThreads::stop() {
  for (const auto& io : threads_) {
    if (!io->thread.joinable()) continue;
    io->loop->post([&io = *io] { io.worker.drain([&io] { io.loop->stop(); }); });
  }
  for (const auto& io : threads_) {
    if (io->thread.joinable()) io->thread.join();
  }
}

}  // namespace quorate::server
