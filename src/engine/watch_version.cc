#include "quorate/engine/watch_version.h"

#include <fmt/format.h>

#include "quorate/coordinator/election/terms.h"
#include "quorate/engine/shard_env.h"
#include "quorate/runtime/words.h"
#include "quorate/storage/store/removal/cache_budget.h"

namespace quorate::redis {
namespace {

// This node remembers no removal from before its start. But a recent one still has its tombstone,
// which only a cache purges sooner than after 10 s.
bool may_be_forgotten_in_restart(ShardEnv& env, uint64_t watched_ms) {
  constexpr uint64_t kRecentMs = 6000;  // The clocks of two leaders may differ.
  storage::ShardStore& store = env.store();
  return env.control().info().started_ms > watched_ms &&
         (storage::any_pool_evicts(store.settings()) || store.now_ms() > watched_ms + kRecentMs);
}

}  // namespace

// This node may miss a key that comes and goes between two of its terms.
WatchVersion WatchVersion::of(ShardEnv& env, const object::Key& key) {
  coordinator::KeySpace& space = env.scheduler().keys();
  const coordinator::KeyRef ref = space.open(key, coordinator::KeySpace::Touch::no);
  if (ref.exists) return {env.commands().types().of(ref).watch_version(space, ref)};
  storage::StoreCore& core = env.store().core();
  uint64_t ticket = core.absent_keys().ticket_of(key);
  WatchVersion version;
  if (env.clustered()) {
    const auto term = env.shard_cluster()->terms().term_of(key.slot);
    ticket += space.actors().digest({core.shape().actor, term ? term->round : 0});
    version.moment = {core.hlc().next(core.now_ms()),
                      core.absent_keys().clock_of(core.shape().actor)};
  }
  version.number = kReplaced + 1 + ticket % (UINT32_MAX - kReplaced);
  return version;
}

// An expired key may still be stored, and then no removal shows that it has existed.
bool WatchVersion::holds(ShardEnv& env, const object::Key& key) const {
  const WatchVersion now = of(env, key);
  if (matches(now)) return true;
  if (!moment || !now.moment) return false;
  if (may_be_forgotten_in_restart(env, object::hlc_ms(moment->time))) return false;
  const storage::AbsentKeys& absent = env.store().core().absent_keys();
  const storage::Entry* const entry = env.store().find(key);
  return !absent.may_be_removed_since(key, *moment) &&
         (entry == nullptr || !absent.may_follow(entry->dot().actor, entry->hlc(), *moment));
}

std::optional<WatchVersion> WatchVersion::parse(std::string_view text) {
  const bool has_moment = text.contains('@');
  const auto first = runtime::number_in(runtime::next_word(text, '@'));
  if (!first) return std::nullopt;
  WatchVersion version{*first};
  if (!has_moment) return version;
  const auto time = runtime::number_in(runtime::next_word(text, '@'));
  const auto clock = runtime::number_in(text);
  if (!time || !clock) return std::nullopt;
  version.moment = {*time, *clock};
  return version;
}

std::string WatchVersion::text() const {
  if (!moment) return std::to_string(number);
  return fmt::format("{}@{}@{}", number, moment->time, moment->clock);
}

}  // namespace quorate::redis
