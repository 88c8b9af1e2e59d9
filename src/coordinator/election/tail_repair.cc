#include "coordinator/election/tail_repair.h"

#include <algorithm>
#include <iterator>
#include <memory>
#include <utility>

#include "quorate/repair/key_replacement.h"
#include "quorate/runtime/log.h"
#include "quorate/runtime/mutants.h"

namespace quorate::coordinator {
namespace {

using object::NodeId;
using runtime::Async;
using runtime::Status;

constexpr uint64_t kAccessTimeoutUs = 10'000'000;
// The source drops responses if more than PeerLinksSettings::waiters_max wait for its link.
constexpr size_t kReplacementsAtOnce = 48;

}  // namespace

Async<Status> TailRepair::run(Task task) {
  QUORATE_ASSERT(parts_.tail.is_frozen() && parts_.standing().promised == task.ballot);
  TailKeys adopted;
  if (!adopted.add(task.adopted, parts_.shape())) co_return runtime::fail("invalid keys of a tail");
  object::SlotSet slots = task.more_slots;
  slots.add(adopted.slots);
  slots.add(adopted.loose_slots);
  TailKeys own = parts_.tail.keys();
  const bool is_copy = !task.discards_from && adopted.reach != Reach();
  // A tail stays whole while it copies a shorter one.
  if (is_copy && adopted.reach <= parts_.tail.reach()) {
    parts_.tail.extend(task.adopted);
  } else if (task.discards_from || !task.adopted.empty()) {
    parts_.tail.tear(task.adopted, is_copy ? task.ballot : Ballot());
  }
  for (const NodeId& source : task.sources) {
    if (task.adopted.empty() && !task.needs_access) break;
    ShareRequest request{task.ballot, {}, {}};
    Async<Status> access = request_access(source, std::move(request));
    Status status = co_await access;
    if (!status) co_return status;
  }
  if (task.discards_from && !runtime::mutant(runtime::Mutant::tail_not_discarded)) {
    reach(runtime::Probe::tail_discarded);
    slots.add(own.slots);
    Async<Status> discarding = discard(task, std::move(own));
    Status status = co_await discarding;
    if (!status) co_return status;
  }
  parts_.tail.allow_repairs();
  std::ranges::copy(task.previous_replicas, std::back_inserter(task.sources));
  Async<Status> pulling = pull(slots, task.sources);
  co_return co_await pulling;
}

Async<Status> TailRepair::request_access(NodeId source, ShareRequest request) {
  runtime::Future<bool> granted(parts_.loop());
  parts_.call(source, std::move(request), kAccessTimeoutUs,
              [set = granted.setter()](cluster::PeerCalls::Response response) {
                set(response && *response == "\1");
              });
  const bool is_granted = co_await granted;
  if (!is_granted) co_return runtime::fail("a replica is not ready to send its keys");
  co_return Status();
}

// A flush names no keys, so its slot is dropped and pulled again. So are all slots if no single
// source can get all their changes.
Async<Status> TailRepair::discard(Task task, TailKeys own) {
  const NodeId source = task.discards_from.value_or(NodeId());
  ShareRequest request{task.ballot, own.slots, {}};
  if (!task.source_is_complete) {
    request.sources = task.sources;
    std::ranges::copy(task.previous_replicas, std::back_inserter(request.sources));
    std::ranges::sort(request.sources);
  }
  std::erase(request.sources, source);
  const bool has_one_source = request.sources.empty();
  Async<Status> access = request_access(source, std::move(request));
  Status status = co_await access;
  if (!status && (has_one_source || task.adopted.empty())) co_return status;

  std::string erased;
  for (const storage::RecordId& id : own.outcomes) storage::IntentTable::add_update(id, {}, erased);
  parts_.shard.store().update_intents(erased);
  object::SlotSet dropped = status ? own.flushed : own.slots;
  dropped.remove(parts_.tail.keys().loose_slots);
  dropped.for_each([this](uint16_t slot) {
    parts_.shard.repair.store.flusher().drop_slot(slot);
    parts_.host().on_replaced(slot);
  });
  const uint64_t discarded_before = std::exchange(discarded_, discarded_ + dropped.size());
  std::vector<TailKeys::Name> remaining;
  for (const TailKeys::Name& key : own.strict) {
    const uint16_t slot = object::key_slot(key.second, key.first);
    if (status && !own.flushed.contains(slot)) remaining.push_back(key);
  }
  std::vector<Async<Status>> workers;
  while (workers.size() < std::min(remaining.size(), kReplacementsAtOnce)) {
    workers.push_back(replace_keys(source, remaining));
  }
  Async<Status> replacing = runtime::when_all(std::move(workers));
  status = co_await replacing;
  if (discarded_ != discarded_before) {
    spdlog::info("Shard {} has replaced {} keys that had uncommitted changes", parts_.shape().shard,
                 discarded_ - discarded_before);
  }
  co_return status;
}

Async<Status> TailRepair::replace_keys(NodeId source, std::vector<TailKeys::Name>& remaining) {
  while (!remaining.empty()) {
    const TailKeys::Name key = std::move(remaining.back());
    remaining.pop_back();
    const uint16_t slot = object::key_slot(key.second, key.first);
    std::function<bool()> is_strict = [this, &key] {
      return !parts_.tail.keys().loose.contains(key);
    };
    repair::KeyName name{key.first, key.second};
    auto replacing =
        repair::replace_key(parts_.shard.repair, std::move(name), source, std::move(is_strict));
    const runtime::Result<bool> has_changed = co_await replacing;
    parts_.host().on_replaced(slot);
    if (!has_changed) co_return std::unexpected(has_changed.error());
    if (*has_changed) ++discarded_;
  }
  co_return Status();
}

Async<Status> TailRepair::pull(object::SlotSet slots, std::vector<NodeId> sources,
                               std::optional<uint64_t> timeout_us) {
  if (slots.empty()) co_return Status();
  runtime::Future<Status> pulled(parts_.loop());
  if (timeout_us) pulled.set_after(*timeout_us, runtime::fail("the catch-up has timed out"));
  const auto missing = std::make_shared<size_t>(slots.size());
  slots.for_each([&](uint16_t slot) {
    parts_.shard.puller.pull(slot, sources, [missing, set = pulled.setter()](Status status) {
      if (!status || --*missing == 0) set(std::move(status));
    });
  });
  parts_.shard.puller.hurry(slots.first());
  co_return co_await pulled;
}

}  // namespace quorate::coordinator
