#include "quorate/dispatch/routing/command_runner.h"

#include <algorithm>
#include <string>
#include <utility>

#include "quorate/dispatch/listeners/key_waits.h"
#include "quorate/dispatch/listeners/subscriptions.h"
#include "quorate/dispatch/listeners/tracking_feed.h"
#include "quorate/dispatch/routing/linked_keys.h"
#include "quorate/dispatch/routing/request_checks.h"
#include "quorate/dispatch/routing/request_codec.h"
#include "quorate/dispatch/routing/single_key_pop.h"
#include "quorate/dispatch/routing/speculation.h"
#include "quorate/engine/dispatch_env.h"
#include "quorate/engine/remote_keys.h"
#include "quorate/profiling/command_times.h"
#include "quorate/storage/store/removal/key_pools.h"

#include "dispatch/routing/bounded_reply.h"

namespace quorate::redis {
namespace {

bool pop_will_wait(const CommandSpec& spec, std::string_view reply) {
  return spec.has(command_flag::kBlocking) && !SingleKeyPop::reads_streams(spec) &&
         is_null_reply(reply);
}

// Returns the memory or disk limit that refuses the write, if any. For COPY and MOVE the limit of
// the target database counts. MOVE can exceed only a database's limit, because it adds no data to
// the node.
storage::ReachedLimit limit_that_refuses(const Request& request, const storage::ShardStore& store) {
  using storage::ReachedLimit;
  const uint16_t db = request.keys.empty() ? request.db : request.keys.back().db;
  const ReachedLimit limit = store.pools().reached_limit(db);
  if (limit == ReachedLimit::none || request.may_exceed_memory) return ReachedLimit::none;
  const bool enters_database = limit == ReachedLimit::database && db != request.db;
  return request.spec->has(command_flag::kDenyOom) || enters_database ? limit : ReachedLimit::none;
}

std::string_view out_of_memory_text(storage::ReachedLimit limit) {
  if (limit == storage::ReachedLimit::disk)
    return "OOM command not allowed when used disk > 'max-disk'.";
  if (limit == storage::ReachedLimit::database)
    return "OOM command not allowed when used memory > 'database-maxmemory'.";
  return "OOM command not allowed when used memory > 'maxmemory'.";
}

}  // namespace

CommandRunner::CommandRunner(DispatchEnv& env, CommandTimes& times, KeyEvents& events,
                             Notifier& notifier)
    : env_(env),
      store_(env.store()),
      keys_(env.scheduler().keys()),
      times_(times),
      events_(events),
      key_waits_(env.key_waits()),
      subscriptions_(env.subscriptions()),
      notifier_(notifier) {}

void CommandRunner::prepare_journal(const Request& request) {
  // A transaction has already reserved its journal space when it took its locks.
  if (request.transaction != nullptr || store_.log().in_part()) return;
  if (!request.keys.empty() && store_.pins().is_pinned(request.keys[0].slot)) return;
  store_.journal().make_room(request_bytes_max(request));
}

bool CommandRunner::refuses_write(const Request& request, ReplyWriter& reply) {
  const CommandSpec& spec = *request.spec;
  // A large value is written in several pieces. Only the first is allowed to be refused.
  if (request.remote_keys != nullptr && request.remote_keys->is_continuation()) return false;
  const std::string& reason = store_.write_refusal();
  const auto too_long = [](const object::Key& key) {
    return key.name.size() >= storage::Entry::kKeyBytesMax;
  };
  std::string error;
  if (std::ranges::any_of(request.keys, too_long)) {
    error = "ERR the key is too long";
  } else if (!reason.empty() && !is_accepted_) {
    error = misconf_text(reason);
  } else if (const auto limit = limit_that_refuses(request, store_);
             limit != storage::ReachedLimit::none) {
    error = out_of_memory_text(limit);
  } else if (env_.availability().refuses_some()) [[unlikely]] {
    error = owner_refusal(request, env_);
  }
  if (error.empty()) return false;
  reply.error(error);
  count_error(env_.statistics().rejected, spec, error);
  return true;
}

// Counts an error reply in the statistics. While a script runs that may still be undone
// (Speculation), the count is postponed, and dropped if the script is undone.
void CommandRunner::count_error(std::vector<uint64_t>& by_command, const CommandSpec& spec,
                                std::string_view text) {
  auto count = [&statistics = env_.statistics(), &by_command, &spec, text = std::string(text)] {
    ++by_command[spec.id];
    statistics.count_error(text);
  };
  if (speculation_ == nullptr) return count();
  subscriptions_.held_messages()->emplace_back(std::move(count));
}

void CommandRunner::run(const Request& request, OutputBuffer& out, ClientState* client,
                        std::function<Finish()> make_deferred) {
  const CommandSpec& spec = *request.spec;
  EngineStatistics& statistics = env_.statistics();
  ReplyWriter reply(out, request.protocol);
  if (spec.has(command_flag::kWrite)) {
    if (refuses_write(request, reply)) return;
    keys_.set_may_conflict(store_.replicated() && env_.shard_cluster() != nullptr &&
                           env_.shard_cluster()->may_conflict(request.keys, request.quorums));
  }
  if (!request.by_internal_client) [[likely]] {
    statistics.count_call(spec);
    if (speculation_ != nullptr) speculation_->note_counted_call(spec);
  }
  if (is_of_tracked_script(request)) [[unlikely]]
    env_.tracking_feed().note_reads(request);
  const size_t reply_begin = out.size();
  CommandContext context{spec,
                         request.args,
                         request.keys,
                         reply,
                         keys_,
                         env_,
                         events_,
                         key_waits_,
                         speculation_,
                         request.db,
                         client,
                         request.no_touch,
                         std::move(make_deferred),
                         request.slots,
                         request.remote_keys,
                         request.origin,
                         request.restricted_as,
                         request.transaction,
                         request.quorums,
                         request.may_exceed_memory};
  const unsigned weight = request.by_internal_client ? 0 : times_.weight(spec, request.args.size());
  const uint64_t began_us = weight == 0 ? 0 : times_.now_us();
  ++depth_;
  store_.core().values().forget_expanded();
  if (env_.role().observes_requests()) [[unlikely]]
    env_.role().observe(request);
  size_t refused_bytes = 0;
  try {
    refused_bytes = write_bounded_reply(context, [&] {
      if (observed_) [[unlikely]] {
        notifier_.run_observed(context);
      } else {
        spec.handler(context);
      }
    });
  } catch (const storage::UnreadableSegment& error) {
    out.truncate(reply_begin);
    reply.error(std::string("ERR the key could not be read from disk: ") + error.what());
  }
  if (weight != 0 && !pop_will_wait(spec, out.view().substr(reply_begin))) {
    times_.took(request, client, times_.now_us() - began_us, weight, out.size() - reply_begin);
  }
  const size_t reply_bytes = out.size() - reply_begin;
  const size_t built_bytes = std::max(reply_bytes, refused_bytes);
  if (built_bytes >= static_cast<uint64_t>(env_.settings().large_reply_bytes)) [[unlikely]]
    times_.keep(CommandLog::large_reply, request, client, built_bytes);
  if (reply_bytes != 0 && out.data()[reply_begin] == '-') [[unlikely]] {
    const std::string_view error = out.view().substr(reply_begin);
    if (!lacks_links(request, error)) count_error(statistics.failed, spec, error.substr(1));
  }
  end_running(request);
}

void CommandRunner::end_running(const Request& request) {
  --depth_;
  if (keys_.has_notified()) [[unlikely]]
    notify_listeners(request);
  if (depth_ != 0) return;
  if (key_waits_.ready() && !store_.preparer().is_preparing()) [[unlikely]]
    key_waits_.serve();
  if (subscriptions_.has_messages()) [[unlikely]]
    subscriptions_.deliver();
}

void CommandRunner::notify_listeners(const Request& request) {
  notifier_.publish_events(request);
  if (depth_ != 0) return;
  TrackingFeed& feed = env_.tracking_feed();
  if (feed.pending()) {
    if (store_.preparer().is_preparing()) {
      feed.forget();
    } else {
      feed.command_ended(request.origin);
    }
  }
  keys_.clear_notified();
}

runtime::Async<void> CommandRunner::run_to_end(const Request& request, OutputBuffer& out,
                                               ClientState* client) {
  const runtime::Signal replied;
  bool is_deferred = false;
  run(request, out, client, [&] {
    is_deferred = true;
    return finish_into(out, request.protocol, replied.sender());
  });
  if (is_deferred) co_await replied;
}

Finish finish_into(OutputBuffer& out, int protocol, runtime::Signal::Sender replied) {
  return [&out, protocol, replied = std::move(replied)](const auto& write) {
    if (!replied.is_open()) return;
    ReplyWriter reply(out, protocol);
    write(reply);
    replied();
  };
}

}  // namespace quorate::redis
