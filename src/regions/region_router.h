// RegionRouter carries a request (link_messages.h) to a shard of any node of the own region, and
// its response back. Requests from one shard to one target keep their order. Thread: the shard's.
#pragma once

#include "quorate/regions/region_stats.h"

#include "regions/region_context.h"

namespace quorate::redis {

class RegionRouter {
 public:
  // `serve` handles the requests for this shard. REQUIRES: `context` outlives this object.
  using Serve = std::function<void(std::string_view request, LinkDone)>;
  RegionRouter(RegionContext& context, Serve serve);

  // Both call `done` exactly once, on this shard, and possibly before they return.
  void forward(const LinkEndpoint& target, std::string_view request, LinkDone done);
  void call(const LinkEndpoint& target, LinkService service, std::string_view body, LinkDone done);

  // Sums the statistics of all shards of the region. `complete` says whether all have responded.
  using Gathered = std::move_only_function<void(const RegionStats&, bool complete)>;
  void gather_stats(Gathered done);

 private:
  void forward_to_shard(const LinkEndpoint& target, std::string request, LinkDone done);

  RegionContext& context_;
  const Serve serve_;
};

}  // namespace quorate::redis
