#include "server/dump_load.h"

#include <algorithm>
#include <fmt/ranges.h>
#include <set>
#include <span>
#include <sstream>
#include <tuple>
#include <utility>

#include "quorate/engine/shard_engine.h"
#include "quorate/runtime/events.h"
#include "quorate/runtime/log.h"
#include "quorate/session/session_table.h"

#include "server/each_shard.h"

namespace quorate::server {

runtime::Result<bool> DumpLoad::find_files() {
  const bool begun = has_begun();
  auto found = parts_.takeover.find();
  if (!found) return std::unexpected(found.error());
  found_ = *std::move(found);
  if (begun) find_marked_backup();
  if (begun && found_.paths.empty()) {
    return runtime::fail("the keys of a Redis in '" + directory_ +
                         "' were loaded in part, and its files are gone: restore them, or start "
                         "with an empty directory");
  }
  if (found_.paths.empty() && !found_.left.empty()) {
    spdlog::warn("'{}' is not loaded because of 'appendonly no', as in Redis", found_.left);
  }
  return !found_.paths.empty();
}

runtime::Status DumpLoad::forget_begun() {
  if (!has_begun()) return {};
  const auto removed = marker_files_.remove(mark());
  return removed ? marker_files_.sync_directory(directory_) : removed;
}

// The marker may name dumps that DYN.LOAD or a replica began to load, one on each line, rather than
// a file that a Redis has left.
void DumpLoad::find_marked_backup() {
  std::istringstream lines(runtime::read_file(marker_files_, mark()).value_or(""));
  std::vector<std::string> paths;
  for (std::string named; std::getline(lines, named);) {
    const size_t slash = named.rfind('/');
    if (slash == std::string::npos) return;
    const std::string& path = paths.emplace_back(directory_ + named.substr(slash));
    const bool known = std::ranges::contains(found_.paths, path);
    if (known || !parts_.files.exists(path)) return;
  }
  if (paths.empty()) return;
  found_ = {};
  found_.paths = std::move(paths);
}

runtime::Result<redis::SourceFiles> DumpLoad::open() {
  if (auto begun = parts_.takeover.begin_load(found_); !begun)
    return std::unexpected(begun.error());
  auto opened = found_.open(parts_.files);
  if (!opened) return opened;
  opened->begun = replaces_ || has_begun();
  if (!marks_) return opened;
  const auto named = std::span(found_.paths).last(found_.append_only ? 1 : found_.paths.size());
  auto marked =
      runtime::replace_file(marker_files_, mark(), fmt::format("{}\n", fmt::join(named, "\n")));
  if (!marked) return std::unexpected(marked.error());
  return opened;
}

runtime::Result<std::vector<std::string>> DumpLoad::check(const redis::DumpLimits& limits) const {
  const auto opened = found_.open(parts_.files);
  if (!opened) return std::unexpected(opened.error());
  std::set<std::string> libraries;  // Each master of a Redis Cluster has its own copy of them.
  for (const redis::SourceFile& dump : opened->files) {
    auto found = redis::check_dump(dump, limits);
    if (!found) return found;
    libraries.insert(found->begin(), found->end());
  }
  return std::vector(libraries.begin(), libraries.end());
}

void DumpLoad::replace(const std::vector<std::string>& names, uint64_t client_id,
                       const redis::DumpLimits& limits,
                       std::move_only_function<void(runtime::Status)> ended) {
  for (const std::string& name : names) found_.paths.push_back(directory_ + "/" + name);
  replaces_ = true;
  marks_ = parts_.cluster.members().size() == 1;
  ended_ = std::move(ended);
  disk_ = runtime::make_worker_thread("dump", runtime::Priority::background);
  disk_->post([this, client_id, limits] {
    parts_.control.post([this, client_id, libraries = check(limits)] {
      disk_ = nullptr;
      if (!libraries) return finish(std::unexpected(libraries.error()));
      ShardThread& first = *parts_.shards[0];
      first.loop().post([this, &first, client_id, code = *libraries] {
        parts_.control.post(
            [this, client_id, good = redis::check_libraries(first.engine().functions(), code)] {
              if (good) {
                replace_by_checked(client_id);
              } else {
                finish(good);
              }
            });
      });
    });
  });
}

void DumpLoad::replace_by_checked(uint64_t client_id) {
  if (stopping_) return;
  start(client_id, [this, ended = std::move(ended_)](runtime::Status status) mutable {
    if (!status && stopping_) return;  // The file and its marker stay for the next start.
    // Another start must not undo what clients write from now on.
    if (!status && marks_) std::ignore = marker_files_.remove(mark());
    ended(std::move(status));
  });
}

void DumpLoad::start(uint64_t client_id, std::move_only_function<void(runtime::Status)> ended) {
  ended_ = std::move(ended);
  auto files = open();
  if (!files) return finish(std::unexpected(files.error()));
  runtime::log_event(
      runtime::EventKind::restore, runtime::Severity::notice,
      fmt::format("Loading '{}', {} MiB", fmt::join(found_.paths, "', '"), files->bytes() >> 20));
  if (!found_.left.empty()) spdlog::info("'{}' also exists, and is not loaded", found_.left);
  const std::string& last = found_.paths.back();
  parts_.fence.raise(last.substr(last.rfind('/') + 1), [this, client_id, files = *std::move(files)](
                                                           const runtime::Status& raised) mutable {
    if (stopping_) return;
    if (raised) {
      run(client_id, std::move(files));
    } else {
      finish(raised);
    }
  });
}

void DumpLoad::run(uint64_t client_id, redis::SourceFiles files) {
  for (const auto& shard : parts_.shards) {
    shard->loop().post(
        [&engine = shard->engine(), client_id] { engine.availability().set_loader(client_id); });
  }
  ShardThread& first = *parts_.shards[0];
  first.loop().post([this, &first, client_id, files = std::move(files)]() mutable {
    redis::LoadHandler handler;
    handler.progress = [this, bytes = files.bytes()](uint64_t left) {
      parts_.loading.reach(bytes - left, bytes);
    };
    handler.ended = [this](runtime::Result<redis::LoadedFiles> result) {
      parts_.control.post([this, result = std::move(result)] { loaded(result); });
    };
    first.engine().sessions().open(
        redis::make_file_loader(first.engine(), std::move(files), std::move(handler)), client_id,
        redis::InternalClient::yes);
  });
}

void DumpLoad::loaded(const runtime::Result<redis::LoadedFiles>& result) {
  if (!result) return finish(std::unexpected(result.error()));
  if (result->keys != 0) spdlog::info("Loaded {} keys", result->keys);
  if (found_.append_only) spdlog::info("Replayed {} commands", result->commands);
  parts_.loading.loaded_from_rdb(result->keys);
  if (result->module_keys != 0) spdlog::warn("Left out: {} keys of modules", result->module_keys);
  if (!result->omitted.empty()) spdlog::info("Not loaded: {}", result->omitted);
  committing_ = commit(*result);
  committing_.start();
}

// The keys must be durable, and the files recorded, before the marker is removed and before any
// client changes a key.
runtime::Async<void> DumpLoad::commit(redis::LoadedFiles loaded) {
  const uint64_t state =
      co_await collect_data_state(parts_.control, parts_.shards, parts_.cluster.members());
  const auto sync = [](ShardThread& shard, auto done) {
    storage::ShardStore& store = shard.store();
    store.syncs().when_synced(store.journal().end_position(), [done, &store] {
      if (store.write_refusal().empty()) return done();
      store.checkpoint(done);  // A journal that has failed needs a checkpoint.
    });
  };
  co_await on_each_shard(parts_.control, parts_.shards, sync).all();
  runtime::Status status = parts_.takeover.end_load(loaded, state);
  if (status) {
    const runtime::Future<runtime::Status> lowered(parts_.control);
    parts_.fence.lower(lowered.setter());
    status = co_await lowered;
  }
  finish(status ? forget_begun() : status);
}

void DumpLoad::finish(const runtime::Status& status) {
  runtime::report_event(
      {runtime::EventKind::restore,
       status ? runtime::Severity::warning : runtime::Severity::critical,
       status ? fmt::format("A load has replaced all keys. It had {} keys in its dump",
                            parts_.loading.stats().rdb_keys)
              : std::string("A load has failed. This node's log says why")});
  if (status) return ended_({});
  parts_.fence.abandon();
  ended_(runtime::fail("Can't load what a Redis has left: " + status.error().message));
}

}  // namespace quorate::server
