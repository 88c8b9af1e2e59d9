#include "quorate/cluster/release_check.h"

#include "quorate/runtime/log.h"

namespace quorate::cluster {
namespace {

constexpr uint64_t kReleaseCheckTimeoutUs = 60'000'000;

}  // namespace

// The request must not be relayed, because any release rejects a relayed request as unknown if it
// does not accept relays from the sender.
void ReleaseCheck::on_connected(const object::NodeId& node, uint32_t epoch) {
  data_.call_directly(node, PeerService::ranges, {}, kReleaseCheckTimeoutUs,
                      [this, node, epoch](PeerCalls::Response response) {
                        if (response || response.error() != CallFailure::unknown_service) return;
                        loop_.post([this, node, epoch] { refuse(node, epoch); });
                      });
}

void ReleaseCheck::refuse(const object::NodeId& node, uint32_t epoch) {
  const auto [at, is_first] = refused_epochs_.try_emplace(node, epoch);
  if (is_first || at->second != epoch) {
    spdlog::error("Node {} is refused, because {}", object::node_id_text(node), kReleaseTooOld);
  }
  at->second = epoch;
  data_.links().drop(node, kReleaseTooOld);
  bulk_.links().drop(node, kReleaseTooOld);
}

runtime::Status ReleaseCheck::judge(const PeerHello& peer) const {
  const auto at = refused_epochs_.find(peer.node);
  if (at != refused_epochs_.end() && at->second == peer.epoch) return runtime::fail(kReleaseTooOld);
  return {};
}

}  // namespace quorate::cluster
