#include "regions/region_routes.h"

#include <map>

namespace quorate::redis {

std::shared_ptr<const RegionRoutes> RegionRoutes::of(const cluster::ClusterView& view,
                                                     size_t shards) {
  std::string bytes;
  object::ByteWriter out(bytes);
  out.varint(shards);
  out.varint(view.members().size());
  for (const auto& member : view.members()) object::write_actor(out, {member.id, member.epoch});
  for (uint16_t first = 0, end = 0; first < object::kSlots; first = end) {
    while (end < object::kSlots && view.leader(end) == view.leader(first)) ++end;
    out.varint(end - first);
    out.varint(view.leader(first));
  }
  return decode(bytes);
}

std::shared_ptr<const RegionRoutes> RegionRoutes::decode(std::string_view bytes) {
  const auto routes = std::make_shared<RegionRoutes>();
  object::ByteReader in(bytes);
  const uint64_t shards = in.varint();
  routes->members_ = object::read_actors(in);
  if (shards == 0 || shards > object::kSlots) return nullptr;
  std::map<uint64_t, uint16_t> indexes;
  for (uint64_t slot = 0; slot < object::kSlots;) {
    const uint64_t length = in.varint(), member = in.varint();
    if (length == 0 || length > object::kSlots - slot || member >= routes->members_.size()) {
      return nullptr;
    }
    for (const uint64_t end = slot + length; slot < end; ++slot) {
      const auto [at, is_new] = indexes.try_emplace(member * shards + slot % shards,
                                                    static_cast<uint16_t>(indexes.size()));
      if (is_new) routes->endpoints_.push_back({routes->members_[member].node, slot % shards});
      routes->endpoint_of_[slot] = at->second;
    }
  }
  if (!in.finished()) return nullptr;
  routes->encoded_ = bytes;
  routes->digest_ = XXH3_64bits(bytes.data(), bytes.size());
  return routes;
}

}  // namespace quorate::redis
