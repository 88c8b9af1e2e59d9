#include "quorate/dispatch/routing/copy_count.h"

#include <utility>

#include "quorate/engine/shard_handle.h"

namespace quorate::redis {

void count_copies_at(ShardEnv& origin, const Destination& at,
                     const coordinator::CopyWaits::CountRequest& request,
                     std::function<void(std::optional<unsigned> copies)> done) {
  const auto post_back = [&loop = origin.loop(),
                          done = std::move(done)](std::optional<unsigned> copies) {
    loop.post(std::bind_front(done, copies));
  };
  auto count = [request, node = at.node, post_back](ShardEnv& env) {
    coordinator::CopyWaits& waits = env.shard_cluster()->copy_waits();
    if (node) {
      waits.count_at(*node, request, post_back);
    } else {
      waits.count(request, post_back);
    }
  };
  origin.handle(at.shard).run_or_post(std::move(count));
}

}  // namespace quorate::redis
