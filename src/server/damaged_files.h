// DamagedFiles lets a member start although damage has made its identity, its member list or its
// rows unreadable (docs/internals/storage.md, "Damaged data"). It moves the node's files into the
// folder `damaged`. The node is then empty, and takes its former place like one with a new disk.
//
// Thread: the control thread, before the node runs.
#pragma once

#include <string>
#include <utility>
#include <vector>

#include "quorate/config/config.h"
#include "quorate/runtime/error.h"
#include "quorate/runtime/files.h"

namespace quorate::server {

class DamagedFiles {
 public:
  // REQUIRES: `files` outlives this, and the node has locked the directory.
  DamagedFiles(runtime::FileSystem& files, std::string directory)
      : files_(files), directory_(std::move(directory)) {}

  // Decides durably to set the files aside, if damage has failed the start and a majority of the
  // replicas is on other nodes. Returns whether it has.
  bool give_up(const runtime::Error& failure, const Config& config);
  // Completes what give_up() has decided. REQUIRES: none of the files is open.
  runtime::Status set_aside();
  // Whether the node has been a member, and has not joined since it set its files aside.
  bool awaits_rejoin() const;
  // Returns the addresses of the cluster that it was a member of, if they are still readable.
  std::vector<std::string> former_seeds() const;

 private:
  runtime::Status forget_former_cluster();
  std::string path(const std::string& name) const { return directory_ + "/" + name; }

  runtime::FileSystem& files_;
  const std::string directory_;
};

}  // namespace quorate::server
