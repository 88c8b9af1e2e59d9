#include "quorate/psync/replica/replica_admission.h"

#include <memory>
#include <optional>
#include <string_view>
#include <utility>
#include <vector>

#include "quorate/engine/ask_control.h"
#include "quorate/engine/own_key.h"
#include "quorate/engine/shard_env.h"
#include "quorate/protocol/resp/reply_reader.h"
#include "quorate/psync/replica/stream_position.h"
#include "quorate/runtime/connector.h"
#include "quorate/runtime/log.h"
#include "quorate/session/internal/local_client.h"
#include "quorate/session/session_table.h"

namespace quorate::redis {
namespace {

using cluster::ReplicatedMaster;

// A Redis retries after this error code, and keeps its keys and its replication ID.
constexpr const char* kNoMasterLink = "NOMASTERLINK Can't SYNC while not connected with my master";
constexpr const char* kOwnMaster =
    "NOMASTERLINK Can't SYNC with my own master: send me REPLICAOF NO ONE first";

// Reads the position of the master's stream. There is none until all of the master's keys are
// loaded.
class PositionRead final : public LocalClient {
 public:
  using Done = std::function<void(const std::optional<StreamPosition>&)>;

  static void run(ShardEnv& env, SessionTable& sessions, uint64_t order, Done done) {
    constexpr uint64_t kIdsFrom = uint64_t{3} << 61;  // above those of all other clients
    sessions.open(std::make_unique<PositionRead>(env.loop(), order, std::move(done)),
                  kIdsFrom + (env.random().next() >> 3), InternalClient::yes);
  }

  PositionRead(runtime::Loop& loop, uint64_t order, Done done)
      : LocalClient(loop, "master:0"), order_(order), done_(std::move(done)) {}

 private:
  void make_requests() override {
    if (!std::exchange(requested_, true)) return request({"GET", kReplicaOffsetKey});
    if (unanswered() != 0) return;
    close();
    done_(position_);
  }
  void replied(std::string_view reply) override {
    if (is_error(reply) || reply.starts_with("$-1")) return;
    const auto stored = decode_position(ReplyReader(reply).bulk(), order_);
    if (stored) position_ = stored->masters[0].stream;
  }
  void closed() override {}

  const uint64_t order_;
  const Done done_;
  bool requested_ = false;
  std::optional<StreamPosition> position_;
};

// Whether the request comes from our own master. A master that has become a replica presents its
// own replication ID, but so do its other replicas. Only the address tells them apart, and that is
// known if REPLICAOF has named an IP address.
bool is_from_master(const SyncRequest& request, const ReplicatedMaster& master,
                    const StreamPosition& position) {
  if (request.listening_port != master.port) return false;
  if (runtime::is_ip_address(master.host)) return request.ip == master.host;
  return request.replication_id == position.replication_id;
}

void fail_over(ShardEnv& env, const SyncRequest& request,
               const std::optional<StreamPosition>& position, const AdmissionDone& done) {
  if (!position || position->replication_id != request.replication_id) {
    return done("ERR PSYNC FAILOVER replid must match my replid.");
  }
  // The old master replaces its keys by ours, so it would lose what was left out here.
  if (const auto is_complete = env.cluster().view().left_out().check_none(); !is_complete) {
    spdlog::warn("FAILOVER is refused: {}", is_complete.error().message);
    return done("ERR PSYNC FAILOVER is refused: " + is_complete.error().message);
  }
  change_settings(
      env,
      [](const cluster::MemberList& members) {
        return std::vector{ReplicatedMaster::none(members)};
      },
      [done](const runtime::Status& status) {
        if (!status) return done("ERR " + status.error().message);
        spdlog::info("Promoted to master by the FAILOVER of the previous master");
        done({});
      });
}

}  // namespace

void admit_replica(ShardEnv& env, SessionTable& sessions, const SyncRequest& request,
                   const AdmissionDone& done) {
  const auto& followed = env.cluster().view().followed();
  if (!followed) {
    return done(request.failover ? "ERR PSYNC FAILOVER can't be sent to a master." : "");
  }
  const auto decide = [&env, request, done,
                       master = *followed](const std::optional<StreamPosition>& position) {
    if (request.failover) return fail_over(env, request, position, done);
    if (!position) return done(kNoMasterLink);
    done(is_from_master(request, master, *position) ? kOwnMaster : "");
  };
  env.on_every_shard<MasterLinkStats>([](ShardEnv& each) { return each.role().master_link(); },
                                      [&env, &sessions, failover = request.failover, done, decide,
                                       master = *followed](const auto& shards) {
                                        // A master may close the link before it sends PSYNC
                                        // FAILOVER.
                                        if (!failover && !shards[0].is_link_up(master.linked))
                                          return done(kNoMasterLink);
                                        PositionRead::run(env, sessions, master.order, decide);
                                      });
}

}  // namespace quorate::redis
