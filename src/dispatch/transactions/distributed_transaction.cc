#include "dispatch/transactions/distributed_transaction.h"

#include <algorithm>
#include <cerrno>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "quorate/dispatch/engine/reply_limit.h"
#include "quorate/dispatch/engine/shard_engine.h"
#include "quorate/dispatch/routing/gathered_request.h"
#include "quorate/dispatch/routing/request_checks.h"

#include "dispatch/routing/single_key_pop.h"
#include "dispatch/routing/split_request.h"

namespace quorate::redis {
namespace {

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
        group_of_request.try_emplace({key.db, remote_keys.question(i, key.name)}, groups.size());
    if (fresh) groups.emplace_back();
    groups[at->second].push_back(i);
  }
  return groups;
}

}  // namespace

void DistributedTransaction::start(ShardEngine& home, const Request& request,
                                   std::shared_ptr<ReplySink> whole, bool any_keys) {
  const auto operation = std::make_shared<DistributedTransaction>(home, std::move(whole));
  operation->request_.add(request);
  operation->request_.seal();
  operation->any_keys_ = any_keys;
  if (home.clustered()) return operation->hold_in_cluster();
  const Request& copy = operation->request_.request(0);
  using Stay = coordinator::SlotLockTable::Stay;
  const Stay stay = copy.spec->gives_value ? Stay::extended : Stay::brief;
  const auto hold =
      any_keys ? std::make_shared<coordinator::SlotLock>(home.coordinator())
               : std::make_shared<coordinator::SlotLock>(home.coordinator(), copy.keys, stay);
  hold->take(copy.spec->has(command_flag::kWrite),
             [operation](const runtime::Status& status, const auto& taken) {
               operation->hold_ = taken;
               operation->held(status);
             });
}

void DistributedTransaction::start_divisible(ShardEngine& home, const Request& request,
                                             std::shared_ptr<ReplySink> whole,
                                             RunPerKey run_per_key) {
  const auto operation = std::make_shared<DistributedTransaction>(home, std::move(whole));
  operation->request_.add(request);
  operation->request_.seal();
  operation->run_per_key_ = std::move(run_per_key);
  auto hold = std::make_shared<ClusterLock>(home, operation->request_.request(0).keys, false);
  if (request.spec->may_write() && hold->has_one_place()) {
    return operation->write_in_one_step(std::move(hold));
  }
  operation->hold_in_cluster(std::move(hold));
}

void DistributedTransaction::start_held(ShardEngine& home, const Request& request,
                                        std::shared_ptr<ReplySink> whole,
                                        std::shared_ptr<ClusterLock> hold) {
  const auto operation = std::make_shared<DistributedTransaction>(home, std::move(whole));
  operation->cluster_lock_ = std::move(hold);
  operation->request_.add(request);
  operation->request_.seal();
  operation->run_alone();
}

void DistributedTransaction::write_in_one_step(std::shared_ptr<ClusterLock> hold) {
  hold->run_in_one_step(
      request_.request(0),
      [self = shared_from_this()](ClusterLock::Outcome outcome, std::string_view reply) {
        if (outcome == ClusterLock::Outcome::refused) return self->hold_in_cluster();
        self->whole_->replied(ClusterLock::reply_after(outcome, reply));
      });
}

void DistributedTransaction::hold_in_cluster(std::shared_ptr<ClusterLock> hold) {
  const Request& request = request_.request(0);
  if (hold == nullptr) hold = std::make_shared<ClusterLock>(home_, request.keys, any_keys_);
  if (run_per_key_) {
    hold->outlast_contention([&home = home_, &request](std::string_view refusal) {
      return !SplitRequest::may_retry(home, request, refusal) ||
             SplitRequest::must_run_per_key(home, request);
    });
  }
  hold->take(
      [self = shared_from_this(), &request](const runtime::Status& status, const auto& taken) {
        if (status) {
          self->cluster_lock_ = taken;
          self->ends_hold_ = true;
          return self->begin();
        }
        if (self->run_per_key_ && SplitRequest::must_run_per_key(self->home_, request)) {
          return self->run_per_key_(request, self->whole_);
        }
        self->whole_->replied("-" + status.error().message + "\r\n");
      });
}

// A slot has changed hands before anything was done.
void DistributedTransaction::start_again() {
  const auto again = std::make_shared<DistributedTransaction>(home_, whole_);
  again->request_.add(request_.request(0));
  again->request_.seal();
  again->any_keys_ = any_keys_;
  again->run_per_key_ = run_per_key_;
  again->tries_left_ = tries_left_ - 1;
  again->hold_in_cluster();
}

void DistributedTransaction::run_alone() {
  commands_ = {request_.request(0)};
  replies_.resize(1);
  go_on();
}

void DistributedTransaction::held(const runtime::Status& status) {
  if (status) return begin();
  const runtime::Error& error = status.error();
  const bool refused = error.code == EROFS;
  finish("-" + (refused ? misconf_text(error.message) : unread_text(error)) + "\r\n");
}

void DistributedTransaction::begin() {
  if (databases_ != home_.databases()) {  // SWAPDB came first: the keys are in other slots
    request_.follow({databases_, home_.databases(), home_.hash_seed()});
    if (hold_ != nullptr) {
      hold_->end();
      return start(home_, request_.request(0), whole_, any_keys_);
    }
    return cluster_lock_->end([self = shared_from_this()](auto) { self->start_again(); });
  }
  const Request& request = request_.request(0);
  const bool transaction = request.spec->full_name == "dyn.exec";
  if (transaction && plan_.parse(request, home_)) return compare_watched();
  run_alone();
}

void DistributedTransaction::compare_watched() {
  if (plan_.watched.empty()) return run_transaction();
  const auto versions = std::make_shared<ReplyParts>(
      plan_.watched.size(), [self = shared_from_this()](const auto& replies) {
        const auto& watched = self->plan_.watched;
        const auto same = [](const std::string& reply, const ExecPlan::Watched& of) {
          return is_unchanged(reply, of.version);
        };
        if (std::ranges::equal(replies, watched, same)) return self->run_transaction();
        const bool resp3 = self->request_.request(0).protocol == 3;
        self->finish(resp3 ? "_\r\n" : "*-1\r\n");
      });
  for (size_t i = 0; i < plan_.watched.size(); ++i) {
    const object::Key& key = plan_.watched[i].key;
    const std::string_view args[] = {"dyn.version", key.name};
    Request version = request_.request(0);
    version.spec = home_.commands().find(args);
    version.args = args;
    version.keys = {&key, 1};
    version.db = key.db;
    add(version, versions->sink(i));
  }
  run();
}

void DistributedTransaction::run_transaction() {
  commands_ = plan_.commands;
  if (commands_.empty()) return finish("*0\r\n");
  as_array_ = true;
  replies_.resize(commands_.size());
  go_on();
}

// Each shard runs its steps in the order in which it gets them. Only commands whose keys have to be
// brought together wait for replies.
void DistributedTransaction::go_on() {
  for (; next_ < commands_.size(); ++next_) {
    const Request& command = commands_[next_];
    if (is_about_all(*command.spec) || (any_keys_ && runs_script(*command.spec))) {
      run();
      waits_ = answered_ < next_;
      if (!waits_) run_at_home();
      return;
    }
    const bool with_guests = command.spec->gives_value || !is_together(command);
    if (with_guests && !SplitRequest::divides(command)) {
      run();
      if (!command.spec->pops_first) return bring_guests({});
      const SingleKeyPop part(command, 0);
      if (part.request().spec->arity_fits(part.request().args.size())) return take_from(0);
      // The keys are not what they seem, which its function says.
      Request whole = command;
      whole.keys = {};
      add(whole, then(&DistributedTransaction::replied, next_));
      continue;
    }
    add(command, then(&DistributedTransaction::replied, next_));
  }
  run();
}

void DistributedTransaction::replied(size_t command, std::string_view reply) {
  replies_[command] = reply;
  if (++answered_ < replies_.size()) {
    if (waits_ && answered_ == next_) run_at_home();
    return;
  }
  if (!as_array_) return finish(reply);
  std::string all = "*" + std::to_string(replies_.size()) + "\r\n";
  for (const std::string& one : replies_) all += one;
  finish(all);
}

void DistributedTransaction::finish(std::string_view reply) {
  if (ends_hold_) return finish_in_cluster(std::string(reply));
  const bool journals = any_keys_ && request_.request(0).spec->full_name != "swapdb";
  if (hold_ == nullptr || !hold_->end(journals)) return whole_->replied(reply);
  home_.coordinator().after_turn(
      home_.loop(), [whole = whole_, reply = std::string(reply)] { whole->replied(reply); });
}

void DistributedTransaction::finish_in_cluster(std::string reply) {
  using Outcome = ClusterLock::Outcome;
  // One shard may be out of memory, for example, while others have prepared their keys.
  const bool failed = run_per_key_ && reply.starts_with('-') && !cluster_lock_->was_refused();
  auto ended = [self = shared_from_this(), reply = std::move(reply), failed](Outcome outcome) {
    const bool only_reads = self->run_per_key_ && !self->request_.request(0).spec->may_write();
    const bool did_nothing = only_reads ? outcome != Outcome::done : outcome == Outcome::refused;
    if (did_nothing && !failed && self->tries_left_ > 0) return self->start_again();
    self->whole_->replied(ClusterLock::reply_after(outcome, reply));
  };
  failed ? cluster_lock_->give_up(std::move(ended)) : cluster_lock_->end(std::move(ended));
}

void DistributedTransaction::answer(std::string_view reply) {
  if (cluster_lock_ != nullptr) cluster_lock_->set_prepares(true);
  replied(next_++, reply);
  go_on();
}

// One key after the other, until one has something; of streams all.
void DistributedTransaction::take_from(size_t key) {
  const Request& command = commands_[next_];
  if (key == 0) streams_ = {};
  const auto tried = [self = shared_from_this(), key](const auto& replies) {
    const Request& whole = self->commands_[self->next_];
    const bool last = key + 1 == whole.keys.size();
    const bool joins = SingleKeyPop::reads_streams(*whole.spec);
    if (joins) self->streams_.add(replies[0]);
    if (!last && (joins || is_null_reply(replies[0]))) return self->take_from(key + 1);
    const std::string found = joins ? self->streams_.joined(whole) : std::string();
    self->answer(found.empty() ? replies[0] : found);
  };
  const SingleKeyPop part(command, key);
  add(part.request(), std::make_shared<ReplyParts>(1, tried)->sink(0));
  run();
}

// A command about all keys, or a script, asks the other shards and nodes itself. What follows it
// begins in a turn of its own, however soon the reply comes: a transaction can have any number of
// them.
void DistributedTransaction::run_at_home() {
  waits_ = false;
  Request& command = commands_[next_];
  command.hold = &cluster_lock_;
  // Every node answers for what it has, so what was changed so far is made by now.
  if (cluster_lock_ != nullptr && cluster_lock_->has_changes() && is_gathered(*command.spec)) {
    return cluster_lock_->make([self = shared_from_this()] { self->run_at_home(); });
  }
  const auto reply = std::make_shared<OutputBuffer>();
  const auto go_on = [self = shared_from_this(), reply, databases = home_.databases()] {
    self->home_.loop().post([self, reply, databases] {
      ShardEngine& home = self->home_;
      if (databases != home.databases()) {
        self->follow({databases, home.databases(), home.hash_seed()});
      }
      self->answer(reply->view());
    });
  };
  const auto finish = [this, reply, go_on](const std::function<void(ReplyWriter&)>& write) {
    ReplyWriter writer(*reply, commands_[next_].protocol);
    write(writer);
    go_on();
  };
  if (home_.clustered() && is_gathered(*command.spec)) {
    if (command.spec->may_write()) cluster_lock_->note_change();
    return reply_from_cluster(home_, command, finish);
  }
  bool deferred = false;
  home_.run(command, *reply, command.client, [finish, &deferred] {
    deferred = true;
    return Finish(finish);
  });
  if (!deferred) go_on();
}

// SWAPDB: the commands behind it are about what is shown now.
void DistributedTransaction::follow(const DatabaseMove& move) {
  for (object::Key& key : plan_.keys) key = move(key);
  for (Request& command : commands_) command.db = move(command.db);
}

// `part`: where the one begins that comes now, of a value in parts.
void DistributedTransaction::bring_guests(std::string part) {
  const Request& command = commands_[next_];
  guests_ = std::make_unique<RemoteKeys>(
      command, [this](const auto& key) { return place_of(key); }, std::move(part));
  missing_guests_ = 1;
  repeated_guest_bytes_ = 0;
  for (std::vector<size_t>& positions : remote_positions(command, *guests_)) {
    ++missing_guests_;
    const object::Key& key = command.keys[positions[0]];
    const std::vector<std::string_view> args = guests_->question(positions[0], key.name);
    Request copy = command;
    copy.spec = home_.commands().find(args);
    copy.args = args;
    copy.keys = {&key, 1};
    copy.db = key.db;
    const auto came = [self = shared_from_this(), positions = std::move(positions)](
                          const auto& replies) { self->accept_guest(positions, replies[0]); };
    add_to(place_of(key), copy, std::make_shared<ReplyParts>(1, came)->sink(0));
  }
  run();
  if (--missing_guests_ == 0) run_with_guests();
}

// Each position gets a copy of its own, so a short command could multiply a large value.
void DistributedTransaction::accept_guest(std::span<const size_t> positions,
                                          std::string_view reply) {
  repeated_guest_bytes_ += (positions.size() - 1) * reply.size();
  if (repeated_guest_bytes_ > reply_bytes_max(home_)) {
    guests_->accept(positions[0], kRepeatedKeysTooLarge);
  } else {
    for (const size_t position : positions) guests_->accept(position, reply);
  }
  if (--missing_guests_ == 0) run_with_guests();
}

void DistributedTransaction::run_with_guests() {
  if (const std::string error = guests_->error_reply(); !error.empty()) {
    guests_ = nullptr;
    return answer(error);
  }
  Request command = commands_[next_];
  const bool whole = !guests_->goes_on() && guests_->next_part().empty();
  if (cluster_lock_ != nullptr) {
    if (!whole && cluster_lock_->has_changes()) {
      return cluster_lock_->make([self = shared_from_this()] { self->run_with_guests(); });
    }
    cluster_lock_->set_prepares(whole);
  }
  if (whole && is_together(command)) {
    guests_ = nullptr;
    add(command, then(&DistributedTransaction::replied, next_++));
    return go_on();
  }
  command.remote_keys = guests_.get();
  add_to(guests_->host(), command, then(&DistributedTransaction::run_for_guests, next_));
  run();
}

// What the command left to do to keys of other shards.
void DistributedTransaction::run_for_guests(size_t command, std::string_view reply) {
  const std::unique_ptr<RemoteKeys> remote_keys = std::move(guests_);
  if (remote_keys->wants_more() && !remote_keys->next_part().empty()) {
    if (!remote_keys->goes_on()) keep_keys();
    return bring_guests(remote_keys->next_part());
  }
  const std::vector<RemoteKeys::Words>& requests = remote_keys->requests();
  if (requests.empty()) return answer(reply);
  const auto done = std::make_shared<ReplyParts>(
      requests.size(),
      [self = shared_from_this(), reply = std::string(reply)](const auto& replies) {
        const auto failed = [](const std::string& of) { return of.starts_with('-'); };
        const bool in_part = std::ranges::any_of(replies, failed);
        self->answer(in_part ? kInPart : std::string_view(reply));
      });
  for (size_t i = 0; i < requests.size(); ++i) {
    const std::vector<std::string_view> args(requests[i].begin(), requests[i].end());
    const object::Key key = object::Key::of(args[1], commands_[command].db, home_.hash_seed());
    Request request = commands_[command];
    request.spec = home_.commands().find(args);
    request.args = args;
    request.keys = {&key, 1};
    request.may_exceed_memory = true;  // the rest of the command is done
    add_to(place_of(key), request, done->sink(i));
  }
  run();
}

// A transaction keeps its slots for its later commands.
void DistributedTransaction::keep_keys() {
  if (as_array_) return;
  if (hold_ != nullptr) hold_->keep_keys();
}

bool DistributedTransaction::is_together(const Request& request) const {
  return std::ranges::all_of(request.keys, [&](const object::Key& key) {
    return place_of(key) == place_of(request.keys[0]);
  });
}

size_t DistributedTransaction::place_of(const object::Key& key) const {
  if (cluster_lock_ != nullptr) return cluster_lock_->place_of(key.slot) + 1;
  return home_.coordinator().shard_of(key.slot);
}

std::shared_ptr<ReplySink> DistributedTransaction::then(Next next, size_t command) {
  const auto go_on = [self = shared_from_this(), next, command](const auto& replies) {
    (self.get()->*next)(command, replies[0]);
  };
  return std::make_shared<ReplyParts>(1, go_on)->sink(0);
}

void DistributedTransaction::add(const Request& request, const std::shared_ptr<ReplySink>& sink) {
  // What was published cannot be taken back.
  const bool publishes = request.spec->has(command_flag::kPubsub);
  if (publishes && cluster_lock_ != nullptr) cluster_lock_->note_change();
  const size_t here = cluster_lock_ != nullptr ? 0 : home_.shard();
  const size_t place = request.keys.empty() ? here : place_of(request.keys[0]);
  if ((is_together(request) && !request.spec->on_connection_shard) ||
      !SplitRequest::divides(request)) {
    return add_to(place, request, sink);
  }
  SplitRequest split(home_, request, sink);
  for (size_t i = 0; i < split.size(); ++i) {
    add_to(place_of(request.keys[i]), split.part(i), split.sink(i));
  }
}

void DistributedTransaction::add_to(size_t place, const Request& request,
                                    std::shared_ptr<ReplySink> sink) {
  if (place >= steps_.size()) steps_.resize(place + 1);
  Step& step = steps_[place];
  if (step.run == nullptr) {
    ShardEngine& engine =
        cluster_lock_ == nullptr ? home_.engine(static_cast<unsigned>(place)) : home_;
    step.run = std::make_shared<BatchRun>(engine);
    step.run->set_budget(whole_->budget());
  }
  step.run->add(request);
  step.sinks.push_back(std::move(sink));
}

// Every place its step, all at once.
void DistributedTransaction::run() {
  for (size_t place = 0; place < steps_.size(); ++place) {
    Step step = std::exchange(steps_[place], {});
    if (step.run == nullptr) continue;
    if (cluster_lock_ == nullptr || place == 0) {
      ShardEngine& engine = step.run->engine();
      run_here(engine, std::move(step));
    } else {
      run_in_cluster(place - 1, std::move(step));
    }
  }
}

// Other shards keep nothing of this operation: it ends, and with it perhaps the session, at home.
void DistributedTransaction::run_here(ShardEngine& engine, Step step) {
  auto work = [step = std::move(step), &home = home_.loop(), &engine, hold = hold_]() mutable {
    BatchRun* const run = step.run.get();
    const auto start = [&] {
      run->start_held(home, [step = std::move(step)] {
        for (size_t i = 0; i < step.sinks.size(); ++i) step.sinks[i]->replied(step.run->reply(i));
      });
    };
    hold == nullptr ? start() : hold->work_on(engine.coordinator(), start);
  };
  if (&engine == &home_) {
    work();
  } else {
    engine.loop().post(std::move(work));
  }
}

void DistributedTransaction::run_in_cluster(size_t place, Step step) {
  std::shared_ptr<BatchRun> run = step.run;
  RemoteKeys* const remote_keys =
      guests_ != nullptr && missing_guests_ == 0 ? guests_.get() : nullptr;
  for (size_t i = 0; i < run->size(); ++i) {
    // If the node fails, the script may be the cause, and would crash the next coordinator too.
    if (runs_script(*run->request(i).spec)) tries_left_ = 0;
  }
  cluster_lock_->run(place, std::move(run), remote_keys, [step = std::move(step)] {
    for (size_t i = 0; i < step.sinks.size(); ++i) step.sinks[i]->replied(step.run->reply(i));
  });
}

}  // namespace quorate::redis
