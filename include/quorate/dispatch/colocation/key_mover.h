// KeyMover moves keys to their new slots when the colocation rules change, which are patterns that
// make keys share a slot (docs/internals/colocation.md). It makes requests wait during the change,
// and moves each key before its first use.
//
// No request writes to a key's old slot once keys are moving. So a key that has moved stays moved,
// and any shard may remember that. Thread: the shard's.
#pragma once

#include <array>
#include <boost/unordered/unordered_flat_set.hpp>
#include <cstdint>
#include <functional>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "quorate/engine/dispatch_env.h"

namespace quorate::redis {

class KeyMover {
 public:
  using Names = std::vector<std::string>;
  enum class Caller : uint8_t {
    client,  // Its request has not begun, and holds no lock.
    script,  // It is running, and holds the script lock or all slots of a lone node.
  };

  // See RuleChanges::sync_members().
  using SyncMembers = std::function<runtime::Async<bool>()>;

  KeyMover(DispatchEnv& env, SyncMembers sync_members);

  // Whether the caller may use the key without prepare().
  bool is_usable(const object::Key& key, Caller caller);
  // Moves the keys to their new slots if necessary, so the caller must compute their slots again. A
  // client also waits while a change of the rules blocks requests. An error is the reply's text.
  runtime::Async<runtime::Status> prepare(std::span<const object::Key> keys, Caller caller);
  // Like prepare(), for a command that a script calls, which may be one like KEYS or DBSIZE.
  runtime::Async<runtime::Status> prepare_call(const Request& call);
  // Notes the keys of a later request in a pipeline, so that the next prepare() moves them too.
  void expect(std::span<const object::Key> keys);
  // Moves all keys that are still in their old slots. REQUIRES: KeyPlacement::Phase::moving.
  runtime::Async<runtime::Status> sweep();

 private:
  bool must_wait(Caller caller) const;
  bool has_moved(std::string_view name);
  void note_moved(uint64_t change, const Names& names);
  runtime::Async<runtime::Status> prepare_names(Names names, Caller caller);
  runtime::Async<runtime::Status> move(Names names, Caller caller);
  runtime::Async<runtime::Status> move_with_others(Names names);
  runtime::Async<void> move_wanted();

  DispatchEnv& env_;
  const SyncMembers sync_members_;
  uint64_t change_ = 0;  // `moved_` belongs to this change of the rules.
  std::array<boost::unordered_flat_set<uint64_t>, 2>
      moved_;  // the hashes of recently moved keys, newer and older
  std::set<std::string> wanted_;
  std::vector<std::function<void(runtime::Status)>> waiters_;  // for the keys in `wanted_`
  bool is_moving_wanted_ = false;
};

}  // namespace quorate::redis
