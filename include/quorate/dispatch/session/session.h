// Session: one client connection, on its shard.
//
// It takes bytes in and parses every complete request of a read; the shard runs them together with
// those of its other connections (TurnInput); and it sends replies in the order of the requests. A
// request that cannot run at once (its key is cold or lives on another shard) leaves a place in the
// queue of replies and later requests go on around it; a request without one home, or over several
// keys that are not at hand, waits for all before it and holds up all behind it.
//
// Lifetime: shared, because answers from other shards and from the disk may come after the
// connection has ended. Thread: the shard's.
#pragma once

#include <boost/container/deque.hpp>
#include <boost/unordered/unordered_flat_map.hpp>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/dispatch/engine/client_state.h"
#include "quorate/dispatch/engine/command_context.h"
#include "quorate/dispatch/engine/request.h"
#include "quorate/object/key.h"
#include "quorate/protocol/resp/output_buffer.h"
#include "quorate/protocol/resp/request_parser.h"
#include "quorate/runtime/stream.h"

namespace quorate::redis {

class ClientMemory;
class DatabaseMove;
class PieceRestore;
class ReplyBudget;
class RoutedBatch;
struct Destination;
class ReplySink;
class RequestBatch;
class TurnBatches;
class TurnInput;

class Session : public runtime::StreamHandler, public std::enable_shared_from_this<Session> {
 public:
  Session(ShardEngine& engine, std::unique_ptr<runtime::Stream> stream, uint64_t client_id,
          InternalClient internal_client);
  ~Session() override;

  void start();
  void close();
  // Runs nothing more that comes, waits for nothing, and closes once all is answered.
  void finish();
  bool is_ending() const { return ending_; }
  ClientState& client() { return client_; }
  const ClientState& client() const { return client_; }
  size_t input_bytes() const { return input_.size(); }
  size_t output_bytes() const { return out_.size() + in_flight_.size() + pending_bytes_; }
  size_t argument_bytes() const { return parser_.argument_bytes(); }
  size_t transaction_bytes() const;
  // What counts against maxmemory-clients.
  size_t memory_bytes() const;
  // Whether its command waits for an element to take, or for replicas.
  bool waits() const { return blocking_pop_ != nullptr || client_.unblock; }
  // That command ends with an error or as if its time were over. False if there is none.
  bool unblock_client(bool as_error);
  // It has not got what it waited for. If the client has left, what came behind it goes, too.
  void waited_in_vain();
  // SWAPDB: what is shown under the selected number is stored elsewhere now.
  void follow(const DatabaseMove& move);
  // Goes on after engine_.hold().
  void release() { unblock(); }
  // A message that no request asked for, behind what was answered.
  void push(std::string_view message);
  // Behind what was answered the client gets what `more` adds to the buffer, as soon as it has
  // taken all before; until that returns false.
  void send_from(std::move_only_function<bool(OutputBuffer&)> more);
  // Closes the connection if it is over client-output-buffer-limit, and the largest ones of the
  // shard while they are over maxmemory-clients.
  void enforce_output_limit();

  // StreamHandler
  std::span<char> read_buffer() override;
  void on_read(size_t size) override;
  bool on_end() override;
  void on_drained() override;
  void on_closed() override;

 private:
  friend class ClientMemory;
  friend class ShardEngine;
  friend class RoutedBatch;
  friend class TurnInput;

  // A reply that is not yet in out_: earlier ones are still missing.
  struct PendingReply {
    std::string text;          // that came whole; most take no allocation
    OutputBuffer bytes;        // what follows it, or is being written
    size_t request_bytes = 0;  // in flight_bytes_
    size_t counted_bytes = 0;  // in pending_bytes_
    bool done = false;
    bool in_flight = false;  // its key is in flights_
    bool muted = false;      // goes nowhere
  };
  using PendingReplies = boost::container::deque<
      PendingReply, void,
      boost::container::deque_options_t<boost::container::block_bytes<size_t{8} * 1024>>>;

  // For TurnInput. Parses what is complete, as far as it can be without being run, and starts
  // fetching all it touches; returns how many bytes that was.
  size_t parse_requests(std::string_view input, RequestBatch& batch);
  // Runs items [first, end) of the batch, which were parsed from the first `parsed` bytes of an
  // input; returns how many of these are done with.
  size_t run_requests(const RequestBatch& batch, size_t first, size_t end, size_t parsed);
  // Runs what of a read is left and can be, and keeps the rest.
  void finish_read(std::string_view input);

  void process();
  size_t take_batches(std::string_view input, size_t enough);
  size_t take_batch(std::string_view input);
  void end_read();
  enum class Next : uint8_t { go_on, stop };
  Next run_request(const Request& request);
  bool may_go_on(bool writes);
  // After all checks.
  Next run_admitted(const Request& request);
  Next run_in_transaction(const Request& request);
  Next run_transaction(const Request& request);
  std::string denial_of_queued();
  void end_transaction(const std::string& error);
  void run_here(const Request& request, OutputBuffer& out);
  bool check(const Request& request, OutputBuffer& out);
  bool waits_for_all(const Request& request) const;
  bool gives_much(const Request& request) const;
  void run_over_shards(const Request& request, bool any_keys = false);
  void send_within(const Request& request, unsigned shard);
  void send_forwarded();
  TurnBatches& turn_batches();
  void protocol_error(std::string_view text);

  // The users have changed. What the client may no longer do ends.
  void follow_user(bool anew);

  class BlockingPop;
  Next run_taking(const Request& request);
  void drop_taking();
  void end_denied_taking();
  // Where its keys are coordinated may have changed.
  void reroute_blocking_pop();
  void move_taking(const DatabaseMove& move);
  // Runs a request wherever its keys are at home. REQUIRES: nothing else is under way;
  // send_forwarded() follows.
  void ask(const Request& request, std::shared_ptr<ReplySink> sink);

  // REQUIRES, of both: CommandSpec::restores.
  bool restores_in_pieces(const Request& request) const;
  Next run_restore(const Request& request);

  class Place;
  class PlaceOfAll;
  class WatchedVersions;
  bool may_run_here(const CommandSpec& spec, const object::Key& key) const;
  bool reads_here(const Request& request) const;
  Next run_in_cluster(const Request& request);
  Next send_home(const Request& request);
  void ask_together(const Request& request, std::shared_ptr<ReplySink> sink);
  Next watch_in_cluster(const Request& request);
  void send_parts(const Request& request, std::shared_ptr<ReplySink> whole);
  // The batch for the request's destination, to be added to now. Null: it must wait for what this
  // connection has under way on its key.
  RoutedBatch* batch_for(const Request& request);
  struct Flight;
  bool joins(Flight& flight, const Request& request);
  void begin_flight(Flight& flight, const Request& request);
  // Index in routed_ of the batch that goes there.
  size_t batch_to(const Destination& to);
  // The reply of a request that send_home() gave away.
  void replied(const object::Key& key, PendingReply& place, std::string_view reply);
  void landed(const object::Key& key);

  OutputBuffer& reply_place();
  PendingReply& new_pending();
  void reply_done(PendingReply& reply);
  void unblock();
  // When to send what is pushed before the reply comes.
  enum class Messages : uint8_t { at_once, behind_reply };
  Finish defer(Messages messages = Messages::at_once);
  Finish counting_errors(Finish finish);
  void drain_pending();
  bool may_read() const;
  void end_if_idle();
  void flush();
  void mark_for_flush();
  void log_in_by_certificate();

  enum class Limit : uint8_t { query_buffer, output_buffer, client_memory };
  void update_limits();
  // Both return kUnlimitedBytes if the limit does not apply to this client.
  size_t output_bytes_max() const;
  size_t memory_bytes_max() const;
  // Returns null if the client has no limits.
  std::shared_ptr<ReplyBudget> reply_budget();
  void run_within_limits(const Request& request, OutputBuffer& out,
                         std::function<Finish()> deferred);
  void enforce_input_limit();
  void enforce_hard_limits();
  void count_pending(PendingReply& reply);
  void count_memory();
  void release_idle_memory();
  void disconnect(Limit exceeded);
  void discard_output();

  ShardEngine& engine_;
  std::unique_ptr<runtime::Stream> stream_;
  ClientState client_;
  RequestParser parser_;
  std::string input_;         // bytes not yet run, with room behind them while a read is under way
  size_t input_end_ = 0;      // of the bytes in input_
  bool reading_own_ = false;  // the read under way goes to input_
  bool gathered_ = false;     // TurnInput holds the last read
  bool late_ = false;         // what waits can run, in a later turn
  bool draining_ = false;     // that turn will come
  bool paused_ = false;       // the stream is not read until drain_pending()
  bool ending_ = false;       // nothing more will be run that comes
  OutputBuffer out_, in_flight_;
  PendingReplies pending_;
  // In a cluster: where the requests for a key went that are not answered yet.
  struct Flight {
    uint64_t turn = 0;
    size_t batch = 0;  // of the turn's
    unsigned requests = 0;
    bool only_reads = false;
  };
  boost::unordered_flat_map<uint64_t, Flight> flights_;  // by hash and database of the key
  std::vector<std::shared_ptr<RoutedBatch>> routed_;     // being filled
  uint64_t flight_turn_ = 0;
  std::shared_ptr<BlockingPop> blocking_pop_;  // while it is under way
  std::shared_ptr<PieceRestore> restore_;  // between the first and the last piece of DYN.RESTORE
  size_t flight_bytes_ = 0;     // of the arguments of requests of one key that are not answered yet
  uint64_t answerable_at_ = 0;  // journal position that out_ speaks of
  uint64_t over_soft_limit_since_us_ = 0;
  size_t pending_bytes_ = 0;  // of the replies in pending_
  size_t counted_bytes_ = 0;  // in the shard's ClientMemory
  std::shared_ptr<ReplyBudget> budget_;
  bool limited_ = false;     // a hard limit is configured, and is checked after every reply
  bool over_limit_ = false;  // the connection is being closed for exceeding a limit
  bool blocked_ = false;     // a deferred or exclusive command is under way, or a write is held up
  bool processing_ = false;
  bool shown_ = false;    // the next request, by MONITOR
  bool muted_ = false;    // the client wants no reply to the request that runs
  OutputBuffer unheard_;  // takes it
  bool marked_ = false;   // in the engine's list of sessions to flush
  bool writing_ = false;  // in_flight_ is on its way
  std::move_only_function<bool(OutputBuffer&)> more_;  // send_from()
  bool closed_ = false;
};

}  // namespace quorate::redis
