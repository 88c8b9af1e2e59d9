#include "regions/merge_notifier.h"

#include <utility>

#include "quorate/dispatch/listeners/key_waits.h"
#include "quorate/dispatch/listeners/subscriptions.h"
#include "quorate/dispatch/listeners/tracking_feed.h"
#include "quorate/dispatch/notifications/key_events.h"
#include "quorate/engine/dispatch_env.h"

namespace quorate::redis {

// KeySpace::open() could remove an expired key, which the change may be about to prolong.
coordinator::KeyRef MergeNotifier::find(const object::Key& key) const {
  storage::Entry* const entry = env_.store().find(key);
  return {key, entry, entry != nullptr && entry->live_at(env_.store().due_ms())};
}

MergeNotifier::KeyState MergeNotifier::state_of(const coordinator::KeyRef& ref) const {
  if (!ref.exists) return {.is_stored = storage::is_visible(ref.entry)};
  const bool has_elements = ref.entry->form() == storage::Form::collection;
  return {true, true, ref.expiry_ms(), has_elements ? env_.scheduler().keys().size(ref) : 0};
}

void MergeNotifier::before(const object::Change& change, const object::Key& key) {
  if (object::is_flush(change.kind) || !key_events_.is_enabled()) return;
  const coordinator::KeyRef ref = find(key);
  before_ = state_of(ref);
  before_.has_same_value = ref.exists && ref.entry->form() == storage::Form::raw &&
                           env_.store().read(key, *ref.entry).payload == change.payload;
}

void MergeNotifier::after(const object::Change& change, const object::Key& key) {
  if (!std::exchange(turn_.has_changes, true)) {
    env_.loop().post([&env = env_] {
      env.key_waits().serve();
      env.subscriptions().deliver();
    });
  }
  if (object::is_flush(change.kind)) {
    if (std::exchange(turn_.has_flush, true)) return;
    env_.tracking_feed().flushed();
    return env_.key_waits().wake_all();
  }
  if (env_.key_waits().waiters() != 0) env_.key_waits().wake(key);
  if (std::exchange(turn_.key_id, key.id()) != key.id()) {
    turn_.event = {};
    env_.tracking_feed().note(key);
  }
  if (key_events_.is_enabled()) publish_events(change, key);
}

void MergeNotifier::publish_events(const object::Change& change, const object::Key& key) {
  KeyEvents& events = key_events_;
  const coordinator::KeyRef ref = find(key);
  const KeyState now = state_of(ref);
  if (!now.exists) {
    turn_.event = {};
    if (!before_.is_stored || now.is_stored) return;
    return events.notify_merged(key, before_.exists ? "del" : "expired",
                                before_.exists ? 'g' : 'x');
  }
  if (!before_.exists) events.notify_merged(key, "new", 'n');
  const bool has_new_expiry = now.expiry_ms != before_.expiry_ms;
  const bool is_only_expiry =
      storage::Collection::is_expiry(change.element) || (has_new_expiry && before_.has_same_value);
  if (!is_only_expiry) {
    const TypeOps& type = env_.commands().types().of(ref);
    const bool removed =
        change.kind == object::ChangeKind::remove || now.elements < before_.elements;
    std::string_view event;
    try {
      event = type.merge_event(env_.scheduler().keys(), ref, change.element, removed);
    } catch (const storage::UnreadableSegment&) {
      return;
    }
    if (!event.empty() && (change.element.empty() || std::exchange(turn_.event, event) != event)) {
      events.notify_merged(key, event, type.event_class);
    }
    if (type.event_class == 'h' && !event.empty() && !change.element.empty()) {
      events.notify_merged_field(key, event, change.element.substr(1));
    }
  }
  if (has_new_expiry && (now.expiry_ms != 0 || is_only_expiry)) {
    events.notify_merged(key, now.expiry_ms != 0 ? "expire" : "persist", 'g');
  }
}

}  // namespace quorate::redis
