#include "commands/admin/reconfiguration_commands.h"

#include <algorithm>
#include <fmt/format.h>
#include <functional>
#include <optional>
#include <ranges>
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

constexpr std::string_view kWouldLoseMajority =
    "ERR some slots would lose half of their replicas or more. If these nodes are lost for good, "
    "add FORCE, which may lose acknowledged writes";

// Runs `request` on the control thread, and replies with `success` or with its error.
void reconfigure(CommandContext& context, std::string success,
                 std::function<void(ClusterAdmin&, SettingsChanged)> request) {
  auto reply = [success = std::move(success),
                finish = context.defer()](const runtime::Status& status) mutable {
    finish([&](ReplyWriter& writer) {
      if (!status) return writer.error(error_reply_of(status.error()));
      writer.simple(success);
    });
  };
  ShardEnv& env = context.env;
  env.control().executor().post(
      [&env, request = std::move(request), reply = std::move(reply)]() mutable {
        request(env.control().cluster(),
                [&env, reply = std::move(reply)](runtime::Status status) mutable {
                  env.loop().post([status = std::move(status), reply = std::move(reply)]() mutable {
                    reply(status);
                  });
                });
      });
}

// Returns the slots that lose half of their replicas or more, on the active or the previous ring. A
// member that responds passes its writes on to the others, unless it is given up.
std::vector<cluster::ClusterView::Range> endangered_slots(const cluster::ClusterView& view,
                                                          const NodeNames& names, bool is_forced) {
  const auto is_lost_now = [&](cluster::ClusterView::Place place) {
    const auto is_member = [&](const std::string& name) {
      return object::parse_node_id(name) == view.member(place).id;
    };
    return std::ranges::any_of(names, is_member) && (is_forced || !view.member(place).responds());
  };
  const auto is_lost = [&](cluster::ClusterView::Place place) {
    const cluster::ClusterView::Node& member = view.member(place);
    return is_lost_now(place) || member.is_given_up ||
           (member.status > cluster::MemberStatus::normal && !member.responds());
  };
  const auto is_endangered = [&](std::span<const cluster::ClusterView::Place> replicas) {
    return std::ranges::any_of(replicas, is_lost_now) &&
           2 * std::ranges::count_if(replicas, is_lost) >= std::ssize(replicas);
  };
  std::vector<cluster::ClusterView::Range> slots;
  for (const cluster::ClusterView::Range range : view.ranges()) {
    const uint16_t slot = range.front();
    if (!is_endangered(view.preference_list(slot)) && !is_endangered(view.other_list(slot)))
      continue;
    if (slots.empty() || slots.back().back() + 1 != slot) slots.push_back(range);
    slots.back() = std::views::iota(slots.back().front(), static_cast<uint16_t>(range.back() + 1));
  }
  return slots;
}

// The values of a CONFIG SET. A quorum of 0 stands for a majority.
struct QuorumChanges {
  std::optional<unsigned> replicas, read, write;
  std::string_view coordinators;
  bool has_other_directive = false;

  // A quorum that is not named stays a majority if it was one.
  cluster::Quorum applied_to(const cluster::Quorum& before) const {
    cluster::Quorum after{replicas.value_or(before.replicas)};
    const auto value_of = [&](std::optional<unsigned> named, unsigned old) {
      const unsigned value = named.value_or(old == before.majority() ? 0 : old);
      return value == 0 ? after.majority() : value;
    };
    after.read = value_of(read, before.read);
    after.write = value_of(write, before.write);
    return after;
  }
};

runtime::Result<QuorumChanges> parse_quorum_changes(std::span<const std::string> words) {
  QuorumChanges changes;
  for (size_t i = 0; i < words.size(); i += 2) {
    std::optional<unsigned>* field = nullptr;
    if (same_name(words[i], "replicas")) field = &changes.replicas;
    if (same_name(words[i], "read-quorum")) field = &changes.read;
    if (same_name(words[i], "write-quorum")) field = &changes.write;
    if (same_name(words[i], cluster::kCoordinatorsDirective)) changes.coordinators = words[i + 1];
    const int64_t value = object::parse_integer(words[i + 1]).value_or(0);
    if (field == nullptr) {
      changes.has_other_directive = true;
    } else if (field != &changes.replicas && same_name(words[i + 1], "majority")) {
      *field = 0;
    } else if (value >= 1 && std::cmp_less_equal(value, cluster::Ring::kReplicasMax)) {
      *field = static_cast<unsigned>(value);
    } else {
      return runtime::fail(
          fmt::format("'{}' must be between 1 and {}", words[i], cluster::Ring::kReplicasMax));
    }
  }
  return changes;
}

}  // namespace

void cluster_forget_command(CommandContext& context) {
  const bool is_forced = context.args.size() > 3 && same_name(context.args.back(), "FORCE");
  NodeNames names(context.args.begin() + 2, context.args.end() - (is_forced ? 1 : 0));
  const auto slots = endangered_slots(context.env.cluster().view(), names, is_forced);
  if (!slots.empty() && !is_forced) return context.reply.error(kWouldLoseMajority);
  std::string success = slots.empty() ? "OK" : "OK, these slots may have lost writes:";
  for (const auto& range : slots) success += fmt::format(" {}-{}", range.front(), range.back());
  reconfigure(context, std::move(success),
              [names = std::move(names), is_forced](ClusterAdmin& admin, SettingsChanged done) {
                admin.forget(names, is_forced, std::move(done));
              });
}

bool changes_quorum(CommandContext& context, std::span<const std::string> changes) {
  const auto refuse = [&context](std::string_view reason) {
    context.reply.error(fmt::format("ERR CONFIG SET failed - {}", reason));
    return true;
  };
  const auto parsed = parse_quorum_changes(changes);
  if (!parsed) return refuse(parsed.error().message);
  const cluster::ClusterView& view = context.env.cluster().view();
  const auto coordinators = cluster::kCoordinatorsNames.at(std::to_underlying(view.coordinators()));
  if (!view.alone() && !view.configuration().is_chosen() && !parsed->coordinators.empty() &&
      !same_name(parsed->coordinators, coordinators)) {
    return refuse("coordinators cannot change until all nodes run 0.15.0 without hold-data-format");
  }
  const cluster::Quorum& before = view.configuration().wanted;
  const cluster::Quorum after = parsed->applied_to(before);
  if (!parsed->replicas && !parsed->read && !parsed->write) return false;
  if (parsed->has_other_directive) {
    return after != before &&
           refuse("replicas and the quorums cannot change together with other directives");
  }
  if (std::max(after.read, after.write) > after.replicas)
    return refuse("read-quorum and write-quorum cannot be more than replicas");
  reconfigure(context, "OK", [after](ClusterAdmin& admin, SettingsChanged done) {
    admin.change_quorum(after, std::move(done));
  });
  return true;
}

}  // namespace quorate::redis
