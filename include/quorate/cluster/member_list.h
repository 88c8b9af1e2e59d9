// MemberList is the replicated state of the cluster: the records of all members and the cluster
// settings. It is a state-based CRDT, a map of versioned records.
//
// merge() is commutative, associative and idempotent: nodes that have received the same records, in
// any order and any number of times, have equal lists. Of two records of one member, the higher
// version wins. Equal versions arise only from operator commands on both sides of a partition; then
// the later status wins, and then the greater encoding. Members that left remain as tombstones.
//
// digest() covers all records and is updated incrementally. Nodes compare digests to find out
// whether their lists are equal. On disk the list is one checksummed file that is replaced
// atomically. A damaged file, or one in a newer format, is rejected with a reason.
//
// Thread: the control thread. See docs/internals/membership.md.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/cluster/member.h"
#include "quorate/cluster/ring.h"
#include "quorate/runtime/error.h"
#include "quorate/runtime/files.h"

namespace quorate::cluster {

class MemberList {
 public:
  using Members = std::map<object::NodeId, Member>;
  using Settings = std::map<std::string, Setting, std::less<>>;

  // Returns true if the record was new or superseded the known one, and was therefore stored.
  bool merge(const Member& record);
  bool merge(const Setting& record);

  // Returns null for an unknown node. Members that have left are found, too.
  const Member* find(const object::NodeId& id) const;
  const Setting* setting(std::string_view name) const;
  // Whether the node is known, and has not left.
  bool belongs(const object::NodeId& id) const;
  // The value of a missing setting is empty.
  std::string_view value_of(std::string_view name) const;
  const Members& members() const { return members_; }
  const Settings& settings() const { return settings_; }
  // The number of members that have not left.
  size_t size() const { return size_; }

  uint64_t digest() const { return digest_; }
  // Returns the members whose records put them on the active ring of configuration 0.
  std::vector<RingMember> on_ring() const;

  std::string encode() const;
  static runtime::Result<MemberList> decode(std::string_view bytes);

  friend bool operator==(const MemberList&, const MemberList&) = default;

 private:
  Members members_;
  Settings settings_;
  size_t size_ = 0;
  uint64_t digest_ = 0;  // the sum of the records' hashes, so that it can be updated incrementally
};

// Returns a setting with this name and value that supersedes the one in `members`.
Setting next_setting(const MemberList& members, std::string_view name, std::string value,
                     const object::NodeId& writer = {});

// Returns nullopt if the file does not exist.
runtime::Result<std::optional<MemberList>> load_members(runtime::FileSystem& files,
                                                        const std::string& path);
runtime::Status save_members(runtime::FileSystem& files, const std::string& path,
                             const MemberList& members);

}  // namespace quorate::cluster
