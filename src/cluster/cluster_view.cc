#include "quorate/cluster/cluster_view.h"

#include <algorithm>
#include <functional>
#include <numeric>
#include <set>
#include <tuple>
#include <utility>

#include "quorate/cluster/data_format.h"
#include "quorate/cluster/superseded_member.h"

namespace quorate::cluster {
namespace {

using object::NodeId;
using Place = ClusterView::Place;

Quorum capped(const Quorum& quorum, const Ring& ring) {
  const unsigned replicas = std::max(ring.replicas(), 1U);
  return {replicas, std::min(quorum.read, replicas), std::min(quorum.write, replicas)};
}

Place find_in(std::span<const ClusterView::Node> nodes, const NodeId& id) {
  const auto at = std::ranges::lower_bound(nodes, id, {}, &ClusterView::Node::id);
  if (at == nodes.end() || at->id != id) return ClusterView::kNobody;
  return static_cast<Place>(at - nodes.begin());
}

// Gossip may bring a member's record later than its place on the ring, or its tombstone earlier.
ClusterView::Node node_of(const NodeId& id, const MemberList& members,
                          const Configuration& configuration) {
  Member unknown;
  unknown.id = id;
  const Member* const record = members.find(id);
  const Member& member = record != nullptr && record->belongs() ? *record : unknown;
  const RingMember* const placed = configuration.active.find(id);
  return {.id = id,
          .address = member.address,
          .zone = placed != nullptr ? placed->zone : member.zone,
          .host = member.host,
          .status = configuration.status_of(member),
          .weight = placed != nullptr ? placed->weight : member.weight,
          .epoch = member.epoch,
          .is_given_up = configuration.has_given_up(id),
          .has_record = &member != &unknown};
}

}  // namespace

std::shared_ptr<const ClusterView> ClusterView::make(const Source& source,
                                                     const ClusterView* previous) {
  const std::shared_ptr<ClusterView> view(new ClusterView);
  view->version_ = previous == nullptr ? 1 : previous->version_ + 1;
  view->self_id_ = source.self;
  view->yet_to_join_ = source.yet_to_join;
  view->seed_conflict_ = source.seed_conflict;
  view->clock_ = source.clock;
  view->notes_ = source.notes;
  view->watermarks_ = source.watermarks;
  view->configuration_ = std::make_shared<const Configuration>(
      source.configuration != nullptr ? *source.configuration : Configuration::of(source.members));
  view->configured_ = view->configuration_->active.quorum;
  view->conflict_policies_ =
      std::make_shared<const ConflictPolicies>(ConflictPolicies::of(source.members));
  for (const auto& [kind, texts] : {std::pair(TextKind::function_library, &ClusterView::libraries_),
                                    {TextKind::user, &ClusterView::users_},
                                    {TextKind::search_index, &ClusterView::indexes_}}) {
    const auto now = std::make_shared<const SharedTexts>(shared_texts_of(source.members, kind));
    const bool same = previous != nullptr && *(previous->*texts) == *now;
    (*view).*texts = same ? previous->*texts : now;
  }
  view->definitions_ = std::make_shared<const MemberList>(all_texts_of(source.members));
  view->data_format_ = common_data_format(source.members);
  view->databases_ = DatabaseMap::of(source.members);
  view->followed_ = ReplicatedMaster::of(source.members);
  view->promotion_ = promotion_of(source.members);
  view->left_out_ = LeftOut::of(source.members);
  view->load_ = LoadState::of(source.members);
  view->regions_ = RegionState::of(source.members);
  view->incumbent_ = incumbent_of(source.members);
  view->make_rings(source, previous);
  view->quorum_ = capped(view->configured_, *view->ring_);
  view->has_elections_ = !view->alone() && !view->on_ring().empty();
  view->set_liveness(source.liveness);
  return view;
}

std::shared_ptr<const ClusterView> ClusterView::make(
    const std::function<Liveness(const NodeId&)>& liveness, const ClusterView& previous) {
  const auto view = std::make_shared<ClusterView>(previous);
  ++view->version_;
  view->set_liveness(liveness);
  return view;
}

bool ClusterView::load_interrupted() const {
  if (!load_) return false;
  const Place loader = find(load_->loader);
  return load_->failed || loader == kNobody || !member(loader).healthy();
}

void ClusterView::make_rings(const Source& source, const ClusterView* previous) {
  const Configuration& now = *configuration_;
  const bool has_other = now.stage != Configuration::Stage::stable;
  handing_over_ = now.stage == Configuration::Stage::handover;
  ring_digest_ = now.active.digest() + (now.generation << 32) +
                 (has_other ? now.other.digest() + now.version() : 0);
  ring_ = ring_of(now.active, previous);
  set_members(source);
  set_common_list();
  if (previous != nullptr && previous->ring_ == ring_ && previous->ring_digest_ == ring_digest_ &&
      previous->common_list_ == common_list_ &&
      std::ranges::equal(previous->members_, members_, {}, &Node::id, &Node::id)) {
    other_ = previous->other_;
    layout_ = previous->layout_;
  } else {
    if (has_other) set_other_ring(ring_of(now.other, previous));
    set_layout();
  }
  set_groups(previous);
}

// A handover that 0.14.0 has begun has no generation, and closes no groups.
void ClusterView::set_groups(const ClusterView* previous) {
  const Configuration& now = *configuration_;
  if (previous != nullptr && previous->ring_ == ring_ && previous->ring_digest_ == ring_digest_ &&
      previous->has_one_leader() == has_one_leader()) {
    groups_ = previous->groups_;
    closing_groups_ = previous->closing_groups_;
    return;
  }
  groups_ = std::make_shared<const SlotGroups>(*ring_, has_one_leader(), now.generation);
  if (!handing_over_ || now.generation == 0) return;
  closing_groups_ = std::make_shared<const SlotGroups>(*other_->ring, now.other.has_one_leader(),
                                                       now.generation - 1);
}

Place ClusterView::closer(uint16_t first_slot) const {
  const bool has_one_group = configuration_->other.has_one_leader();
  const auto rank_of = [&](Place of) {
    const Node& node = members_[of];
    return std::tuple(node.is_given_up, node.liveness,
                      has_one_group ? node.id != incumbent_ : node.is_on_probation);
  };
  const Place best = std::ranges::min(other_list(first_slot), {}, rank_of);
  return members_[best].is_given_up ? kNobody : best;
}

// The control thread answers no probe while it builds a ring. All stages of a move need only one.
std::shared_ptr<const Ring> ClusterView::ring_of(const Placement& placement,
                                                 const ClusterView* previous) {
  const auto is_same = [&](const Placement& other) {
    return other.quorum.replicas == placement.quorum.replicas && other.members == placement.members;
  };
  if (previous != nullptr && is_same(previous->configuration_->active)) return previous->ring_;
  if (previous != nullptr && previous->is_moving() && is_same(previous->configuration_->other))
    return previous->other_->ring;
  return std::make_shared<const Ring>(placement.members, placement.quorum.replicas);
}

void ClusterView::set_layout() {
  const auto have_same_lists = [this](uint16_t left, uint16_t right) {
    return std::ranges::equal(preference_list(left), preference_list(right)) &&
           (other_ == nullptr || std::ranges::equal(other_->list(left), other_->list(right)));
  };
  auto layout = std::make_shared<Layout>();
  layout->held.resize(members_.size() + 1);
  for (uint16_t first = 0, end = 0; first < object::kSlots; first = end) {
    while (end < object::kSlots && have_same_lists(first, end)) ++end;
    const Range range = layout->ranges.emplace_back(first, end);
    for (const Place place : replicas(first)) {
      for (const uint16_t slot : range) layout->held[place].add(slot);
    }
  }
  layout_ = std::move(layout);
}

void ClusterView::set_other_ring(std::shared_ptr<const Ring> ring) {
  auto other = std::make_shared<OtherRing>();
  std::vector<Place> place_of;  // maps the ring's places to places in members_
  for (const RingMember& member : ring->members()) place_of.push_back(find(member.id));
  other->all_from.push_back(0);
  for (unsigned number = 0; number < object::kSlots; ++number) {
    const auto slot = static_cast<uint16_t>(number);
    const auto first = preference_list(slot);
    other->all.insert(other->all.end(), first.begin(), first.end());
    for (const Ring::Place at : ring->preference_list(slot)) {
      const Place place = place_of[at];
      other->lists.push_back(place);
      if (!std::ranges::contains(first, place)) other->all.push_back(place);
    }
    other->all_from.push_back(static_cast<uint32_t>(other->all.size()));
  }
  other->quorum = capped(configuration_->other.quorum, *ring);
  other->ring = std::move(ring);
  other_ = std::move(other);
}

bool ClusterView::are_in_one_group(std::span<const object::Key> keys) const {
  if (!may_discard_writes() || has_one_leader()) return true;
  return std::ranges::all_of(
      keys, [&](const object::Key& key) { return group_of(key.slot) == group_of(keys[0].slot); });
}

void ClusterView::set_members(const Source& source) {
  std::set<NodeId> others;
  for (const RingMember& member : configuration_->other.members) others.insert(member.id);
  for (const auto& [id, member] : source.members.members()) {
    if (member.belongs()) others.insert(id);
  }
  for (const RingMember& member : ring_->members()) {
    members_.push_back(node_of(member.id, source.members, *configuration_));
    others.erase(member.id);
  }
  for (const NodeId& id : others) members_.push_back(node_of(id, source.members, *configuration_));
  self_ = find(self_id_);
  for (Node& node : members_) {
    ClientEndpoint endpoint = client_endpoint_of(source.members, node.id);
    node.tls_port = endpoint.tls_port;
    node.hostname = std::move(endpoint.hostname);
    node.data_format = data_format_of(source.members, node.id);
    node.candidacy = candidacy_of(source.members, node.id);
    node.is_on_probation = is_on_probation(source.members, node.id);
    node.is_superseded = node.id != self_id_ && is_superseded(source.members, node.id);
  }
}

// The ring's members are sorted by id, which therefore breaks ties.
void ClusterView::set_common_list() {
  if (!configuration_->active.has_one_leader()) return;
  common_list_.resize(on_ring().size());
  std::iota(common_list_.begin(), common_list_.end(), Place{0});
  std::ranges::stable_sort(common_list_, std::greater(), [&](Place of) {
    return std::pair(members_[of].id == incumbent_, members_[of].priority());
  });
}

void ClusterView::set_liveness(const std::function<Liveness(const NodeId&)>& liveness) {
  for (Node& node : members_) {
    node.liveness = node.is_superseded || !node.has_record ? Liveness::dead : liveness(node.id);
  }
  healthy_ = static_cast<size_t>(std::ranges::count_if(members_, &Node::healthy));
  const bool has_probation = has_elections_ && !has_one_leader();
  led_slots_.assign(on_ring().size(), {});
  for (const Range range : ranges()) {
    const uint16_t own = range.front();
    const uint16_t first_slot = has_elections_ ? groups_->of(own).first_slot : own;
    const auto list = preference_list(first_slot);
    // Clients would wait while a learner fetches what it has missed, so it comes last in a
    // handover.
    const auto rank_of = [&](Place of) {
      const Node& node = members_[of];
      return std::tuple(node.liveness, !std::ranges::contains(other_list(first_slot), of),
                        has_probation && node.is_on_probation);
    };
    std::fill_n(&healthy_replicas_[own], range.size(), static_cast<uint8_t>(count_healthy(list)));
    const auto best = std::ranges::min_element(list, {}, rank_of);
    std::fill_n(&leaders_[own], range.size(), best == list.end() ? kNobody : *best);
    if (best == list.end()) continue;
    for (const uint16_t slot : range) led_slots_[*best].add(slot);
  }
  choose_stand_ins();
}

unsigned ClusterView::count_remaining(std::span<const Place> list) const {
  return static_cast<unsigned>(
      std::ranges::count_if(list, [this](Place of) { return !members_[of].is_given_up; }));
}

unsigned ClusterView::count_healthy(std::span<const Place> list) const {
  return static_cast<unsigned>(
      std::ranges::count_if(list, [this](Place of) { return members_[of].healthy(); }));
}

bool ClusterView::self_leads(const object::SlotSet& slots) const {
  object::SlotSet others = slots;
  if (self_ < led_slots_.size()) others.remove(led_slots_[self_]);
  return others.empty();
}

void ClusterView::choose_stand_ins() {
  stand_ins_.clear();
  const std::span<const Node> all = on_ring();
  const bool wanted = conflict_policies_->any_sloppy() && !handing_over();
  if (!wanted || std::ranges::all_of(all, &Node::healthy)) return;
  const unsigned copies = quorum_.replicas;
  stand_ins_.assign(size_t{object::kSlots} * copies, kNobody);
  bool any = false;
  for (size_t slot = 0; slot < object::kSlots; ++slot) {
    const auto list = preference_list(static_cast<uint16_t>(slot));
    const auto first = stand_ins_.begin() + static_cast<ptrdiff_t>(slot * copies);
    const auto is_healthy = [&](Place of) { return members_[of].healthy(); };
    const auto replicas = std::ranges::copy_if(list, first, is_healthy).out;
    std::ranges::stable_sort(first, replicas, {}, [&](Place of) { return members_[of].liveness; });
    const bool enough = replicas - first >= std::max(quorum_.read, quorum_.write);
    // The search starts at a different member for each slot, to spread the load.
    auto next = replicas;
    for (size_t i = 0; !enough && i < all.size() && next != first + copies; ++i) {
      const auto place = static_cast<Place>((slot + i) % all.size());
      const bool stays = members_[place].status == MemberStatus::normal;
      const bool holds = std::ranges::contains(list, place);
      if (is_healthy(place) && stays && !holds) *next++ = place;
    }
    if (next == replicas) std::fill(first, replicas, kNobody);
    any = any || next != replicas;
  }
  if (!any) stand_ins_.clear();
}

std::span<const Place> ClusterView::stand_ins(uint16_t slot) const {
  if (stand_ins_.empty()) return {};
  const unsigned copies = quorum_.replicas;
  const std::span all(stand_ins_.data() + size_t{slot} * copies, copies);
  return all.first(static_cast<size_t>(std::ranges::find(all, kNobody) - all.begin()));
}

std::vector<NodeId> ClusterView::relays_for(const NodeId& id) const {
  std::vector<NodeId> ways;
  const Place to = find(id);
  if (to == kNobody || !member(to).healthy() || member(to).is_given_up) return ways;
  for (const Node& node : members_) {
    if (node.healthy() && node.id != id && node.id != self_id_) ways.push_back(node.id);
  }
  return ways;
}

Place ClusterView::find(const NodeId& id) const {
  const auto first = on_ring();
  if (const Place place = find_in(first, id); place != kNobody) return place;
  const Place place = find_in(members().subspan(first.size()), id);
  return place == kNobody ? place : static_cast<Place>(place + first.size());
}

}  // namespace quorate::cluster
