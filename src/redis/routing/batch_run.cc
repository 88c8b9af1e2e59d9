#include "redis/routing/batch_run.h"

#include <algorithm>
#include <boost/unordered/unordered_flat_map.hpp>
#include <utility>

#include "quorate/coordinator/shard_cluster.h"
#include "quorate/redis/engine/shard_engine.h"
#include "quorate/storage/element_prefetch.h"

#include "redis/engine/reply_limit.h"
#include "redis/routing/peer_requests.h"
#include "redis/routing/request_checks.h"

namespace quorate::redis {
namespace {

constexpr std::string_view kUncertain =
    "-UNCERTAIN the write is on too few replicas to be promised and may take effect\r\n";
constexpr std::string_view kUncertainRead =
    "-UNCERTAIN the key is being written and what was read may not have taken effect\r\n";
constexpr std::string_view kTooMuch = "TRYAGAIN too much is on its way to the node that asks";
constexpr uint64_t kOwnQuorumUs = 2'000'000;
// Of replies to another node, beyond which what has not run yet is to be asked for once more: no
// answer may be more than its link takes.
constexpr size_t kAnswersBytesMax = size_t{32} << 20;

struct ByKey {
  using is_avalanching = void;
  size_t operator()(const object::Key* key) const { return key->hash + key->db; }
  bool operator()(const object::Key* one, const object::Key* other) const {
    return one->hash == other->hash && one->db == other->db && one->name == other->name;
  }
};

}  // namespace

void BatchRun::start(runtime::Executor& receiver, runtime::Task ended) {
  seal();
  receiver_ = &receiver;
  ended_ = std::move(ended);
  extents_.resize(size());
  missing_ = size();
  begin_ = engine_.store().journal().end_position();
  prefetch();
  if (engine_.clustered()) return start_in_cluster();
  for (size_t i = 0; i < size(); ++i) run_one(i);
}

void BatchRun::start_held(runtime::Executor& receiver, runtime::Task ended) {
  run_held();
  engine_.coordinator().after_turn(receiver,
                                   [self = shared_from_this(), ended = std::move(ended)]() mutable {
                                     self->charge_.set(0);
                                     ended();
                                   });
}

void BatchRun::run_held() {
  seal();
  extents_.resize(size());
  parts_ = size();
  for (size_t i = 0; i < size(); ++i) run(i, load_here(request(i)));
}

void BatchRun::take_replies(object::ByteReader& in) {
  extents_.resize(size());
  for (Reply& reply : extents_) {
    reply.begin = replies_.size();
    replies_.append(in.sized());
    reply.end = replies_.size();
  }
}

void BatchRun::take_error(std::string_view text) {
  ReplyWriter(replies_, 2).error(text);
  extents_.assign(size(), {.end = replies_.size()});
}

// Of an operation that names its keys only now; of others they are in memory.
runtime::Status BatchRun::load_here(const Request& request) {
  for (const object::Key& key : request.keys) {
    if (!engine_.store().shape().owns(key.slot)) continue;
    if (auto loaded = engine_.store().load_here(key); !loaded) return loaded;
  }
  return {};
}

void BatchRun::prefetch() const {
  using For = storage::ShardStore::For;
  for (size_t i = 0; i < size(); ++i) {
    const bool changes = access_of(request(i)) == coordinator::Access::change;
    engine_.store().prefetch_slot(request(i).keys[0], changes ? For::change : For::look_up);
  }
  engine_.store().prefetch_entries([this](auto&& visit) {
    for (size_t i = 0; i < size(); ++i) visit(request(i).keys[0]);
  });
  storage::ElementPrefetch elements;
  for (size_t i = 0; i < size(); ++i) {
    const Request& of = request(i);
    if (of.spec->names_element) elements.add(engine_.store().find(of.keys[0]), of.args[2]);
  }
  elements.run();
}

void BatchRun::run_one(size_t i) {
  if (engine_.coordinator().ready(request(i).keys)) {
    run(i, {});
    return one_ended();
  }
  engine_.coordinator().when_ready(request(i).keys[0],
                                   [self = shared_from_this(), i](const runtime::Status& status) {
                                     self->run(i, status);
                                     self->one_ended();
                                   });
}

BatchRun::~BatchRun() {
  if (peer_reply_bytes_ != nullptr) *peer_reply_bytes_ -= counted_bytes_;
}

void BatchRun::set_asker(const object::NodeId& asker) {
  asker_ = asker;
  peer_reply_bytes_ = engine_.peer_reply_bytes();
}

void BatchRun::count_reply_bytes() {
  if (!asker_) return;
  *peer_reply_bytes_ += replies_.size() - counted_bytes_;
  counted_bytes_ = replies_.size();
}

// Once it was, it stays so: what follows on the same key must not run before what was refused.
bool BatchRun::is_too_much() {
  if (!asker_ || too_much_) return too_much_;
  const auto& links = engine_.shard_cluster()->calls().links();
  too_much_ = *peer_reply_bytes_ + links.queued_bytes(*asker_) > kAnswersBytesMax;
  return too_much_;
}

template <class Write>
void BatchRun::write_reply(size_t i, const Write& write) {
  const size_t begin = replies_.size();
  // A copy of a remote key is input for another command and never reaches the client.
  if (charge_.budget() == nullptr || request(i).spec->full_name == "dyn.guest") [[likely]] {
    write();
  } else {
    if (!replies_.write_within(charge_.size_max(begin), write)) {
      charge_.budget()->exceed();
      replies_.truncate(begin);
      ReplyWriter(replies_, request(i).protocol).error(kReplyTooLarge);
    }
    charge_.set(replies_.size());
  }
  extents_[i].begin = begin;
  extents_[i].end = replies_.size();
  if (i < parts_) part_bytes_ += replies_.size() - begin;
  count_reply_bytes();
}

void BatchRun::run(size_t i, const runtime::Status& status) {
  write_reply(i, [&] {
    ReplyWriter reply(replies_, request(i).protocol);
    if (!status) {
      // An error with a code comes from reading the disk; any other is the reply's whole text.
      const runtime::Error& error = status.error();
      return reply.error(error.code != 0 ? unread_text(error) : error.message);
    }
    const bool full = (i < parts_ && part_bytes_ > reply_bytes_max(engine_)) ||
                      (charge_.budget() != nullptr && charge_.budget()->is_exceeded());
    if (full && is_refusable_read(*request(i).spec)) return reply.error(kReplyTooLarge);
    std::function<Finish()> deferred;
    if (is_script(i) && !next_of_key_.empty()) deferred = [this, i] { return defer(i); };
    engine_.run(request(i), replies_, nullptr, std::move(deferred));
  });
}

// ---- in a cluster

void BatchRun::start_in_cluster() {
  engine_.shard_cluster()->admission().requests_came();
  decided_ = std::min(engine_.store().journal().written_position(),
                      engine_.shard_cluster()->replicator().decided());
  next_of_key_.assign(size(), kNone);
  if (size() == 1) return start_chain(0);
  std::vector<uint32_t> firsts;
  firsts.reserve(size());
  boost::unordered_flat_map<const object::Key*, uint32_t, ByKey, ByKey> lasts;
  lasts.reserve(size());
  for (uint32_t i = 0; i < size(); ++i) {
    const auto [at, fresh] = lasts.try_emplace(request(i).keys.data(), i);
    if (fresh) {
      firsts.push_back(i);
    } else {
      next_of_key_[std::exchange(at->second, i)] = i;
    }
  }
  for (const uint32_t first : firsts) start_chain(first);
}

bool BatchRun::in_chain(size_t i, size_t first) const {
  if (i == first || i == kNone) return i != kNone;
  return request(i).quorums == request(first).quorums && !is_script(i) && !is_script(first);
}

bool BatchRun::is_script(size_t i) const {
  return request(i).spec->has(command_flag::kNoMandatoryKeys);
}

Finish BatchRun::defer(size_t i) {
  deferred_ = i;
  return [self = shared_from_this(), i](const std::function<void(ReplyWriter&)>& write) {
    ReplyWriter reply(self->replies_, self->request(i).protocol);
    self->write_reply(i, [&] { write(reply); });
    self->end_chain(i);
  };
}

void BatchRun::start_chain(size_t first) {
  bool changes = false;
  for (size_t i = first; in_chain(i, first); i = next_of_key_[i]) {
    changes = changes || access_of(request(i)) == coordinator::Access::change;
  }
  for (size_t i = first; changes && in_chain(i, first); i = next_of_key_[i]) {
    extents_[i].of_change = true;
  }
  coordinator::ShardCluster& cluster = *engine_.shard_cluster();
  const std::span<const object::Key> keys = request(first).keys;
  const auto is_here = [&](const object::Key& key) {
    return engine_.store().shape().owns(key.slot) && cluster.view()->self_coordinates(key.slot);
  };
  // It looks for them by itself.
  if (is_script(first) && !std::ranges::all_of(keys, is_here)) {
    return run_chain(first, {}, Need::read_and_change);
  }
  // Only the coordinator sees several keys at one moment.
  const Need need = changes || keys.size() > 1 ? Need::change : Need::read;
  if (keys.size() == 1 && cluster.admission().pass(keys[0], need, request(first).quorums)) {
    return run_chain(first, {}, need);
  }
  await_admission(first, need);
}

void BatchRun::await_admission(size_t first, Need need) {
  // Small enough to need no allocation.
  auto run = [self = shared_from_this(), first = static_cast<uint32_t>(first), need,
              dropped =
                  static_cast<uint16_t>(engine_.store().dropped_slots())](const auto& status) {
    const auto now = static_cast<uint16_t>(self->engine_.store().dropped_slots());
    if (status && now != dropped) return self->start_chain(first);  // what was read may be gone
    self->run_chain(first, status, need);
  };
  engine_.shard_cluster()->admission().admit(request(first).keys, need, request(first).quorums,
                                             std::move(run));
}

void BatchRun::run_chain(size_t first, const runtime::Status& status, Need admitted) {
  using Certainty = coordinator::Admission::Certainty;
  coordinator::ShardCluster& cluster = *engine_.shard_cluster();
  const coordinator::Admission& admission = cluster.admission();
  const std::span<const object::Key> keys = request(first).keys;
  const bool open = std::ranges::any_of(
      keys, [&](const object::Key& key) { return admission.shows_uncopied(key); });
  const uint64_t changes = cluster.replicator().changes_made();
  const size_t written = replies_.size();
  for (size_t i = first; in_chain(i, first); i = next_of_key_[i]) {
    if (is_too_much()) {
      run(i, runtime::fail(std::string(kTooMuch)));
    } else {
      has_own_quorum(i) && status ? run_with_own_quorum(i) : run(i, status);
    }
  }
  if (std::exchange(deferred_, kNone) != kNone) return;
  const bool only_read = cluster.replicator().changes_made() == changes;
  const auto is_unproved = [&](const object::Key& key) {
    return admission.has_everything(key, Certainty::to_change) &&
           !admission.has_everything(key, Certainty::to_read);
  };
  if (only_read && status && admitted == Need::change && std::ranges::any_of(keys, is_unproved)) {
    replies_.truncate(written);
    count_reply_bytes();
    return await_admission(first, Need::read_and_change);
  }
  for (size_t i = first; open && only_read && in_chain(i, first); i = next_of_key_[i]) {
    extents_[i].saw_open = true;
  }
  end_chain(first);
}

void BatchRun::end_chain(size_t first) {
  size_t i = first;
  do {
    const size_t next = next_of_key_[i];
    one_ended();
    i = next;
  } while (in_chain(i, first));
  if (i != kNone) start_chain(i);
}

bool BatchRun::has_own_quorum(size_t i) const {
  return request(i).quorums.write != 0 && access_of(request(i)) == coordinator::Access::change;
}

void BatchRun::run_with_own_quorum(size_t i) {
  coordinator::ShardCluster& cluster = *engine_.shard_cluster();
  const unsigned write = request(i).quorums.in(cluster.view()->quorum()).write;
  const uint64_t before = engine_.store().journal().end_position();
  cluster.replicator().lower_write_quorum(write);
  run(i, {});
  cluster.replicator().lower_write_quorum(coordinator::Replicator::kWriteQuorumOfCluster);
  if (deferred_ != kNone) return;                            // it goes on with those of the cluster
  if (engine_.store().journal().end_position() != before) {  // else it has only read
    turn_ = cluster.replicator().turn_of_last_change();
    for (const object::Key& key : request(i).keys) {
      needs_.push_back({key.slot, write - 1});
      changed_by_.push_back(static_cast<uint32_t>(i));
    }
    extents_[i].needs_less = write < cluster.view()->quorum().write;
  }
}

// ---- the end

void BatchRun::one_ended() {
  if (--missing_ != 0) return;
  // Kept alive until then: the receiver does not own it, or nothing would end if this never does.
  auto ended = [self = shared_from_this(), ended = std::exchange(ended_, nullptr)]() mutable {
    self->charge_.set(0);
    ended();
  };
  if (!engine_.clustered()) {
    return engine_.coordinator().after_turn(*receiver_, std::move(ended));
  }
  end_in_cluster(std::move(ended));
}

void BatchRun::end_in_cluster(runtime::Task ended) {
  const uint64_t end = engine_.store().journal().end_position();
  auto answer = [this, ended = std::move(ended), end]() mutable {
    const auto& window = engine_.shard_cluster()->replicator().window();
    uncertain_ = window.given_up(begin_, end);
    seen_uncertain_ = window.given_up(decided_, end);
    if (!needs_.empty()) return wait_for_own_quorums(std::move(ended));
    receiver_->post(std::move(ended));
  };
  const bool all_need_less = std::ranges::all_of(extents_, &Reply::needs_less);
  if (all_need_less) return engine_.coordinator().after_journal(std::move(answer));
  engine_.coordinator().after_turn(engine_.loop(), std::move(answer));
}

void BatchRun::wait_for_own_quorums(runtime::Task ended) {
  coordinator::CopyWaits& waits = engine_.shard_cluster()->copy_waits();
  waits.wait(needs_, turn_, kOwnQuorumUs,
             [this, &waits, ended = std::move(ended)](bool reached) mutable {
               for (size_t i = 0; !reached && i < needs_.size(); ++i) {
                 if (!waits.reached({needs_[i]}, turn_)) extents_[changed_by_[i]].uncertain = true;
               }
               receiver_->post(std::move(ended));
             });
}

std::string_view BatchRun::reply(size_t i) const {
  const Reply& reply = extents_[i];
  const auto bytes = replies_.view().substr(reply.begin, reply.end - reply.begin);
  const bool of_cluster = uncertain_ && reply.of_change && !reply.needs_less;
  const bool uncertain = of_cluster || reply.uncertain || (seen_uncertain_ && reply.saw_open);
  if (!uncertain || bytes.starts_with('-')) return bytes;
  const bool changes = access_of(request(i)) == coordinator::Access::change;
  return changes ? kUncertain : kUncertainRead;
}

}  // namespace quorate::redis
