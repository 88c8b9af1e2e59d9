// RegionState is what a cluster has persisted about itself as a region, and about the regions that
// it is linked to (docs/internals/regions.md, "Identity"). It consists of cluster settings, so
// every member has it on disk.
//
// Thread: plain values without shared state.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <string_view>

#include "quorate/cluster/member_list.h"
#include "quorate/object/codec.h"
#include "quorate/object/wire.h"

namespace quorate::cluster {

// A name has 1 to 32 lower-case letters, digits and hyphens.
bool is_region_name(std::string_view name);

struct RegionIdentity {
  enum class Stage : uint8_t {
    none,      // No link was ever configured.
    empty,     // The store was never written, and has not reached another region yet.
    copying,   // It is receiving its first copy.
    complete,  // It has founded the data set, or has received its first copy.
  };

  Stage stage = Stage::none;
  std::string name = {};
  // A random number that all linked regions share. This and the next are 0 before Stage::copying.
  uint64_t data_set = 0;
  // Counts the stores that have had this name. It grows when a region returns empty.
  uint64_t incarnation = 0;

  // Returns the setting that supersedes the identity in `members`.
  Setting setting(const MemberList& members) const;
  void fields(this auto& self, auto& io) {
    io(wire::up_to(self.stage, Stage::complete), self.name, wire::fixed(self.data_set),
       self.incarnation);
    io.require(is_region_name(self.name));
  }
};

// What one region knows about another. Of two records the greater one wins.
struct RegionRecord {
  uint64_t incarnation = 0;
  bool forgotten = false;
  // Both ends of a link count this up in lockstep, which reveals a restore from old disks.
  uint64_t round = 0;

  friend auto operator<=>(const RegionRecord&, const RegionRecord&) = default;
  Setting setting(std::string_view region) const;
  // A record is stored as its setting's version, so that merging member lists keeps the greater
  // one.
  uint64_t packed() const;
  static RegionRecord unpacked(uint64_t number);
  void fields(this auto& self, auto& io) {
    uint64_t number = self.packed();
    io(number);
    io.assign(self, unpacked(number));
    io.require(self.incarnation != 0);
  }
};

struct RegionState {
  RegionIdentity identity;
  std::map<std::string, RegionRecord, std::less<>> others;
  // The regions that had given this store up when they were last reached. They are not encoded.
  std::set<std::string, std::less<>> refused_by = {};

  static RegionState of(const MemberList& members);
  // Whether the setting is a part of this state.
  static bool includes(const Setting& setting);

  // Returns a record with incarnation 0 for an unknown region.
  RegionRecord record_of(std::string_view region) const;
  // Whether that region, or any, may have a copy of the data, and so must learn of every removal.
  bool is_linked_to(std::string_view region) const;
  bool is_linked() const;

  void fields(this auto& self, auto& io) {
    io(self.identity, self.others);
    for (const auto& other : self.others) io.require(is_region_name(other.first));
  }
};

// Returns the setting that adds a region to RegionState::refused_by, or removes it.
Setting refusal_setting(const MemberList& members, std::string_view region, bool is_refused);

void copy_region_state(const MemberList& from, MemberList& to);
// Gives a node that has left its cluster another data set, so that other regions do not mistake it
// for that cluster. The state of any cluster that it joins later overrides this.
void detach_from_region(const MemberList& cluster, MemberList& alone);

}  // namespace quorate::cluster
