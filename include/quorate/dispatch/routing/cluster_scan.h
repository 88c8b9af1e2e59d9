// ClusterScan runs one call of SCAN in a cluster.
//
// The cursor (scan_cursor.h) is a position in the key space, which is ordered by slot and within a
// slot by hash. A call goes to the leader of the cursor's slot, and scans a *run*: the consecutive
// slots that this leader has. If the run ends before COUNT keys are found, the call continues with
// the next run, for kRunsMax runs at most. So a reply may have few keys or none, and still have a
// cursor.
//
// No state is kept between calls, so the next call may go to any node. Redis's guarantee holds: a
// key that exists during the whole scan is returned, because each slot is scanned to its end, and
// only by a leader that has every acknowledged change of it. Thread: the connection's shard.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/cluster/peer_calls.h"
#include "quorate/dispatch/routing/gathered_reply.h"
#include "quorate/dispatch/routing/request_copies.h"
#include "quorate/engine/dispatch_env.h"
#include "quorate/engine/key_walk.h"
#include "quorate/engine/scan_pass.h"
#include "quorate/object/slot_set.h"
#include "quorate/runtime/async.h"
#include "quorate/runtime/error.h"

namespace quorate::redis {

inline constexpr uint64_t kScanCountUnlessGiven = 10;
inline constexpr size_t kScanOptionsBegin = 2;  // the index of SCAN's first option

class ClusterScan {
 public:
  static constexpr unsigned kRunsMax = 512;  // large, so that a small key space fits into one page

  // REQUIRES: the shard is clustered.
  ClusterScan(DispatchEnv& env, const Request& request, Finish finish);
  runtime::Async<void> run();

 private:
  // What the scan does after a response.
  enum class Next : uint8_t { request, pause, reply };

  void read_options(uint64_t cursor);
  runtime::Async<runtime::Status> scan();
  bool skip_slots_of_other_nodes();
  runtime::Status request_page(cluster::PeerCalls::Done done);
  runtime::Result<Next> on_response(cluster::PeerCalls::Response response);
  runtime::Result<Next> on_refusal(const runtime::Error& why);
  Next add_page(const ScanPage& page);
  void write_page(ReplyWriter& reply) const;
  uint64_t now_us() const { return env_.loop().clock().monotonic_us(); }

  DispatchEnv& env_;
  RequestCopies request_;
  Finish finish_;
  ScanPass pass_;
  uint64_t wanted_ = 0;                   // the COUNT option
  uint64_t cursor_ = 0;                   // everything before it has been scanned
  unsigned run_begin_ = 0, run_end_ = 0;  // the slot range now scanned at one leader
  unsigned run_max_ = object::kSlots;     // that range's size limit; lowered after -SPLIT
  bool is_of_one_slot_ = false;           // The client has given the option SLOT.
  unsigned runs_ = 0;
  uint64_t count_ = 0;
  std::vector<std::string> pages_;  // encoded keys
  uint64_t deadline_us_ = 0;
  uint64_t unsettled_deadline_us_ = 0;  // Until then, a leader's catch-up extends the deadline.
  bool is_retry_ = false;               // the current slot range was requested before
};

}  // namespace quorate::redis
