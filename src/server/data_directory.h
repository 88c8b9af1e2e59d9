// DataDirectory opens what a node keeps on disk apart from its journals: it locks the directory,
// writes the pidfile, opens the row store and begins a new incarnation of the node's identity.
//
// Under `persistence no` the file system and the row store are null objects, so every start is that
// of a new, empty node. The lock is held until the object is destroyed. Errors: open() fails with
// one line for the operator. Thread: the control thread.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <utility>

#include "quorate/cluster/node_identity.h"
#include "quorate/config/config.h"
#include "quorate/runtime/clock.h"
#include "quorate/runtime/error.h"
#include "quorate/runtime/files.h"
#include "quorate/runtime/random.h"
#include "quorate/storage/lmdb/row_store.h"

#include "server/damaged_files.h"

namespace quorate::server {

class DataDirectory {
 public:
  // REQUIRES: `files` and `clock` outlive this.
  DataDirectory(runtime::FileSystem& files, const runtime::Clock& clock, const Config& config);

  runtime::Status open(const Config& config, runtime::Random& random);

  const std::string& path() const { return directory_; }
  std::string path(const std::string& name) const { return directory_ + "/" + name; }

  // The file system for the node's own state. Dumps and the configuration are always real files.
  runtime::FileSystem& state_files() const { return files_; }

  // REQUIRES: open() has been called.
  DamagedFiles damaged_files() const { return {files_, directory_}; }

  // REQUIRES, of the following: open() has succeeded.
  storage::RowStore& rows() { return *rows_; }
  cluster::NodeIdentity& identity() { return identity_; }
  const cluster::NodeIdentity& identity() const { return identity_; }
  // Whether `hold-data-format` comes too late.
  bool has_newest_format() const { return has_newest_format_; }
  bool has_stopped_cleanly() const { return has_stopped_cleanly_; }
  // Returns the number of shard threads. Under `threads 0` a member of a cluster keeps the number
  // that it had, because all members need the same.
  unsigned shard_threads(const Config& config, unsigned cores) const;
  // Whether the disk was so full at the start that the journals must begin as small as possible.
  bool is_full() const { return is_full_; }
  // Sets some space aside for the next start, which must be able to write the identity and begin a
  // journal even if the node has filled its disk. Call it once the journals are open.
  void reserve_space();
  // Records that the node has left its cluster (DYN.LEAVE). The next start removes the mark.
  runtime::Status mark_left();
  // If this folder exists, open() moves the node's own files into it and gives it a unique name.
  // The node is then empty.
  std::string set_aside_folder() const { return path("set-aside"); }

 private:
  runtime::Status lock();
  runtime::Status set_own_files_aside();
  runtime::Status check_held_format(const Config& config);
  void write_pidfile(const std::string& file);
  void release_space();
  runtime::Status open_rows();
  runtime::Status open_identity(const Config& config, runtime::Random& random);
  // Converts the data of earlier releases (spread_databases.h).
  runtime::Status migrate_spread_databases(const Config& config);

  runtime::FileSystem& real_files_;
  const runtime::Clock& clock_;
  const std::unique_ptr<runtime::FileSystem> null_files_;  // null for a persistent node
  runtime::FileSystem& files_;
  const std::string directory_;
  std::unique_ptr<runtime::FileLock> lock_;
  std::unique_ptr<storage::RowStore> rows_;
  cluster::NodeIdentity identity_;
  bool is_full_ = false, has_stopped_cleanly_ = false, has_newest_format_ = false;
};

}  // namespace quorate::server
