// What a request needs of replicas: Access, and QuorumChoice, what a connection or a call asks for
// in place of the cluster's R and W (docs/internals/cluster.md). Both travel with the request.
// Thread: values.
#pragma once

#include <algorithm>
#include <cstdint>

#include "quorate/cluster/cluster_view.h"

namespace quorate::coordinator {

enum class Access : uint8_t { read, change };

struct QuorumChoice {
  uint8_t read = 0, write = 0;  // 0: the cluster's

  bool empty() const { return read == 0 && write == 0; }
  // What `closer` says, and for the rest this.
  QuorumChoice with(QuorumChoice closer) const {
    return {closer.read != 0 ? closer.read : read, closer.write != 0 ? closer.write : write};
  }
  // The cluster's quorum with these choices, which are no more than its replicas.
  cluster::Quorum in(cluster::Quorum quorum) const {
    if (read != 0) quorum.read = std::min<unsigned>(read, quorum.replicas);
    if (write != 0) quorum.write = std::min<unsigned>(write, quorum.replicas);
    return quorum;
  }
  friend bool operator==(QuorumChoice, QuorumChoice) = default;
};

}  // namespace quorate::coordinator
