// A node of four with three copies, for tests of what it settles and leases.
#pragma once

#include <algorithm>
#include <gtest/gtest.h>
#include <memory>
#include <set>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "quorate/cluster/token_choice.h"
#include "quorate/coordinator/leadership/settled_slots.h"

#include "cluster/numbered_nodes.h"
#include "sim/sim_loop.h"

namespace quorate::coordinator {

// Settling ends when a test says so.
class SettledRig : public testing::Test {
 protected:
  static constexpr unsigned kSelf = 1;

  SettledRig() {
    for (unsigned number = 1; number <= 4; ++number) {
      cluster::Member member;
      member.id = cluster::id_of(number);
      member.status = cluster::MemberStatus::normal;
      member.address = {"10.0.0." + std::to_string(number), 6379, 16379};
      member.epoch = 1;
      member.tokens = cluster::choose_tokens(list_.on_ring(), member.on_ring(), 3);
      list_.merge(member);
    }
  }

  void publish() {
    const auto liveness = [this](const object::NodeId& id) {
      return sick_.contains(id) ? cluster::Liveness::suspected : cluster::Liveness::alive;
    };
    view_ = cluster::ClusterView::make({list_, cluster::id_of(kSelf), liveness}, view_.get());
    slots_.set_view(view_);
  }
  void fall_ill(unsigned number) {
    sick_.insert(cluster::id_of(number));
    publish();
  }
  void recover(unsigned number) {
    sick_.erase(cluster::id_of(number));
    publish();
  }
  // Ends what has begun, and what begins by that, and the turn.
  void finish_all(bool well = true) {
    while (!open_.empty() || !questions_.empty()) {
      answer_all();
      if (open_.empty()) continue;
      auto [slot, done] = std::move(open_.back());
      open_.pop_back();
      asked_.insert(slot);
      done(well ? runtime::Status{} : runtime::fail("cannot"));
    }
    slots_.end_turn();
  }
  // Whether they are ready, and then what they promise.
  void answer_all() {
    answer_some();
    answer_some();
  }
  void answer_some() {
    for (Question& question : std::exchange(questions_, {})) {
      SlotPromises::Response answer{++number_, {}};
      for (const uint16_t slot : question.slots) {
        answer.promised.push_back(!refusing_.contains({question.to, slot}));
      }
      question.done(answer);
    }
  }
  std::set<uint16_t> coordinated() const {
    std::set<uint16_t> slots;
    for (unsigned slot = 0; slot < object::kSlots; ++slot) {
      if (view_->self_coordinates(static_cast<uint16_t>(slot))) {
        slots.insert(static_cast<uint16_t>(slot));
      }
    }
    return slots;
  }
  std::set<uint16_t> settled() const {
    std::set<uint16_t> slots;
    for (unsigned slot = 0; slot < object::kSlots; ++slot) {
      if (slots_.settled(static_cast<uint16_t>(slot))) slots.insert(static_cast<uint16_t>(slot));
    }
    return slots;
  }
  bool holds(unsigned number, uint16_t slot) const {
    const auto list = view_->preference_list(slot);
    return std::ranges::find(list, view_->find(cluster::id_of(number))) != list.end();
  }

  struct Question {
    object::NodeId to{};
    SlotPromises::RequestKind what = SlotPromises::RequestKind::ready;
    std::vector<uint16_t> slots;
    SettledSlots::Promised done;
  };

  sim::SimWorld world_{3};
  std::unique_ptr<sim::SimLoop> loop_ = world_.make_loop(kSelf);
  cluster::MemberList list_;
  std::set<object::NodeId> sick_;
  std::shared_ptr<const cluster::ClusterView> view_;
  std::vector<std::pair<uint16_t, SettledSlots::Done>> open_;
  std::set<uint16_t> asked_;
  std::vector<object::NodeId> told_;
  std::vector<Question> questions_;
  std::set<std::pair<object::NodeId, uint16_t>> refusing_;
  std::set<uint16_t> leased_;
  uint64_t number_ = 0;
  SettledSlots slots_{{*loop_,
                       [this](const object::NodeId& to, SlotPromises::RequestKind what,
                              std::span<const uint16_t> slots, auto done) {
                         const std::vector<uint16_t> all(slots.begin(), slots.end());
                         questions_.push_back({to, what, all, std::move(done)});
                       },
                       [this](uint16_t slot, SettledSlots::Done done) {
                         open_.emplace_back(slot, std::move(done));
                       },
                       [this](const object::NodeId& node) { told_.push_back(node); },
                       [this](uint16_t slot) { return !leased_.contains(slot); }},
                      0,
                      1};
};

}  // namespace quorate::coordinator
