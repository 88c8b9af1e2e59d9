// NodeIdentity is the persistent identity of this node: its id and its current incarnation.
//
// It is stored in a small text file in the data directory, which is replaced atomically. Each start
// rewrites and syncs the file before anything is served: it increments the start counter, which
// names the journal's generation, and clears the clean-shutdown flag.
//
// A dot must never be issued twice. So a node takes a new epoch if its last incarnation did not
// shut down cleanly, or if its row store is not the expected one (lost, foreign or restored). A
// member of a cluster or a region takes a random epoch at every start, because its directory may be
// an older copy that does not know which of its dots the other members have. The actor table
// resolves the actor handles in stored dots; a handle never changes.
//
// The identity also records the machine's boot ID. After an unclean stop with another boot ID, the
// node has lost what it had not synced (docs/internals/consensus.md, "Power loss").
//
// Errors: a damaged or foreign file is rejected with a reason. Thread: the control thread. See
// docs/internals/merging.md.
#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <string>

#include "quorate/object/dot.h"
#include "quorate/runtime/error.h"
#include "quorate/runtime/files.h"
#include "quorate/runtime/random.h"

namespace quorate::cluster {

struct NodeIdentity {
  object::NodeId node{};
  uint32_t epoch = 1;
  uint64_t starts = 0;
  uint64_t hash_seed = 0;    // for this node's tables and rows
  uint64_t cluster_key = 0;  // the same on all nodes of a cluster
  std::string store_id;      // 32 hex digits; the row store records the same id
  bool clean = false;
  object::ActorTable actors;
  std::string boot_id = {};       // empty if it is not known
  bool syncs_always = false;      // The incarnation has acknowledged only what was synced.
  uint64_t power_loss_start = 0;  // the last start that followed a power loss, or 0
  uint64_t unproven_start = 0;    // the last one that could not rule a power loss out, or 0

  static NodeIdentity make(runtime::Random& random);

  // Call it before the next incarnation begins, with the machine's boot ID. If the last one may
  // have left unsynced writes, `syncs_always` stays false until the caller has synced them.
  void note_boot(const std::string& id, bool will_sync_always);
  // Begins a new incarnation. `store_known` says whether the row store belongs to this identity.
  // Returns whether the epoch has changed.
  bool begin_incarnation(bool store_known);
  // Begins a new incarnation of a cluster member, with a random epoch that it has never used.
  void begin_member_incarnation(runtime::Random& random);
  object::Actor actor() const { return {node, epoch}; }
  // Returns the epochs of all incarnations so far.
  std::set<uint32_t> epochs() const;

  std::string encode() const;
  static runtime::Result<NodeIdentity> decode(std::string_view text);
};

// Returns nullopt if the file does not exist.
runtime::Result<std::optional<NodeIdentity>> load_identity(runtime::FileSystem& files,
                                                           const std::string& path);
runtime::Status save_identity(runtime::FileSystem& files, const std::string& path,
                              const NodeIdentity& identity);

// Returns `count` random bytes as hex digits.
std::string random_hex(runtime::Random& random, size_t count);

}  // namespace quorate::cluster
