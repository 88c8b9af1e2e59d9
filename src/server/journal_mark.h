// JournalMark keeps the end of each shard's journal in shared memory, so that the next start can
// tell whether the volume has lost writes although the machine has not rebooted. A network volume
// does that when it is detached (docs/internals/consensus.md, "Power loss").
//
// Shared memory survives a killed process, and does not share the volume's cache. A file on the
// volume would prove nothing, because its pages are written back in any order. Thread: the control
// thread, while the shards' threads do not run.
#pragma once

#include <cstdint>
#include <memory>
#include <span>
#include <string>

#include "quorate/cluster/node_identity.h"
#include "quorate/runtime/shared_memory.h"
#include "quorate/storage/store/recovery/recovery.h"

namespace quorate::server {

class JournalMark {
 public:
  // Opens the mark of the data directory. Without shared memory it logs a warning, and has no
  // effect.
  explicit JournalMark(const std::string& directory);

  enum class Proof : uint8_t {
    none,  // There is no mark of the last start, as in a new container.
    intact,
    lost_writes,  // An earlier start has written more than recovery has found.
  };
  Proof check(const cluster::NodeIdentity& identity, const storage::JournalEnds& ends) const;
  // Has the shards' journals keep the mark from now on. REQUIRES: the result of check() is
  // durable, and this object outlives the journals' last write.
  void follow(const cluster::NodeIdentity& identity, std::span<storage::ShardStore* const> shards);
  // Call it after a clean stop, which needs no mark.
  void remove() const;

 private:
  struct Layout;

  std::unique_ptr<runtime::SharedMemory> memory_;
  Layout* layout_ = nullptr;
};

}  // namespace quorate::server
