#include "server/dump_save.h"

#include <memory>
#include <tuple>
#include <utility>

#include "quorate/engine/shard_engine.h"
#include "quorate/runtime/uv_loop.h"
#include "quorate/session/internal/dump_client.h"
#include "quorate/session/session_table.h"

namespace quorate::server {
namespace {

using SaveResult = runtime::Future<runtime::Status>;

// Returns a callback for any thread.
redis::SaveEnded resume_with(runtime::Loop& control, const SaveResult& result) {
  return [&control, set = result.setter()](runtime::Status status) {
    control.post([set, status = std::move(status)] { set(status); });
  };
}

void begin_writing(const DumpSave& save, runtime::Executor& disk,
                   std::unique_ptr<runtime::File> file, const SaveResult& written) {
  redis::ShardEngine& engine = save.shard.engine();
  engine.loop().post([&engine, &disk, file = std::move(file), purpose = save.purpose,
                      origin = save.origin, client_id = save.client_id, begun = save.begun,
                      ended = resume_with(save.control, written)]() mutable {
    auto saver = redis::make_dump_saver(engine, engine.snapshots(), engine.functions(), disk,
                                        std::move(file), purpose, std::move(ended), origin,
                                        std::move(begun));
    engine.sessions().open(std::move(saver), client_id, redis::InternalClient::sees_stored);
  });
}

void use_and_remove(const DumpSave& save, runtime::Executor& disk, const runtime::Status& written,
                    const SaveResult& used) {
  disk.post([&save, written, ended = resume_with(save.control, used)]() mutable {
    runtime::Status status = written ? save.use() : written;
    std::ignore = save.files.remove(save.path);
    ended(std::move(status));
  });
}

}  // namespace

runtime::Async<runtime::Status> save_dump(DumpSave save) {
  std::ignore = save.files.remove(save.path);
  auto file = save.files.open(save.path, runtime::OpenMode::create_new);
  if (!file) co_return std::unexpected(file.error());
  const auto disk = runtime::make_worker_thread("dump", runtime::Priority::background);
  const SaveResult writing(save.control);
  begin_writing(save, *disk, *std::move(file), writing);
  const runtime::Status written = co_await writing;
  const SaveResult using_file(save.control);
  use_and_remove(save, *disk, written, using_file);
  co_return co_await using_file;
}

}  // namespace quorate::server
