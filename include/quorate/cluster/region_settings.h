// RegionSettings has a node's directives about regions (docs/operating/regions.md). Thread: a
// value.
#pragma once

#include <cstddef>
#include <map>
#include <string>
#include <string_view>
#include <vector>

namespace quorate::cluster {

struct RegionSettings {
  static constexpr size_t kLinksMax = 4, kUrlsPerLinkMax = 16;

  std::string name;  // It is empty if this node belongs to no region.
  // The URLs of each other region, which are tried in turn.
  std::map<std::string, std::vector<std::string>, std::less<>> links;
  // Maps a key prefix to the only region that may write such keys.
  std::map<std::string, std::string> owners;

  bool operator==(const RegionSettings&) const = default;
  // Returns the owner of the longest matching prefix, or an empty view if any region may write.
  std::string_view owner_of(std::string_view key) const {
    std::string_view owner;
    for (const auto& [prefix, region] : owners) {
      if (key.starts_with(prefix)) owner = region;
    }
    return owner;
  }
};

}  // namespace quorate::cluster
