#include "quorate/engine/promotion.h"

#include "quorate/cluster/followed_master.h"
#include "quorate/engine/ask_control.h"
#include "quorate/runtime/log.h"

namespace quorate::redis {

void record_first_write(ShardEnv& env) {
  change_settings(env, &cluster::written_setting, [&env](const runtime::Status& status) {
    constexpr uint64_t kRetryUs = 1'000'000;
    if (!status) env.run_after(kRetryUs, [&env] { record_first_write(env); });
  });
}

bool is_demotion_by_sentinel(const ClientState& client, const CommandSpec& spec, Args args) {
  // A Sentinel names its connection for commands "sentinel-<id>-cmd".
  if (!client.name.starts_with("sentinel-") || !client.name.ends_with("-cmd")) return false;
  if (spec.code != CommandCode::replicaof && spec.code != CommandCode::slaveof) return false;
  return !same_name(args[1], "NO") || !same_name(args[2], "ONE");
}

std::string_view refuse_demotion(const ClientState& sentinel) {
  spdlog::warn(
      "Refused REPLICAOF from the Sentinel at {}: it would discard the writes since this server's "
      "promotion. Send SENTINEL REMOVE <master name> to every Sentinel",
      sentinel.peer_address);
  return "ERR REPLICAOF from a Sentinel is refused: this server was written to since its promotion";
}

}  // namespace quorate::redis
