#include "server/membership/restore_watch.h"

#include <algorithm>
#include <string>

#include "quorate/runtime/events.h"

#include "server/membership/gossip_lane.h"

namespace quorate::server {

using cluster::KnownEpochs;

RestoreWatch::RestoreWatch(cluster::PeerLinks& links, const ClusterControlSettings& settings,
                           std::function<void(std::function<void()>)> on_restore,
                           std::function<void()> on_change)
    : links_(links),
      own_epoch_(settings.epoch),
      on_restore_(std::move(on_restore)),
      on_change_(std::move(on_change)),
      epochs_(std::make_shared<const KnownEpochs>(KnownEpochs{settings.epochs, {}})) {}

void RestoreWatch::change(const std::function<void(KnownEpochs&)>& how) {
  auto changed = std::make_shared<KnownEpochs>(*epochs_);
  how(*changed);
  epochs_ = std::move(changed);
  on_change_();
}

void RestoreWatch::follow(const cluster::MemberList& members) {
  const auto is_new = [this](const auto& entry) {
    return !epochs_->last_seen.contains(entry.first);
  };
  if (std::ranges::none_of(members.members(), is_new)) return;
  change([&members](KnownEpochs& epochs) {
    for (const auto& [id, member] : members.members()) epochs.last_seen.emplace(id, member.epoch);
  });
}

void RestoreWatch::send(const object::NodeId& to, uint8_t type, uint32_t epoch) {
  std::string body;
  object::ByteWriter(body).varint(epoch);
  links_.send(to, type, body);
}

void RestoreWatch::on_connected(const object::NodeId& node) {
  send(node, kLastSeenEpoch, epochs_->last_seen_of(node));
}

bool RestoreWatch::receive(const object::NodeId& from, uint8_t type, std::string_view body) {
  if (type != kLastSeenEpoch && type != kPresentEpoch) return false;
  const auto epoch = static_cast<uint32_t>(object::ByteReader(body).varint());
  if (type == kPresentEpoch) {
    if (epochs_->last_seen_of(from) != epoch)
      change([&](KnownEpochs& epochs) { epochs.last_seen[from] = epoch; });
  } else if (!epochs_->has_forgotten(epoch)) {
    send(from, kPresentEpoch, own_epoch_);
  } else {
    runtime::log_event(runtime::EventKind::damage, runtime::Severity::warning,
                       "This node has started from an older copy of its directory, and counts in "
                       "no majority until it has fetched what it has forgotten");
    on_restore_([this, from, epoch] {
      change([epoch](KnownEpochs& epochs) { epochs.own.insert(epoch); });
      send(from, kPresentEpoch, own_epoch_);
    });
  }
  return true;
}

}  // namespace quorate::server
