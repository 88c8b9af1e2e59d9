#include "tools/import/change_writer.h"

#include <array>
#include <boost/unordered/unordered_flat_map.hpp>

#include "quorate/object/key.h"
#include "quorate/protocol/resp/error_reply.h"
#include "quorate/protocol/resp/reply_reader.h"
#include "quorate/psync/master/key_transfer.h"
#include "quorate/psync/remote/reply_parts.h"
#include "quorate/runtime/assert.h"

namespace quorate::redis {
namespace {

constexpr size_t kQueuedBytesMax = size_t{1} << 20;
constexpr size_t kStaleKeysMax = 100'000;

std::string_view first_key_of(Args words) {
  const size_t index = words[0] == "XGROUP" ? 2 : 1;
  return index < words.size() ? words[index] : std::string_view();
}

// Finds the commands that have overtaken an earlier one on the same key.
class OrderCheck {
 public:
  // Returns false for such a command, and for all later ones on its key.
  bool is_in_order(std::string_view key, const PipelineReplies::Route& route) {
    if (route.redirections == 0 && last_.empty()) return true;
    auto& [before, reordered] = last_[key];
    reordered = reordered || route.redirections < before.redirections ||
                (route.redirections == before.redirections && route.node != before.node);
    before = route;
    return !reordered;
  }

 private:
  boost::unordered_flat_map<std::string_view, std::pair<PipelineReplies::Route, bool>> last_;
};

}  // namespace

std::optional<std::string_view> ChangeWriter::key_of(Args words) {
  if (words.size() < 2) return std::nullopt;
  const std::string_view key = first_key_of(words);
  return key_of_temporary(key).value_or(key);
}

// The stream uses UNLINK on a key only right before a transfer replaces it.
ChangeWriter::Effect ChangeWriter::effect_of(Args words) {
  const std::string_view name = words[0];
  if (name == "RENAME") return Effect::transfer_end;
  if (key_of_temporary(first_key_of(words))) {
    return name == "UNLINK" ? Effect::transfer_reset : Effect::transfer_piece;
  }
  if (name == "UNLINK") return Effect::transfer_piece;
  return name == "SET" || name == "RESTORE" || name == "DEL" ? Effect::value : Effect::change;
}

void ChangeWriter::Batch::add(Effect effect, std::string_view key, Args words) {
  pipeline.add(words);
  slots.push_back(object::key_slot(key));
  commands.push_back({effect, std::string(key), std::string(words[0])});
}

runtime::Status ChangeWriter::write(Worker& worker, unsigned db, Args words) {
  QUORATE_ASSERT(key_of(words).has_value());
  const std::string_view key = *key_of(words);
  const Effect effect = effect_of(words);
  Batch& batch = batches_[db];
  const size_t bytes_before = batch.pipeline.text.size();
  const Queued* const last = batch.commands.empty() ? nullptr : &batch.commands.back();
  const bool is_checked = last != nullptr && last->effect == Effect::change && last->key == key &&
                          last->name != "PEXPIREAT";
  if (effect == Effect::change && !is_checked) {
    batch.add(Effect::time_to_live, key, std::array<std::string_view, 2>{"PTTL", key});
  }
  batch.add(effect, key, words);
  queued_bytes_ += batch.pipeline.text.size() - bytes_before;
  return queued_bytes_ < kQueuedBytesMax ? runtime::Status() : flush(worker);
}

runtime::Status ChangeWriter::flush(Worker& worker) {
  queued_bytes_ = 0;
  for (const auto& [db, batch] : std::exchange(batches_, {})) {
    if (auto executed = execute(worker, db, batch); !executed) return executed;
  }
  if (stale_.count() <= kStaleKeysMax) return {};
  return runtime::fail(runtime::ErrorCode::refused, "More than 100,000 keys could not be copied");
}

runtime::Status ChangeWriter::execute(Worker& worker, unsigned db, const Batch& batch) {
  const uint64_t began_us = worker.loop().clock().monotonic_us();
  const auto outcomes = target_.execute(worker, db, batch.pipeline, batch.slots);
  if (!outcomes) return std::unexpected(outcomes.error());
  const auto took_ms = static_cast<int64_t>(worker.loop().clock().monotonic_us() - began_us) / 1000;
  OrderCheck order;
  for (size_t i = 0; i < outcomes->size(); ++i) {
    const Queued& command = batch.commands[i];
    const auto& [reply, route] = (*outcomes)[i];
    bool failed = !order.is_in_order(command.key, route) || is_error(reply);
    if (command.effect == Effect::time_to_live) {
      const int64_t ttl_ms = integer_in_reply(reply).value_or(0);
      failed = failed || (ttl_ms != -1 && ttl_ms <= took_ms + 1);
    }
    const std::string refusal = is_error(reply) ? failure_of(command.name, reply) : "";
    if (failed && command.effect == Effect::transfer_reset) {  // No later command would remove it.
      return runtime::fail(
          code_in_reply(reply),
          "The temporary key for " + name_of_key(db, command.key) +
              " may remain: " + (refusal.empty() ? "its slot has moved" : refusal));
    }
    note(db, command, failed, refusal);
  }
  return {};
}

void ChangeWriter::note(unsigned db, const Queued& command, bool failed, std::string_view refusal) {
  const std::string& key = command.key;
  switch (command.effect) {
    case Effect::value:
      if (failed) {
        stale_.value_failed(db, key, refusal);
      } else {
        stale_.value_written(db, key);
      }
      return;
    case Effect::time_to_live:
    case Effect::change:
      if (failed) stale_.change_failed(db, key, refusal);
      return;
    case Effect::transfer_reset:
      transfers_.erase({db, key});
      return;
    case Effect::transfer_piece:
    case Effect::transfer_end:
      break;
  }
  bool& has_failed = transfers_[{db, key}];
  if (failed && !std::exchange(has_failed, true)) stale_.value_failed(db, key, refusal);
  if (command.effect != Effect::transfer_end) return;
  // After a failed piece, RENAME may have replaced a value that was written since.
  if (has_failed) {
    stale_.change_failed(db, key, refusal);
  } else {
    stale_.value_written(db, key);
  }
  transfers_.erase({db, key});
}

}  // namespace quorate::redis
