#include "dispatch/transactions/partial_value.h"

#include <fmt/format.h>
#include <string>

#include "quorate/cluster/data_format.h"
#include "quorate/coordinator/election/terms.h"
#include "quorate/engine/own_key.h"
#include "quorate/protocol/resp/reply_reader.h"
#include "quorate/storage/store/consensus/election_store.h"
#include "quorate/storage/store/consensus/intent_kinds.h"

#include "dispatch/transactions/value_spill.h"

namespace quorate::redis {
namespace {

void write_partial_value_record(ShardEnv& env, const storage::RecordId& id,
                                const std::string& record) {
  coordinator::Terms& terms = env.shard_cluster()->terms();
  if (terms.term_of(id.slot)) return terms.write(id, record);
  std::string update;
  storage::IntentTable::add_update(id, record, update);
  env.store().elections().update_intents(update);
}

}  // namespace

// A hidden marker key exists while the value is incomplete. Each piece but the last writes the
// marker again, because an eviction may have removed it.
void track_partial_value(ShardEnv& env, BatchRun& run, uint64_t transaction_id) {
  if (is_error(run.reply(0)) || env.cluster().view().data_format() < cluster::kTransactionFormat)
    return;
  storage::ShardStore& store = env.store();
  const Request& request = run.request(0);
  const object::Key& key = request.keys[0];
  const std::string name = fmt::format("{}{:x}", kSpillKeyPrefix, transaction_id);
  const object::Key marker = object::Key::in_slot(key.slot, name, key.db, env.hash_seed());
  if (request.spec->code != CommandCode::dyn_restore || same_name(request.args[4], "LAST")) {
    if (storage::is_visible(store.find(marker))) store.remove(marker, store.find(marker));
    return;
  }
  const storage::RecordId id = storage::spill_owner_id(key.slot, {transaction_id, 0}, 0);
  if (store.elections().intents().find(id).empty()) {
    const storage::Intent owner{key.slot, {{key.db, name}, {key.db, key.name}}, {}};
    write_partial_value_record(env, id, owner.encode());
  }
  store.put_element(marker, store.find(marker), ValueSpill::piece_id(0), {.payload = "1"});
}

}  // namespace quorate::redis
