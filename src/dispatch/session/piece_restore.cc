#include "quorate/dispatch/session/piece_restore.h"

#include <cstddef>
#include <optional>
#include <utility>

#include "quorate/object/counter.h"
#include "quorate/protocol/resp/reply_reader.h"
#include "quorate/rdb/crc64.h"
#include "quorate/rdb/dump_payload.h"
#include "quorate/rdb/rdb_reader.h"
#include "quorate/rdb/value_pieces.h"

namespace quorate::redis {

void PieceRestore::write(std::vector<std::string> words, bool last, Replied replied) {
  writing_ = true;
  auto run = [self = shared_from_this(), words = std::move(words), last,
              replied = std::move(replied)](std::string_view error) mutable {
    if (!error.empty()) return replied(error);
    self->locked_ = true;
    const std::vector<std::string_view> args(words.begin(), words.end());
    self->lock_->run(args,
                     [self, last, replied = std::move(replied)](std::string_view reply) mutable {
                       self->written(reply, last, std::move(replied));
                     });
  };
  locked_ ? run({}) : lock_->take(std::move(run));
}

void PieceRestore::written(std::string_view reply, bool last, Replied replied) {
  if (is_error(reply)) return roll_back(std::string(reply), std::move(replied));
  if (last) return release(std::string(reply), std::move(replied));
  partial_ = active_ = true;
  if (aborted_) return roll_back("-ERR the restore was aborted\r\n", std::move(replied));
  writing_ = false;
  replied(reply);
}

void PieceRestore::abort() {
  aborted_ = true;
  idle_timer_ = nullptr;
  if (!std::exchange(writing_, true) && locked_) roll_back({}, [](std::string_view) {});
}

void PieceRestore::on_idle(std::function<void()> idle) {
  idle_timer_ = origin_.loop().start_timer(kIdleUs, kIdleUs, [this, idle = std::move(idle)] {
    if (!std::exchange(active_, false) && !writing_) origin_.loop().post(idle);
  });
}

void PieceRestore::release(std::string reply, Replied replied) {
  lock_->release([reply = std::move(reply), replied = std::move(replied)](
                     std::string_view error) mutable { replied(error.empty() ? reply : error); });
}

// If the lock was lost, the key is removed by whichever node coordinates it now.
void PieceRestore::roll_back(std::string error, Replied replied) {
  if (!partial_) return release(std::move(error), std::move(replied));
  const std::vector<std::string_view> removal{"del", lock_->key().name};
  lock_->run(removal, [self = shared_from_this(), removal, error = std::move(error),
                       replied = std::move(replied)](std::string_view removed) mutable {
    if (!is_error(removed)) return self->release(std::move(error), std::move(replied));
    self->release(std::move(error), [self, removal,
                                     replied = std::move(replied)](std::string_view reply) mutable {
      self->lock_->run_unlocked(removal, [reply = std::string(reply), replied = std::move(replied)](
                                             std::string_view) mutable { replied(reply); });
    });
  });
}

// ---- RESTORE

namespace {

class LargeRestore : public std::enable_shared_from_this<LargeRestore> {
 public:
  LargeRestore(ShardEngine& origin, const Request& request, KeyLock::Replied replied)
      : origin_(origin),
        restore_(std::make_shared<PieceRestore>(origin, request, KeyLock::Crash::all_or_nothing)),
        words_(request.args.begin(), request.args.end()),
        payload_(std::exchange(words_[kPayloadAt], {})),
        replied_(std::move(replied)) {}

  void start() { in_next_turn(&LargeRestore::sum); }

 private:
  static constexpr size_t kTtlAt = 2, kPayloadAt = 3;
  static constexpr size_t kSummedPiecesPerTurn = 16;

  void in_next_turn(void (LargeRestore::*step)()) {
    origin_.loop().post([self = shared_from_this(), step] { (self.get()->*step)(); });
  }

  // For a bad payload RESTORE runs with a short one that has the same fault, so that errors in the
  // options and BUSYKEY keep their precedence.
  void sum() {
    const std::string_view rest = summed_part(payload_).substr(summed_bytes_);
    const std::string_view slice = rest.substr(0, kSummedPiecesPerTurn * piece_bytes(origin_));
    sum_ = crc64(sum_, slice);
    summed_bytes_ += slice.size();
    if (slice.size() < rest.size()) return in_next_turn(&LargeRestore::sum);
    const auto opened = open_payload(payload_, sum_);
    if (!opened) return write_whole({});
    opened_ = *opened;
    begin_reading();
    check();
  }

  void begin_reading() {
    pieces_.begin(
        [this](RdbVisitor& visitor) {
          RdbInput input(opened_.value);
          const RdbEncoding encoding = encoding_in(opened_.dialect, input.byte());
          read_value(input, encoding, visitor);
          malformed_ = !input.ok();
        },
        piece_bytes(origin_));
  }

  // The old value is replaced only by one that can be read to its end.
  void check() {
    if (!pieces_.next().last) return in_next_turn(&LargeRestore::check);
    if (malformed_) return write_whole(seal_payload({}));
    begin_reading();
    write_next();
  }

  void write_whole(std::string payload) {
    words_[0] = "restore";
    words_[kPayloadAt] = std::move(payload);
    restore_->write(std::move(words_), true, std::move(replied_));
  }

  void write_next() {
    ValuePiece piece = pieces_.next();
    if (piece.is_whole()) return write_whole(std::move(piece.payload));
    std::vector<std::string> words = words_;
    words[0] = "dyn.restore";
    words[kPayloadAt] = std::move(piece.payload);
    words.emplace(words.begin() + kPayloadAt + 1, piece.position());
    // The key must not expire between pieces. A bad TTL stays, for the first piece to refuse.
    if (!piece.last && object::parse_integer(words[kTtlAt]).value_or(-1) > 0) words[kTtlAt] = "0";
    if (!piece.first) restore_->lock().allow_exceeding_memory();
    restore_->write(std::move(words), piece.last,
                    [self = shared_from_this(), last = piece.last](std::string_view reply) {
                      last || is_error(reply) ? self->replied_(reply) : self->write_next();
                    });
  }

  ShardEngine& origin_;
  const std::shared_ptr<PieceRestore> restore_;
  std::vector<std::string> words_;  // without the payload
  std::string payload_;
  KeyLock::Replied replied_;
  uint64_t sum_ = 0;
  size_t summed_bytes_ = 0;
  OpenPayload opened_{};
  bool malformed_ = false;
  ValuePieces pieces_;
};

}  // namespace

bool is_large_payload(ShardEngine& engine, std::string_view payload) {
  return payload.size() > 2 * piece_bytes(engine) &&
         is_divisible(static_cast<RdbEncoding>(payload.front()));
}

void restore_large_payload(ShardEngine& origin, const Request& request, KeyLock::Replied replied) {
  std::make_shared<LargeRestore>(origin, request, std::move(replied))->start();
}

}  // namespace quorate::redis
