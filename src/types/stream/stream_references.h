// StreamReferences applies the options KEEPREF, DELREF and ACKED, which say what the deletion of an
// entry means for the consumer groups. An object serves one command. Thread: the shard's.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/protocol/table/command_table.h"
#include "quorate/types/stream/stream_ref.h"

namespace quorate::redis {

class StreamReferences {
 public:
  enum class Policy : uint8_t {
    keep,    // KEEPREF: a deleted entry stays pending.
    remove,  // DELREF: it is removed from the pending entries of all groups.
    honor,   // ACKED: an entry is deleted only if all groups have read and acknowledged it.
  };
  static std::optional<Policy> policy_named(std::string_view option) {
    if (same_name(option, "KEEPREF")) return Policy::keep;
    if (same_name(option, "DELREF")) return Policy::remove;
    return same_name(option, "ACKED") ? std::optional(Policy::honor) : std::nullopt;
  }

  // REQUIRES: `stream` outlives this object.
  StreamReferences(StreamRef& stream, Policy policy) : stream_(stream), policy_(policy) {
    if (policy == Policy::keep) return;
    stream.visit_groups([this](const std::string& group, const StreamGroupState& state) {
      groups_.push_back(group);
      if (policy_ == Policy::honor)
        last_deletable_ = std::min(last_deletable_, state.last_delivered);
    });
  }

  // No later entry may be deleted.
  StreamId last_deletable() const { return last_deletable_; }
  // Prepares the deletion of an entry. Returns false if it must stay.
  bool release(StreamId id) {
    if (policy_ == Policy::honor) {
      const auto needs_it = [&](const std::string& group) {
        return stream_.delivery(group, id) || stream_.is_unread(group, id);
      };
      return id <= last_deletable_ && std::ranges::none_of(groups_, needs_it);
    }
    for (const std::string& group : groups_) stream_.remove_delivery(group, id);
    return true;
  }

 private:
  StreamRef& stream_;
  const Policy policy_;
  std::vector<std::string> groups_;
  StreamId last_deletable_ = StreamId::last();
};

}  // namespace quorate::redis
