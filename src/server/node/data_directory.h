// DataDirectory opens what a node keeps on disk apart from its journals: it locks the directory,
// writes the pidfile, opens the row store and begins a new incarnation of the node's identity.
//
// The lock is held until the object is destroyed. Errors: open() fails with one line for the
// operator. Thread: the control thread.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <utility>

#include "quorate/cluster/node_identity.h"
#include "quorate/runtime/error.h"
#include "quorate/runtime/files.h"
#include "quorate/runtime/random.h"
#include "quorate/server/config/config.h"
#include "quorate/storage/lmdb/row_store.h"

namespace quorate::server {

class DataDirectory {
 public:
  DataDirectory(runtime::FileSystem& files, std::string directory)
      : files_(files), directory_(std::move(directory)) {}

  runtime::Status open(const Config& config, runtime::Random& random);

  const std::string& path() const { return directory_; }
  std::string path(const std::string& name) const { return directory_ + "/" + name; }

  // REQUIRES, of the following: open() has succeeded.
  storage::RowStore& rows() { return *rows_; }
  cluster::NodeIdentity& identity() { return identity_; }
  const cluster::NodeIdentity& identity() const { return identity_; }
  // Returns the Unix time of the last stop if that was clean, and 0 otherwise.
  uint64_t stopped_ms() const { return stopped_ms_; }
  // Records that the node has left its cluster (DYN.LEAVE). The next start removes the mark.
  runtime::Status mark_left();

 private:
  runtime::Status lock(const Config& config);
  runtime::Status open_rows();
  runtime::Status open_identity(const Config& config, runtime::Random& random);
  // Converts the data of earlier releases (spread_databases.h).
  runtime::Status migrate_spread_databases(const Config& config);

  runtime::FileSystem& files_;
  const std::string directory_;
  std::unique_ptr<runtime::FileLock> lock_;
  std::unique_ptr<storage::RowStore> rows_;
  cluster::NodeIdentity identity_;
  uint64_t stopped_ms_ = 0;
};

}  // namespace quorate::server
