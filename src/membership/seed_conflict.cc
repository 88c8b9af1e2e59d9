#include "membership/seed_conflict.h"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <string_view>
#include <utility>

#include "quorate/runtime/log.h"

namespace quorate::server {
namespace {

using SeedState = Meetings::SeedState;

constexpr std::string_view kSeedMarkPrefix = "seed:";

// A mark only moves forward, so nodes that see a seed differently do not overwrite each other.
enum class SeedMark : uint8_t { none = 0, formed_without = 1, conflict = 2, met = 3 };

std::string mark_name(const std::string& seed) {
  return (std::string(kSeedMarkPrefix) + seed).substr(0, cluster::Setting::kNameBytesMax);
}

// The value includes the cluster key, so that the marks of empty nodes have no effect in a cluster
// that they join later.
std::string mark_value(SeedMark mark, uint64_t cluster_key) {
  return fmt::format("{} {:016x}", static_cast<unsigned>(mark), cluster_key);
}

SeedMark mark_of(const SeedConflict::Situation& now, const std::string& seed) {
  const std::string_view value = now.members.value_of(mark_name(seed));
  if (value.empty()) return SeedMark::none;
  for (const SeedMark mark : {SeedMark::formed_without, SeedMark::conflict, SeedMark::met}) {
    if (value == mark_value(mark, now.cluster_key)) return mark;
  }
  return SeedMark::none;
}

SeedMark next_mark(SeedMark mark, SeedState state, bool forming) {
  if (mark == SeedMark::none) {
    return forming && state != SeedState::met ? SeedMark::formed_without : mark;
  }
  if (state == SeedState::met) return SeedMark::met;
  const bool found = mark == SeedMark::formed_without && state == SeedState::foreign;
  return found ? SeedMark::conflict : mark;
}

}  // namespace

std::vector<cluster::Setting> SeedConflict::new_marks(const Situation& now) {
  std::vector<cluster::Setting> marks;
  for (const auto& [seed, state] : now.seeds) {
    const SeedMark mark = mark_of(now, seed);
    const SeedMark next = next_mark(mark, state, now.forming);
    if (next == mark) continue;
    if (next == SeedMark::formed_without) {
      spdlog::warn("Seed {} has not joined: a new cluster begins without it", seed);
    }
    marks.push_back(cluster::next_setting(now.members, mark_name(seed),
                                          mark_value(next, now.cluster_key), now.self));
  }
  return marks;
}

bool SeedConflict::update(const Situation& now) {
  std::vector<std::string> foreign;
  bool marked = false;
  for (const auto& [seed, state] : now.seeds) {
    const bool conflict = mark_of(now, seed) == SeedMark::conflict;
    marked = marked || conflict;
    if (conflict || state == SeedState::foreign) foreign.push_back(seed);
  }
  const bool active = marked || foreign.size() > now.healthy_members;
  if (std::exchange(active_, active) == active) return false;
  if (!active) {
    spdlog::info("The conflict with the seeds has ended");
    return true;
  }
  spdlog::error(
      "Conflict: the data at the seeds {} belongs to another cluster of the same name. {} This "
      "node is not ready until the nodes of one side are emptied and have joined the other: see "
      "'Two clusters of one name' in docs/operating/running-a-cluster.md",
      fmt::join(foreign, ", "),
      marked ? "This cluster began empty while they were down, so they may have the older keys."
             : "They outnumber the healthy members of this cluster.");
  return true;
}

void copy_seed_marks(const cluster::MemberList& from, cluster::MemberList& to) {
  for (const auto& [name, setting] : from.settings()) {
    if (name.starts_with(kSeedMarkPrefix)) to.merge(setting);
  }
}

}  // namespace quorate::server
