// RangeTransfer is one pull of one key from one replica (range_puller.h). It has one request in
// flight at a time.
//
// The first response carries the source's causal context. A pass then compares the whole key. It
// splits each range that differs until the range lies within one leaf of the local element tree,
// and merges the source's elements of those ranges. At the end, the source's context is added to
// the key's.
//
// Adding the context asserts that every change in it has taken effect here. So the pass is repeated
// if it was disturbed: if such a change arrived by another path, perhaps in a range that was
// already compared, or if the key was dropped along with what the pass had merged. Thread: the
// shard's.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "quorate/repair/range_messages.h"
#include "quorate/repair/replica_access.h"
#include "quorate/runtime/async.h"

namespace quorate::repair {

class RangeTransfer : public std::enable_shared_from_this<RangeTransfer> {
 public:
  // The source's flow control covers only PeerLinksSettings::waiters_max responses.
  static constexpr size_t kConcurrentMax = 48;

  // The changes that some transfers have fetched and not applied.
  struct Stage {
    Stage(const object::ActorTable& actors, size_t limit) : changes(actors), bytes_max(limit) {}

    object::ChangeWriter changes;
    std::vector<std::pair<uint16_t, object::Dot>> last_dots;  // See StagedKeys.
    const size_t bytes_max;
    bool is_usable = true;  // Otherwise the transfers have ended early.
  };
  // Receives whether the transfer is complete.
  using Stepped = std::move_only_function<void(runtime::Result<bool>)>;

  // REQUIRES: `parts` outlives this object.
  RangeTransfer(const RepairParts& parts, KeyName name, const object::NodeId& from);
  RangeTransfer(const RangeTransfer&) = delete;
  RangeTransfer& operator=(const RangeTransfer&) = delete;

  // Makes the transfer replace the key (key_replacement.h). It ends early once `is_wanted` returns
  // false. REQUIRES: called before the first step.
  void replace_while(std::function<bool()> is_wanted);
  bool has_replaced() const { return has_replaced_; }
  // Makes the transfer collect its changes (key_staging.h). REQUIRES: called before the first step.
  void stage_into(std::shared_ptr<Stage> stage);

  // Sends at most one request. REQUIRES: a shared_ptr owns this object, and no step is running.
  void step(Stepped done);
  // Takes all steps. REQUIRES: the same, and this object outlives the coroutine.
  runtime::Async<runtime::Status> run();

  // REQUIRES: the transfer is complete.
  const object::CausalContext& source_context() const { return source_.value().seen; }

  // RangePuller forwards these from storage::StoreSubscriber. REQUIRES: `change` is for this key.
  void will_apply(const object::Change& change);
  void will_drop(const object::Key& key);

 private:
  // The source's description of the key, from the first response.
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
  void received(cluster::PeerCalls::Response peer_response);
  void intern_actors(runtime::Task then);
  void read_context();
  void begin_passes();
  void merge_ranges();
  void take_ranges();
  void remove_key();
  runtime::Status take(const object::Change& change);
  void note_outcomes();
  void remember_context();
  void end_step(runtime::Result<bool> result);

  const RepairParts& parts_;
  const object::NodeId from_;
  RangeRequest request_;
  const object::Key key_;  // Its name is a view into request_.
  std::string body_;
  RangeResponse response_;  // Its changes are a view into body_.
  std::optional<Source> source_;
  std::deque<object::ElementRange> to_compare_;
  bool disturbed_ = false;
  std::optional<int64_t> own_ranges_;  // those of response_ that have yet to be applied
  Stepped done_;
  std::function<bool()> is_wanted_;       // null unless the key is replaced
  std::shared_ptr<Stage> stage_;          // null unless the key is staged
  std::vector<object::ActorId> handles_;  // the actors in response_, after intern_actors()
  bool has_replaced_ = false;
};

}  // namespace quorate::repair
