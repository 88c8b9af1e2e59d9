// MasterSet holds the connections to all masters that the cluster replicates, and their streams.
//
// It begins with the one master that REPLICAOF has named. If that is a node of a Redis Cluster, it
// connects to all masters instead, and follows their changes by surveys (cluster_survey.h):
//
//   - RDB files fit together only if no key has moved between them. So a full resynchronisation
//     waits until no slot is migrating, and a survey after the last fork must find the same owners.
//   - After a failover, a stream continues at the master that has inherited its replication ID.
//   - A new master's stream is added if its RDB file has no keys. A master without slots is dropped
//     when it stops being one.
//   - Whatever else would need the RDB file of a single master takes a full resynchronisation of
//   all.
//
// Thread: that of shard 0.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "quorate/engine/master_link_stats.h"
#include "quorate/psync/replica/master_link.h"

#include "psync/replica/cluster_survey.h"
#include "psync/replica/master_connection.h"
#include "psync/replica/source_streams.h"

namespace quorate::redis {

class MasterSet final : private MasterConnection::Owner {
 public:
  // Any of these may close() the set, but must destroy it later.
  struct Handler {
    // The streams or the stats may have changed.
    std::function<void()> changed;
    // streams() is about to be destroyed, because a full resynchronisation begins.
    std::function<void()> streams_end;
    // The RDB files of all masters are complete. They must be loaded before begin_streams().
    std::function<void()> downloaded;
    // Something has failed that the set retries by itself.
    std::function<void(const std::string& reason)> delayed;
    // The set cannot go on. With `full_resync`, the stored position is of no use either.
    std::function<void(const std::string& reason, bool full_resync)> failed;
    std::function<bool()> may_acknowledge;
  };
  struct Start {
    MasterAddress named;                     // by REPLICAOF
    std::optional<SourcePosition> position;  // none for a full resynchronisation
    std::set<MasterAddress> cluster_nodes;   // those of the previous set
  };
  struct RdbFiles {
    std::vector<std::string> names;  // in the data directory
    std::vector<std::unique_ptr<RdbDownload>> downloads;
  };

  // REQUIRES: `parts` and `settings` outlive this object.
  MasterSet(const MasterLink::Parts& parts, const MasterLinkSettings& settings, Start start,
            Handler handler);

  // Null during a full resynchronisation, until begin_streams().
  SourceStreams* streams() const { return streams_.get(); }
  // REQUIRES, for these two: Handler::downloaded has been called.
  RdbFiles take_rdb_files();
  void begin_streams();
  // Must be called when more of the streams has been applied.
  void on_applied();
  void acknowledge();
  // Sets `link`, which is never `loading`, the offsets and the counts.
  void fill(MasterLinkStats& stats) const;
  // Empty unless the source is a Redis Cluster.
  std::set<MasterAddress> cluster_nodes() const;
  // Ends all connections and all calls of the handler.
  void close();

 private:
  struct Link {
    std::unique_ptr<MasterConnection> connection;
    object::SlotSet planned_slots = {};  // those that the RDB file must have
    uint64_t surveyed_offset = 0;
  };

  // MasterConnection::Owner
  void on_cluster_node() override;
  void on_full_resync(MasterConnection& connection) override;
  void on_downloaded(MasterConnection& connection) override;
  void on_progress() override { handler_.changed(); }
  void on_broken(const MasterConnection& connection, const std::string& reason) override;
  void on_unusable(const std::string& reason) override { handler_.failed(reason, false); }
  bool may_acknowledge() const override { return handler_.may_acknowledge(); }

  Link& connect(const MasterAddress& address);
  void drop(const std::function<bool(const Link&)>& is_dropped);
  void make_streams();
  void end_streams();
  void start_surveys(std::set<MasterAddress> seeds);
  std::vector<MasterAddress> begin_survey();
  void plan_full_resync(const ClusterSurvey::Result& survey);
  void report_downloads();
  void follow_changes(const std::vector<RedisNodeReport>& reports);
  void connect_to_new_masters(const std::vector<RedisNodeReport>& reports,
                              const std::set<const RedisNodeReport*>& followed);

  const MasterLink::Parts& parts_;
  const MasterLinkSettings& settings_;
  const MasterAddress named_;
  const Handler handler_;
  bool closed_ = false;
  std::unique_ptr<SourceStreams> streams_;
  std::vector<Link> links_;
  unsigned files_ = 0;                     // how many names for RDB files have been used
  std::unique_ptr<ClusterSurvey> survey_;  // null unless the source is a Redis Cluster
  StreamOrder::Marks marks_;               // What the running survey has recorded so far.
  // During a full resynchronisation of a Redis Cluster: the running survey began after the last
  // fork, and such a survey has confirmed the owners.
  bool survey_follows_forks_ = false, owners_confirmed_ = false;
};

}  // namespace quorate::redis
