// ClusterSurvey finds the nodes of a Redis Cluster and collects their reports
// (redis_node_report.h).
//
// A Redis Cluster does not notify a replica of failovers or slot migrations, so a survey runs every
// second, and sooner on request. It asks the masters and the nodes that the caller names. If that
// leaves a slot without a master, it asks all known nodes. Thread: that of the loop.
#pragma once

#include <cstddef>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "quorate/psync/replica/master_link.h"
#include "quorate/runtime/loop.h"

#include "psync/replica/redis_node_report.h"

namespace quorate::redis {

class ClusterSurvey {
 public:
  struct Result {
    std::vector<RedisNodeReport> reports = {};  // one for each node that has responded
    std::string failure = {};                   // why one of the others has not
  };
  struct Handler {
    // A survey begins. Returns the nodes that it must ask in any case.
    std::function<std::vector<MasterAddress>()> begins;
    std::function<void(const Result&)> ended;
  };

  // The first survey begins in a later turn. REQUIRES: `parts` and `settings` outlive this object,
  // and the handler does not destroy it.
  ClusterSurvey(const MasterLink::Parts& parts, const MasterLinkSettings& settings,
                std::set<MasterAddress> seeds, Handler handler);
  ~ClusterSurvey();

  // Makes sure that another survey begins soon.
  void hurry();
  // The nodes of the last survey that anybody responded to, and the seeds.
  const std::set<MasterAddress>& known_nodes() const { return known_; }

 private:
  class Probe;

  void schedule(uint64_t delay_us);
  void begin();
  void ask(const MasterAddress& address);
  void responded(const MasterAddress& address, runtime::Result<RedisNodeReport> report);
  void end_if_complete();

  const MasterLink::Parts& parts_;
  const MasterLinkSettings& settings_;
  const std::set<MasterAddress> seeds_;
  const Handler handler_;
  std::set<MasterAddress> known_;
  std::map<MasterAddress, std::unique_ptr<Probe>> probes_;
  std::unique_ptr<runtime::Timer> timer_;  // runs between surveys
  bool hurried_ = false;
  // The state of the running survey.
  std::set<MasterAddress> asked_;
  size_t pending_ = 0;
  Result result_;
};

// Returns the slots that no master among the reports owns.
object::SlotSet slots_without_master(const std::vector<RedisNodeReport>& reports);

}  // namespace quorate::redis
