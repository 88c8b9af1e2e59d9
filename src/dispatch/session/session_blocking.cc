// Commands that take an element, from the first of their keys that has one, or when one comes.
#include <algorithm>
#include <cassert>
#include <expected>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "quorate/dispatch/acl/acl_users.h"
#include "quorate/dispatch/engine/arguments.h"
#include "quorate/dispatch/engine/reply_limit.h"
#include "quorate/dispatch/engine/shard_engine.h"
#include "quorate/dispatch/listeners/key_waits.h"
#include "quorate/dispatch/listeners/tracking.h"
#include "quorate/dispatch/session/session.h"
#include "quorate/dispatch/session/stream_read.h"
#include "quorate/protocol/resp/reply_sink.h"

#include "dispatch/listeners/peer_key_waits.h"
#include "dispatch/routing/single_key_pop.h"
#include "dispatch/session/routed_batch.h"

namespace quorate::redis {
namespace {

storage::ElementType taken_type(const CommandSpec& spec) {
  if (SingleKeyPop::reads_streams(spec)) {  // who reads for a group is told when that is gone
    return spec.may_write() ? KeyWaits::kAnyChange : storage::ElementType::stream;
  }
  return spec.group == "sorted-set" ? storage::ElementType::sorted_set : storage::ElementType::list;
}

std::expected<StreamReadOptions, std::string> stream_options(const Request& request) {
  return parse_stream_read(request.args, request.spec->has(command_flag::kWrite));
}

// How long a request waits if there is nothing for it, in ms; 0: for ever. Nothing: not at all.
std::optional<uint64_t> patience_of(const Request& request, uint64_t now_ms) {
  const CommandSpec& spec = *request.spec;
  if (!spec.has(command_flag::kBlocking)) return std::nullopt;
  if (SingleKeyPop::reads_streams(spec)) {
    const auto options = stream_options(request);
    return options ? options->block_ms : std::nullopt;
  }
  const Args args = request.args;
  // What is no time, the command's function refuses.
  return parse_timeout(spec.syntax.starts_with("timeout") ? args[1] : args.back(), now_ms)
      .value_or(0);
}

}  // namespace

// A request that takes, on its way.
//
// The command's function answers null if there is nothing to take. Then the next key is tried, and
// when all were, a command that may wait does so at the home of each key, until one is filled: it
// is tried again. One key is tried at a time, so that no two give an element.
//
// A stream is not emptied by who reads it, so all are tried together. A request waits for a stream
// before it looks at it, and where it shall read what comes behind the last entry it first asks
// which that is.
class Session::BlockingPop : public std::enable_shared_from_this<BlockingPop> {
 public:
  BlockingPop(Session& session, const Request& request)
      : session_(session), engine_(session.engine_), finish_(session.defer()) {
    copies_.add(request);
    copies_.seal();
    tries_.resize(request.spec->pops_first ? request.keys.size() : 1);
    since_ms_ = engine_.loop().clock().wall_ms();
    patience_ms_ = patience_of(request, since_ms_);
    may_wait_ = patience_ms_.has_value();
    if (!of_streams()) return;
    const auto options = stream_options(request);
    for (size_t i = 0; options && !request.spec->may_write() && i < tries_.size(); ++i) {
      const bool behind_all = request.args[options->first_key + options->keys + i] == "$";
      if (behind_all) tries_[i].from = kLastStreamId;
    }
  }

  void start(bool tried) {
    for (size_t i = 0; i < tries_.size(); ++i) {
      tries_[i].due = !tried || !tries_[i].from.empty();
      if (!tries_[i].due) wait_for(i);
    }
    if (!trying_) try_next();
  }
  // Waits where keys are at home now, if that has changed. Other nodes end a wait by themselves.
  void follow_keys() {
    for (size_t i = 0; i < tries_.size(); ++i) {
      const std::optional<Destination>& at = tries_[i].waits_at;
      if (!at || at->node || *at == home_of(i)) continue;
      stop_waiting(i);
      wait_for(i);
    }
  }
  // Answers instead of the command, as soon as it is certain that it takes nothing.
  void give_up(std::string_view reply) {
    given_up_ = reply;
    if (!trying_) end(given_up_);
  }
  // Its keys are others now: it looks at them.
  void follow(const DatabaseMove& move) {
    if (move(request().db) == request().db) return;
    for (size_t i = 0; i < tries_.size(); ++i) stop_waiting(i);
    copies_.follow(move);
    for (Try& each : tries_) each.due = each.again = true;
    if (!trying_) try_next();
  }
  // Takes what is there, and waits for nothing.
  void give_up() {
    patience_ms_.reset();
    if (trying_) return;
    if (may_wait_) session_.waited_in_vain();
    end(request().protocol == 3 ? reply::kNull3 : reply::kNullArray);
  }
  const Request& request() const { return copies_.request(0); }
  void drop() {
    for (size_t i = 0; i < tries_.size(); ++i) {
      stop_waiting(i);
      if (std::exchange(tries_[i].due, false)) pass_on(i);
    }
    finish_ = nullptr;
    timer_ = nullptr;
  }

 private:
  struct Try {
    bool due = false;
    bool again = false;  // it has waited
    std::optional<Destination> waits_at;
    std::string from;  // of a stream: where it is read from instead of what the request says
  };

  using Tried = std::vector<size_t>;  // indexes of keys

  const CommandSpec& spec() const { return *request().spec; }
  const object::Key& key(size_t i) const { return request().keys[i]; }
  uint64_t id() const { return session_.client_.id; }
  bool of_streams() const { return SingleKeyPop::reads_streams(spec()); }

  // Once all keys were tried: however short its time, a request gets what was there.
  void watch_time() {
    if (*patience_ms_ == 0 || timer_ != nullptr) return;
    const uint64_t end_ms = since_ms_ + *patience_ms_;
    const uint64_t left_ms = end_ms - std::min(end_ms, engine_.loop().clock().wall_ms());
    timer_ = engine_.loop().start_timer(left_ms * 1000, 0, [self = weak_from_this()] {
      const auto taking = self.lock();
      if (taking == nullptr || taking->finish_ == nullptr) return;
      taking->give_up();
    });
  }

  void try_next() {
    Tried next;
    for (size_t i = 0; i < tries_.size() && (next.empty() || of_streams()); ++i) {
      if (std::exchange(tries_[i].due, false)) next.push_back(i);
    }
    if (next.empty()) {
      patience_ms_ ? watch_time() : give_up();
      return;
    }
    trying_ = true;
    const auto replies = std::make_shared<ReplyParts>(
        next.size(), [self = shared_from_this(), next](const auto& of) { self->tried(next, of); });
    // What a pop or a consumer group has delivered cannot be refused any more.
    replies->limit(spec().may_write() ? kUnlimitedBytes : reply_bytes_max(engine_),
                   session_.reply_budget());
    for (size_t at = 0; at < next.size(); ++at) {
      const size_t i = next[at];
      if (patience_ms_ && of_streams() && !tries_[i].waits_at) wait_for(i);
      session_.ask(SingleKeyPop(request(), i, tries_[i].from).request(), replies->sink(at));
    }
    session_.send_forwarded();
  }

  void tried(const Tried& keys, const std::vector<std::string>& replies) {
    trying_ = false;
    if (finish_ == nullptr) return;
    if (const std::string found = joined(keys, replies); !found.empty()) {
      if (found.starts_with('-')) pass_on(keys[0]);
      return end(found);
    }
    if (!given_up_.empty()) return end(given_up_);
    for (const size_t i : keys) {
      if (patience_ms_ && !tries_[i].waits_at) wait_for(i);
    }
    if (!trying_) try_next();
  }

  // One reply with what all found. Empty: nothing.
  std::string joined(const Tried& keys, const std::vector<std::string>& replies) {
    if (!of_streams()) return has_nothing(keys[0], replies[0]) ? std::string() : replies[0];
    StreamReplies streams;
    for (size_t at = 0; at < keys.size(); ++at) {
      if (!has_nothing(keys[at], replies[at])) streams.add(replies[at]);
    }
    return streams.joined(request());
  }

  // Takes in the last entry's id, if the reply is that.
  bool has_nothing(size_t i, std::string_view reply) {
    // Who waits for a list is not told that something else has come in its place.
    const bool goes_on =
        tries_[i].again && spec().pops_first && taken_type(spec()) != KeyWaits::kAnyChange;
    if (goes_on && reply.starts_with("-WRONGTYPE")) return true;
    if (tries_[i].from != kLastStreamId || !reply.starts_with('+')) return is_null_reply(reply);
    tries_[i].from = reply.substr(1, reply.find('\r') - 1);
    return true;
  }

  // Somebody has filled the key.
  void filled(size_t i) {
    tries_[i].waits_at.reset();
    tries_[i].due = tries_[i].again = true;
    if (!trying_) try_next();
  }

  // BLMPOP and BZMPOP may take many elements.
  KeyWaits::Took comes_later() const {
    const bool many = !of_streams() && spec().keys[0].find == KeySpec::Find::keynum;
    return many ? KeyWaits::Took::many : KeyWaits::Took::later;
  }

  KeyWaits::Took take_here(size_t i) {
    const SingleKeyPop part(request(), i, tries_[i].from);
    const bool now =
        !trying_ && !engine_.clustered() && engine_.coordinator().ready(part.request().keys);
    if (!now) {
      filled(i);
      return comes_later();
    }
    OutputBuffer reply;
    session_.run_here(part.request(), reply);
    if (has_nothing(i, reply.view())) {
      engine_.statistics().uncount_call(spec());
      return KeyWaits::Took::nothing;
    }
    end(reply.view());
    return KeyWaits::Took::elements;
  }

  Destination home_of(size_t i) const {
    if (!engine_.clustered()) return {{}, engine_.coordinator().shard_of(key(i).slot)};
    const SingleKeyPop part(request(), i);
    return RoutedBatch::destination_of(engine_, part.request(), coordinator::Access::change);
  }

  void wait_for(size_t i) {
    const Destination at = home_of(i);
    tries_[i].waits_at = at;
    if (!at.node && at.shard == engine_.shard()) {
      engine_.key_waits().add(key(i), taken_type(spec()), since_ms_, id(),
                              [this, i] { return take_here(i); });
      // What came meanwhile. Later: who waits for the first key may not end before the others.
      if (engine_.key_waits().ready()) {
        engine_.loop().post([&waits = engine_.key_waits()] { waits.serve(); });
      }
      return;
    }
    wait_elsewhere(i, at);
  }

  // At another shard, or through it at another node. What is kept there must not own this, which
  // ends at home.
  void wait_elsewhere(size_t i, const Destination& at) {
    ShardEngine& there = engine_.engine(at.shard);
    auto come_home = [self = weak_from_this(), &home = engine_, i, at, key = key(i),
                      name = std::string(key(i).name)](bool filled) {
      home.loop().post([self, &home, i, at, key, name, filled]() mutable {
        const auto taking = self.lock();
        key.name = name;
        if (taking != nullptr && taking->finish_ != nullptr) return taking->came_home(i, filled);
        if (filled) wake_next(home, at, key);
      });
    };
    there.loop().post([&there, at, key = key(i), name = std::string(key(i).name),
                       type = taken_type(spec()), since_ms = since_ms_, id = id(),
                       took = comes_later(), come_home = std::move(come_home)]() mutable {
      key.name = name;
      if (at.node) {
        return there.peer_key_waits().wait(*at.node, key, type, since_ms, std::move(come_home));
      }
      there.key_waits().add(key, type, since_ms, id,
                            [took, come_home = std::move(come_home)]() mutable {
                              come_home(true);
                              return took;
                            });
      there.key_waits().serve();
    });
  }

  void came_home(size_t i, bool has_element) {
    has_element || of_streams() ? filled(i) : wait_for(i);
  }

  static void wake_next(ShardEngine& home, const Destination& at, const object::Key& key) {
    ShardEngine& there = home.engine(at.shard);
    there.loop().post([&there, at, key = object::Key(key), name = std::string(key.name)]() mutable {
      key.name = name;
      if (at.node) return there.peer_key_waits().wake_next(*at.node, key);
      there.key_waits().wake(key);
      there.key_waits().serve();
    });
  }

  // It was woken for an element of the key that it does not take: the next one may.
  void pass_on(size_t i) {
    if (tries_[i].again && !of_streams()) wake_next(engine_, home_of(i), key(i));
  }

  void stop_waiting(size_t i) {
    const auto at = std::exchange(tries_[i].waits_at, std::nullopt);
    if (!at || at->node) return;  // another node gives up by itself
    if (at->shard == engine_.shard()) {
      engine_.key_waits().remove(key(i), id());
      return;
    }
    ShardEngine& there = engine_.engine(at->shard);
    there.loop().post([&there, key = key(i), name = std::string(key(i).name), id = id()]() mutable {
      key.name = name;
      there.key_waits().remove(key, id);
    });
  }

  void end(std::string_view reply) {
    const auto self = shared_from_this();  // the session's may be the last one
    const std::string text(reply);         // may be this's own
    Finish finish = std::move(finish_);
    drop();
    session_.blocking_pop_ = nullptr;
    finish([&](ReplyWriter& writer) { writer.raw(text); });
    engine_.tracking().replied_late(session_.client_, request(), invalidations_before_);
  }

  Session& session_;  // which finish_ keeps
  ShardEngine& engine_;
  RequestCopies copies_;
  Finish finish_;  // null when it has ended
  uint64_t since_ms_ = 0;
  const uint64_t invalidations_before_ = invalidations_of(session_.client_);
  std::optional<uint64_t> patience_ms_;  // nothing: it does not wait; 0: for ever
  bool may_wait_ = false;                // it could at first
  std::vector<Try> tries_;               // by key
  bool trying_ = false;
  std::string given_up_;  // the reply, if it takes nothing any more
  std::unique_ptr<runtime::Timer> timer_;
};

Session::Next Session::run_taking(const Request& request) {
  if (!request.spec->arity_fits(SingleKeyPop(request, 0).request().args.size())) {
    // What the number of keys counts are not all keys: the function says so.
    Request malformed = request;
    malformed.keys = {};
    run_here(malformed, reply_place());
    return Next::go_on;
  }
  // What is pushed to a client that waits goes out at once: nothing must be before it.
  const bool may_wait = patience_of(request, engine_.loop().clock().wall_ms()).has_value();
  const bool here = !engine_.clustered() && engine_.coordinator().ready(request.keys);
  if (!pending_.empty() && (may_wait || !here)) return Next::stop;
  if (here) {
    OutputBuffer& out = reply_place();
    const size_t before = out.size();
    run_here(request, out);
    const bool ended = !is_null_reply(out.view().substr(before));
    if (ended || !may_wait) return Next::go_on;
    out.truncate(before);
    engine_.statistics().uncount_call(*request.spec);
  }
  blocking_pop_ = std::make_shared<BlockingPop>(*this, request);
  std::shared_ptr<BlockingPop>(blocking_pop_)->start(here);
  return Next::go_on;
}

void Session::drop_taking() {
  if (const auto taking = std::exchange(blocking_pop_, nullptr)) taking->drop();
}

void Session::end_denied_taking() {
  if (client_.restricted_as == 0) return;
  const std::shared_ptr<BlockingPop> taking = blocking_pop_;
  const std::string denial = denial_of(engine_, client_, taking->request());
  if (!denial.empty()) taking->give_up("-" + denial + "\r\n");
}

void Session::reroute_blocking_pop() {
  if (const auto taking = blocking_pop_) taking->follow_keys();
}

void Session::move_taking(const DatabaseMove& move) {
  std::shared_ptr<BlockingPop>(blocking_pop_)->follow(move);
}

bool Session::unblock_client(bool as_error) {
  if (!waits()) return false;
  if (blocking_pop_ == nullptr) {
    const auto unblock = client_.unblock;  // which goes meanwhile
    unblock(as_error);
    return true;
  }
  const std::shared_ptr<BlockingPop> taking = blocking_pop_;
  as_error ? taking->give_up("-" + std::string(kUnblocked) + "\r\n") : taking->give_up();
  return true;
}

void Session::waited_in_vain() {
  if (!ending_) return;
  assert(!processing_);
  input_ = {};
  input_end_ = 0;
}

}  // namespace quorate::redis
