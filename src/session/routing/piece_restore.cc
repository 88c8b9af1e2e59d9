#include "quorate/session/routing/piece_restore.h"

#include <array>
#include <cstddef>
#include <memory>
#include <utility>

#include "quorate/engine/dispatch_env.h"
#include "quorate/object/counter.h"
#include "quorate/protocol/resp/reply_reader.h"
#include "quorate/rdb/crc64.h"
#include "quorate/rdb/dump_payload.h"
#include "quorate/rdb/rdb_reader.h"
#include "quorate/rdb/value_pieces.h"
#include "quorate/runtime/assert.h"

namespace quorate::redis {

KeyLock::Reply PieceRestore::write(std::vector<std::string> words, bool last) {
  QUORATE_ASSERT(!has_ended());
  if (!lock_.is_held()) {
    KeyLock::Reply locking = lock_.take();
    std::string error = co_await locking;
    if (!error.empty()) {
      state_ = State::ended;
      co_return error;
    }
  }
  const std::vector<std::string_view> args(words.begin(), words.end());
  KeyLock::Reply running = lock_.run(args);
  std::string reply = co_await running;
  if (!is_error(reply) && !last) {
    state_ = State::some_pieces;
    co_return reply;
  }
  KeyLock::Reply ending = is_error(reply) ? abort(reply) : release(reply);
  co_return co_await ending;
}

KeyLock::Reply PieceRestore::release(std::string reply) {
  state_ = State::ended;
  KeyLock::Reply releasing = lock_.release();
  std::string error = co_await releasing;
  co_return error.empty() ? reply : error;
}

// If the partly written key cannot be deleted under the lock, because the lock was lost, an
// ordinary DEL goes to whichever node leads the key now.
KeyLock::Reply PieceRestore::abort(std::string reply) {
  QUORATE_ASSERT(!has_ended());
  if (lock_.is_prepared()) {
    state_ = State::ended;
    co_await lock_.abort();
    co_return reply;
  }
  const std::array<std::string_view, 2> removal{"del", lock_.key().name};
  bool is_removed = state_ == State::no_piece;
  if (!is_removed) {
    KeyLock::Reply removing = lock_.run(removal);
    const std::string removed = co_await removing;
    is_removed = !is_error(removed);
  }
  KeyLock::Reply releasing = release(std::move(reply));
  std::string final_reply = co_await releasing;
  if (!is_removed) {
    KeyLock::Reply removing = lock_.run_unlocked(removal);
    co_await removing;
  }
  co_return final_reply;
}

// ---- RESTORE

namespace {

class LargeRestore {
 public:
  LargeRestore(DispatchEnv& origin, const Request& request, Finish finish)
      : origin_(origin),
        finish_(std::move(finish)),
        restore_(origin, request, KeyLock::Crash::all_or_nothing),
        words_(request.args.begin(), request.args.end()),
        payload_(std::exchange(words_[kPayloadAt], {})) {}

  // The whole payload is checked first, so that a bad one cannot destroy the old value. If it is
  // bad, RESTORE runs with a short payload that has the same fault. So errors in the options and
  // BUSYKEY are still reported first, as in Redis.
  runtime::Async<void> run() {
    const uint64_t sum = co_await checksum();
    const auto opened = open_payload(payload_, sum);
    KeyLock::Reply writing;
    if (opened) {
      const bool is_readable = co_await is_well_formed(*opened);
      writing = is_readable ? write_pieces(*opened) : write_whole(seal_payload({}));
    } else {
      writing = write_whole({});
    }
    const std::string reply = co_await writing;
    finish_([&](ReplyWriter& writer) { writer.raw(reply); });
  }

 private:
  static constexpr size_t kTtlAt = 2, kPayloadAt = 3;
  static constexpr size_t kSummedPiecesPerTurn = 16;

  runtime::Async<uint64_t> checksum() {
    uint64_t sum = 0;
    for (std::string_view rest = summed_part(payload_); !rest.empty();) {
      co_await runtime::yield(origin_.loop());
      const std::string_view slice = rest.substr(0, kSummedPiecesPerTurn * piece_bytes(origin_));
      sum = crc64(sum, slice);
      rest.remove_prefix(slice.size());
    }
    co_return sum;
  }

  void begin_reading(const OpenPayload& opened) {
    pieces_.begin(
        [this, opened](RdbVisitor& visitor) {
          RdbInput input(opened.value);
          const RdbEncoding encoding = encoding_in(opened.dialect, input.byte());
          read_value(input, encoding, visitor);
          is_malformed_ = !input.ok();
        },
        piece_bytes(origin_));
  }

  runtime::Async<bool> is_well_formed(OpenPayload opened) {
    begin_reading(opened);
    while (!pieces_.next().last) {
      co_await runtime::yield(origin_.loop());
    }
    co_return !is_malformed_;
  }

  KeyLock::Reply write_whole(std::string payload) {
    words_[0] = "restore";
    words_[kPayloadAt] = std::move(payload);
    return restore_.write(std::move(words_), true);
  }

  KeyLock::Reply write_piece(ValuePiece piece) {
    if (piece.is_whole()) return write_whole(std::move(piece.payload));
    std::vector<std::string> words = words_;
    words[0] = "dyn.restore";
    words[kPayloadAt] = std::move(piece.payload);
    words.emplace(words.begin() + kPayloadAt + 1, piece.position());
    // Only the last piece carries the TTL, so that the key cannot expire between pieces. An invalid
    // TTL is left in place, so that the first piece is refused.
    if (!piece.last && object::parse_integer(words[kTtlAt]).value_or(-1) > 0) words[kTtlAt] = "0";
    if (!piece.first) restore_.lock().allow_exceeding_memory();
    return restore_.write(std::move(words), piece.last);
  }

  KeyLock::Reply write_pieces(OpenPayload opened) {
    begin_reading(opened);
    std::string reply;
    while (!restore_.has_ended()) {
      KeyLock::Reply writing = write_piece(pieces_.next());
      reply = co_await writing;
    }
    co_return reply;
  }

  DispatchEnv& origin_;
  Finish finish_;
  PieceRestore restore_;
  std::vector<std::string> words_;  // without the payload
  std::string payload_;
  bool is_malformed_ = false;
  ValuePieces pieces_;
};

}  // namespace

bool is_large_payload(ShardEnv& env, std::string_view payload) {
  return payload.size() > 2 * piece_bytes(env) &&
         is_divisible(static_cast<RdbEncoding>(payload.front()));
}

void restore_large_payload(DispatchEnv& origin, const Request& request, Finish finish) {
  origin.coroutines().start(std::make_unique<LargeRestore>(origin, request, std::move(finish)));
}

}  // namespace quorate::redis
