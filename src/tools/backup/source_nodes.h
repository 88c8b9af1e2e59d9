// SourceNodes chooses the node of a cluster from which a backup reads.
//
// It prefers the node of the last connection, because only that one can resume its stream. If the
// node at the URL is down, it tries the members that it has last seen. They are kept in the file
// `nodes` of the backup's folder, and are recognised by their IDs, since addresses get reused.
//
// Thread: that of the loop.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/tools/backup/backup_tools.h"

#include "tools/import/remote_server.h"

namespace quorate::redis {

class SourceNodes {
 public:
  // REQUIRES: the job outlives this object.
  explicit SourceNodes(const BackupJob& job);

  // Fails if no node is ready.
  runtime::Result<ServerUrl> choose(Worker& worker);

 private:
  struct Member {
    std::string id, address;
  };
  struct Probe {
    std::string id = {};  // empty for a lone node, and without the permission for CLUSTER NODES
    std::vector<Member> members = {};
    std::string readiness = {};
  };

  runtime::Result<Probe> probe(Worker& worker, const ServerUrl& url) const;
  ServerUrl use(const ServerUrl& url, const Probe& probed);

  const BackupJob& job_;
  const std::string path_;
  std::vector<Member> members_;  // The first is the node of the last connection.
};

}  // namespace quorate::redis
