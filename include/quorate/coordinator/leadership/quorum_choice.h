// Access says whether a request reads or writes. QuorumChoice holds the R and W that a connection
// or a single command uses instead of the cluster's (docs/internals/cluster.md). Both are forwarded
// with the request. Thread: any; they are plain values.
#pragma once

#include <algorithm>
#include <cstdint>

#include "quorate/cluster/cluster_view.h"

namespace quorate::coordinator {

enum class Access : uint8_t { read, change };

struct QuorumChoice {
  uint8_t read = 0, write = 0;  // 0 means the cluster's value

  bool empty() const { return read == 0 && write == 0; }
  // Returns this choice with the R and W that `closer` sets in place of its own. For example, a
  // command's values override those of its connection.
  QuorumChoice with(QuorumChoice closer) const {
    return {closer.read != 0 ? closer.read : read, closer.write != 0 ? closer.write : write};
  }
  // Applies this choice to the cluster's quorum. Neither R nor W can exceed N.
  cluster::Quorum in(cluster::Quorum quorum) const {
    if (read != 0) quorum.read = std::min<unsigned>(read, quorum.replicas);
    if (write != 0) quorum.write = std::min<unsigned>(write, quorum.replicas);
    return quorum;
  }
  friend bool operator==(QuorumChoice, QuorumChoice) = default;
};

}  // namespace quorate::coordinator
