#include "quorate/types/json/json_selector.h"

#include <algorithm>
#include <utility>

#include "types/json/json_query.h"

namespace quorate::redis::json {

std::expected<PathSelector, std::string> PathSelector::parse(std::string_view path) {
  try {
    PathSelector selector;
    selector.path_ = std::make_shared<const Path>(parse_path(path));
    return selector;
  } catch (const Refusal& refusal) {
    return std::unexpected(refusal.what());
  }
}

bool PathSelector::is_singular() const {
  return std::ranges::all_of(path_->segments, &Segment::is_singular);
}

std::expected<std::vector<std::string>, std::string> PathSelector::select(
    coordinator::KeySpace& space, const coordinator::KeyRef& key, size_t bytes_max) const {
  try {
    std::vector<std::string> texts;
    Document document(space, key);
    auto root = document.root();
    if (!root) return texts;
    size_t bytes = 0;
    for (const Node& node : Query(document, *std::move(root)).select(path_->segments)) {
      document.append_text(node, texts.emplace_back());
      bytes += texts.back().size();
      if (bytes > bytes_max) return std::unexpected("ERR the matches of the path are too large");
    }
    return texts;
  } catch (const Refusal& refusal) {
    return std::unexpected(refusal.what());
  }
}

}  // namespace quorate::redis::json
