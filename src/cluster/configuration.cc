#include "quorate/cluster/configuration.h"

#include <algorithm>
#include <array>
#include <utility>

#include "quorate/object/key.h"
#include "quorate/runtime/words.h"

namespace quorate::cluster {
namespace {

using object::NodeId;
using Stage = Configuration::Stage;

constexpr std::array<std::pair<std::string_view, unsigned Quorum::*>, 3> kQuorumFields{
    {{"replicas", &Quorum::replicas},
     {"read-quorum", &Quorum::read},
     {"write-quorum", &Quorum::write}}};
constexpr uint64_t kDigestFactor = 0x9e3779b97f4a7c15U, kDigestSeed = 1;

bool is_copy_count(uint64_t value) { return value >= 1 && value <= Ring::kReplicasMax; }

// A missing or invalid value gets its default.
Quorum quorum_of(const MemberList& members) {
  Quorum quorum;
  for (const auto& [name, field] : kQuorumFields) {
    if (const Setting* const setting = members.setting(name)) {
      const unsigned value = runtime::number_in<unsigned>(setting->value).value_or(0);
      if (is_copy_count(value)) quorum.*field = value;
    }
    quorum.*field = std::min(quorum.*field, quorum.replicas);
  }
  return quorum;
}

// A node of 0.14.0 may have been stopped in the middle of a join or a removal.
Configuration implied_by(const MemberList& members) {
  Configuration implied{.active = {members.on_ring(), quorum_of(members)}};
  implied.wanted = implied.active.quorum;
  const auto is_candidate = [&](const RingMember& member) {
    return candidacy_of(members, member.id).has_value();
  };
  if (std::ranges::all_of(implied.active.members, is_candidate))
    implied.active.coordinators = coordinators_of(members);
  for (const auto& [id, member] : members.members()) {
    if (!member.has_tokens()) continue;
    const bool is_removed = member.status > MemberStatus::normal && member.admitted != id;
    if (is_removed)
      implied.departures.push_back({id, Departure::Cause::given_up, member.version + 1});
    const bool is_handing_over =
        member.status == MemberStatus::handover || member.status == MemberStatus::parting;
    if (!is_handing_over || implied.stage != Stage::stable) continue;
    implied.stage = Stage::handover;
    implied.other = implied.active;
    if (std::erase(implied.other.members, member.on_ring()) == 0)
      implied.other.put(member.on_ring());
  }
  return implied;
}

}  // namespace

std::vector<Setting> quorum_settings(const Quorum& quorum, const NodeId& writer) {
  std::vector<Setting> settings;
  settings.reserve(kQuorumFields.size());
  for (const auto& [name, field] : kQuorumFields) {
    settings.push_back({std::string(name), 1, writer, std::to_string(quorum.*field)});
  }
  return settings;
}

// ---- Placement

const RingMember* Placement::find(const NodeId& node) const {
  const auto at = std::ranges::lower_bound(members, node, {}, &RingMember::id);
  return at == members.end() || at->id != node ? nullptr : &*at;
}

void Placement::put(RingMember member) {
  std::erase_if(members, [&](const RingMember& of) { return of.id == member.id; });
  const auto at = std::ranges::lower_bound(members, member.id, {}, &RingMember::id);
  members.insert(at, std::move(member));
}

std::vector<Member> Placement::records() const {
  std::vector<Member> all;
  all.reserve(members.size());
  for (const RingMember& member : members) {
    all.push_back({.id = member.id,
                   .status = MemberStatus::normal,
                   .address = {},
                   .weight = member.weight,
                   .zone = member.zone,
                   .host = member.host,
                   .tokens = member.tokens});
  }
  return all;
}

uint64_t Placement::digest() const {
  uint64_t sum = quorum.replicas * kDigestFactor;
  for (const Member& record : records()) sum += object::key_hash(wire::encode(record), kDigestSeed);
  return sum;
}

// ---- Configuration

std::optional<Configuration> Configuration::chosen(const MemberList& members) {
  const Setting* const setting = members.setting(kConfigurationSetting);
  return setting == nullptr ? std::nullopt : decode(setting->value);
}

Configuration Configuration::of(const MemberList& members) {
  auto newest = chosen(members);
  return newest ? *std::move(newest) : implied_by(members);
}

const Departure* Configuration::departure_of(const NodeId& node) const {
  const auto at = std::ranges::find(departures, node, &Departure::node);
  return at == departures.end() ? nullptr : &*at;
}

bool Configuration::has_given_up(const NodeId& node) const {
  const Departure* const departure = departure_of(node);
  return departure != nullptr && departure->cause == Departure::Cause::given_up;
}

MemberStatus Configuration::status_of(const Member& member) const {
  const bool was_on_ring = stage == Stage::handover && other.has(member.id);
  const bool departs = departure_of(member.id) != nullptr;
  if (!active.has(member.id))
    return was_on_ring || departs ? MemberStatus::parting : MemberStatus::joining;
  if (member.wants_to_leave() || departs) return MemberStatus::leaving;
  return stage == Stage::handover && !was_on_ring ? MemberStatus::handover : MemberStatus::normal;
}

Setting Configuration::setting() const {
  return {std::string(kConfigurationSetting), version(), {}, wire::encode(*this)};
}

// A later release may append fields.
std::optional<Configuration> Configuration::decode(std::string_view bytes) {
  object::ByteReader in(bytes);
  auto decoded = wire::read<Configuration>(in);
  const bool has_other = !decoded.other.members.empty();
  const bool is_valid = in.ok() && decoded.is_chosen() && decoded.number <= UINT32_MAX &&
                        decoded.forces <= INT32_MAX && decoded.stage <= Stage::handover &&
                        !decoded.active.members.empty() &&
                        has_other == (decoded.stage != Stage::stable);
  return is_valid ? std::optional(std::move(decoded)) : std::nullopt;
}

}  // namespace quorate::cluster
