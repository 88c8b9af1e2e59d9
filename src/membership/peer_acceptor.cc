#include "quorate/membership/peer_acceptor.h"

#include <utility>

#include "quorate/runtime/log.h"

namespace quorate::server {
namespace {

using cluster::LaneRequest;

constexpr size_t kPendingMax = 128;
constexpr uint64_t kHelloTimeoutUs = 2'000'000;

}  // namespace

void PeerAcceptor::take(int descriptor) {
  // Evict the oldest silent connection. Real nodes send their hello at once.
  if (pending_.size() >= kPendingMax) pending_.erase(pending_.begin());
  const uint64_t id = ++last_id_;
  const auto request = std::make_shared<LaneRequest>();
  const auto by_tls = std::make_shared<bool>(false);
  pending_[id].peek = loop_.peek_socket(
      descriptor, {cluster::kLanePeekBytes, kHelloTimeoutUs},
      [request, by_tls](std::string_view bytes) {
        *by_tls = bytes.front() == runtime::kTlsBegin;
        *request = cluster::peek_lane(bytes);
        return *by_tls || request->state != LaneRequest::State::incomplete;
      },
      [this, id, request, by_tls](runtime::Result<int> socket) {
        on_peeked(id, std::move(socket), *request, *by_tls);
      });
}

void PeerAcceptor::on_peeked(uint64_t id, runtime::Result<int> descriptor,
                             const LaneRequest& request, bool by_tls) {
  if (descriptor && by_tls && tls_ != nullptr) return tls_handshake(id, *descriptor);
  pending_.erase(id);
  if (!descriptor) return spdlog::debug("{}", descriptor.error().message);
  if (tls_ != nullptr && !tls_->or_plain()) {
    spdlog::debug("A node that does not speak TLS was refused (tls-cluster)");
    return runtime::refuse_socket(*descriptor, {});
  }
  dispatch({*descriptor, nullptr}, request);
}

void PeerAcceptor::tls_handshake(uint64_t id, int descriptor) {
  const auto request = std::make_shared<LaneRequest>();
  pending_[id].handshake = loop_.tls_handshake(
      descriptor, runtime::make_tls_session(tls_->context()), kHelloTimeoutUs,
      [request](std::string_view bytes) {
        *request = cluster::peek_lane(bytes);
        return request->state != LaneRequest::State::incomplete;
      },
      [this, id, request](runtime::Result<runtime::AcceptedSocket> socket) {
        const auto ended = pending_.extract(id);
        if (!socket) return spdlog::debug("Peer connection: {}", socket.error().message);
        dispatch(std::move(*socket), *request);
      });
}

void PeerAcceptor::dispatch(runtime::AcceptedSocket socket, const LaneRequest& request) {
  const bool known = request.state == LaneRequest::State::known;
  if (!known || request.lane == cluster::PeerLane::gossip)
    return handlers_.gossip(std::move(socket));
  handlers_.shard(request, std::move(socket));
}

}  // namespace quorate::server
