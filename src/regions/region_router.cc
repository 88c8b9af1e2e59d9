#include "regions/region_router.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "quorate/regions/shard_regions.h"
#include "quorate/runtime/join.h"

namespace quorate::redis {

RegionRouter::RegionRouter(RegionContext& context, Serve serve)
    : context_(context), serve_(std::move(serve)) {
  context.shard_cluster().repair_parts().bulk.serve(
      cluster::PeerService::region,
      [this](const object::NodeId&, std::string_view request, cluster::PeerCalls::Reply reply) {
        serve_(request,
               [reply](const LinkResponse& response) { reply(encode_link_response(response)); });
      });
}

void RegionRouter::forward(const LinkEndpoint& target, std::string_view request, LinkDone done) {
  constexpr uint64_t kForwardUs = 150'000'000;  // longer than any service takes
  if (!context_.has_view() || target.shard >= context_.env().shards()) {
    return done(runtime::fail("the coordinator does not exist"));
  }
  if (target.shard != context_.env().shard()) {
    return forward_to_shard(target, std::string(request), std::move(done));
  }
  if (target.node == context_.view().self_id()) return serve_(request, std::move(done));
  if (!context_.shard_cluster().seems_reachable(target.node)) {
    return done(runtime::fail("a coordinator is down"));
  }
  context_.shard_cluster().repair_parts().bulk.call(
      target.node, cluster::PeerService::region, request,
      cluster::CallTimeout::while_healthy(kForwardUs),
      [done = std::move(done)](const cluster::PeerCalls::Response& response) mutable {
        done(response ? decode_link_response(*response)
                      : runtime::fail("a coordinator does not respond"));
      });
}

void RegionRouter::forward_to_shard(const LinkEndpoint& target, std::string request,
                                    LinkDone done) {
  auto back = [&loop = context_.env().loop(),
               done = std::move(done)](const LinkResponse& response) mutable {
    loop.post([bytes = encode_link_response(response), done = std::move(done)]() mutable {
      done(decode_link_response(bytes));
    });
  };
  context_.parts().all.post(
      static_cast<unsigned>(target.shard),
      [target, request = std::move(request), back = std::move(back)](ShardRegions& other) mutable {
        other.router().forward(target, request, std::move(back));
      });
}

void RegionRouter::call(const LinkEndpoint& target, LinkService service, std::string_view body,
                        LinkDone done) {
  forward(target, wire::encode(context_.request(service, body)), std::move(done));
}

void RegionRouter::gather_stats(Gathered done) {
  const runtime::Join<std::optional<RegionStats>> calls;
  for (const auto& member : context_.view().members()) {
    for (uint64_t shard = 0; shard < context_.env().shards(); ++shard) {
      call({member.id, shard}, LinkService::stats, {},
           [add = calls.expect()](const LinkResponse& response) {
             add(response ? wire::decode<RegionStats>(*response) : std::nullopt);
           });
    }
  }
  calls.then([done = std::move(done)](const std::vector<std::optional<RegionStats>>& all) mutable {
    RegionStats sum;
    for (const auto& stats : all) {
      if (stats) sum.add(*stats);
    }
    done(sum, std::ranges::all_of(all, &std::optional<RegionStats>::has_value));
  });
}

}  // namespace quorate::redis
