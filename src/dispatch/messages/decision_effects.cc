#include "quorate/dispatch/messages/decision_effects.h"

#include "quorate/coordinator/election/receipts.h"
#include "quorate/dispatch/messages/turn_effects.h"
#include "quorate/engine/shard_env.h"

namespace quorate::redis {

bool RequestReceipt::may_run(ShardEnv& env) const {
  coordinator::Receipts* const receipts = env.shard_cluster()->terms().receipts(batch.group);
  return receipts != nullptr && receipts->may_run(batch);
}

std::string DecisionEffects::encode() const {
  std::string bytes;
  if (messages.empty() && !receipt) return bytes;
  object::ByteWriter out(bytes);
  out.sized(messages);
  if (!receipt) return bytes;
  receipt->batch.encode(out);
  out.varint(receipt->index);
  if (reply.size() <= coordinator::Receipts::kWriteReplyBytesMax) out.raw(reply);
  return bytes;
}

bool DecisionEffects::attach(ShardEnv& env, TurnEffects& effects, uint16_t slot,
                             std::string_view encoded) {
  if (encoded.empty()) return true;
  object::ByteReader in(encoded);
  const std::string_view messages = in.sized();
  if (!in.finished()) {
    const RequestReceipt receipt{coordinator::ReceiptId::decode(in), in.varint()};
    if (!in.ok() || !receipt.may_run(env)) return false;
    coordinator::Receipts& receipts = *env.shard_cluster()->terms().receipts(receipt.batch.group);
    receipts.record(receipt.batch, receipt.index, in.raw(in.remaining()), true);
  }
  decode_each<PubsubMessage>(messages,
                             [&](const PubsubMessage& message) { effects.publish(message, slot); });
  return true;
}

}  // namespace quorate::redis
