#include "commands/admin/forget_command.h"

#include <algorithm>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "quorate/dispatch/routing/shared_definitions.h"
#include "quorate/engine/ask_control.h"
#include "quorate/engine/cluster_admin.h"
#include "quorate/protocol/table/command_table.h"

namespace quorate::redis {
namespace {

using NodeNames = std::vector<std::string>;

constexpr std::string_view kNoMajorityToForget =
    "NOQUORUM a majority of the members must respond. If the others are lost for good, add FORCE, "
    "which may lose acknowledged writes";
constexpr std::string_view kWouldLoseMajority =
    "ERR some slots would lose half of their replicas or more. If these nodes are lost for good, "
    "add "
    "FORCE, which may lose acknowledged writes";

bool is_named(const NodeNames& names, const cluster::ClusterView::Node& member) {
  return std::ranges::any_of(
      names, [&](const std::string& name) { return object::parse_node_id(name) == member.id; });
}

// A member that responds has passed its writes on to the others.
bool keeps_majorities(const cluster::ClusterView& view, const NodeNames& names) {
  const auto is_forgotten = [&](cluster::ClusterView::Place place) {
    return is_named(names, view.member(place)) && !view.member(place).responds();
  };
  const auto is_lost = [&](cluster::ClusterView::Place place) {
    return is_forgotten(place) || view.member(place).removed();
  };
  return std::ranges::none_of(view.ranges(), [&](cluster::ClusterView::Range range) {
    const auto replicas = view.preference_list(range.front());
    return std::ranges::any_of(replicas, is_forgotten) &&
           2 * std::ranges::count_if(replicas, is_lost) >= std::ssize(replicas);
  });
}

void forget(ShardEngine& engine, NodeNames names, Finish finish) {
  auto forget_each = [names = std::move(names)](ServerControl& control) -> runtime::Status {
    for (const std::string& name : names) {
      if (auto forgotten = control.cluster().forget(name); !forgotten) return forgotten;
    }
    return {};
  };
  ask_control(engine, std::move(finish), std::move(forget_each), reply_status);
}

// A node that is cut off takes the others for alive at first, so only their responses count.
runtime::Async<void> forget_with_majority(ShardEngine& engine, NodeNames names, Finish finish) {
  const bool has_majority = co_await fetch_definitions(engine, Majority::always);
  if (has_majority && keeps_majorities(engine.cluster().view(), names)) {
    co_return forget(engine, std::move(names), std::move(finish));
  }
  finish([&](ReplyWriter& reply) {
    reply.error(has_majority ? kWouldLoseMajority : kNoMajorityToForget);
  });
}

}  // namespace

void cluster_forget_command(CommandContext& context) {
  ShardEngine& engine = context.engine;
  const bool is_forced = context.args.size() > 3 && same_name(context.args.back(), "FORCE");
  NodeNames names(context.args.begin() + 2, context.args.end() - (is_forced ? 1 : 0));
  const cluster::ClusterView& view = engine.cluster().view();
  const auto is_removed = [&](const cluster::ClusterView::Node& member) {
    return member.id != view.self_id() && is_named(names, member);
  };
  if (is_forced || !engine.clustered() || std::ranges::none_of(view.members(), is_removed)) {
    return forget(engine, std::move(names), context.defer());
  }
  engine.coroutines().start(forget_with_majority(engine, std::move(names), context.defer()));
}

}  // namespace quorate::redis
