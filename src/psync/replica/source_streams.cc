#include "psync/replica/source_streams.h"

#include <fmt/format.h>
#include <string>

#include "quorate/protocol/resp/quoted_text.h"
#include "quorate/runtime/assert.h"

namespace quorate::redis {
namespace {

using Kind = MasterStream::Kind;

// The limits of one batch. A transaction of a master may exceed them.
constexpr size_t kTransactionCommandsMax = 1000, kTransactionBytesMax = size_t{1} << 20;
// The streams take turns after this many commands.
constexpr size_t kShareCommands = 100;

}  // namespace

SourceStreams::SourceStreams(ShardEnv& env, std::function<void()> needs_survey)
    : env_(env),
      order_(needs_survey ? std::make_unique<StreamOrder>(std::move(needs_survey)) : nullptr) {}

SourceStreams::Master& SourceStreams::add(const SourcePosition::Master& position) {
  masters_.push_back({position.address, {env_, position.stream, order_ != nullptr}});
  if (order_ != nullptr) {
    const auto slots = parse_slots(position.slots);
    QUORATE_ASSERT(slots.has_value());
    order_->add(masters_.back().stream, *slots);
  }
  changed_ = true;
  return masters_.back();
}

void SourceStreams::remove(const Master& master) {
  QUORATE_ASSERT(master.stream.waiting_bytes() == 0);
  order_->remove(master.stream);
  masters_.remove_if([&](const Master& each) { return &each == &master; });
  changed_ = true;
}

void SourceStreams::move(Master& master, const MasterAddress& address,
                         const std::string& replication_id) {
  if (order_ != nullptr) master.address = address;
  master.stream.set_replication_id(replication_id);
  changed_ = true;
}

runtime::Result<SourceStreams::Batch> SourceStreams::take_batch() {
  Batch batch;
  size_t bytes = 0;
  // A stream may wait for a later one, so the rounds go on while any stream advances.
  for (bool advances = true; std::exchange(advances, false);) {
    for (auto master = masters_.begin(); master != masters_.end(); ++master) {
      const uint64_t before = master->stream.taken_offset();
      const auto stop = take_share(*master, batch, bytes);
      if (!stop) return std::unexpected(stop.error());
      if (master->stream.taken_offset() != before) advances = batch.advances = true;
      if (*stop != Stop::batch_ends) continue;
      masters_.splice(masters_.end(), masters_, masters_.begin());  // Another one is first next.
      return batch;
    }
  }
  return batch;
}

runtime::Result<SourceStreams::Stop> SourceStreams::take_share(Master& master, Batch& batch,
                                                               size_t& bytes) {
  MasterStream& stream = master.stream;
  const size_t share_end = batch.items.size() + kShareCommands;
  bool in_transaction = false;
  while (const MasterStream::Command* const command = stream.next()) {
    const bool full =
        batch.items.size() >= kTransactionCommandsMax || bytes >= kTransactionBytesMax;
    if (full && !in_transaction) return Stop::batch_ends;
    if (batch.items.size() >= share_end && !in_transaction) return Stop::share_taken;
    if (command->kind == Kind::alone && !batch.items.empty()) return Stop::batch_ends;
    if (command->kind == Kind::by_slots) {
      RequestParser parser;
      return runtime::fail(fmt::format("{} has sent {}, which concerns only some of the slots",
                                       master.address.text(),
                                       quoted(stream.arguments_of(*command, parser)[0])));
    }
    const auto verdict = order_ == nullptr ? StreamOrder::Verdict::take : order_->admit(stream);
    if (verdict == StreamOrder::Verdict::wait) break;
    if (verdict == StreamOrder::Verdict::ambiguous) {
      return runtime::fail(
          fmt::format("slot {} has moved again before its last move was applied", command->slot));
    }
    stream.take();
    bytes += command->bytes;
    if (command->kind == Kind::multi) in_transaction = true;
    if (command->kind == Kind::exec) in_transaction = false;
    const bool runs = command->kind == Kind::plain || command->kind == Kind::alone;
    if (runs || command->is_left_out()) batch.items.push_back({&stream, command});
    if (command->kind == Kind::alone) return Stop::batch_ends;
  }
  return Stop::exhausted;
}

void SourceStreams::mark_applied() {
  for (Master& master : masters_) {
    if (master.stream.mark_applied()) master.asks_offset = true;
  }
  if (order_ != nullptr && order_->update_owners()) changed_ = true;
}

SourcePosition SourceStreams::position() const {
  SourcePosition position{.is_cluster = order_ != nullptr};
  for (const Master& master : masters_) {
    position.masters.push_back({master.stream.taken(), master.address});
    if (order_ != nullptr)
      position.masters.back().slots = order_->formatted_slots_of(master.stream);
  }
  return position;
}

}  // namespace quorate::redis
