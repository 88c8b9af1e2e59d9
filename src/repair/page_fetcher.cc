#include "repair/page_fetcher.h"

#include <algorithm>
#include <string>

namespace quorate::repair {
namespace {

using cluster::PeerCalls;

constexpr uint64_t kPageTimeoutUs = 20'000'000;
constexpr unsigned kBatchesInFlight = 2;  // for each node
constexpr size_t kBatchRequestBytes = 256u << 10;

}  // namespace

void PageFetcher::fetch(const object::NodeId& from, FetchRequest request, Done done) {
  peers_[from].waiting.push_back({std::move(request), std::move(done)});
}

void PageFetcher::flush() {
  for (auto& [id, peer] : peers_) {
    while (!peer.waiting.empty() && !is_reachable_(id)) {
      for (Fetch& fetch : std::exchange(peer.waiting, {})) {
        fetch.done(std::unexpected(cluster::CallFailure::not_sent));
      }
    }
    while (!peer.waiting.empty() && peer.in_flight < kBatchesInFlight * parts_.window_factor()) {
      for (Fetch& fetch : peer.waiting) fetch.rank = rank_(fetch.request.slot);
      // Requests are taken from the back, so the lowest rank is sent first.
      std::ranges::stable_sort(peer.waiting, std::greater(), &Fetch::rank);
      ++peer.in_flight;
      send_batch(id, peer);
    }
  }
}

void PageFetcher::send_batch(const object::NodeId& id, Peer& peer) {
  std::vector<Fetch> fetches;
  std::vector<std::string> requests;
  size_t bytes = 0;
  while (!peer.waiting.empty() && fetches.size() < kBatchedFetchesMax &&
         bytes < kBatchRequestBytes) {
    fetches.push_back(std::move(peer.waiting.back()));
    peer.waiting.pop_back();
    requests.push_back(encode_fetch(fetches.back().request, parts_.actors));
    bytes += requests.back().size();
  }
  parts_.sources().call(
      id, cluster::PeerService::pull_slot_batch, wire::encode(requests),
      cluster::CallTimeout::while_healthy(kPageTimeoutUs),
      [this, &peer, fetches = std::move(fetches)](PeerCalls::Response response) mutable {
        on_batch_response(peer, std::move(fetches), response);
      });
}

void PageFetcher::on_batch_response(Peer& peer, std::vector<Fetch> fetches,
                                    PeerCalls::Response response) {
  --peer.in_flight;
  const auto pages = response ? decode_batch(*response) : std::nullopt;
  const bool readable = pages && pages->size() == fetches.size();
  for (size_t i = 0; i < fetches.size(); ++i) {
    if (readable && (*pages)[i].empty()) {
      peer.waiting.push_back(std::move(fetches[i]));
    } else if (!response) {
      fetches[i].done(response);
    } else {
      // The caller rejects an empty page as malformed.
      fetches[i].done(readable ? (*pages)[i] : std::string_view());
    }
  }
}

}  // namespace quorate::repair
