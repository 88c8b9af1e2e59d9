#include "server/backup_feed.h"

#include <fmt/format.h>
#include <string>
#include <utility>

#include "quorate/acl/acl_text.h"
#include "quorate/cluster/colocation.h"
#include "quorate/psync/master/last_restore_point.h"
#include "quorate/psync/master/replication_stream.h"

namespace quorate::server {
namespace {

// The cluster key is drawn when a cluster begins without data, and lives on the same disks as the
// data. It is a secret, so only its digest leaves the cluster. A forced configuration follows the
// loss of a majority of the members, and so of acknowledged writes.
std::string data_id_of(const ClusterControl& cluster) {
  constexpr size_t kDigits = 16;
  const std::string identity = fmt::format("data {} {}", cluster.proof().cluster_key,
                                           cluster.view()->configuration().forces);
  return redis::password_digest(identity).substr(0, kDigits);
}

}  // namespace

void BackupFeed::update(const ClusterControl& cluster, const EventLog& events, ShardThread& first) {
  redis::ReplicationStream& stream = first.engine().outgoing();
  const auto& flushes = events.of_kind(runtime::EventKind::flush);
  const redis::BackupSource source{.data_id = data_id_of(cluster),
                                   .flush_ms = flushes.empty() ? 0 : flushes.rbegin()->time_ms,
                                   .rules = cluster::Colocation::of(cluster.members()).rules.all()};
  if (std::exchange(source_, source) != source) {
    first.engine().loop().post([&stream, source] { stream.set_backup_source(source); });
  }
  const uint64_t time_ms = redis::LastRestorePoint::time_in(cluster.members());
  if (std::exchange(restore_point_ms_, time_ms) != time_ms) {
    first.engine().loop().post(
        [&stream, time_ms] { stream.last_restore_point().note_shared(time_ms); });
  }
}

}  // namespace quorate::server
