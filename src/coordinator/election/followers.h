// Followers is the leader's record of the other voters. It sends InstallRequests until each has
// installed the term and caught up. It also announces commits when no further turn carries them.
//
// Ownership: a shared_ptr owns it, and responses are ignored once it is destroyed. Thread: the
// shard's.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <vector>

#include "coordinator/election/election_messages.h"
#include "coordinator/election/election_parts.h"
#include "coordinator/election/term_log.h"

namespace quorate::coordinator {

class Followers : public std::enable_shared_from_this<Followers> {
 public:
  // Only the `installers` get InstallRequests until a majority has installed the term. `on_change`
  // is called when has_majority() or is_superseded() may have changed, and may destroy this object.
  // REQUIRES: the parts outlive it.
  Followers(const ElectionParts& parts, std::shared_ptr<const TermLog> log,
            const std::vector<object::NodeId>& installers, std::function<void()> on_change);

  // Whether a majority has installed the term.
  bool has_majority() const;
  // Whether a majority can still install the term. It counts this node, the voters that have
  // installed it, and the healthy ones among the constructor's `installers`.
  bool can_get_majority() const;
  // Whether a voter has promised a higher ballot.
  bool is_superseded() const { return is_superseded_; }
  bool is_complete(const object::NodeId& voter) const;
  void establish() { stage_ = InstallRequest::Stage::established; }
  // Makes update() send the voter another InstallRequest, to check that it still follows this term.
  void doubt(const object::NodeId& voter);
  void update();

 private:
  struct Follower {
    object::NodeId id{};
    bool is_installer = false;
    Installation state = Installation::failed;
    bool is_in_doubt = false;
    bool has_request = false;
    std::optional<uint64_t> committed = {};  // the last committed turn that it was told of
    uint64_t retry_at_us = 0;
  };

  bool is_due(const Follower& follower) const;
  void send(size_t index);
  void on_response(size_t index, std::optional<uint64_t> committed, Installation result);

  const ElectionParts& parts_;
  const std::shared_ptr<const TermLog> log_;
  const std::function<void()> on_change_;
  std::vector<Follower> followers_;
  InstallRequest::Stage stage_ = InstallRequest::Stage::proposed;
  bool is_superseded_ = false;
  std::unique_ptr<runtime::Timer> retry_;
};

}  // namespace quorate::coordinator
