#include "regions/region_inbox.h"

#include <utility>

#include "quorate/dispatch/listeners/subscriptions.h"
#include "quorate/dispatch/messages/turn_effects.h"
#include "quorate/engine/dispatch_env.h"
#include "quorate/session/session_table.h"

namespace quorate::redis {
namespace {

constexpr size_t kInboxBytesMax = 64 << 20;
constexpr uint64_t kInboxTurnUs = 250;  // After this, the clients get a turn.

}  // namespace

RegionInbox::RegionInbox(RegionContext& context)
    : context_(context),
      replicator_(context.shard_cluster().replicator()),
      notifier_(context.env(), context.parts().key_events),
      intake_(context.env().scheduler(), replicator_.directory(),
              [this](const object::Change& change, uint64_t hash, const auto&, bool is_new) {
                if (is_new) applied(change, hash);
              }) {
  intake_.keep_slot_order();
  intake_.set_admit([this](const object::Change& change, uint64_t hash, const auto&) {
    return admit(change, hash);
  });
}

runtime::Status RegionInbox::check_open() const {
  if (closed_) return runtime::fail("a node is shutting down");
  if (const std::string& reason = context_.store().write_refusal(); !reason.empty()) {
    return runtime::fail("a node cannot store changes: " + reason);
  }
  if (bytes_ > kInboxBytesMax) return runtime::fail("a node is paused or overloaded");
  return {};
}

void RegionInbox::receive_changes(std::string_view batch, LinkDone done) {
  const storage::Journal& journal = context_.store().journal();
  auto ended = [this, &journal, begin = journal.end_position(),
                done = std::move(done)](Applied result) mutable {
    if (result == Applied::malformed) return done(malformed_link_message());
    if (result == Applied::later) return done(runtime::fail("some slots cannot be written now"));
    context_.after_commit(
        [this, begin, end = journal.end_position(), done = std::move(done)]() mutable {
          const bool timed_out = replicator_.write_quorum().timed_out(begin, end);
          done(timed_out ? runtime::fail("changes have reached no quorum") : LinkResponse());
        });
  };
  add({std::string(batch), batch.size(), std::move(ended)});
}

void RegionInbox::receive_messages(std::string_view messages, LinkDone done) {
  auto publish = [&env = context_.env(), messages = std::string(messages),
                  done = std::move(done)]() mutable {
    object::ByteReader in(messages);
    while (in.remaining() != 0) {
      const PubsubMessage message = wire::read<PubsubMessage>(in);
      if (!in.ok()) break;
      env.effects().publish_in_region(message);
    }
    env.subscriptions().deliver();
    done(in.ok() ? LinkResponse() : malformed_link_message());
  };
  after_earlier(std::move(publish), messages.size());
}

void RegionInbox::after_earlier(runtime::Task task, size_t bytes) {
  add({std::nullopt, bytes, [this, task = std::move(task)](Applied) mutable {
         context_.after_commit([&loop = context_.env().loop(), task = std::move(task)]() mutable {
           loop.post(std::move(task));
         });
       }});
}

// The puller then digests the slot's keys, so this waits for a slice of a turn like a batch.
void RegionInbox::intern(std::vector<object::Actor> actors, Interned done) {
  Item item{std::nullopt, 0, [](Applied) {}};
  item.task = [this, actors = std::move(actors), done = std::move(done)]() mutable {
    replicator_.access().intern(std::move(actors), std::move(done));
  };
  add(std::move(item));
}

// The puller changes the store in its callback, so that must not run at the end of a turn.
void RegionInbox::apply(const object::NodeId& /*from*/, std::string_view batch,
                        std::move_only_function<void(Applied)> done) {
  add({std::string(batch), batch.size(), [this, done = std::move(done)](Applied result) mutable {
         context_.env().loop().post([result, done = std::move(done)]() mutable { done(result); });
       }});
}

// ---- the queue

void RegionInbox::add(Item item) {
  bytes_ += item.bytes;
  items_.push_back(std::move(item));
  begin_later();
}

bool RegionInbox::must_wait() const {
  if (!context_.store().write_refusal().empty()) return false;  // The changes are refused instead.
  return context_.parts().sessions.pause().applies_to(true) ||
         !replicator_.send_window_open(last_slot_);
}

void RegionInbox::end_turn() {
  notifier_.end_turn();
  if (begun_ < items_.size()) begin_later();
}

void RegionInbox::begin_later() {
  if (is_posted_ || must_wait()) return;
  is_posted_ = true;
  context_.env().loop().post([this] { begin_items(); });
}

void RegionInbox::begin_items() {
  is_posted_ = false;
  const runtime::Loop& loop = context_.env().loop();
  // The inbox gets at least as much of a turn as the clients have had.
  const uint64_t until_us = 2 * loop.turn_us() + kInboxTurnUs;
  while (begun_ < items_.size() && !must_wait()) {
    Item& item = items_[begun_++];
    if (item.task) item.task();
    if (const auto batch = std::exchange(item.batch, std::nullopt)) {
      intake_.apply_batch({}, *batch, [this, &item](Applied result) { end_item(item, result); });
    } else {
      end_item(item, Applied::yes);
    }
    if (loop.turn_us() > until_us) return;
  }
}

void RegionInbox::end_item(Item& item, Applied result) {
  item.result = result;
  while (!items_.empty() && items_.front().result) {
    Item first = std::move(items_.front());
    items_.pop_front();
    --begun_;
    bytes_ -= first.bytes;
    first.done(*first.result);
  }
}

// ---- single changes

bool RegionInbox::admit(const object::Change& change, uint64_t hash) {
  if (closed_ || !context_.store().write_refusal().empty() || !context_.store().replicated() ||
      !context_.leads(change.slot) ||
      !context_.shard_cluster().admission().rely_on({&change.slot, 1})) {
    return false;
  }
  notifier_.before(change, {change.key, hash, change.slot, change.db});
  return true;
}

void RegionInbox::applied(const object::Change& change, uint64_t hash) {
  last_slot_ = change.slot;
  if (!context_.shard_cluster().alone()) {
    // The other region has acknowledged the change, so no election may discard it.
    replicator_.set_treatment(coordinator::Replicator::Treatment::loose);
    replicator_.changed(change);
    replicator_.set_treatment(coordinator::Replicator::Treatment::by_quorum);
  }
  notifier_.after(change, {change.key, hash, change.slot, change.db});
}

}  // namespace quorate::redis
