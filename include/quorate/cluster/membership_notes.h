// MembershipNotes are what a node's control plane knows about missing nodes beyond the member list.
// INFO reports them, so that `--status` can name the cause. Thread: a value type.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

namespace quorate::cluster {

struct MembershipNotes {
  struct Note {
    std::string node;
    std::string reason;  // one printable line, which another node may have written

    friend bool operator==(const Note&, const Note&) = default;
  };

  size_t seeds = 0;  // the number of nodes that `cluster-seeds` names
  // The seeds for which this empty node waits before it serves, by their addresses.
  std::vector<Note> awaited_seeds = {};
  // The members that run, but whose handshakes with this node have recently failed, by their IDs.
  std::vector<Note> refused_members = {};
  // The IP addresses whose incoming connections were recently refused in the handshake.
  std::vector<Note> refused_addresses = {};
  bool has_stalled_disk = false;  // This node is impaired only because its disk does not respond.
  uint64_t refutations = 0;  // It grows when this node learns that other members have suspected it.

  friend bool operator==(const MembershipNotes&, const MembershipNotes&) = default;
};

}  // namespace quorate::cluster
