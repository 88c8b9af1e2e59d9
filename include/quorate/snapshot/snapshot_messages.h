// These are the messages of PeerService::snapshot. The node that writes a dump sends the requests
// to every shard of every node (docs/internals/snapshots.md).
// Thread: any.
#pragma once

#include <cstdint>
#include <string>

#include "quorate/cluster/peer_service.h"
#include "quorate/object/wire.h"
#include "quorate/rdb/rdb_origin.h"

namespace quorate::redis {

inline constexpr uint64_t kSnapshotPauseMaxUs = 2'000'000;
// A shard drops a snapshot for which it has received no request for this long.
inline constexpr uint64_t kSnapshotLeaseUs = 20'000'000;

struct SnapshotResponse;

struct SnapshotRequest {
  static constexpr auto kService = cluster::PeerService::snapshot;
  using Response = SnapshotResponse;
  enum class Step : uint8_t {
    prepare,  // Register the snapshot, and check that nothing would prolong the pause.
    capture,  // Pause the clients. Start the snapshot, or confirm that no key has changed since.
    resume,   // End the pause. This step is repeated to renew the lease.
    read,     // Return the next part of the RDB file.
    end,
    // Like `prepare`, for a restore point in the requesting node's replication stream. No key is
    // read.
    prepare_restore_point,
  };
  Step step = Step::end;
  uint64_t id = 0;
  // Only the two steps that prepare use the other fields.
  uint64_t pause_us = 0;     // The pause ends by itself after this time.
  bool for_replica = false;  // See DumpFor.
  // The slots that the receiving node must lead, and those whose keys it must return.
  object::SlotSet led_slots = {}, read = {};
  // The server for which the keys are encoded. Release 0.14.0 refuses any but the default.
  RdbOrigin origin = {};

  bool is_for_restore_point() const { return step == Step::prepare_restore_point; }
  void fields(this auto& self, auto& io) {
    io(wire::up_to(self.step, Step::prepare_restore_point), wire::fixed(self.id),
       wire::up_to(self.pause_us, kSnapshotPauseMaxUs), self.for_replica, self.led_slots,
       self.read);
    if (!io.has_more(self.origin != RdbOrigin())) return;
    std::string word = self.origin.word();
    io(wire::rest(word));
    if constexpr (wire::Reads<decltype(io)>) io.require(RdbOrigin::of_word(word), self.origin);
  }
};

struct SnapshotResponse {
  enum class Kind : uint8_t {
    // These four are parts of the file. The parts of a large key are consecutive.
    keys,        // `bytes` has whole keys of the stored database `number`.
    head,        // `bytes` begins a large key of the stored database `number`.
    piece,       // `bytes` continues that key.
    last_piece,  // `bytes` ends that key, which has `number` items.
    expired,     // All elements of that key have expired, so it must be left out.
    // The step has succeeded, or there is nothing left to read. Then `number` is the RDB version
    // that the keys need.
    done,
    // The others are refusals, in ascending order of severity. `bytes` has the reason.
    changed,      // Keys have changed since the last `capture`, or a transaction is in progress.
    busy,         // The shard will be ready when some work has ended.
    unavailable,  // The shard cannot be reached, has lost slots, or has lost the snapshot.
    failed = 10,  // Data cannot be read. The value 9 is retired.
  };
  Kind kind = Kind::done;
  std::string bytes = {};
  uint64_t number = 0;

  bool is_refusal() const { return kind > Kind::done; }
  void fields(this auto& self, auto& io) {
    io(wire::up_to(self.kind, Kind::failed), self.number, wire::rest(self.bytes));
  }
};

}  // namespace quorate::redis
