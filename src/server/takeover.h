// Takeover guards the dump and the append-only files in a node's data directory, which may be the
// only copy of a Redis's data (docs/using/moving-in.md, "Start in the directory of a Redis").
//
// A node that has loaded such files has taken them over. It writes them in the dialect of their
// server, and again when it stops, so that this server can return. Only files that Quorate has
// written are overwritten. Those of the other server are renamed first, because that server may
// be unable to read what Quorate has added to its keys. A file that the node does not know, since
// it has appeared later or the node is a member, is left alone.
//
// Thread: the control thread. publish() may run on another, during which only origin() is called.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "quorate/config/config.h"
#include "quorate/runtime/clock.h"
#include "quorate/runtime/error.h"
#include "quorate/runtime/files.h"
#include "quorate/session/internal/file_load.h"

#include "server/append_only_files.h"
#include "server/known_files.h"
#include "server/redis_files.h"

namespace quorate::server {

class Takeover {
 public:
  // The files that a save writes.
  struct Targets {
    bool dump = false, append_only = false;
  };

  // REQUIRES: the arguments outlive this. `config` is that of the start, and `dump_origin` is
  // Node::Start::dump_origin.
  Takeover(runtime::FileSystem& files, const runtime::Clock& clock, const Config& config,
           std::optional<redis::RdbOrigin> dump_origin);

  // ---- at the start

  // Reads the record. If a node with data has none, an earlier release has written that data.
  runtime::Status open(bool holds_data);
  // Returns the files that a Redis would load, and records the others as not loaded.
  runtime::Result<RedisFiles> find();
  // Whether this node has neither loaded nor written these files.
  bool are_unknown(const RedisFiles& found) const;
  // Whether the server that has written them has started with all data of a node with this state.
  bool have_replaced(const RedisFiles& found, uint64_t data_state) const;
  // Returns the paths, in quotes, of all files and folders that a Redis would read.
  std::string roots() const;

  // ---- loads

  // Takes the checksums of files that are about to be loaded. Other files than the dump and the
  // append-only files, such as a backup, are ignored here and in end_load().
  runtime::Status begin_load(const RedisFiles& found);
  runtime::Status end_load(const redis::LoadedFiles& loaded, uint64_t data_state);
  // Whether a node with this state has exactly the data that it has loaded from the files.
  bool is_as_loaded(uint64_t data_state) const;

  // ---- saves

  // The server whose files were taken over, if any.
  const std::optional<redis::RdbOrigin>& origin() const { return known_.origin; }
  // Whether that server would start from append-only files.
  bool needs_append_only() const;
  // Whether the dump was loaded, and a node with this state has changed nothing since.
  bool has_loaded_dump(uint64_t data_state) const;
  // Fails with the reason if one of the targets is unknown.
  runtime::Status check(Targets targets) const;
  // Replaces the targets by the complete RDB file at `rdb`, which it may rename.
  runtime::Status publish(const std::string& rdb, Targets targets, uint64_t data_state);
  // Records that the files with the state `from` also have all data of the state `to`.
  runtime::Status equate(uint64_t from, uint64_t to);

 private:
  // The dump, or the append-only files. It has no paths if there are none.
  struct Group {
    std::string name;
    std::vector<std::string> paths;
  };

  Group dump() const;
  Group append_only() const;
  Group group_of(const RedisFiles& found) const;
  runtime::Result<Checksum> checksum_of(const Group& group) const;
  // Returns null if the group has no files, or is unknown.
  const KnownFile* known(const Group& group) const;
  bool is_unknown(const Group& group) const;
  bool had_state(const std::string& name, uint64_t data_state) const;
  redis::RdbOrigin origin_of_append_only(std::optional<redis::RdbOrigin> of_preamble) const;
  void note_not_loaded(const Group& group);
  // Returns the path to which the root of a known group must be renamed, or an empty text.
  std::string kept_path(const Group& group, const std::string& root) const;
  runtime::Status publish_dump(const std::string& rdb, uint64_t data_state);
  runtime::Status publish_append_only(const std::string& rdb, uint64_t data_state);
  runtime::Status save_record();

  runtime::FileSystem& files_;
  const runtime::Clock& clock_;
  const Config& config_;
  const std::optional<redis::RdbOrigin> dump_origin_;
  const std::string dump_path_, record_path_;
  const AppendOnlyFiles append_only_;
  KnownFiles known_, saved_;
  std::optional<KnownFile> loading_;
};

}  // namespace quorate::server
