// These functions read and write the cluster settings that decide which replica leads a slot
// (docs/internals/cluster.md, "Groups and their leaders").
//
// Thread: pure functions.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string_view>
#include <vector>

#include "quorate/cluster/member_list.h"

namespace quorate::cluster {

// The values of the directive `coordinators`.
enum class Coordinators : uint8_t {
  spread,  // The ring decides, so each member leads a share of the slots.
  single,  // One member leads all slots, while there are no more members than replicas.
};
inline constexpr Coordinators kDefaultCoordinators = Coordinators::single;
inline constexpr std::string_view kCoordinatorsDirective = "coordinators";
inline constexpr std::array<std::string_view, 2> kCoordinatorsNames{"spread", "single"};

// The value is stored as a shared directive, which CONFIG SET changes (shared_texts.h). A move
// then brings it into effect.
Coordinators coordinators_of(const MemberList& members);
// Returns the setting for the value in a node's configuration. Any CONFIG SET supersedes it.
Setting configured_coordinators(Coordinators value, const object::NodeId& writer);

// The incumbent is the member that has last won an election, or to which that one has handed over.
// It comes first among the members with the best liveness. The ID is zero if there is none.
object::NodeId incumbent_of(const MemberList& members);
// Returns the setting that names a new incumbent. That of a later election's round supersedes it.
Setting incumbent_setting(const MemberList& members, const object::NodeId& incumbent,
                          const object::NodeId& writer, uint64_t round);

// With several groups, a member on probation comes last among those with the best liveness.
bool is_on_probation(const MemberList& members, const object::NodeId& node);
Setting probation_setting(const MemberList& members, const object::NodeId& node, bool is_on,
                          const object::NodeId& writer);

// What a member announces for the choice of a single leader, and for that leader's eviction.
struct Candidacy {
  uint32_t priority = 1;                              // The member with the highest comes first.
  uint64_t memory_bytes_max = 0, disk_bytes_max = 0;  // 0 means no limit.

  friend bool operator==(const Candidacy&, const Candidacy&) = default;
  void fields(this auto& self, auto& io) {
    io(self.priority, self.memory_bytes_max, self.disk_bytes_max);
  }
};

// Returns nothing if the node has announced none yet.
std::optional<Candidacy> candidacy_of(const MemberList& members, const object::NodeId& node);
// Returns the setting that announces the candidacy. Empty if nothing changes.
std::vector<Setting> candidacy_settings(const MemberList& members, const object::NodeId& node,
                                        const Candidacy& candidacy);

}  // namespace quorate::cluster
