#include "cluster/rumor_queue.h"

#include <algorithm>
#include <tuple>
#include <utility>
#include <vector>

namespace quorate::cluster {

void RumorQueue::add(std::string subject, News news) {
  static const size_t kHeadBytes = wire::encode(GossipMessage{}).size();
  const size_t bytes = wire::encode(GossipMessage{.news = news}).size() - kHeadBytes;
  rumors_[std::move(subject)] = {std::move(news), bytes, 0, ++added_};
}

void RumorQueue::take(News& news, size_t bytes_max, unsigned times_max) {
  using At = std::map<std::string, Rumor>::iterator;
  std::vector<At> order;
  for (auto at = rumors_.begin(); at != rumors_.end(); ++at) order.push_back(at);
  std::sort(order.begin(), order.end(), [](At left, At right) {
    return std::tuple(left->second.times_sent, right->second.age) <
           std::tuple(right->second.times_sent, left->second.age);
  });
  size_t bytes = 0;
  for (const At at : order) {
    Rumor& rumor = at->second;
    // The first record is always included, so one that exceeds the limit is sent alone.
    if (bytes != 0 && bytes + rumor.bytes > bytes_max) continue;
    bytes += rumor.bytes;
    news.liveness.append_range(rumor.news.liveness);
    news.members.append_range(rumor.news.members);
    news.settings.append_range(rumor.news.settings);
    if (++rumor.times_sent >= times_max) rumors_.erase(at);
    if (bytes >= bytes_max) return;
  }
}

}  // namespace quorate::cluster
