// MasterProtocol: what a replica and its master say to each other, without a socket.
//
//   replica                                master
//   AUTH, PING, REPLCONF …  ────────────>  <────────────  +OK, +PONG
//   INFO server             ────────────>  <────────────  its mode, or an error
//   PSYNC id offset         ────────────>  <────────────  +CONTINUE, the stream
//                                   or     <────────────  +FULLRESYNC id offset, all keys as an RDB
//   REPLCONF ACK offset     ────────────>  <────────────  then the stream
//
// Errors: what the master refuses, and what is no answer, ends it with one line that says so.
// Source: Redis 7.2 replication.c. Thread: one connection's.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "quorate/runtime/error.h"

#include "psync/replica/stream_position.h"

namespace quorate::redis {

class MasterProtocol {
 public:
  // Views last until the call returns.
  class Listener {
   public:
    virtual ~Listener() = default;
    // The master sends all keys, and then what follows that position. `bytes`: of the RDB; nothing:
    // its end will show.
    virtual void keys_begin(const StreamPosition& behind, std::optional<uint64_t> bytes) = 0;
    virtual void keys_come(std::string_view rdb) = 0;
    virtual void keys_end() = 0;
    // The stream goes on at the position that was asked for, under this id.
    virtual void stream_goes_on(const std::string& replication_id) = 0;
    virtual void stream_comes(std::string_view bytes) = 0;
  };
  struct Introduction {
    std::string user, password;  // empty: none
    uint16_t port = 0;           // that clients of this node use
  };

  // `from`: where the stream is to go on; nothing: all keys are wanted.
  MasterProtocol(const Introduction& introduction, std::optional<StreamPosition> from,
                 Listener& listener);

  // What is to be sent now; empty once it was taken.
  std::string take_output() { return std::exchange(output_, {}); }
  // The error says what the master has answered; then nothing more may come.
  runtime::Status receive(std::string_view bytes);
  // Once the stream goes on or all keys have come.
  void acknowledge(uint64_t offset);
  // Whether the master is a node of a Redis Cluster; false if it refuses INFO. Valid from the first
  // call of the listener.
  bool master_is_shard() const { return master_is_shard_; }

 private:
  enum class Stage : uint8_t {
    greeting,
    info,
    asking,
    keys_head,
    keys_counted,
    keys_marked,
    stream
  };

  static constexpr size_t kLineBytesMax = 4096, kInfoBytesMax = size_t{64} << 10;

  void ask_next();
  runtime::Status take_line(std::string_view line);
  runtime::Status take_greeting(std::string_view line);
  runtime::Status take_info_head(std::string_view line);
  void take_info(std::string_view& bytes);
  runtime::Status take_sync_answer(std::string_view line);
  runtime::Status take_keys_head(std::string_view line);
  void take_marked(std::string_view bytes);
  void end_keys();

  Listener& listener_;
  const std::optional<StreamPosition> from_;
  std::vector<std::string> greetings_;  // requests, one after the other
  size_t greeted_ = 0;
  Stage stage_ = Stage::greeting;
  std::string output_;
  std::string line_;       // the part that has come
  size_t info_bytes_ = 0;  // of the reply to INFO
  bool master_is_shard_ = false;
  StreamPosition behind_keys_;   // where the stream begins
  uint64_t key_bytes_left_ = 0;  // of keys_counted
  std::string mark_;             // … that ends keys_marked
  std::string held_;             // what has come last of these, and may be the mark
};

}  // namespace quorate::redis
