// RumorQueue contains the updates that this node still has to gossip. Each is sent a limited number
// of times (SWIM's infection-style dissemination).
//
// An update replaces a queued one about the same subject. A message is filled with the updates that
// have been sent least often, newest first, up to its size limit. Thread: the control thread.
#pragma once

#include <cstdint>
#include <map>
#include <string>

#include "cluster/gossip_message.h"

namespace quorate::cluster {

class RumorQueue {
 public:
  void add(const LivenessRumor& rumor) { add('l' + text_of(rumor.about), {{rumor}, {}, {}}); }
  void add(const Member& member) { add('m' + text_of(member.id), {{}, {member}, {}}); }
  void add(const Setting& setting) { add('s' + setting.name, {{}, {}, {setting}}); }

  bool empty() const { return rumors_.empty(); }
  // Appends about `bytes_max` of updates to `news`, and drops those that have been sent `times_max`
  // times.
  void take(News& news, size_t bytes_max, unsigned times_max);

 private:
  struct Rumor {
    News news;  // exactly one record
    size_t bytes = 0;
    unsigned times_sent = 0;
    uint64_t age = 0;  // higher is newer
  };
  static std::string text_of(const object::NodeId& id) { return {id.begin(), id.end()}; }
  void add(std::string subject, News news);

  std::map<std::string, Rumor> rumors_;  // by subject
  uint64_t added_ = 0;
};

}  // namespace quorate::cluster
