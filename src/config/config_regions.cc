// This file defines the directives that link regions.
#include <fmt/format.h>
#include <string>

#include "quorate/cluster/region_state.h"
#include "quorate/config/config_directives.h"
#include "quorate/psync/remote/server_url.h"

namespace quorate::server {
namespace {

runtime::Status set_region(Config& config, Words words) {
  config.region.name = words[0];
  return words[0].empty() ? runtime::Status() : check_region_name(words[0]);
}

runtime::Status set_region_links(Config& config, Words words) {
  using cluster::RegionSettings;
  auto& links = config.region.links;
  if (words.empty()) links.clear();
  if (words.size() % 2 != 0) return runtime::fail("arguments must be pairs of name and URL");
  for (size_t i = 0; i < words.size(); i += 2) {
    if (auto named = check_region_name(words[i]); !named) return named;
    const auto url = redis::parse_server_url(words[i + 1]);
    if (!url || url->db)
      return runtime::fail("a URL must be redis[s]://[[user:]password@]host[:port]");
    std::vector<std::string>& urls = links[std::string(words[i])];
    urls.emplace_back(words[i + 1]);
    if (links.size() > RegionSettings::kLinksMax || urls.size() > RegionSettings::kUrlsPerLinkMax) {
      return runtime::fail(fmt::format("there may be at most {} other regions, with {} URLs each",
                                       RegionSettings::kLinksMax, RegionSettings::kUrlsPerLinkMax));
    }
  }
  return {};
}

std::string get_region_links(const Config& config) {
  std::string text;
  for (const auto& [region, urls] : config.region.links) {
    for (const std::string& url : urls) {
      text += fmt::format("{}{} {}", text.empty() ? "" : " ", region, url);
    }
  }
  return text;
}

}  // namespace

runtime::Status check_region_name(std::string_view name) {
  if (cluster::is_region_name(name)) return {};
  return runtime::fail("the name of a region has 1 to 32 lower-case letters, digits and hyphens");
}

std::optional<Contradiction> region_contradiction_in(const Config& config) {
  const cluster::RegionSettings& region = config.region;
  if (region.name.empty() && !(region.links.empty() && region.owners.empty())) {
    return Contradiction{{region.links.empty() ? "conflict-policy" : "region-link"},
                         "this needs the name of the node's own region, in the directive 'region'"};
  }
  if (region.links.contains(region.name)) {
    return Contradiction{{"region", "region-link"}, "a region cannot be linked to itself"};
  }
  return std::nullopt;
}

void add_region_directives(std::vector<Directive>& table) {
  table.push_back({"region", "", "name", kMutable | kShared, "The name of this node's region",
                   set_region, [](const Config& config) { return config.region.name; }});
  table.push_back({"region-link", "", "name URL …",
                   kWords | kAccumulates | kMutable | kShared | kSensitive | kHidden,
                   "Another region with the same data, and its address", set_region_links,
                   get_region_links});
}

}  // namespace quorate::server
