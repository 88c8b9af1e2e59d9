#include "quorate/psync/remote/cluster_nodes.h"

#include "quorate/object/key.h"
#include "quorate/runtime/words.h"

namespace quorate::redis {
namespace {

// Parses what follows an opening bracket: "slot->-id]" or "slot-<-id]".
void add_open_slot(std::string_view text, ClusterNodeLine& node) {
  constexpr std::string_view kMigratesTo = ">-";
  const auto slot = runtime::number_in<uint16_t>(runtime::next_word(text, '-'));
  if (!slot || *slot >= object::kSlots) {
    node.has_malformed_open_slot = true;
    return;
  }
  ClusterNodeLine::OpenSlot open{.slot = *slot};
  if (text.starts_with(kMigratesTo)) {
    text.remove_prefix(kMigratesTo.size());
    open.destination = runtime::next_word(text, ']');
  }
  node.open_slots.push_back(open);
}

}  // namespace

bool ClusterNodeLine::has_flag(std::string_view flag) const {
  for (std::string_view rest = flags; !rest.empty();) {
    if (runtime::next_word(rest, ',') == flag) return true;
  }
  return false;
}

ClusterNodeLine next_cluster_node(std::string_view& lines) {
  std::string_view line = runtime::next_word(lines, '\n');
  ClusterNodeLine node;
  node.id = runtime::next_word(line);
  std::string_view names = runtime::next_word(line);
  std::string_view endpoint = runtime::next_word(names, ',');
  node.address = runtime::next_word(endpoint, '@');
  node.hostname = runtime::next_word(names, ',');
  node.flags = runtime::next_word(line);
  // No caller needs the node's master, the times of its ping and pong, or the state of its link.
  for (int skipped = 0; skipped < 3; ++skipped) runtime::next_word(line);
  node.epoch = runtime::number_in(runtime::next_word(line));
  runtime::next_word(line);
  node.slots = runtime::next_word(line, '[');
  while (!line.empty()) add_open_slot(runtime::next_word(line, '['), node);
  return node;
}

}  // namespace quorate::redis
