#include "server/membership/peer_acceptor.h"

#include <spdlog/spdlog.h>
#include <utility>

namespace quorate::server {
namespace {

using cluster::LaneRequest;

constexpr size_t kLooksMax = 128;
constexpr uint64_t kLanePatienceUs = 2'000'000;

}  // namespace

void PeerAcceptor::take(int descriptor) {
  // Evict the oldest silent connection. Real nodes send their hello at once.
  if (looks_.size() >= kLooksMax) looks_.erase(looks_.begin());
  const uint64_t id = ++looked_;
  const auto request = std::make_shared<LaneRequest>();
  const auto by_tls = std::make_shared<bool>(false);
  looks_[id].peek = loop_.peek_socket(
      descriptor, {cluster::kLanePeekBytes, kLanePatienceUs},
      [request, by_tls](std::string_view bytes) {
        *by_tls = bytes.front() == runtime::kTlsBegin;
        *request = cluster::peek_lane(bytes);
        return *by_tls || request->state != LaneRequest::State::incomplete;
      },
      [this, id, request, by_tls](runtime::Result<int> socket) {
        looked(id, std::move(socket), *request, *by_tls);
      });
}

void PeerAcceptor::looked(uint64_t id, runtime::Result<int> descriptor, const LaneRequest& request,
                          bool by_tls) {
  if (descriptor && by_tls && tls_ != nullptr) return shake_hands(id, *descriptor);
  looks_.erase(id);
  if (!descriptor) return spdlog::debug("{}", descriptor.error().message);
  if (tls_ != nullptr && !tls_->or_plain()) {
    spdlog::debug("A node that does not speak TLS was refused (tls-cluster)");
    return runtime::refuse_socket(*descriptor, {});
  }
  let_in({*descriptor, nullptr}, request);
}

void PeerAcceptor::shake_hands(uint64_t id, int descriptor) {
  const auto request = std::make_shared<LaneRequest>();
  looks_[id].handshake = loop_.shake_hands(
      descriptor, runtime::make_tls_session(tls_->context()), kLanePatienceUs,
      [request](std::string_view bytes) {
        *request = cluster::peek_lane(bytes);
        return request->state != LaneRequest::State::incomplete;
      },
      [this, id, request](runtime::Result<runtime::AcceptedSocket> socket) {
        const auto ended = looks_.extract(id);
        if (!socket) return spdlog::debug("With a node {}", socket.error().message);
        let_in(std::move(*socket), *request);
      });
}

void PeerAcceptor::let_in(runtime::AcceptedSocket socket, const LaneRequest& request) {
  const bool known = request.state == LaneRequest::State::known;
  if (!known || request.lane == cluster::PeerLane::gossip) return ways_.gossip(std::move(socket));
  ways_.shard(request, std::move(socket));
}

}  // namespace quorate::server
