#include "quorate/dispatch/listeners/tracking.h"

#include <memory>
#include <utility>
#include <vector>

#include "quorate/cluster/data_format.h"
#include "quorate/engine/shard_env.h"

namespace quorate::redis {
namespace {

constexpr std::string_view kInvalidationChannel = "__redis__:invalidate";
// The first version of the cluster's data format in which nodes report the keys that scripts read.
constexpr uint64_t kScriptReadsFormat = cluster::kSharedCacheFormat;

// Whether the command is read-only or a script, so that a tracking client might cache its keys.
bool reads_its_keys(const CommandSpec& spec) {
  return spec.has(command_flag::kReadonly | command_flag::kNoMandatoryKeys);
}

// Sends the client an invalidation of `names`, or of all keys if that is empty. A RESP2 client gets
// it only if it is the target of a REDIRECT (`redirected`) and has a subscription.
void push_invalidation(ShardEnv& env, const ClientState& client,
                       std::span<const std::string_view> names, bool redirected) {
  OutputBuffer message;
  ReplyWriter writer(message, client.protocol);
  if (writer.resp3()) {
    writer.push(2);
    writer.bulk("invalidate");
  } else if (redirected && client.topics != nullptr) {
    writer.push(3);
    writer.bulk("message");
    writer.bulk(kInvalidationChannel);
  } else {
    return;
  }
  if (names.empty()) {
    writer.null();
  } else {
    writer.array(names.size());
    for (const std::string_view name : names) writer.bulk(name);
  }
  env.clients().push(client.id, message.view());
}

}  // namespace

// ---- clients

void Tracking::start(ClientState& client, ClientTracking wanted, TrackingFeed::Done done) {
  wanted.number = client.tracking == nullptr ? 0 : client.tracking->number;
  while (wanted.number == 0) {
    const uint64_t number = env_.random().next() & ~kTrackedScript;
    if (number != 0 && ids_.try_emplace(number, client.id).second) wanted.number = number;
  }
  for (const std::string& prefix : wanted.prefixes) prefixes_[prefix].insert(client.id);
  client.origin = wanted.no_loop ? wanted.number : 0;
  client.tracking = std::make_shared<ClientTracking>(std::move(wanted));
  if (covered_ == nullptr) covered_ = std::make_shared<object::SlotSet>();
  const cluster::ClusterView& view = env_.cluster().view();
  const bool needs_all = client.tracking->broadcast || view.alone() || view.has_one_leader() ||
                         view.self() >= view.led_slots().size();
  subscribe(needs_all ? object::SlotSet::all() : view.led_slots()[view.self()], std::move(done));
}

void Tracking::subscribe(const object::SlotSet& slots, TrackingFeed::Done done) {
  env_.on_every_shard_async<bool>(
      [slots, client_shard = env_.shard(), feeds = feeds_](ShardEnv& each,
                                                           Continuation<bool> subscribed) {
        feeds.of(each).add_shard(
            client_shard, slots,
            [subscribed = std::move(subscribed)]() mutable { subscribed(true); });
      },
      [slots, covered = covered_,
       done = std::make_shared<TrackingFeed::Done>(std::move(done))](const auto&) {
        covered->add(slots);
        (*done)();
      });
}

// This tests the plain hash slot of a key's name, and not the slot in which the key is stored,
// because invalidations name no database and the colocation rules can change.
bool Tracking::covers(const Request& request) const {
  if (is_of_tracked_script(request)) return covered_->size() == object::kSlots;
  return std::ranges::all_of(request.keys, [&](const object::Key& key) {
    return !reads_its_keys(*request.spec) || covered_->contains(object::key_slot(key.name));
  });
}

void Tracking::cover_all(runtime::Task done) {
  subscribe(object::SlotSet::all(),
            [this, done = std::move(done)]() mutable { env_.loop().post(std::move(done)); });
}

void Tracking::stop(ClientState& client) {
  if (client.tracking == nullptr) return;
  for (const std::string& prefix : client.tracking->prefixes) {
    const auto at = prefixes_.find(prefix);
    at->second.erase(client.id);
    if (at->second.empty()) prefixes_.erase(at);
  }
  ids_.erase(client.tracking->number);
  client.tracking = nullptr;
  client.origin = 0;
  if (!ids_.empty()) return;
  covered_ = nullptr;
  readers_.clear();
  readers_count_ = 0;
  feeds_.run_on_all([own = env_.shard()](TrackingFeed& feed) { feed.remove_shard(own); });
}

// ---- recording reads

bool Tracking::feeds_report_reads() const {
  return !env_.clustered() || env_.cluster().view().data_format() >= kScriptReadsFormat;
}

uint64_t Tracking::origin_of_script(const ClientState& client) const {
  return feeds_report_reads() ? client.tracking->number | kTrackedScript : client.origin;
}

void Tracking::remember_reads(const ChangedKeys& read) {
  const auto client = ids_.find(read.origin & ~kTrackedScript);
  if (client == ids_.end()) return;
  for (const std::string& name : read.names) add_reader(name, client->second);
  forget_surplus();
}

void Tracking::add_reader(std::string_view name, uint64_t client) {
  auto at = readers_.find(name);
  if (at == readers_.end()) at = readers_.try_emplace(std::string(name)).first;
  if (at->second.insert(client).second) ++readers_count_;
}

void Tracking::sent(ClientState& client, const Request& request) {
  if (client.transaction != nullptr || request.spec == nullptr) return;
  remember(client, request);
  const CommandSpec* const container = request.spec->container;
  if (container == nullptr || container->code != CommandCode::client)
    client.tracking->caching = false;
}

void Tracking::remember(const ClientState& client, const Request& request) {
  const CommandSpec& spec = *request.spec;
  if (spec.may_write() && env_.clustered()) invalidate_own(client, request);
  if (!reads_its_keys(spec) || !wants_next_reads(*client.tracking)) return;
  if (spec.has(command_flag::kNoMandatoryKeys)) {
    if (is_of_tracked_script(request)) return;
    // Tracking was turned on within the same EXEC, so the script's reads were not reported. All
    // keys are invalidated instead.
    if (feeds_report_reads()) return send_invalidation(client.id, {});
  }
  if (!covers(request)) {  // Tracking was turned on within the same EXEC.
    for (const object::Key& key : request.keys) send_invalidation(client.id, {&key.name, 1});
    return;
  }
  for (const object::Key& key : request.keys) add_reader(key.name, client.id);
  forget_surplus();
}

void Tracking::replied_late(const ClientState& client, const Request& request,
                            uint64_t invalidations_before) {
  if (request.spec->may_write() || invalidations_of(client) == invalidations_before) return;
  for (const object::Key& key : request.keys) send_invalidation(client.id, {&key.name, 1});
}

// Invalidates the keys that the client itself has written, right after its reply. In a cluster the
// feed may report the change only later, and the client would read its stale cache meanwhile.
void Tracking::invalidate_own(const ClientState& client, const Request& request) {
  if (client.origin != 0) return;  // NOLOOP
  for (const object::Key& key : request.keys) {
    const auto at = readers_.find(key.name);
    if (at == readers_.end() || at->second.erase(client.id) == 0) continue;
    --readers_count_;
    if (at->second.empty()) readers_.erase(at);
    send_invalidation(client.id, {&key.name, 1});
  }
}

// The keys to invalidate are chosen at random, so that the table needs no LRU order.
void Tracking::forget_surplus() {
  const uint64_t keys_max = env_.settings().tracked_keys_max;
  while (keys_max != 0 && readers_.size() > keys_max) {
    size_t bucket = env_.random().next() % readers_.bucket_count();
    while (readers_.bucket_size(bucket) == 0) bucket = (bucket + 1) % readers_.bucket_count();
    const std::string name = readers_.begin(bucket)->first;
    invalidate(name, 0);
  }
}

// ---- invalidations

void Tracking::invalidate(const ChangedKeys& changed) {
  if (changed.all) return invalidate_all();
  for (const std::string& name : changed.names) invalidate(name, changed.origin);
  if (!prefixes_.empty()) broadcast(changed);
}

const ClientState* Tracking::find(uint64_t client) const {
  const ClientState* const state = env_.clients().state_of(client);
  return state == nullptr || state->tracking == nullptr ? nullptr : state;
}

void Tracking::invalidate(std::string_view name, uint64_t origin) {
  const auto at = readers_.find(name);
  if (at == readers_.end()) return;
  const Ids ids = std::move(at->second);
  readers_count_ -= ids.size();
  readers_.erase(at);
  for (const uint64_t id : ids) {
    const ClientState* const client = find(id);
    if (client == nullptr || client->tracking->broadcast) continue;
    if (client->origin == 0 || client->origin != (origin & ~kTrackedScript)) {
      send_invalidation(id, {&name, 1});
      continue;
    }
    // NOLOOP suppressed this invalidation, so the client stays registered for changes by others.
    add_reader(name, id);
  }
}

void Tracking::broadcast(const ChangedKeys& changed) {
  for (const auto& [prefix, clients] : prefixes_) {
    std::vector<std::string_view> names;
    for (const std::string& name : changed.names) {
      if (name.starts_with(prefix)) names.push_back(name);
    }
    if (names.empty()) continue;
    for (const uint64_t id : clients) {
      const ClientState* const client = find(id);
      const bool own = changed.origin != 0 && client != nullptr && client->origin == changed.origin;
      if (!own) send_invalidation(id, names);
    }
  }
}

void Tracking::invalidate_all() {
  readers_.clear();
  readers_count_ = 0;
  for (const uint64_t id : env_.clients().ids()) send_invalidation(id, {});
}

void Tracking::send_invalidation(uint64_t client, Names names) {
  const ClientState* const state = find(client);
  if (state == nullptr) return;
  ++state->tracking->invalidations;
  const RedirectTarget& target = state->tracking->redirect;
  if (target.client == 0) return push_invalidation(env_, *state, names, false);
  redirect_targets_.send(client, target, names);
}

bool Tracking::send_redirected(uint64_t client, Names names) {
  const ClientState* const state = env_.clients().state_of(client);
  if (state == nullptr) return false;
  push_invalidation(env_, *state, names, true);
  return true;
}

void Tracking::redirect_broken(uint64_t client) {
  const ClientState* const state = find(client);
  if (state == nullptr) return;
  state->tracking->broken = true;
  if (state->protocol < 3) return;
  OutputBuffer message;
  ReplyWriter writer(message, 3);
  writer.push(2);
  writer.bulk("tracking-redir-broken");
  writer.integer(static_cast<int64_t>(state->tracking->redirect.client));
  env_.clients().push(client, message.view());
}

}  // namespace quorate::redis
