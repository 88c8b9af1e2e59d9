#include "quorate/dispatch/routing/multi_transaction.h"

#include <algorithm>
#include <boost/container/small_vector.hpp>

#include "quorate/dispatch/routing/linked_keys.h"
#include "quorate/engine/shard_env.h"
#include "quorate/object/counter.h"
#include "quorate/runtime/words.h"

namespace quorate::redis {
namespace {

// Reads the arguments of DYN.EXEC in order. After the first malformed one, ok() is false and every
// further read returns nothing.
class ExecArgs {
 public:
  explicit ExecArgs(Args args) : rest_(args) {}

  bool ok() const { return ok_; }
  bool finished() const { return ok_ && rest_.empty(); }
  uint64_t number() {
    const Args text = take(1);
    if (!ok_) return 0;
    const auto value = runtime::number_in(text[0]);
    ok_ = value.has_value();
    return value.value_or(0);
  }
  Args take(uint64_t count) {
    ok_ = ok_ && count <= rest_.size();
    if (!ok_) return {};
    const Args taken = rest_.first(count);
    rest_ = rest_.subspan(count);
    return taken;
  }

 private:
  Args rest_;
  bool ok_ = true;
};

// Whether the command needs no data, and so can run on any shard.
bool needs_no_data(const CommandSpec& spec) {
  constexpr CommandCode kCodes[] = {CommandCode::echo,     CommandCode::ping, CommandCode::publish,
                                    CommandCode::spublish, CommandCode::time, CommandCode::unwatch,
                                    CommandCode::wait};
  return spec.keys.empty() && std::ranges::contains(kCodes, spec.code);
}

// Whether this is a command about the server or its clients that is allowed in a transaction.
// CLIENT REPLY is not, because it would drop replies from the array that EXEC has announced.
bool is_about_server(const CommandSpec& spec) {
  const bool about_keys = !spec.keys.empty() || spec.gather != Gather::none;
  return !about_keys && !needs_no_data(spec) && !spec.has(command_flag::kNoMulti) &&
         spec.group.subject != Subject::transaction && spec.code != CommandCode::client_reply;
}

// Whether enable-debug-command forbids the command for all clients. The commands inside a DYN.EXEC
// need this check, because a client can send DYN.EXEC directly.
bool is_disabled(const CommandSpec& spec, const EngineSettings& settings) {
  return spec.has(command_flag::kProtected) && !settings.debug_allowed &&
         !settings.debug_allowed_local;
}

}  // namespace

bool is_about_all(const CommandSpec& spec) {
  return spec.gather != Gather::none || is_about_server(spec);
}

bool runs_script(const CommandSpec& spec) { return spec.has(command_flag::kNoMandatoryKeys); }

bool may_be_queued(const CommandSpec& spec) {
  const bool of_keys = !spec.keys.empty() && spec.group.subject != Subject::transaction;
  return ((of_keys || is_about_all(spec)) && !spec.has(command_flag::kNoMulti)) ||
         needs_no_data(spec);
}

std::optional<uint16_t> selected_database(const ShardEnv& env, const ClientState& client,
                                          std::string_view index) {
  const auto number = object::parse_integer(index);
  if (!number || *number < 0 || *number >= static_cast<int64_t>(env.settings().databases)) {
    return std::nullopt;
  }
  const auto shown = static_cast<uint16_t>(*number);
  return client.sees_stored ? shown : env.databases().stored(shown);
}

ExecRequest::ExecRequest(ClientState& client, const Request& exec, const ShardEnv& env)
    : request_(exec) {
  const RequestCopies& queued = client.transaction->commands;
  request_.client = &client;
  request_.db = client.transaction->db;
  numbers_.reserve(3 + client.watched.size() + queued.size());
  for (const WatchedKey& of : client.watched) {
    keys_.push_back(env.placement().key(of.name, of.db));
  }
  boost::container::small_vector<const Request*, 8> commands;
  size_t words = 0;
  keys_.reserve(keys_.size() + queued.size());
  for (size_t i = 0; i < queued.size(); ++i) {
    const Request* command = &queued.request(i);
    if (is_sort(*command->spec)) {
      const SortScript& sort = sorts_.emplace_back(*command, env);
      if (sort) command = &sort.request();
    }
    commands.push_back(command);
    words += command->args.size();
    about_all_ = about_all_ || redis::is_about_all(*command->spec);
    locks_matches_ = locks_matches_ || command->spec->locks_matches;
    request_.has_scripts = request_.has_scripts || runs_script(*command->spec) ||
                           (follows_links(*command) && (env.clustered() || env.shards() > 1));
    may_write_ = may_write_ || command->spec->may_write();
    keys_.insert(keys_.end(), command->keys.begin(), command->keys.end());
  }
  args_.reserve(1 + numbers_.capacity() + keys_.size() + words);
  args_.emplace_back("dyn.exec");
  add_number(keys_.size());
  for (const object::Key& key : keys_) args_.push_back(key.name);
  add_number(client.watched.size());
  for (const WatchedKey& of : client.watched) {
    args_.push_back(numbers_.emplace_back(of.version.text()));
  }
  add_number(queued.size());
  for (const Request* const command : commands) {
    add_number(command->args.size());
    args_.insert(args_.end(), command->args.begin(), command->args.end());
  }
  request_.spec = env.commands().find(args_);
  request_.args = args_;
  request_.keys = keys_;
}

void ExecRequest::add_number(size_t number) {
  args_.push_back(numbers_.emplace_back(std::to_string(number)));
}

bool ExecPlan::parse(const Request& exec, const ShardEnv& env) {
  ExecArgs args(exec.args.subspan(1));
  args.take(args.number());  // skip the keys, which the request already has
  const uint64_t watched_keys = args.number();
  if (!args.ok() || watched_keys > exec.keys.size()) return false;
  for (const object::Key& key : exec.keys.first(watched_keys)) {
    const Args text = args.take(1);
    const auto version = args.ok() ? WatchVersion::parse(text[0]) : std::nullopt;
    if (!version) return false;
    watched.push_back({key, *version});
  }
  keys.assign(exec.keys.begin() + static_cast<ptrdiff_t>(watched_keys), exec.keys.end());
  commands.reserve(keys.size());
  size_t next_key = 0;
  uint16_t db = exec.db;
  for (uint64_t left = args.number(); left > 0 && args.ok(); --left) {
    Request& command = commands.emplace_back(exec);
    command.args = args.take(args.number());
    if (!args.ok() || command.args.empty()) return false;
    command.spec = env.commands().find(command.args);
    command.db = db;
    const bool known = command.spec != nullptr && command.spec->handler != nullptr &&
                       command.spec->arity_fits(command.args.size()) &&
                       may_be_queued(*command.spec) &&
                       (exec.client != nullptr || !redis::is_about_all(*command.spec));
    KeyIndexes indexes;  // stays empty for malformed arguments, which the handler reports
    if (!known || is_disabled(*command.spec, env.settings())) return false;
    if (command.spec->code == CommandCode::select) {
      db = selected_database(env, *exec.client, command.args[1]).value_or(db);
    }
    (void)keys_of(*command.spec, command.args, indexes);
    if (indexes.size() > keys.size() - next_key) return false;
    command.keys = std::span(keys).subspan(next_key, indexes.size());
    for (const size_t index : indexes) {
      object::Key& key = keys[next_key++];
      if (key.name != command.args[index]) return false;
      key.name = command.args[index];
    }
  }
  return args.finished() && next_key == keys.size();
}

}  // namespace quorate::redis
