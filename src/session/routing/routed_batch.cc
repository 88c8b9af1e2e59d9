#include "session/routing/routed_batch.h"

#include <algorithm>
#include <utility>

#include "quorate/dispatch/routing/multi_transaction.h"
#include "quorate/dispatch/routing/peer_requests.h"
#include "quorate/dispatch/routing/request_codec.h"
#include "quorate/engine/dispatch_env.h"
#include "quorate/object/codec.h"
#include "quorate/profiling/command_times.h"
#include "quorate/protocol/resp/error_reply.h"
#include "quorate/runtime/assert.h"
#include "quorate/runtime/prefetch.h"

#include "session/routing/destinations.h"

namespace quorate::redis {
namespace {

constexpr std::string_view kNoResponse =
    "-UNCERTAIN the coordinator of the key does not answer; the write may take effect\r\n";
constexpr std::string_view kNoResponseToScript =
    "-UNCERTAIN the coordinator of the key does not answer; the script is not sent again\r\n";
constexpr std::string_view kUnreachable = RetryQueue::kUnreachable;

// Whether the write might succeed without a majority, by a sloppy quorum or one that the client has
// chosen. Such a write can survive a failover without a record of its reply (a receipt), so a
// missing receipt would not prove that it has had no effect.
bool may_be_loose(ShardEnv& env, const Request& request, bool runs_scripts) {
  if (!request.quorums.empty()) return true;
  const cluster::ConflictPolicies& policies = env.shard_cluster()->view()->conflict_policies();
  const auto is_sloppy = [&](const object::Key& key) { return policies.sloppy(key.name); };
  return policies.any_sloppy() && (runs_scripts || std::ranges::any_of(request.keys, is_sloppy));
}

}  // namespace

RoutedBatch::RoutedBatch(std::shared_ptr<Connection> connection,
                         std::shared_ptr<BatchSender> sender, CompletedScripts& completed,
                         const Destination& to, const BatchId& id)
    : connection_(std::move(connection)),
      sender_(std::move(sender)),
      origin_(connection_->env()),
      origin_loop_(origin_.loop()),
      completed_(completed),
      to_(to),
      id_(id),
      began_us_(origin_loop_.clock().monotonic_us()) {
  if (!to_.node) {
    run_ = std::make_shared<BatchRun>(origin_.handle(to_.shard));
    run_->set_budget(connection_->limits().reply_budget());
    run_->set_id(BatchRun::kSoleBatch, id_);
    return;
  }
  QUORATE_ASSERT(id_.connection != 0);
  message_.resize(3 * object::PlaceWriter::kVarintBytesMax);
  object::PlaceWriter out(message_.data());
  out.varint(id_.connection);
  out.varint(id_.sequence);
  out.varint(id_.previous);
  message_.resize(static_cast<size_t>(out.end() - message_.data()));
}

void RoutedBatch::add(const Request& request, Recipient recipient) {
  QUORATE_ASSERT(!sent_);
  const bool has_sink = recipient.place == nullptr;
  if (items_.size() == kInlineItems) {
    items_.reserve(kUsualItems);
    if (to_.node) message_.reserve(kUsualBytes);
  }
  Item& item = items_.emplace_back();
  item.recipient = std::move(recipient);
  item.key = request.keys[0].id();
  item.slot = request.keys[0].slot;
  item.changes = access_of(request) == coordinator::Access::change;
  if (item.changes) {
    if (!summary.has_writes() || (request.quorums.write != 0 && writer_ != to_.node)) {
      writer_ = writer_for_wait(origin_, to_.node, request.quorums);
    }
    summary.add_write(*request.spec);
  }
  item.has_several_keys = request.keys.size() > 1;
  item.runs_scripts = runs_script(*request.spec) || request.has_scripts;
  for (const object::Key& key : request.keys) keys_[key.id() % keys_.size()] = true;
  for (const object::Key& key : request.keys.subspan(1)) other_slots_.push_back(key.slot);
  item.other_slots_end = static_cast<uint32_t>(other_slots_.size());
  if (to_.node) {
    may_publish_ = may_publish_ || may_publish(*request.spec);
    has_scripts_ = has_scripts_ || item.runs_scripts;
    if (item.runs_scripts) item.scripts = CompletedScripts::id_of(origin_, request);
    if (may_be_loose(origin_, request, item.runs_scripts)) may_have_receipt = false;
    item.position = message_.size();
    message_.resize(item.position + request_bytes_max(request), boost::container::default_init);
    object::PlaceWriter out(message_.data() + item.position);
    encode_request(request, out);
    return message_.resize(static_cast<size_t>(out.end() - message_.data()));
  }
  item.position = run_->size();
  if (has_sink) return run_->add_part(request);
  run_->add(request);
}

void RoutedBatch::collect_changed_keys(const RoutedBatch& reader, ChangedKeys& keys) const {
  for (const Item& item : items_) {
    if (!item.changes) continue;
    if (reader.keys_[item.key % kKeyFilterBits]) keys.numbers.insert(item.key);
    keys.any = keys.any || item.has_several_keys || item.runs_scripts;
  }
}

void RoutedBatch::append_to_message(const coordinator::ReceiptId& id) {
  const size_t end = message_.size();
  message_.resize(end + coordinator::ReceiptId::kBytes, boost::container::default_init);
  object::PlaceWriter trailer(message_.data() + end);
  id.encode(trailer);
}

// ---- responses

void RoutedBatch::deliver(const BatchRun& run) {
  prefetch_places();
  const size_t replies = run.replies(BatchRun::kSoleBatch);
  for (size_t i = 0; i < replies; ++i) {
    replied(i, run.reply(items_[i].position),
            i + 1 == replies ? run.ending(BatchRun::kSoleBatch) : BatchEnding::complete);
  }
  skip_from(replies);
}

void RoutedBatch::deliver(cluster::PeerCalls::Response response,
                          const std::function<ChangedKeys()>& changed_behind) {
  if (receipt_ != nullptr) [[unlikely]] {
    on_receipt(*receipt_, response.has_value());
  } else if (response) {
    on_replies(*response);
  } else if (response.error() == cluster::CallFailure::no_response) {
    on_no_response(std::ranges::all_of(items_, &Item::changes) ? ChangedKeys() : changed_behind());
  } else {
    for (size_t i = 0; i < items_.size(); ++i) {
      unfinished_.push_back({i, BatchEnding::refused, kUnreachable});
    }
  }
}

void RoutedBatch::on_replies(std::string_view response) {
  prefetch_places();
  object::ByteReader in(response);
  const auto ending = static_cast<BatchEnding>(in.byte() & kBatchEndingMask);
  if (ending > BatchEnding::needs_transaction) in.reject();
  size_t i = 0;
  for (; i < items_.size() && (ending == BatchEnding::complete || !in.finished()); ++i) {
    const std::string_view reply = in.sized();
    if (reply.size() >= static_cast<uint64_t>(origin_.settings().large_reply_bytes)) [[unlikely]]
      log_large_reply(items_[i], reply.size());
    if (!in.ok()) {
      finish(i, kNoResponse);
    } else {
      replied(i, reply, in.finished() ? ending : BatchEnding::complete);
    }
  }
  skip_from(i);
}

// Delivers the replies from the batch's replicated record (its receipt), and retries the requests
// that have not run. A read without a recorded reply is retried only if no later request has run.
// Without `has_response` a script may have crashed the leader, so it is retried at most once, and
// only if the same script has completed before.
void RoutedBatch::on_receipt(const coordinator::RecordedReplies& replies, bool has_response) {
  size_t ran = std::min(replies.size(), items_.size());
  for (size_t i = ran; !has_successor_ && i > 0 && !items_[i - 1].changes; --i) {
    if (replies[i - 1].empty()) ran = i - 1;
  }
  for (size_t i = 0; i < items_.size(); ++i) {
    Item& item = items_[i];
    if (i < ran && !replies[i].empty()) {
      finish(i, replies[i]);
    } else if (i < ran) {
      on_reply_lost(i, true);
    } else if (item.runs_scripts && !has_response &&
               (std::exchange(item.recipient.is_repeated_script, true) ||
                !completed_.contains(item.scripts))) {
      finish(i, kNoResponseToScript);
    } else {
      unfinished_.push_back({i, BatchEnding::refused, kUnreachable});
    }
  }
}

// Handles a batch whose response is lost and whose replies are not recorded. It finds the requests
// whose keys a later request of the connection may have changed, because those must not be retried.
void RoutedBatch::on_no_response(ChangedKeys later) {
  later.any = later.any || is_overtaken_;
  std::vector<bool> is_overtaken(items_.size());
  for (size_t i = items_.size(); i-- > 0;) {
    const Item& item = items_[i];
    is_overtaken[i] = later.any || later.numbers.contains(item.key) ||
                      (item.has_several_keys && !later.numbers.empty());
    if (!item.changes) continue;
    later.numbers.insert(item.key);
    later.any = later.any || item.has_several_keys || item.runs_scripts;
  }
  for (size_t i = 0; i < items_.size(); ++i) on_reply_lost(i, is_overtaken[i]);
}

// Handles a request that may have run, but whose reply is lost. A write or script gets -UNCERTAIN.
// A read is retried, but gets -TRYAGAIN if a later request may have changed its keys.
void RoutedBatch::on_reply_lost(size_t i, bool is_overtaken) {
  const Item& item = items_[i];
  if (item.changes || item.runs_scripts) {
    finish(i, item.changes ? kNoResponse : kNoResponseToScript);
  } else if (is_overtaken) {
    finish(i, kUnreachable);
  } else {
    unfinished_.push_back({i, BatchEnding::refused, kUnreachable});
  }
}

// COMMANDLOG shows a large reply on the client's node, whichever node ran the request.
void RoutedBatch::log_large_reply(const Item& item, size_t bytes) {
  RequestCopies copy;
  if (!copy_request(item, nullptr, copy)) return;
  copy.seal();
  connection_->times().keep(CommandLog::large_reply, copy.request(0), &connection_->client(),
                            bytes);
}

// Prefetches the PendingReplies, which were allocated a round trip ago and have left the CPU cache
// since.
void RoutedBatch::prefetch_places() const {
  for (const Item& item : items_) {
    const PendingReply* const place = item.recipient.place;
    if (place == nullptr) continue;
    runtime::prefetch_lines(place, 1);
    runtime::prefetch_lines(&place->done, 1);
  }
}

// Delivers the reply to request `i`, or notes the request for a retry. `ending` says why the batch
// stopped if this is its last reply, and is `complete` for the earlier replies.
void RoutedBatch::replied(size_t i, std::string_view reply, BatchEnding ending) {
  if (!unfinished_.empty()) [[unlikely]]
    return unfinished_.push_back({i, BatchEnding::skipped});
  if (code_in_reply(reply) == ErrorCode::uncertain && may_repeat_from(i)) [[unlikely]]
    return unfinished_.push_back({i, BatchEnding::refused, reply});
  if (ending <= BatchEnding::skipped) [[likely]]
    return finish(i, reply);
  const cluster::ClusterView& view = origin_.cluster().view();
  const bool lacks_quorum = view.healthy_replicas(items_[i].slot) < view.quorum().write;
  if (lacks_quorum && code_in_reply(reply) == ErrorCode::no_quorum) return finish(i, reply);
  unfinished_.push_back({i, ending, reply});
}

// Whether the requests from `first` on may run again, because all are reads and no batch follows.
// That is needed if the first has seen a write which then missed its quorum. The later reads are
// repeated too, so that they do not show an older state than the first.
bool RoutedBatch::may_repeat_from(size_t first) const {
  const auto only_reads = [](const Item& item) { return !item.changes && !item.runs_scripts; };
  return !has_successor_ &&
         std::all_of(items_.rbegin(), items_.rend() - static_cast<ptrdiff_t>(first), only_reads);
}

void RoutedBatch::finish(size_t i, std::string_view reply) {
  const Item& item = items_[i];
  // An error means that nothing was written, except for -UNCERTAIN and for a script, which keeps
  // its writes when it fails.
  const bool refused =
      reply.starts_with('-') && !item.runs_scripts && code_in_reply(reply) != ErrorCode::uncertain;
  WrittenSlots& written = connection_->client().written;
  if (item.changes && !refused && !written.everywhere()) {
    written.note(writer_, item.slot);
    const size_t first = i == 0 ? 0 : items_[i - 1].other_slots_end;
    for (size_t at = first; at < item.other_slots_end; ++at)
      written.note(writer_, other_slots_[at]);
    if (item.runs_scripts) written.note_everywhere();
  }
  if (item.scripts != 0 && !reply.starts_with('-')) completed_.add(item.scripts);
  item.recipient.deliver(*connection_, reply);
}

void RoutedBatch::skip_from(size_t first) {
  for (size_t i = first; i < items_.size(); ++i) unfinished_.push_back({i, BatchEnding::skipped});
}

void RoutedBatch::hand_back(const BatchRun* run, RetryQueue& retries) {
  retries.note_replies(items_.size() - unfinished_.size());
  if (unfinished_.empty()) [[likely]]
    return;
  const auto copies = std::make_shared<RequestCopies>();
  for (const auto& [i, why, reply] : unfinished_) {
    const Item& item = items_[i];
    const size_t index = copies->size();
    if (retries.may_retry(why, began_us_) && copy_request(item, run, *copies)) {
      retries.add({item.recipient, copies, index, why == BatchEnding::needs_transaction});
    } else {
      finish(i, reply.empty() ? kUnreachable : reply);
    }
  }
  copies->seal();
}

// Adds the request to `copies`. Returns false if its encoded form cannot be decoded.
bool RoutedBatch::copy_request(const Item& item, const BatchRun* run, RequestCopies& copies) {
  if (run != nullptr) {
    copies.add(run->request(item.position));
    return true;
  }
  object::ByteReader in({message_.data() + item.position, message_.size() - item.position});
  std::vector<std::string_view> args;
  DecodedKeys keys;
  const auto request = decode_keyed_request(in, origin_, args, keys);
  if (request) copies.add(*request);
  return request.has_value();
}

}  // namespace quorate::redis
