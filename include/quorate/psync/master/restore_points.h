// RestorePoints marks, once a second, a position of the replication stream at which a replica has
// exactly the keys that the cluster had at one instant. A continuous backup can be restored to
// these positions (docs/internals/snapshots.md, "Restore points").
//
// It passes a StreamBarrier, and appends the mark before any further change. It works only for
// backups, which announce themselves and confirm what they have stored with
//
//   REPLCONF BACKUP <offset> <Unix ms of the last stored restore point, or 0>
//
// A backup that has disconnected still counts for a while, so that it can resume without a gap.
// Other replicas can request a single mark. Thread: that of shard 0.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "quorate/protocol/resp/request_parser.h"
#include "quorate/psync/master/stream_barrier.h"

namespace quorate::redis {

// The mark is a PING with an argument, which every replica ignores.
struct RestorePointMark {
  uint64_t time_ms = 0;
  // An RDB file was being written. That file may be newer than this mark.
  bool during_full_sync = false;

  std::string argument() const;
  // Returns nothing if the command is no mark.
  static std::optional<RestorePointMark> of(Args command);
};

// A PING with this argument says that the users have changed. The stream does not carry them,
// because a replica may lack the permission for ACL LIST.
inline constexpr std::string_view kUsersChangedMark = "users-changed";
// A backup sends this offset in REPLCONF BACKUP if it could not store a new base. Older releases
// ignore it.
inline constexpr std::string_view kBaseFailedOffset = "-1";

class RestorePoints {
 public:
  struct Stream {
    std::function<StreamBarrier::StreamState()> state;
    // Returns false if the stream cannot take a mark now.
    std::function<bool(const RestorePointMark&)> append;
  };

  RestorePoints(ShardEnv& env, SnapshotParticipant& snapshots, Stream stream)
      : env_(env), stream_(std::move(stream)), barrier_(env, snapshots, stream_.state) {}

  void confirmed(uint64_t client, uint64_t offset);
  // Makes attempts until a mark has been appended or the client has left.
  void request_one(uint64_t client);
  void left(uint64_t client);
  void each_second();
  // Forgets all backups, because the stream has ended.
  void clear();

  // The lowest offset from which a backup may resume, or UINT64_MAX if there is none.
  uint64_t first_needed() const;
  uint64_t connected_backups() const;

 private:
  struct Backup {
    uint64_t offset = 0;
    std::optional<uint64_t> absent_s = {};  // for how long it has been disconnected
  };

  bool is_wanted() const { return !backups_.empty() || !requesting_.empty(); }
  void start_attempts();
  runtime::Async<void> attempt_while_wanted();
  // Returns the delay before the next attempt.
  uint64_t end_attempt(const StreamBarrier::Outcome& outcome);
  uint64_t now_ms() const { return env_.loop().clock().wall_ms(); }

  ShardEnv& env_;
  const Stream stream_;
  std::map<uint64_t, Backup> backups_;  // by client ID
  std::set<uint64_t> requesting_;       // The clients that wait for one mark.
  StreamBarrier barrier_;
  runtime::Async<void> attempts_;
  uint64_t last_point_s_ = 0;
  uint64_t seconds_without_point_ = 0;
  std::string last_refusal_;
};

}  // namespace quorate::redis
