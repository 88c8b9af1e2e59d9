#include "scenarios/key_model.h"

#include <algorithm>
#include <cstdlib>
#include <utility>

#include "quorate/object/codec.h"
#include "quorate/storage/value/collection.h"
#include "quorate/types/string/string_ref.h"

namespace quorate::sim {
namespace {

// Calls `visit` for each key of the (db, slot) that `map` has.
template <class Map, class Visit>
void visit_slot(Map& map, uint16_t db, uint16_t slot, Visit&& visit) {
  for (auto at = map.lower_bound(KeyId{db, slot, ""});
       at != map.end() && at->first.db == db && at->first.slot == slot;) {
    at = visit(at);
  }
}

// What the put, remove or expiry makes of the key.
std::optional<KeyState> after(std::optional<KeyState> before, const Change& change) {
  if (change.type == storage::RecordType::expiry) {
    if (before) before->expiry_ms = change.expiry_ms;
    return before;
  }
  const bool removes = change.type == storage::RecordType::remove;
  if (change.element.empty()) {
    return removes ? std::nullopt : std::optional(KeyState{change.text, change.expiry_ms});
  }
  if (!before) before.emplace();
  if (change.element == storage::Collection::kExpiryId) {
    before->expiry_ms = removes ? 0 : change.expiry_ms;
    return before;
  }
  if (removes || storage::Collection::type_of(change.element) != storage::ElementType::piece) {
    std::abort();  // no command of these histories does that
  }
  const size_t begin =
      object::get_big_endian<uint32_t>(change.element.data() + 1) * redis::StringRef::kPieceBytes;
  before->text.resize(std::max(before->text.size(), begin + change.text.size()));
  before->text.replace(begin, change.text.size(), change.text);
  return before;
}

}  // namespace

void apply_change(KeyStates& states, const Change& change) {
  const KeyId key{change.db, change.slot, change.key};
  switch (change.type) {
    case storage::RecordType::expiry:
    case storage::RecordType::put:
    case storage::RecordType::remove: {
      const auto at = states.find(key);
      auto state = after(at == states.end() ? std::nullopt : std::optional(at->second), change);
      if (state) {
        states[key] = *std::move(state);
      } else {
        states.erase(key);
      }
      break;
    }
    case storage::RecordType::flush:
      visit_slot(states, change.db, change.slot, [&](auto at) { return states.erase(at); });
      break;
    case storage::RecordType::merged:
    case storage::RecordType::joined:
    case storage::RecordType::flushed:
    case storage::RecordType::clock:
    case storage::RecordType::part:
    case storage::RecordType::done:
    case storage::RecordType::dropped:
    case storage::RecordType::commit:
    case storage::RecordType::election:
    case storage::RecordType::range:
    case storage::RecordType::trim:
    case storage::RecordType::patch:
      std::abort();  // not written by these workloads on a lone node, or no change
  }
}

void KeyModel::begin(KeyStates base) {
  base_ = std::move(base);
  versions_.clear();
  sequence_ = 0;
  for (const auto& [key, state] : base_) versions_[key].push_back({0, state, 0, 0});
}

void KeyModel::apply(unsigned shard, size_t index, const Change& change) {
  ++sequence_;
  const KeyId key{change.db, change.slot, change.key};
  switch (change.type) {
    case storage::RecordType::expiry:
    case storage::RecordType::put:
    case storage::RecordType::remove: {
      std::vector<Version>& versions = versions_[key];
      const auto before = versions.empty() ? std::nullopt : versions.back().state;
      versions.push_back({sequence_, after(before, change), shard, index});
      break;
    }
    case storage::RecordType::flush:
      visit_slot(versions_, change.db, change.slot, [&](auto at) {
        if (at->second.back().state) at->second.push_back({sequence_, std::nullopt, shard, index});
        return ++at;
      });
      break;
    case storage::RecordType::merged:
    case storage::RecordType::joined:
    case storage::RecordType::flushed:
    case storage::RecordType::clock:
    case storage::RecordType::part:
    case storage::RecordType::done:
    case storage::RecordType::dropped:
    case storage::RecordType::commit:
    case storage::RecordType::election:
    case storage::RecordType::range:
    case storage::RecordType::trim:
    case storage::RecordType::patch:
      std::abort();  // not written by these workloads on a lone node, or no change
  }
}

std::vector<KeyModel::Version> KeyModel::versions(const KeyId& key, uint64_t since) const {
  std::vector<Version> found;
  const auto at = versions_.find(key);
  if (at == versions_.end()) return {Version{}};
  if (at->second.front().sequence > since) found.push_back({});  // absent until then
  for (const Version& version : at->second) {
    if (version.sequence <= since) found.clear();
    found.push_back(version);
  }
  return found;
}

std::vector<KeyId> KeyModel::existing(uint16_t db, uint64_t since) const {
  std::vector<KeyId> keys;
  for (auto at = versions_.lower_bound(KeyId{db, 0, ""});
       at != versions_.end() && at->first.db == db; ++at) {
    if (versions(at->first, since).front().state) keys.push_back(at->first);
  }
  return keys;
}

}  // namespace quorate::sim
