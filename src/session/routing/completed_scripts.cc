#include "quorate/session/routing/completed_scripts.h"

#include <numeric>
#include <set>

#include "quorate/dispatch/routing/multi_transaction.h"
#include "quorate/engine/shard_env.h"

namespace quorate::redis {

// A script is identified by the request's first argument: its text, its digest, or the function's
// name. The ID of an EXEC is the sum of the IDs of its distinct scripts.
uint64_t CompletedScripts::id_of(const ShardEnv& env, const Request& request) {
  if (runs_script(*request.spec)) return object::key_hash(request.args[1], env.hash_seed());
  ExecPlan plan;
  if (!plan.parse(request, env)) return 0;
  std::set<uint64_t> scripts;
  for (const Request& command : plan.commands) {
    if (runs_script(*command.spec)) scripts.insert(id_of(env, command));
  }
  return std::accumulate(scripts.begin(), scripts.end(), uint64_t{0});
}

}  // namespace quorate::redis
