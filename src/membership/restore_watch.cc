#include "membership/restore_watch.h"

#include <string>

#include "quorate/cluster/configuration.h"
#include "quorate/object/wire.h"
#include "quorate/runtime/events.h"
#include "quorate/runtime/mutants.h"

#include "membership/gossip_lane.h"

namespace quorate::server {
namespace {

using cluster::Watermarks;

constexpr std::string_view kWatermarksSetting = "watermarks";
// A copy that is less than twice as old as this when its node stops may go unnoticed.
constexpr uint64_t kRaiseEveryUs = 5'000'000;

}  // namespace

// No watermark of the present epoch can be forgotten, so the shards need not learn of each one.
void RestoreWatch::open() {
  change([this](Watermarks& marks) {
    for (const uint32_t epoch : parts_.settings.epochs) marks.own[epoch] = 0;
    for (object::ByteReader in(parts_.file.value_of(kWatermarksSetting)); in.remaining() >= 8;) {
      const uint64_t saved = in.fixed64();
      marks.own[Watermarks::epoch_of(saved)] = static_cast<uint32_t>(saved);
    }
    counter_ = std::exchange(marks.own[parts_.settings.epoch], UINT32_MAX);
  });
}

void RestoreWatch::change(const std::function<void(Watermarks&)>& how) {
  auto changed = std::make_shared<Watermarks>(*watermarks_);
  how(*changed);
  watermarks_ = std::move(changed);
}

void RestoreWatch::keep_raising(const cluster::MemberList& members) {
  if (members.size() == 1 || members.setting(cluster::kConfigurationSetting) == nullptr) {
    timer_.reset();
  } else if (timer_ == nullptr && parts_.settings.is_persistent) {
    timer_ = parts_.loop.start_timer(kRaiseEveryUs, kRaiseEveryUs, [this] {
      parts_.file.when_idle(std::bind_front(&RestoreWatch::raise, this));
      for (const object::NodeId& member : others_) compare_with(member);
    });
  }
}

void RestoreWatch::follow(const cluster::MemberList& members) {
  others_.clear();
  for (const auto& [id, member] : members.members()) {
    if (member.belongs() && id != parts_.settings.node) others_.push_back(id);
    if (watermarks_->last_seen.contains(id)) continue;
    change([&](Watermarks& marks) { marks.last_seen[id] = Watermarks::of(member.epoch, 0); });
  }
}

void RestoreWatch::raise() {
  const uint32_t next = counter_ + 1;
  std::string value;
  for (const auto& [epoch, highest] : watermarks_->own) {
    const uint32_t counter = epoch == parts_.settings.epoch ? next : highest;
    if (counter != 0) object::ByteWriter(value).fixed64(Watermarks::of(epoch, counter));
  }
  parts_.file.save_value(kWatermarksSetting, std::move(value), [this, next](const auto& saved) {
    if (saved) counter_ = next;
  });
}

void RestoreWatch::confirm(const object::NodeId& member) {
  parts_.links.send(member, kOwnWatermark,
                    wire::encode(Watermarks::of(parts_.settings.epoch, counter_)));
}

void RestoreWatch::compare_with(const object::NodeId& node) {
  parts_.links.send(node, kLastSeenWatermark, wire::encode(watermarks_->last_seen_of(node)));
}

bool RestoreWatch::receive(const object::NodeId& from, uint8_t type, std::string_view body) {
  if (type != kLastSeenWatermark && type != kOwnWatermark) return false;
  const uint64_t watermark = object::ByteReader(body).varint();
  if (type == kOwnWatermark) {
    change([&](Watermarks& marks) { marks.last_seen[from] = watermark; });
  } else if (!watermarks_->has_forgotten(watermark) ||
             runtime::mutant(runtime::Mutant::restore_unnoticed)) {
    confirm(from);
  } else {
    runtime::log_event(runtime::EventKind::damage, runtime::Severity::warning,
                       "This node has started from an older copy of its directory, and counts in "
                       "no majority until it has fetched what it has forgotten");
    parts_.on_restore([this, from, epoch = Watermarks::epoch_of(watermark)] {
      change([epoch](Watermarks& marks) { marks.own[epoch] = UINT32_MAX; });
      parts_.on_change();
      confirm(from);
    });
  }
  return true;
}

}  // namespace quorate::server
