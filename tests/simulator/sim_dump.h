// SimDump saves a dump in a simulated process, as SAVE does, and reads the file for a test.
// It must outlive the save.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <utility>

#include "quorate/engine/shard_engine.h"
#include "quorate/rdb/rdb_file.h"
#include "quorate/session/internal/dump_client.h"
#include "quorate/session/session_table.h"

#include "redis/rdb_text.h"
#include "simulator/sim_file_system.h"

namespace quorate::sim {

class SimDump : private runtime::Executor {
 public:
  // Maps "database:name" to the value as RdbText shows it, followed by "@expiry" if there is one.
  // Problems with the save or the file are under "error".
  using Keys = std::map<std::string, std::string>;

  explicit SimDump(redis::ShardEngine& engine, redis::DumpFor purpose = redis::DumpFor::tool) {
    files_.make_directory("/data").value();
    engine.loop().post([this, &engine, purpose] {
      auto saver =
          redis::make_dump_saver(engine, engine.snapshots(), engine.functions(), *this,
                                 files_.open(kPath, runtime::OpenMode::create_new).value(), purpose,
                                 [this](runtime::Status status) { status_ = std::move(status); });
      engine.sessions().open(std::move(saver), engine.random().next() >> 1,
                             redis::InternalClient::sees_stored);
    });
  }

  // Whether the instant of the snapshot has passed. No key is read before resume() is called.
  bool begun() const { return first_write_ != nullptr || ended(); }
  void resume() {
    resumed_ = true;
    if (first_write_) std::exchange(first_write_, nullptr)();
  }
  bool ended() const { return status_.has_value(); }

  Keys keys() {
    const runtime::Status status = status_.value_or(runtime::fail("the save has not ended"));
    if (!status) return {{"error", status.error().message}};
    const auto file = files_.open(kPath, runtime::OpenMode::read_only).value();
    redis::RdbFileReader reader(*file, runtime::read_file(files_, kPath).value().size());
    for (Keys keys;;) {
      const auto next = reader.next();
      if (!next) return {{"error", next.error().message}};
      const std::optional<redis::RdbKey>& key = *next;
      if (!key) return keys;
      redis::RdbText text;
      if (!reader.read_value(text)) continue;  // next() repeats the error.
      const std::string name = std::to_string(key->db) + ":" + key->name;
      const std::string expiry = key->expiry_ms == 0 ? "" : "@" + std::to_string(key->expiry_ms);
      if (!keys.emplace(name, text.text() + expiry).second) keys["error"] = name + " comes twice";
    }
  }

 private:
  static constexpr const char* kPath = "/data/dump.rdb";

  void post(runtime::Task write) override {
    if (resumed_) return write();
    first_write_ = std::move(write);
  }

  SimFileSystem files_{1};
  runtime::Task first_write_;
  bool resumed_ = false;
  std::optional<runtime::Status> status_;
};

}  // namespace quorate::sim
