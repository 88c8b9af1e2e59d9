// ClockWatch compares this node's wall clock with those of the other members
// (docs/internals/membership.md, "Clocks").
//
//   request  = the sender's monotonic time in microseconds, varint
//   response = that time, varint; the responder's wall time in milliseconds, varint; confirmed u8
//
// A sample is kept relative to this node's monotonic clock, so it stays valid when the wall clock
// is set. Thread: the control thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string_view>
#include <vector>

#include "quorate/cluster/cluster_view.h"
#include "quorate/cluster/gossip.h"
#include "quorate/cluster/peer_links.h"
#include "quorate/runtime/clock_check.h"
#include "quorate/runtime/loop.h"

namespace quorate::server {

class ClockWatch {
 public:
  // REQUIRES: the loop and the links outlive it.
  ClockWatch(runtime::Loop& loop, cluster::PeerLinks& links, const object::NodeId& self)
      : loop_(loop), links_(links), self_(self) {}

  const runtime::ClockCheck& check() const { return check_; }
  // A node whose clock was last found wrong counts towards quorums, but should not lead.
  cluster::Liveness best_liveness() const {
    return is_wrong_ ? cluster::Liveness::returning : cluster::Liveness::alive;
  }

  // The member may have restarted with another clock.
  void on_connected(const object::NodeId& member);
  // Returns false if the message is of another type (gossip_lane.h).
  bool receive(const object::NodeId& from, uint8_t type, std::string_view body);
  // Judges the clock if that is due, and returns whether check() has changed enough to be
  // published. Call it in each turn, before a view is built.
  bool update(const cluster::Gossip& gossip, bool members_have_changed);

 private:
  struct Sample {
    int64_t epoch_ms = 0;  // the member's wall time when this node's monotonic clock was zero
    uint64_t taken_us = 0;
    bool is_confirmed = false;
  };
  struct Peer {
    object::NodeId id{};
    bool responds = false;
  };

  uint64_t now_us() const { return loop_.clock().monotonic_us(); }
  void on_request(const object::NodeId& from, std::string_view body);
  void on_response(const object::NodeId& from, std::string_view body);
  void list_peers(const cluster::Gossip& gossip);
  void forget_samples();
  void request_samples();
  runtime::ClockCheck judge();
  void log_verdict(const runtime::ClockCheck& check);

  runtime::Loop& loop_;
  cluster::PeerLinks& links_;
  const object::NodeId self_;
  std::vector<Peer> peers_;
  std::map<object::NodeId, Sample> samples_;
  runtime::ClockCheck check_;
  bool is_wrong_ = false;
  bool is_confirmed_ = false;  // A majority has agreed with the clock since it was last set.
  bool has_news_ = false;
  std::optional<uint64_t> undecided_since_us_;  // while the samples do not suffice
  uint64_t next_request_us_ = 0;
  size_t next_peer_ = 0;
  std::unique_ptr<runtime::Timer> wake_;
};

}  // namespace quorate::server
