#include "quorate/dispatch/session/session.h"

#include <algorithm>
#include <cassert>
#include <spdlog/spdlog.h>
#include <utility>

#include "quorate/dispatch/acl/acl_log.h"
#include "quorate/dispatch/acl/acl_users.h"
#include "quorate/dispatch/engine/client_line.h"
#include "quorate/dispatch/engine/shard_engine.h"
#include "quorate/dispatch/listeners/subscriptions.h"
#include "quorate/dispatch/listeners/tracking.h"
#include "quorate/dispatch/routing/gathered_request.h"
#include "quorate/dispatch/routing/multi_transaction.h"
#include "quorate/dispatch/routing/request_checks.h"
#include "quorate/dispatch/routing/sort_script.h"
#include "quorate/dispatch/scripts/command_times.h"
#include "quorate/dispatch/session/piece_restore.h"

#include "dispatch/listeners/monitor.h"
#include "dispatch/session/routed_batch.h"
#include "dispatch/session/turn_input.h"

namespace quorate::redis {
namespace {

constexpr size_t kReadBytesMin = 16 * 1024;
// A connection that is held up stops being read once so much waits to be run.
constexpr size_t kBlockedInputBytesMax = 1 << 20;
// Replies that may be waited for, each with its request: the next one waits for all of them.
constexpr size_t kPendingMax = 4096;
// Of input that was waiting, what is run in one turn.
constexpr size_t kWaitingBytesPerTurn = 64 * 1024;
// After so long a turn the rest of what was read waits for the next: others want to be answered.
constexpr uint64_t kLongTurnUs = 4000;
// A collection that moves to another key takes so much less time than one that is copied.
constexpr size_t kMovedFaster = 16;

// Although the client wants no reply.
bool is_answered_anyway(const CommandSpec* spec, Replies replies) {
  return spec != nullptr &&
         (spec->full_name == "client|reply" || spec->name.ends_with("subscribe") ||
          (spec->full_name == "reset" && replies == Replies::none));
}

// Whether the user may still subscribe to what a client has.
bool may_listen(const AclUser& user, const ClientTopics& topics) {
  const auto allowed = [&](Topic topic, AclSelector::Name kind) {
    return std::ranges::all_of(topics.of(topic),
                               [&](const auto& name) { return user.may_listen(name, kind); });
  };
  return allowed(Topic::channel, AclSelector::Name::channel) &&
         allowed(Topic::shard_channel, AclSelector::Name::channel) &&
         allowed(Topic::pattern, AclSelector::Name::pattern);
}

}  // namespace

Session::Session(ShardEngine& engine, std::unique_ptr<runtime::Stream> stream, uint64_t client_id,
                 InternalClient internal_client)
    : engine_(engine), stream_(std::move(stream)) {
  client_.id = client_id;
  client_.peer_address = stream_->peer_address();
  client_.local_address = stream_->local_address();
  client_.encrypted = stream_->is_encrypted();
  client_.connected_ms = client_.last_command_ms = engine.loop().clock().wall_ms();
  client_.is_internal = internal_client != InternalClient::no;
  client_.sees_stored = internal_client == InternalClient::sees_stored;
  if (!client_.is_internal) engine.users().begin(client_);
  if (!client_.sees_stored) client_.db = engine.databases().stored(uint16_t{0});
}

Session::~Session() = default;

void Session::start() {
  update_limits();
  if (engine_.settings().users_by_certificate) log_in_by_certificate();
  stream_->start(*this);
}

// A name that is no user's is logged, and the client stays as one that has not authenticated.
void Session::log_in_by_certificate() {
  const std::string name = stream_->peer_name();
  if (name.empty()) return;
  auto user = engine_.users().find(name);
  if (user != nullptr && user->enabled()) return engine_.users().log_in(client_, std::move(user));
  log_acl_event(engine_, {.reason = "tls-cert",
                          .context = "toplevel",
                          .user = name,
                          .client = client_line(engine_, client_.id)});
}

void Session::close() {
  if (stream_ != nullptr) stream_->close();
}

void Session::finish() {
  if (!on_end()) close();
}

void Session::follow_user(bool anew) {
  if (client_.user == nullptr) return;
  const AclUsers& users = engine_.users();
  const auto user = users.find(client_.user->name());
  if (user == client_.user) return;
  if (user == nullptr) {
    if (blocking_pop_ != nullptr) return close();
    client_.close_after_reply = true;
    return mark_for_flush();
  }
  client_.authenticated = client_.authenticated && !anew;
  users.follow(client_, user);
  update_limits();
  if (client_.topics != nullptr && !may_listen(*user, *client_.topics)) return close();
  if (blocking_pop_ != nullptr) end_denied_taking();
}

// ---- input

std::span<char> Session::read_buffer() {
  TurnInput& turn = engine_.turn_input();
  if (gathered_) turn.run();
  reading_own_ = input_end_ != 0;
  if (!reading_own_) return turn.read_space();
  // Not at once what a header promises: memory is for what has come.
  const size_t wanted = input_end_ + kReadBytesMin;
  if (input_.size() < wanted) {
    const size_t doubled = std::max(wanted, input_.size() * 2);
    const size_t needed = std::max(wanted, parser_.needed());
    input_.resize(parser_.needed() == 0 ? doubled : std::min(doubled, needed));
  }
  return {input_.data() + input_end_, input_.size() - input_end_};
}

void Session::on_read(size_t size) {
  if (closed_ || ending_ || client_.close_after_reply) return;
  if (!client_.is_internal) {
    engine_.statistics_.input_bytes += size;
    ++engine_.statistics_.reads;
  }
  client_.last_command_ms = engine_.loop().clock().wall_ms();
  if (!reading_own_) {
    gathered_ = true;
    return engine_.turn_input().add(*this, size);
  }
  input_end_ += size;
  process();
  end_read();
}

// Whether the key may be used on this shard now. In a cluster BatchRun fetches what is changed, or
// read elsewhere.
bool Session::may_run_here(const CommandSpec& spec, const object::Key& key) const {
  if (engine_.shards() != 1 && !engine_.store().shape().owns(key.slot)) return false;
  if (!engine_.clustered()) return true;
  coordinator::ShardCluster& cluster = *engine_.shard_cluster();
  return !spec.may_write() &&
         (cluster.replica_reads().leases().usable() || cluster.view()->self_coordinates(key.slot));
}

size_t Session::parse_requests(std::string_view input, RequestBatch& batch) {
  if (blocked_) return 0;
  using For = storage::ShardStore::For;
  const storage::ShardStore& store = engine_.store();
  size_t at = 0;
  while (!batch.full() && at < input.size()) {
    if (parser_.parse(input.substr(at)) != ParseStatus::complete) break;
    const size_t begin = at;
    at += parser_.consumed();
    const Args args = parser_.args();
    if (args.empty()) continue;
    std::string_view name = args[0];
    const CommandSpec* spec = client_.is_internal ? engine_.commands().find(args) : nullptr;
    if (spec == nullptr) spec = engine_.commands().find_for_client(args, name);
    RequestBatch::Item& item = batch.add(spec, name, args, at);
    if (spec == nullptr || !spec->arity_fits(args.size())) break;
    KeyIndexes indexes;
    item.bad_keys = !keys_of(*spec, args, indexes);
    for (size_t i = 0; i < indexes.size(); ++i) {
      const object::Key key = engine_.key_at(*spec, args, indexes, i, client_.db);
      item.at_hand = (i == 0 || item.at_hand) && may_run_here(*spec, key);
      if (item.at_hand) store.prefetch_slot(key, spec->may_write() ? For::change : For::look_up);
      batch.add_key(item, key);
    }
    if (indexes.empty()) break;      // it may change how the next ones are read
    if (input[begin] != '*') break;  // inline: the parser keeps its arguments until it parses again
  }
  return at;
}

size_t Session::run_requests(const RequestBatch& batch, size_t first, size_t end, size_t parsed) {
  if (over_limit_) return parsed;
  size_t done = first == end ? parsed : 0;
  if (engine_.clustered()) engine_.shard_cluster()->admission().requests_came();
  processing_ = true;
  for (size_t i = first; i < end; ++i) {
    const RequestBatch::Item& item = batch.item(i);
    Request request{item.spec,       batch.args(item), batch.keys(item),
                    client_.db,      client_.protocol, client_.no_touch,
                    client_.quorums, client_.origin,   client_.restricted_as};
    request.may_exceed_memory = request.by_internal_client = client_.is_internal;
    if (is_monitored(engine_) && !std::exchange(shown_, false)) [[unlikely]]
      show_request(engine_, request, client_);
    if (client_.replies != Replies::all) [[unlikely]]
      muted_ = !is_answered_anyway(request.spec, client_.replies);
    if (item.bad_keys && client_.transaction == nullptr) {
      // The function of the command says what is wrong with the number of keys.
      if (check(request, reply_place())) run_here(request, reply_place());
    } else if (run_request(request) == Next::stop) {
      shown_ = is_monitored(engine_);
      muted_ = false;
      break;
    }
    if (std::exchange(muted_, false) && client_.replies == Replies::all_but_next) [[unlikely]]
      client_.replies = Replies::all;
    const size_t request_bytes = item.input_end - done;
    const auto large = static_cast<uint64_t>(engine_.settings().large_request_bytes);
    if (request_bytes >= large && request.spec != nullptr) [[unlikely]]
      engine_.times().keep(CommandLog::large_request, request, &client_, request_bytes);
    done = item.input_end;
    ++client_.commands;
    if (client_.tracking != nullptr) [[unlikely]]
      engine_.tracking().sent(client_, request);
    if (blocked_ || client_.close_after_reply) break;
  }
  processing_ = false;
  if (over_limit_) discard_output();
  if (done < parsed || parsed > kWaitingBytesPerTurn) parser_.reset();
  return done;
}

void Session::finish_read(std::string_view input) {
  gathered_ = false;
  input.remove_prefix(take_batches(input, input.size()));
  if (!input.empty()) {
    input_.assign(input);
    input_end_ = input_.size();
    if (late_) drain_pending();
  }
  end_read();
}

void Session::end_read() {
  if (limited_ || input_end_ != 0 || client_.transaction != nullptr) enforce_input_limit();
  if (!may_read()) {
    paused_ = true;
    stream_->pause_reading();
  }
  send_forwarded();
  mark_for_flush();
}

// Not while much of what was read waits for its turn: then the client has to wait, too.
bool Session::may_read() const {
  const bool waits = blocked_ || late_ || !pending_.empty();
  return !ending_ && pending_.size() < kPendingMax &&
         (!waits || input_end_ <= kBlockedInputBytesMax);
}

bool Session::on_end() {
  if (gathered_) engine_.turn_input().run();
  if (closed_ || engine_.is_paused(*this)) return false;
  ending_ = true;
  drain_pending();
  return true;
}

// All that came has been run, but for a request that is not whole.
void Session::end_if_idle() {
  if (unblock_client(false) || blocked_ || late_ || !pending_.empty()) return;
  client_.close_after_reply = true;
  mark_for_flush();
}

// Runs what waits in input_.
void Session::process() {
  if (processing_ || closed_) return;
  const size_t done =
      take_batches(std::string_view(input_.data(), input_end_), kWaitingBytesPerTurn);
  if (done == 0) return;
  input_end_ -= done;
  if (input_end_ == 0) {
    input_ = {};
  } else {
    input_.erase(0, done);
    if (late_) drain_pending();
  }
}

// Returns how many bytes are done with; takes no batch that would begin behind `enough` of them.
size_t Session::take_batches(std::string_view input, size_t enough) {
  size_t done = 0;
  late_ = false;
  while (done < input.size() && !blocked_ && !client_.close_after_reply) {
    late_ = done >= enough || (done > 0 && engine_.loop().turn_us() > kLongTurnUs);
    if (late_) break;
    const size_t taken = take_batch(input.substr(done));
    if (taken == 0) break;
    done += taken;
  }
  return done;
}

size_t Session::take_batch(std::string_view input) {
  TurnInput& turn = engine_.turn_input();
  RequestBatch& batch = turn.batch();
  const size_t parsed = parse_requests(input, batch);
  if (batch.size() == 0 && !parser_.error().empty()) {
    protocol_error(parser_.error());
    return input.size();
  }
  turn.prefetch_entries();
  const size_t done = run_requests(batch, 0, batch.size(), parsed);
  batch.clear();
  return done;
}

void Session::protocol_error(std::string_view text) {
  ReplyWriter(reply_place(), client_.protocol).error("ERR " + std::string(text));
  client_.close_after_reply = true;
}

// ---- running

Session::Next Session::run_request(const Request& request) {
  if (client_.transaction != nullptr) [[unlikely]]
    return run_in_transaction(request);
  if (!check(request, reply_place())) return Next::go_on;
  return may_go_on(request.spec->may_write()) ? run_admitted(request) : Next::stop;
}

// False: it waits, and all behind it.
bool Session::may_go_on(bool writes) {
  if (!engine_.holds(writes)) [[likely]]
    return true;
  blocked_ = true;
  engine_.hold(shared_from_this());
  return false;
}

Session::Next Session::run_admitted(const Request& request) {
  client_.last_command = request.spec->full_name.data();
  if (request.keys.empty()) {
    if (waits_for_all(request) && !pending_.empty()) return Next::stop;
    if (engine_.clustered() && is_gathered(*request.spec)) [[unlikely]] {
      if (request.spec->has(command_flag::kWrite)) client_.written.note_everywhere();
      reply_from_cluster(engine_, request, defer());
      return Next::go_on;
    }
    if (request.spec->changes_unnamed_keys()) {
      run_over_shards(request, true);
    } else {
      run_here(request, reply_place());
    }
    return Next::go_on;
  }
  if (pending_.size() >= kPendingMax) return Next::stop;
  if (is_sort(*request.spec)) [[unlikely]] {
    if (const SortScript script(request, engine_); script) return run_admitted(script.request());
  }
  if (request.spec->pops_first || request.spec->has(command_flag::kBlocking)) [[unlikely]]
    return run_taking(request);
  if (engine_.clustered()) [[unlikely]]
    return run_in_cluster(request);
  if (request.spec->restores && restores_in_pieces(request)) [[unlikely]]
    return run_restore(request);
  if (request.spec->has(command_flag::kNoMandatoryKeys)) [[unlikely]] {
    // A script goes where its keys are by itself (script_commands.cc).
    if (!pending_.empty()) return Next::stop;
    run_here(request, reply_place());
    return Next::go_on;
  }
  if (engine_.coordinator().ready(request.keys) &&
      !(request.spec->gives_value && gives_much(request))) [[likely]] {
    run_here(request, reply_place());
    return Next::go_on;
  }
  if (request.keys.size() == 1 && !request.spec->on_connection_shard) {
    const unsigned shard = engine_.coordinator().shard_of(request.keys[0].slot);
    send_within(request, shard);
    return Next::go_on;
  }
  if (!pending_.empty()) return Next::stop;
  run_over_shards(request);
  return Next::go_on;
}

// Of a command that gives a value: whether it would hold up all other clients for long. REQUIRES:
// its keys are at hand.
bool Session::gives_much(const Request& request) const {
  const storage::Entry* const entry = engine_.store().find(request.keys[0]);
  const size_t at_once = engine_.store().settings().large_collection_bytes *
                         (request.spec->is_quick ? kMovedFaster : 1);
  const storage::Collection* const elements = entry == nullptr ? nullptr : entry->collection();
  return elements != nullptr &&
         (entry->memory_bytes() > at_once || elements->has_cold_segments()) &&
         storage::type_of(entry->state()) != storage::ElementType::string;
}

bool Session::check(const Request& request, OutputBuffer& out) {
  if (request.spec != nullptr && request.spec->arity_fits(request.args.size()) &&
      client_.restricted_as == 0 && !request.spec->has(command_flag::kProtected) &&
      !engine_.refuses_some() && client_.topics == nullptr) [[likely]] {
    return true;
  }
  if (request.spec == nullptr && is_http(request.args)) {
    spdlog::warn("{} speaks HTTP, perhaps made to by a web page; its connection is closed",
                 client_.peer_address);
    client_.close_after_reply = true;
    return false;
  }
  ReplyWriter reply(out, client_.protocol);
  return check_request(request, client_, engine_, reply);
}

bool Session::waits_for_all(const Request& request) const {
  return request.spec->group != "connection";
}

void Session::run_here(const Request& request, OutputBuffer& out) {
  std::function<Finish()> deferred;
  if (request.keys.empty() || request.spec->has(command_flag::kNoMandatoryKeys)) {
    deferred = [this, reads = !request.keys.empty() && client_.tracking != nullptr] {
      return counting_errors(defer(reads ? Messages::behind_reply : Messages::at_once));
    };
  }
  if (limited_) [[unlikely]] {
    run_within_limits(request, out, std::move(deferred));
  } else {
    engine_.run(request, out, &client_, std::move(deferred));
  }
  const bool writes = request.spec->may_write();
  if (writes) client_.written.note_everywhere();  // for when there are other nodes
  if (writes || engine_.coordinator().syncs_always()) {
    answerable_at_ = engine_.store().journal().end_position();
  }
  if (request.spec->has(command_flag::kNoAuth)) update_limits();
}

// On a lone node, to the shard of its key, which keeps the order of what comes. What waits for the
// disk here leaves at once: nothing may overtake it.
void Session::send_within(const Request& request, unsigned shard) {
  if (request.spec->may_write()) client_.written.note_everywhere();
  if (shard == engine_.shard()) {
    auto batch = std::make_shared<RoutedBatch>(shared_from_this(), Destination{{}, shard}, 0);
    batch->add(request, new_pending());
    return RoutedBatch::send(std::move(batch));
  }
  routed_[batch_to({{}, shard})]->add(request, new_pending());
  ++engine_.statistics_.forwarded_commands;
}

void Session::send_forwarded() {
  if (routed_.empty()) return;
  ++flight_turn_;
  auto batches = std::exchange(routed_, {});
  for (auto& batch : batches) RoutedBatch::send(std::move(batch));
  batches.clear();
  if (routed_.empty()) routed_ = std::move(batches);  // its memory is used again
}

TurnBatches& Session::turn_batches() { return engine_.turn_input().routed(); }

void Session::on_closed() {
  // A turn of two polls may have a read of the first when the connection ends between them.
  if (gathered_) engine_.turn_input().run();
  closed_ = true;
  const auto self = shared_from_this();
  engine_.forget_held(*this);
  drop_taking();
  if (restore_ != nullptr) std::exchange(restore_, nullptr)->abort();
  engine_.subscriptions().remove_all(client_);
  engine_.tracking().stop(client_);
  routed_.clear();
  discard_output();
  count_memory();
  input_ = {};
  input_end_ = 0;
  engine_.forget(client_.id);
  stream_.reset();
}

}  // namespace quorate::redis
