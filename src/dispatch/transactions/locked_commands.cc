#include "quorate/dispatch/transactions/locked_commands.h"

#include <algorithm>
#include <boost/unordered/unordered_flat_map.hpp>
#include <functional>
#include <map>
#include <span>
#include <string_view>

#include "quorate/cluster/data_format.h"
#include "quorate/dispatch/listeners/tracking.h"
#include "quorate/dispatch/routing/command_runner.h"
#include "quorate/dispatch/routing/gathered_request.h"
#include "quorate/dispatch/routing/linked_keys.h"
#include "quorate/dispatch/routing/single_key_pop.h"
#include "quorate/dispatch/routing/split_request.h"
#include "quorate/dispatch/transactions/keyspace_read.h"
#include "quorate/engine/reply_limit.h"
#include "quorate/protocol/resp/error_reply.h"
#include "quorate/protocol/resp/reply_reader.h"
#include "quorate/runtime/assert.h"

namespace quorate::redis {

// One step of a command that follows links from key to key (linked_keys.h). A step may return
// further steps, which belong to the same chain.
struct LinkStep {
  size_t chain = 0;
  RemoteKeys::Words words;
};

namespace {

using runtime::Async;

constexpr std::string_view kRepeatedKeysTooLarge =
    "-ERR the keys that the command repeats are larger than proto-max-bulk-len\r\n";

// Groups the positions of the command's remote keys, so that each key is fetched once.
std::vector<std::vector<size_t>> remote_positions(const Request& command,
                                                  const RemoteKeys& remote_keys) {
  std::vector<std::vector<size_t>> groups;
  std::map<std::pair<uint16_t, std::vector<std::string_view>>, size_t> group_of_request;
  for (size_t i = 0; i < command.keys.size(); ++i) {
    if (!remote_keys.away(i)) continue;
    const object::Key& key = command.keys[i];
    const auto [at, fresh] =
        group_of_request.try_emplace({key.db, remote_keys.fetch_args(i, key.name)}, groups.size());
    if (fresh) groups.emplace_back();
    groups[at->second].push_back(i);
  }
  return groups;
}

// Returns a request with the options of `parent` and these arguments and keys, which it views.
Request derived_request(const ShardEnv& env, const Request& parent, Args args,
                        std::span<const object::Key> keys) {
  Request request = parent;
  request.spec = env.commands().find(args);
  request.args = args;
  request.keys = keys;
  request.db = keys[0].db;
  return request;
}

// Returns the first steps of a command, and for each part of the command (a key with its arguments)
// the index of its step. With `groups_by_key`, all parts with the same key are in one step.
std::pair<std::vector<LinkStep>, std::vector<size_t>> first_steps(const Request& command,
                                                                  bool groups_by_key) {
  const size_t parts = SplitRequest::divides(command) ? command.keys.size() : 1;
  const size_t words = (command.args.size() - 1) / parts;
  std::vector<LinkStep> steps;
  std::vector<size_t> step_of_part;
  boost::unordered_flat_map<std::string_view, size_t> step_of_key;
  for (size_t part = 0; part < parts; ++part) {
    const Args own = command.args.subspan(1 + part * words, words);
    size_t step = steps.size();
    if (groups_by_key) step = step_of_key.try_emplace(own[0], step).first->second;
    if (step == steps.size()) steps.push_back({step, {std::string(command.spec->name)}});
    steps[step].words.insert(steps[step].words.end(), own.begin(), own.end());
    step_of_part.push_back(step);
  }
  return {std::move(steps), std::move(step_of_part)};
}

// Merges the replies of the chains into one array, in the order of the command's parts. Each reply
// is an array with an element for each part of its chain, or an error, which becomes the result.
std::string merge_chains(const std::vector<std::string>& replies,
                         const std::vector<size_t>& chain_of_part) {
  if (const auto error = std::ranges::find_if(replies, is_error); error != replies.end())
    return *error;
  std::vector<std::string_view> rests;
  rests.reserve(replies.size());
  for (const std::string_view reply : replies) rests.push_back(reply.substr(reply.find('\n') + 1));
  std::string merged = "*" + std::to_string(chain_of_part.size()) + "\r\n";
  for (const size_t chain : chain_of_part) {
    const size_t size = reply_bytes(rests[chain]);
    merged += rests[chain].substr(0, size);
    rests[chain].remove_prefix(size);
  }
  return merged;
}

// Appends a step's output to `text`, and the steps that it returns to `next`. Returns false if the
// step has failed.
bool read_step(std::string_view reply, size_t chain, std::string& text,
               std::vector<LinkStep>& next) {
  ReplyReader in(reply);
  in.number('*');
  text += in.bulk();
  while (!in.rest().empty()) {
    RemoteKeys::Words words;
    for (uint64_t left = in.number('*'); left > 0 && in.ok(); --left) words.emplace_back(in.bulk());
    if (words.size() < 2) return false;
    next.push_back({chain, std::move(words)});
  }
  return in.ok();
}

// Whether the command changes something other than keys, such as a function library. An abort does
// not undo that, so the transaction must not be retried afterwards.
bool changes_functions(const CommandSpec& spec) {
  return spec.has(command_flag::kWrite) && spec.gather == Gather::none &&
         !spec.changes_unnamed_keys();
}

bool is_well_formed_pop(const Request& command) {
  const SingleKeyPop pop(command, 0);
  return pop.request().spec->arity_fits(pop.request().args.size());
}

}  // namespace

Async<std::string> LockedCommands::run(const Request& request) {
  QUORATE_ASSERT(commands_.empty());
  is_exec_ = request.spec->code == CommandCode::dyn_exec && plan_.parse(request, origin_);
  if (is_exec_) {
    const bool may_run = co_await are_watched_keys_unchanged(request);
    if (!may_run) co_return std::string(request.protocol == 3 ? reply::kNull3 : reply::kNullArray);
    commands_ = plan_.commands;
  } else {
    commands_.push_back(request);
  }
  PendingReplies replies(commands_.size());
  co_await run_in_order(replies);
  if (!is_exec_) co_return std::move(replies.all()[0]);
  std::string array = "*" + std::to_string(commands_.size()) + "\r\n";
  for (const std::string& one : replies.all()) array += one;
  co_return array;
}

Async<bool> LockedCommands::are_watched_keys_unchanged(const Request& exec) {
  PendingReplies versions(plan_.watched.size());
  for (size_t i = 0; i < plan_.watched.size(); ++i) {
    const auto& [key, version] = plan_.watched[i];
    const std::string text = version.text();
    const std::string_view args[] = {"dyn.version", key.name, text};
    driver_.add(derived_request(origin_, exec, Args(args).first(version.moment ? 3 : 2), {&key, 1}),
                versions.sink(i));
  }
  co_await driver_.send_and_receive(versions);
  for (size_t i = 0; i < plan_.watched.size(); ++i) {
    const auto now = WatchVersion::parse(ReplyReader(versions.all()[i]).bulk());
    if (!now || !plan_.watched[i].version.matches(*now)) co_return false;
  }
  co_return true;
}

// Runs all commands. They are pipelined, because each shard runs its batches in the order of their
// arrival. A command waits for replies only if it needs keys of several shards, transfers a value,
// follows links to other keys, or goes through run_at_origin().
Async<void> LockedCommands::run_in_order(PendingReplies& replies) {
  for (size_t i = 0; i < commands_.size(); ++i) {
    Request& command = commands_[i];
    const CommandSpec& spec = *command.spec;
    if (is_about_all(spec) || (any_keys_ && runs_script(spec))) {
      co_await driver_.send_and_receive(replies);
      replies.all()[i] = co_await run_at_origin(command);
      continue;
    }
    if (any_keys_ && !command.keys.empty() && follows_links(command)) {
      replies.all()[i] = co_await run_steps(command);
      continue;
    }
    const bool has_remote_keys = spec.transfers_value || !driver_.has_one_target(command);
    if (!has_remote_keys || SplitRequest::divides(command)) {
      driver_.add(command, replies.sink(i));
      continue;
    }
    driver_.send();
    if (!spec.pops_first) {
      if (any_keys_ && spec.transfers_value) {
        co_await transfer_with_links(i, replies);
      } else {
        co_await run_with_remote_keys(i, replies);
      }
      driver_.set_prepares(true);
    } else if (is_well_formed_pop(command)) {
      replies.all()[i] = co_await pop_from_first_key(command);
    } else {
      command.keys = {};  // Its handler reports the error.
      driver_.add(command, replies.sink(i));
    }
  }
  co_await driver_.send_and_receive(replies);
}

// Runs a command about all keys, or a script, which contacts the other shards and nodes itself.
LockedCommands::Reply LockedCommands::run_at_origin(Request& command) {
  command.transaction = &transaction_;
  const bool reads_keyspace = transaction_ != nullptr && can_read_keyspace(origin_, *command.spec);
  const bool commits_once = driver_.commits_once();
  if (transaction_ != nullptr && is_gathered(*command.spec) && !reads_keyspace) {
    const bool may_commit = co_await show_changes_to(command);
    if (!may_commit) co_return std::string(kNothingDone);
  }
  if (any_keys_ && origin_.placement().is_changing() && is_gathered(*command.spec)) {
    const runtime::Status status = co_await origin_.placement().complete_move();
    if (!status) co_return error_reply(status.error());
  }
  const cluster::DatabaseMap databases = origin_.databases();
  const bool joins_commit = commits_once && command.spec->gather == Gather::ok;  // It is a flush.
  OutputBuffer reply;
  if (reads_keyspace) {
    Reply reading = read_keyspace(origin_, *transaction_, command);
    reply.append(co_await reading);
  } else if (origin_.clustered() && is_gathered(*command.spec) && !joins_commit) {
    if (transaction_ != nullptr && command.spec->may_write()) transaction_->note_change();
    const runtime::Signal replied;
    reply_from_cluster(origin_, command, command.client,
                       finish_into(reply, command.protocol, replied.sender()));
    co_await replied;
  } else {
    if (transaction_ != nullptr && changes_functions(*command.spec)) transaction_->note_change();
    co_await origin_.runner().run_to_end(command, reply, command.client);
  }
  // If the cluster refuses a command over all keys in a script that has already written, the
  // transaction aborts and the script starts again. The error would otherwise end it half done.
  if (commits_once && !is_exec_ && transaction_->has_uncommitted_effects() &&
      is_gathered(*command.spec) && is_cluster_error(code_in_reply(reply.view()))) {
    transaction_->refuse_commit();
  }
  // The next command must not begin within the handler of this one.
  co_await runtime::yield(origin_.loop());
  if (databases != origin_.databases()) {
    apply_swapdb({databases, origin_.databases(), origin_.placement()});
  }
  if (is_exec_ && command.client != nullptr) apply_client_options(command);
  co_return std::string(reply.view());
}

// Lets a flush, a search or a query see the transaction's earlier changes, and returns false if the
// transaction has aborted. It commits those changes now if commits_once() is false, or if this is
// an EXEC without later writes and the command is no flush. If not, a flush joins the final commit,
// a time series query reads the prepared changes, and a search checks that its keys are unchanged.
Async<bool> LockedCommands::show_changes_to(const Request& command) {
  const CommandSpec& spec = *command.spec;
  if (spec.locks_matches) co_return true;  // If it must commit, it first locks its matches.
  const auto may_write = [](const Request& later) {
    return later.spec->may_write() || runs_script(*later.spec) ||
           later.spec->has(command_flag::kPubsub);
  };
  const bool has_all_writes = is_exec_ && std::ranges::none_of(commands_after(command), may_write);
  const bool is_flush = spec.gather == Gather::ok;
  if (!transaction_->commits_once() || (has_all_writes && !is_flush)) {
    if (!transaction_->has_uncommitted_effects()) co_return true;
    co_return co_await transaction_->commit_round();
  }
  if (is_flush) co_return true;
  co_await transaction_->drop_flushed_indexes();
  const PreparedKeys* const keys = co_await transaction_->prepared_keys();
  co_return keys != nullptr;
}

std::span<const Request> LockedCommands::commands_after(const Request& command) const {
  return std::span(commands_).subspan(static_cast<size_t>(&command - commands_.data()) + 1);
}

// HELLO, CLIENT TRACKING and CLIENT CACHING apply to the later commands of their transaction.
void LockedCommands::apply_client_options(const Request& command) {
  ClientState& client = *command.client;
  const CommandCode code = command.spec->code;
  const bool tracks = client.tracking != nullptr &&
                      (code == CommandCode::client_tracking || code == CommandCode::client_caching);
  if (!tracks && code != CommandCode::hello) return;
  for (Request& later :
       std::span(commands_).subspan(static_cast<size_t>(&command - commands_.data()) + 1)) {
    later.protocol = client.protocol;
    if (tracks) origin_.tracking().remember(client, later);
  }
  if (tracks) client.tracking->caching = false;
}

// After a SWAPDB inside the transaction, the later commands use the new mapping of databases.
void LockedCommands::apply_swapdb(const DatabaseMove& move) {
  for (object::Key& key : plan_.keys) key = move(key);
  for (Request& command : commands_) command.db = move(command.db);
}

// Runs a pop over several keys, such as BLPOP a b, on one key after the other until one has an
// element. A read of streams visits all keys.
LockedCommands::Reply LockedCommands::pop_from_first_key(const Request& command) {
  StreamReplies streams(command);
  PendingReplies popped(1);
  const std::string& reply = popped.all()[0];
  for (size_t key = 0; key < command.keys.size() && !streams.is_complete(); ++key) {
    driver_.add(SingleKeyPop(command, key, {}, streams.budget()).request(), popped.sink(0));
    co_await driver_.send_and_receive(popped);
    if (SingleKeyPop::reads_streams(*command.spec)) {
      streams.add(reply);
    } else if (!is_null_reply(reply)) {
      break;
    }
  }
  const std::string found = streams.joined();
  co_return found.empty() ? reply : found;
}

bool LockedCommands::is_last_use_of_target(const Request& command) const {
  return !any_keys_ && std::ranges::none_of(commands_after(command), [&](const Request& later) {
    return std::ranges::contains(later.keys, command.keys.back());
  });
}

// Runs a command on one shard, with copies of the keys that are elsewhere. A large value is copied
// in pieces, one in each iteration. Without TransactionCoordinator::commits_once(), the pieces take
// effect at once and cannot be undone, so the earlier commands commit before them.
Async<void> LockedCommands::run_with_remote_keys(size_t index, PendingReplies& replies) {
  Request command = commands_[index];
  std::string& reply = replies.all()[index];
  for (std::string from;;) {
    RemoteKeys remote_keys(commands_[index],
                           std::bind_front(&TransactionDriver::target_of, &driver_), from);
    co_await fetch(commands_[index], remote_keys);
    reply = remote_keys.error_reply();
    const bool is_whole = !remote_keys.is_continuation() && remote_keys.next_part().empty();
    const bool prepares = is_whole || transaction_ == nullptr || transaction_->commits_once();
    // If a later piece fails, the transaction aborts, so that the earlier pieces do not commit
    // without the rest.
    const bool may_abort = transaction_ != nullptr && prepares && remote_keys.is_continuation();
    if (may_abort && remote_keys.has_lost_source() && reply.empty()) reply = kNothingDone;
    if (may_abort && !reply.empty()) transaction_->refuse_commit();
    if (!reply.empty()) co_return;

    if (may_abort && is_last_use_of_target(commands_[index])) remote_keys.set_last_use();
    if (!prepares) {
      co_await replies.receive();
    }
    if (!prepares && transaction_->has_uncommitted_effects()) {
      const bool has_committed = co_await transaction_->commit_round();
      if (!has_committed) {
        reply = kNothingDone;
        co_return;
      }
    }
    driver_.set_prepares(prepares);
    if (is_whole && driver_.has_one_target(command)) {
      driver_.add(commands_[index], replies.sink(index));
      co_return;
    }

    PendingReplies ran(1);
    command.remote_keys = &remote_keys;
    command.may_exceed_memory = command.may_exceed_memory || remote_keys.is_continuation();
    driver_.add_to(remote_keys.host(), command, ran.sink(0));
    co_await driver_.send_and_receive(ran);
    if (may_abort && is_error(ran.all()[0])) transaction_->refuse_commit();
    if (!remote_keys.wants_more() || remote_keys.next_part().empty()) {
      reply = co_await run_follow_ups(commands_[index], remote_keys, std::move(ran.all()[0]));
      co_return;
    }
    // After the first piece, a lone node narrows its locks from whole slots to the keys, so that
    // other clients can go on. An EXEC keeps the slots for its later commands.
    if (!remote_keys.is_continuation() && !is_exec_) driver_.keep_keys();
    from = remote_keys.next_part();
  }
}

Async<void> LockedCommands::transfer_with_links(size_t index, PendingReplies& replies) {
  co_await run_with_remote_keys(index, replies);
  co_await driver_.send_and_receive(replies);
  std::string& reply = replies.all()[index];
  if (!lacks_links(commands_[index], reply)) co_return;
  driver_.set_prepares(true);
  reply = co_await run_steps(commands_[index]);
  if (!reply.empty()) co_return;
  co_await run_with_remote_keys(index, replies);
}

// Runs a command that follows links (linked_keys.h). Each pass of the loop sends its steps in
// parallel, and the steps that they return form the next pass.
LockedCommands::Reply LockedCommands::run_steps(const Request& command) {
  const bool writes = command.spec->may_write();
  const bool groups_by_key =
      !origin_.clustered() || origin_.cluster().view().data_format() >= cluster::kTransactionFormat;
  auto [steps, chain_of_part] = first_steps(command, groups_by_key);
  std::vector<std::string> replies(steps.size());
  for (bool is_first = true; !steps.empty(); is_first = false) {
    const std::vector<LinkStep> sent = std::exchange(steps, {});
    const bool may_fail = is_first || !writes;  // Nothing has changed yet.
    if (origin_.placement().is_changing()) {
      const runtime::Status status = co_await move_keys_of(sent, command.db);
      if (!status && (may_fail || transaction_ != nullptr)) co_return error_reply(status.error());
      if (!status) co_return std::string(kUncertainTransaction);
    }
    PendingReplies results(sent.size());
    for (size_t i = 0; i < sent.size(); ++i) {
      std::vector<std::string_view> args(1, writes ? "dyn.step" : "dyn.step_ro");
      args.insert(args.end(), sent[i].words.begin(), sent[i].words.end());
      const object::Key key = origin_.placement().key(args[2], command.db);
      Request request = derived_request(origin_, command, args, {&key, 1});
      if (!is_first || !command.spec->has(command_flag::kDenyOom)) request.may_exceed_memory = true;
      driver_.add_to(driver_.target_of(key), request, results.sink(i));
    }
    co_await driver_.send_and_receive(results);
    for (size_t i = 0; i < sent.size(); ++i) {
      const std::string& result = results.all()[i];
      std::string& reply = replies[sent[i].chain];
      if (read_step(result, sent[i].chain, reply, steps)) continue;
      reply = is_error(result) && may_fail ? std::string_view(result) : kUncertainTransaction;
    }
  }
  if (replies.size() == 1) co_return replies[0];
  co_return merge_chains(replies, chain_of_part);
}

// Moves the steps' keys to their new slots while the colocation rules change. A step would not find
// a key that has yet to move, and would take it as deleted.
Async<runtime::Status> LockedCommands::move_keys_of(const std::vector<LinkStep>& steps,
                                                    uint16_t db) {
  std::vector<object::Key> keys;
  keys.reserve(steps.size());
  for (const LinkStep& step : steps) keys.push_back(origin_.placement().key(step.words[1], db));
  runtime::Status status = co_await origin_.placement().move_first(keys);
  if (!status) driver_.refuse_commit();
  co_return status;
}

// Fetches the copies of the remote keys. A key that the command repeats is copied for each
// position, so the size of those extra copies is limited. A short command could otherwise multiply
// a large value.
Async<void> LockedCommands::fetch(const Request& command, RemoteKeys& remote_keys) {
  const std::vector<std::vector<size_t>> groups = remote_positions(command, remote_keys);
  PendingReplies copies(groups.size());
  for (size_t i = 0; i < groups.size(); ++i) {
    const object::Key& key = command.keys[groups[i][0]];
    const std::vector<std::string_view> args = remote_keys.fetch_args(groups[i][0], key.name);
    driver_.add_to(driver_.target_of(key), derived_request(origin_, command, args, {&key, 1}),
                   copies.sink(i));
  }
  co_await driver_.send_and_receive(copies);
  size_t repeated_bytes = 0;
  for (size_t i = 0; i < groups.size(); ++i) {
    const std::string copy = std::move(copies.all()[i]);
    repeated_bytes += (groups[i].size() - 1) * copy.size();
    if (repeated_bytes > reply_bytes_max(origin_)) {
      remote_keys.accept(groups[i][0], kRepeatedKeysTooLarge);
    } else {
      for (const size_t position : groups[i]) remote_keys.accept(position, copy);
    }
  }
}

// Runs the requests by which the command changes its remote keys, such as the removal of RENAME's
// source. Returns the command's `reply` if all succeed.
LockedCommands::Reply LockedCommands::run_follow_ups(const Request& command,
                                                     const RemoteKeys& remote_keys,
                                                     std::string reply) {
  // These requests are prepared and take effect only at the commit, because the source of a large
  // value must not be removed before its last piece has committed.
  driver_.set_prepares(true);
  const std::vector<RemoteKeys::Words>& requests = remote_keys.requests();
  PendingReplies done(requests.size());
  for (size_t i = 0; i < requests.size(); ++i) {
    const std::vector<std::string_view> args(requests[i].begin(), requests[i].end());
    const object::Key key = origin_.placement().key(args[1], command.db);
    KeyIndexes indexes;
    (void)keys_of(*origin_.commands().find(args), args, indexes);
    const std::vector<object::Key> keys(indexes.size(), key);  // JSON.MSET may repeat its key.
    Request request = derived_request(origin_, command, args, keys);
    request.may_exceed_memory = true;  // the rest of the command has already run
    driver_.add_to(driver_.target_of(key), request, done.sink(i));
  }
  co_await driver_.send_and_receive(done);
  for (const std::string& one : done.all()) {
    if (one.starts_with('-')) co_return std::string(kUncertainTransaction);
  }
  co_return reply;
}

}  // namespace quorate::redis
