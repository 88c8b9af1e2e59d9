// RangeTransfer: one pull of one key from one replica (range_puller.h), a request at a time.
//
// The first response brings the source's context. Then a pass compares the whole key, divides each
// range that differs until it is one leaf here, and merges the source's elements of these. At the
// end the key remembers the context.
//
// That claims that every change in the context has had its effect here. So the pass is repeated if
// it was disturbed: if such a change arrived by another way, perhaps in a range that was already
// compared, or if the key was dropped with what the pass had merged. Thread: the shard's.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>

#include "quorate/repair/range_messages.h"
#include "quorate/repair/replica_access.h"

namespace quorate::repair {

class RangeTransfer : public std::enable_shared_from_this<RangeTransfer> {
 public:
  // Receives whether the transfer is complete.
  using Stepped = std::move_only_function<void(runtime::Result<bool>)>;

  // REQUIRES: the parts outlive it.
  RangeTransfer(const RepairParts& parts, KeyName name, const object::NodeId& from);
  RangeTransfer(const RangeTransfer&) = delete;
  RangeTransfer& operator=(const RangeTransfer&) = delete;

  // Makes at most one request. REQUIRES: a shared_ptr owns this, and no step is under way.
  void step(Stepped done);

  // REQUIRES: the transfer is complete.
  const object::CausalContext& source_context() const { return source_.value().seen; }

  // As those of storage::MergeListener. REQUIRES: the change is of this key.
  void will_apply(const object::Change& change);
  void will_drop(const object::Key& key);

 private:
  // What the first response says of the key.
  struct Source {
    uint64_t incarnation = 0;
    object::CausalContext seen;
    object::Dot dot;
    object::Hlc hlc = 0;
    object::ElementRange backlog;
  };
  using Action = void (RangeTransfer::*)();

  void with_key(Action action);
  void plan_pass();
  void send_next();
  void send();
  void received(cluster::PeerCalls::Response answer);
  void read_context(std::span<const object::ActorId> handles);
  void begin_passes();
  void merge_ranges();
  void note_outcomes();
  void remember_context();
  void end_step(runtime::Result<bool> result);

  const RepairParts& parts_;
  const object::NodeId from_;
  RangeRequest request_;
  const object::Key key_;  // views the request
  std::string body_;
  RangeResponse response_;  // views the body
  std::optional<Source> source_;
  std::deque<object::ElementRange> to_compare_;
  bool disturbed_ = false;
  Stepped done_;
};

}  // namespace quorate::repair
