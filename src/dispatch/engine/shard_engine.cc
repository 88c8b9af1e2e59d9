#include "quorate/dispatch/engine/shard_engine.h"

#include <algorithm>
#include <spdlog/spdlog.h>
#include <utility>

#include "quorate/dispatch/acl/acl_log.h"
#include "quorate/dispatch/acl/acl_users.h"
#include "quorate/dispatch/engine/database_move.h"
#include "quorate/dispatch/engine/own_key.h"
#include "quorate/dispatch/engine/promotion.h"
#include "quorate/dispatch/engine/remote_keys.h"
#include "quorate/dispatch/engine/sentinel.h"
#include "quorate/dispatch/listeners/key_waits.h"
#include "quorate/dispatch/listeners/subscriptions.h"
#include "quorate/dispatch/listeners/tracking.h"
#include "quorate/dispatch/notifications/key_events.h"
#include "quorate/dispatch/routing/node_requests.h"
#include "quorate/dispatch/routing/request_checks.h"
#include "quorate/dispatch/scripts/command_times.h"
#include "quorate/dispatch/scripts/function_libraries.h"
#include "quorate/dispatch/scripts/script_library.h"
#include "quorate/dispatch/session/session.h"
#include "quorate/dispatch/transactions/transaction_participant.h"
#include "quorate/psync/master/change_feeds.h"
#include "quorate/psync/master/change_sources.h"
#include "quorate/psync/master/replication_stream.h"

#include "dispatch/listeners/peer_key_waits.h"
#include "dispatch/notifications/maintenance_notifications.h"
#include "dispatch/routing/peer_requests.h"
#include "dispatch/routing/slot_requests.h"
#include "dispatch/session/turn_input.h"

namespace quorate::redis {
namespace {

constexpr uint64_t kSecondUs = 1'000'000;
constexpr uint64_t kRetryUs = 100'000;
constexpr uint64_t kRestsAfterMs = 2000;  // a connection gives the memory for its replies back
constexpr size_t kErrorCodesMax = 128;

}  // namespace

void EngineStatistics::count_error(std::string_view text) {
  ++error_replies;
  const std::string_view code = text.substr(0, text.find_first_of(" \r"));
  if (const auto known = errors.find(code); known != errors.end()) {
    ++known->second;
  } else if (errors.size() < kErrorCodesMax) {
    errors.emplace(code, 1);
  }
}

ShardEngine::ShardEngine(Parts parts, unsigned shard, EngineSettings settings)
    : loop_(parts.loop),
      random_(parts.random),
      coordinator_(parts.coordinator),
      commands_(parts.commands),
      control_(parts.control),
      shard_(shard),
      hash_seed_(parts.coordinator.store().shape().hash_seed),
      settings_(std::move(settings)),
      users_(std::make_unique<AclUsers>(commands_)),
      acl_log_(std::make_unique<AclLog>()),
      times_(std::make_unique<CommandTimes>(*this)),
      turn_input_(std::make_unique<TurnInput>(store())),
      key_waits_(std::make_unique<KeyWaits>(parts.coordinator.keys(), parts.loop)),
      scripts_(std::make_unique<ScriptLibrary>(parts.control.info().redis_version, random_)),
      functions_(std::make_unique<FunctionLibraries>(*this)),
      subscriptions_(std::make_unique<Subscriptions>(*this)),
      key_events_(std::make_unique<KeyEvents>(*this)),
      tracking_(std::make_unique<Tracking>(*this)),
      tracking_feed_(std::make_unique<TrackingFeed>(*this)),
      change_feeds_(std::make_unique<ChangeFeeds>(*this)),
      outgoing_(shard == 0 ? std::make_unique<ReplicationStream>(*this) : nullptr) {
  key_events_->apply(settings_.key_event_classes);
  times_->apply(settings_);
  take_users();
  clear(statistics_);
  loop_.set_turn_end([this] { end_turn(); });
  second_ = loop_.start_timer(kSecondUs, kSecondUs, [this] {
    close_idle_sessions();
    measure_rates();
    look_for_waiters();
  });
  store().on_synced([this] { coordinator_.release_committed(); });
}

// A session that waits for an element and what waits for it own each other.
ShardEngine::~ShardEngine() {
  for (const auto& [id, session] : sessions_) session->blocking_pop_ = nullptr;
}

void ShardEngine::set_shard_cluster(coordinator::ShardCluster* cluster) {
  shard_cluster_ = cluster;
  serve_peer_requests(*this, turn_input_->routed(), shard_cluster_->calls());
  serve_slot_requests(*this, shard_cluster_->calls());
  serve_node_requests(*this, shard_cluster_->calls());
  tracking_feed_->serve(shard_cluster_->calls());
  change_feeds_->serve(shard_cluster_->calls());
  peer_key_waits_ = std::make_unique<PeerKeyWaits>(*this, shard_cluster_->calls());
  participant_ = std::make_unique<TransactionParticipant>(*this);
  participant_->serve(shard_cluster_->calls());
  shard_cluster_->before_promises([this] { return participant_->before_promises(); });
}

bool ShardEngine::is_sentinel_for(const ClientState& client) const {
  const std::string port = ":" + std::to_string(settings_.sentinel_port);
  return settings_.sentinel_port != 0 && client.local_address.ends_with(port);
}

void ShardEngine::set_cluster(std::shared_ptr<const ClusterReplies> cluster) {
  const bool was_alone = cluster_ == nullptr || cluster_->view().alone();
  const auto before = std::exchange(cluster_, std::move(cluster));
  if (before != nullptr) tell_of_new_master(*this, before->view());
  yet_to_join_ = cluster_->view().yet_to_join();
  fenced_ = cluster_->view().load().has_value();
  take_databases(cluster_->view().databases());
  const bool followed_before = std::exchange(follows_, cluster_->view().followed().has_value());
  if (follows_ && !followed_before) {
    written_ = false;
    loop_.post([this] { end_waits(); });
  }
  update_role();
  note_refusal();
  keep_keys();
  functions_->take(cluster_->view().function_libraries());
  take_users(was_alone && !cluster_->view().alone());
  if (outgoing_ != nullptr) outgoing_->cluster_changed();
  // When the shard's cluster has the view, too.
  if (shard_cluster_ != nullptr) loop_.post([this] { follow_waits(); });
}

void ShardEngine::update_role() {
  const bool promoted = cluster_->view().promotion() == cluster::Promotion::unwritten;
  if (promoted && written_) record_first_write(*this);
  role_sees_requests_ = follows_ || (promoted && !written_);
}

void ShardEngine::note_request_for_role(const Request& request) {
  const bool writes = request.spec->has(command_flag::kWrite);
  // To the master an expired key is still there, also where its commands read on the way.
  if (follows_) store().hide_due(!writes && !request.may_exceed_memory);
  // A client's write may arrive from a node that has heard of the promotion before this one.
  const bool of_follower = follows_ ? request.may_exceed_memory
                                    : request.keys.size() == 1 && request.keys[0].name == kOwnKey;
  if (!writes || of_follower) return;
  written_ = true;
  update_role();
}

// What a client takes is the master's now.
void ShardEngine::end_waits() {
  std::vector<std::shared_ptr<Session>> waiting;
  for (const auto& [id, session] : sessions_) {
    if (session->blocking_pop_ != nullptr) waiting.push_back(session);
  }
  for (const auto& session : waiting) session->unblock_client(true);
}

// Who waits for a key does so where it is coordinated now.
void ShardEngine::follow_waits() {
  if (shard_cluster_->view() == nullptr) return;  // the node is starting
  participant_->look();
  peer_key_waits_->follow(*shard_cluster_->view());
  std::vector<std::shared_ptr<Session>> waiting;
  for (const auto& [id, session] : sessions_) {
    if (session->blocking_pop_ != nullptr) waiting.push_back(session);
  }
  for (const auto& session : waiting) session->reroute_blocking_pop();
}

void ShardEngine::take_users(bool anew) {
  const auto texts = cluster_ == nullptr ? nullptr : cluster_->view().users();
  if (!users_->take(texts, settings_.password)) return;
  std::vector<std::shared_ptr<Session>> all;
  for (const auto& [id, session] : sessions_) all.push_back(session);
  for (const auto& session : all) session->follow_user(anew);
}

void ShardEngine::take_databases(const cluster::DatabaseMap& databases) {
  if (databases == databases_) return;
  if (databases.size() > settings_.databases) {
    spdlog::critical(
        "SWAPDB has swapped more databases than there are: no client is served before "
        "a start with 'databases' at least {}",
        databases.size());
    yet_to_join_ = true;
    return;
  }
  turn_input_->run();  // it has found its keys
  const DatabaseMove move(std::exchange(databases_, databases), databases, hash_seed_);
  for (const auto& [id, session] : sessions_) session->follow(move);
}

void ShardEngine::open_session(std::unique_ptr<runtime::Stream> stream, uint64_t client_id,
                               InternalClient internal_client) {
  auto session = std::make_shared<Session>(*this, std::move(stream), client_id, internal_client);
  sessions_.emplace(client_id, session);
  session->start();
}

const ClientState* ShardEngine::client(uint64_t id) const {
  const auto at = sessions_.find(id);
  return at == sessions_.end() ? nullptr : &std::as_const(*at->second).client();
}

void ShardEngine::push(uint64_t id, std::string_view message) { sessions_.at(id)->push(message); }

void ShardEngine::close_sessions() {
  std::vector<std::shared_ptr<Session>> all;
  for (const auto& [id, session] : sessions_) {
    if (!session->client().shuts_down) all.push_back(session);
  }
  for (const auto& session : all) session->close();
}

void ShardEngine::finish(runtime::Task done) {
  finished_ = std::move(done);
  finish_end_ = loop_.start_timer(kSecondUs, 0, [this] {
    close_sessions();
    if (finished_) std::exchange(finished_, nullptr)();
  });
  if (participant_ != nullptr) participant_->close();
  std::vector<std::shared_ptr<Session>> all;
  for (const auto& [id, session] : sessions_) all.push_back(session);
  for (const auto& session : all) session->finish();
  end_if_finished();
}

void ShardEngine::end_if_finished() {
  const auto stays = [](const auto& of) { return of.second->client().shuts_down; };
  if (!finished_ || !std::ranges::all_of(sessions_, stays)) return;
  if (participant_ == nullptr || participant_->size() == 0) {
    loop_.post(std::exchange(finished_, nullptr));
  }
}

size_t ShardEngine::send_clients_away(uint64_t seconds) {
  size_t told = 0;
  for (const auto& [id, session] : sessions_) {
    if (!session->client().follows) continue;
    const std::string target = moving_target(cluster_->view(), session->client());
    if (target.empty()) continue;
    session->push(moving_message(seconds, target));
    ++told;
  }
  return told;
}

void ShardEngine::forget(uint64_t client_id) {
  const auto at = sessions_.find(client_id);
  const bool counted = !at->second->client().is_internal;
  if (at->second->client().replicates) {
    ShardEngine& first = *engines_[0];
    first.loop().post([&first, client_id] { first.outgoing().left(client_id); });
  }
  sessions_.erase(at);
  if (counted) control_.connection_closed();
  end_if_finished();
}

void ShardEngine::apply(const EngineSettings& settings) {
  settings_ = settings;
  note_refusal();
  key_events_->apply(settings.key_event_classes);
  tracking_->forget_surplus();
  times_->apply(settings);
  take_users();
  for (const auto& [id, session] : sessions_) session->update_limits();
}

bool ShardEngine::refuses(const Request& request, ReplyWriter& reply) {
  const CommandSpec& spec = *request.spec;
  if (request.remote_keys != nullptr && request.remote_keys->goes_on())
    return false;  // it has begun
  const std::string& reason = store().write_refusal();
  const auto too_long = [](const object::Key& key) {
    return key.name.size() >= storage::Entry::kKeyBytesMax;
  };
  std::string error;
  if (std::ranges::any_of(request.keys, too_long)) {
    error = "ERR the key is too long";
  } else if (!reason.empty()) {
    error = misconf_text(reason);
  } else if (spec.has(command_flag::kDenyOom) && !request.may_exceed_memory &&
             store().out_of_memory()) {
    error = "OOM command not allowed when used memory > 'maxmemory'.";
  } else {
    return false;
  }
  reply.error(error);
  ++statistics_.rejected[spec.id];
  statistics_.count_error(error);
  return true;
}

void ShardEngine::run(const Request& request, OutputBuffer& out, ClientState* client,
                      std::function<Finish()> make_deferred) {
  const CommandSpec& spec = *request.spec;
  ReplyWriter reply(out, request.protocol);
  if (spec.has(command_flag::kWrite) && refuses(request, reply)) return;
  if (!request.by_internal_client) [[likely]] {
    ++statistics_.commands;
    ++statistics_.calls[spec.id];
  }
  const size_t reply_begin = out.size();
  CommandContext context{spec,
                         request.args,
                         request.keys,
                         reply,
                         coordinator_.keys(),
                         *this,
                         request.db,
                         client,
                         request.no_touch,
                         std::move(make_deferred),
                         request.slots,
                         request.remote_keys,
                         request.origin,
                         request.restricted_as,
                         request.hold};
  const unsigned weight =
      request.by_internal_client ? 0 : times_->weight(spec, request.args.size());
  const uint64_t began_us = weight == 0 ? 0 : times_->now_us();
  ++running_;
  store().forget_expanded();
  if (role_sees_requests_) [[unlikely]]
    note_request_for_role(request);
  try {
    if (key_events_->follows_absence()) [[unlikely]] {
      key_events_->run(context);
    } else {
      spec.handler(context);
    }
  } catch (const storage::UnreadableSegment& error) {
    out.truncate(reply_begin);
    reply.error(std::string("ERR the key could not be read from disk: ") + error.what());
  }
  if (weight != 0) times_->took(request, client, times_->now_us() - began_us, weight);
  const size_t reply_bytes = out.size() - reply_begin;
  if (reply_bytes >= static_cast<uint64_t>(settings_.large_reply_bytes)) [[unlikely]]
    times_->keep(CommandLog::large_reply, request, client, reply_bytes);
  if (reply_bytes != 0 && out.data()[reply_begin] == '-') [[unlikely]] {
    statistics_.count_error(out.view().substr(reply_begin + 1));
    ++statistics_.failed[spec.id];
  }
  end_running(request);
}

void ShardEngine::end_running(const Request& request) {
  --running_;
  if (coordinator_.keys().has_told()) [[unlikely]]
    tell_of_changes(request);
  if (running_ != 0) return;
  if (key_waits_->ready() && !store().is_preparing()) [[unlikely]]
    key_waits_->serve();
  if (subscriptions_->has_messages()) [[unlikely]]
    subscriptions_->deliver();
}

void ShardEngine::tell_of_changes(const Request& request) {
  if (key_events_->pending()) key_events_->tell(*request.spec, request.args);
  if (running_ != 0) return;
  if (tracking_feed_->pending()) {
    store().is_preparing() ? tracking_feed_->forget()
                           : tracking_feed_->command_ended(request.origin);
  }
  coordinator_.keys().forget_told();
}

void ShardEngine::run_after(uint64_t delay_us, runtime::Task task) {
  const uint64_t id = next_delayed_++;
  delayed_[id] = loop_.start_timer(delay_us, 0, [this, id, task = std::move(task)]() mutable {
    task();
    loop_.post([this, id] { delayed_.erase(id); });  // not from within its own call
  });
}

void ShardEngine::clear(EngineStatistics& statistics) const {
  statistics = {};
  for (auto* counters :
       {&statistics.calls, &statistics.rejected, &statistics.failed, &statistics.took_us}) {
    counters->resize(commands_.id_count());
  }
}

void ShardEngine::reset_statistics() {
  clear(statistics_);
  times_->reset_statistics();
  commands_a_second_ago_ = input_a_second_ago_ = output_a_second_ago_ = 0;
  store().reset_statistics();
  coordinator_.keys().reset_statistics();
}

void ShardEngine::measure_rates() {
  EngineStatistics& now = statistics_;
  now.commands_per_s = now.commands - std::exchange(commands_a_second_ago_, now.commands);
  now.input_bytes_per_s = now.input_bytes - std::exchange(input_a_second_ago_, now.input_bytes);
  now.output_bytes_per_s = now.output_bytes - std::exchange(output_a_second_ago_, now.output_bytes);
}

void ShardEngine::flush_at_turn_end(const std::shared_ptr<Session>& session) {
  to_flush_.push_back(session);
}

void ShardEngine::end_turn() {
  turn_input_->run();
  turn_input_->routed().start();
  tracking_feed_->end_turn();
  if (!recovering_) end_turn_of_store();
  if (to_flush_.empty()) return;
  std::swap(to_flush_, flushing_);
  for (const auto& session : flushing_) {
    session->marked_ = false;
    session->flush();
  }
  flushing_.clear();
}

void ShardEngine::end_turn_of_store() {
  const runtime::Status written = coordinator_.end_turn();
  if (shard_cluster_ != nullptr) shard_cluster_->end_turn();
  if (!written && !journal_failing_) {
    spdlog::error("Journal of shard {} cannot be written: {}", shard_, written.error().message);
  }
  if (!written) retry_ = loop_.start_timer(kRetryUs, 0, [] {});  // a turn in which to try again
  journal_failing_ = !written.has_value();
  watch_backlog();
}

// Every shard holds its writers up for one that is behind: any of them may write to it.
void ShardEngine::watch_backlog() {
  if (backlogged_.empty()) backlogged_.resize(engines_.size());
  // What is refused need not wait.
  const bool now = store().backlogged() && store().write_refusal().empty();
  if (now == backlogged_[shard_]) return;
  for (ShardEngine* engine : engines_) {
    if (engine == this) {
      set_backlogged(shard_, now);
    } else {
      engine->loop_.post([engine, shard = shard_, now] { engine->set_backlogged(shard, now); });
    }
  }
}

void ShardEngine::set_backlogged(unsigned shard, bool on) {
  if (backlogged_.empty()) backlogged_.resize(engines_.size());
  backlogged_[shard] = on;
  update_held();
}

void ShardEngine::update_held() {
  const bool backlogged = std::ranges::find(backlogged_, true) != backlogged_.end();
  const Held before = held_;
  held_ = std::max(paused_, backlogged ? Held::writes : Held::nothing);
  if (held_ >= before) return;
  for (const auto& session : std::exchange(held_sessions_, {})) session->release();
}

bool ShardEngine::is_held(const Session& session) const {
  return std::ranges::any_of(held_sessions_,
                             [&](const auto& held) { return held.get() == &session; });
}

void ShardEngine::forget_held(const Session& session) {
  std::erase_if(held_sessions_, [&](const auto& held) { return held.get() == &session; });
}

void ShardEngine::pause_clients(uint64_t until_ms, bool only_writes) {
  paused_ = std::max(paused_, only_writes ? Held::writes : Held::all);
  paused_until_ms_ = std::max(paused_until_ms_, until_ms);
  const uint64_t now_ms = loop_.clock().wall_ms();
  const uint64_t delay_ms = paused_until_ms_ - std::min(now_ms, paused_until_ms_);
  pause_end_ = loop_.start_timer(delay_ms * 1000, 0, [this] { unpause_clients(); });
  update_held();
}

void ShardEngine::unpause_clients() {
  paused_ = Held::nothing;
  paused_until_ms_ = 0;
  update_held();
}

// Keys that others filled while this node was away have come by no command.
void ShardEngine::look_for_waiters() {
  constexpr unsigned kSeconds = 5;
  if (++seconds_ % kSeconds != 0 || !clustered() || key_waits_->waiters() == 0) return;
  key_waits_->wake_all();
  key_waits_->serve();
}

void ShardEngine::close_idle_sessions() {
  const uint64_t now = loop_.clock().wall_ms();
  std::vector<std::shared_ptr<Session>> idle;
  for (const auto& [id, session] : sessions_) {
    session->enforce_output_limit();
    const uint64_t last =
        std::max(session->client().last_command_ms, session->client().last_active_ms);
    if (now > last + kRestsAfterMs) session->out_.release_idle();
    // It waits for an answer, for messages or for a disk.
    const ClientState& client = session->client();
    if (client.is_internal || session->blocked_ || client.topics != nullptr || client.replicates) {
      continue;
    }
    if (settings_.idle_timeout_s != 0 && now > last + settings_.idle_timeout_s * 1000) {
      idle.push_back(session);
    }
  }
  for (const auto& session : idle) session->close();
}

}  // namespace quorate::redis
