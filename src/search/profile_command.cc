// FT.PROFILE runs FT.SEARCH or FT.AGGREGATE, and adds to the reply what each shard has done. The
// reply has the layout of Redis 8.
//
//   part   = the part of the command, microseconds, clause …
//   clause = the fields of a ClauseProfile, in their order
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "quorate/object/wire.h"

#include "search/command_lists.h"
#include "search/index_request.h"
#include "search/query/matcher.h"

namespace quorate::redis::search {
namespace {

constexpr const char* kMalformedProfile = "ERR another node's profile is malformed";

struct Profile {
  bool is_limited = false;
  bool shows_clauses = false;
  uint64_t parsing_us = 0;
  std::string report = {};  // in RESP, once the parts have arrived
};

std::string compute_profiled_part(const IndexPlan& plan, ShardScope scope) {
  std::vector<ClauseProfile> clauses;
  scope.profile = &clauses;
  const runtime::Clock& clock = scope.worker.env().loop().clock();
  const uint64_t began_us = clock.latest_us();
  const std::string inner = plan.compute_part(scope);
  std::string part;
  wire::Writer{part}(inner, clock.latest_us() - began_us, wire::rest(clauses));
  return part;
}

// Reads a clause and those below it.
void write_clause_profile(ReplyWriter& reply, object::ByteReader& in, bool is_limited,
                          unsigned depth, Pace& pace) {
  const auto [type, term, estimate, tests, matches, children] = wire::read<ClauseProfile>(in);
  if (!in.ok() || children > in.remaining() || depth > 2 * kQueryDepthMax)
    throw Refusal(kMalformedProfile);
  pace.step(16);
  reply.map(4 + !term.empty() + (children != 0));
  reply.simple("Type");
  reply.bulk(type);
  if (!term.empty()) {
    reply.simple("Term");
    reply.bulk(term);
  }
  for (const auto& [name, count] : {std::pair("Number of reading operations", tests),
                                    {"Number of matches", matches},
                                    {"Estimated number of matches", estimate}}) {
    reply.simple(name);
    reply.integer(static_cast<int64_t>(count));
  }
  if (children == 0) return;
  reply.simple("Child iterators");
  OutputBuffer omitted;
  ReplyWriter inner = reply;
  if (is_limited && type == "UNION") {
    reply.bulk("The number of iterators in the union is " + std::to_string(children));
    inner = ReplyWriter(omitted, 2);
  }
  inner.array(children);
  for (uint64_t i = 0; i < children; ++i)
    write_clause_profile(inner, in, is_limited, depth + 1, pace);
}

void write_milliseconds(ReplyWriter& reply, std::string_view name, uint64_t us) {
  reply.simple(name);
  reply.double_(static_cast<double>(us) / 1000);
}

// Writes the profiles of the shards, and returns the parts of the command.
std::vector<std::string> write_shard_profiles(ReplyWriter& reply, const Profile& profile,
                                              std::span<const std::string> parts, Pace& pace) {
  std::vector<std::string> inner;
  reply.simple("Shards");
  reply.array(parts.size());
  for (const std::string& part : parts) {
    object::ByteReader in(part);
    pace.step_bytes(inner.emplace_back(in.sized()).size());
    reply.map(2 + profile.shows_clauses);
    write_milliseconds(reply, "Total profile time", in.varint());
    write_milliseconds(reply, "Parsing time", profile.parsing_us);
    if (!in.ok()) throw Refusal(kMalformedProfile);
    if (!profile.shows_clauses) continue;
    reply.simple("Iterators profile");
    write_clause_profile(reply, in, profile.is_limited, 0, pace);
  }
  return inner;
}

void write_profiled_reply(ReplyWriter& reply, std::string_view results, const Profile& profile) {
  if (results.starts_with('-')) return reply.raw(results);
  reply.raw(reply.resp3() ? "%2\r\n+Results\r\n" : "*2\r\n");
  reply.raw(results);
  if (reply.resp3()) reply.simple("Profile");
  reply.raw(profile.report);
}

void combine_profiled_parts(const IndexPlan& plan, Profile& profile, const runtime::Clock& clock,
                            std::span<const std::string> parts, ReplyWriter& reply, Pace& pace) {
  const int protocol = reply.resp3() ? 3 : 2;
  OutputBuffer report, results;
  ReplyWriter to_report(report, protocol), to_results(results, protocol);
  to_report.map(2);
  const std::vector<std::string> inner = write_shard_profiles(to_report, profile, parts, pace);
  const uint64_t began_us = clock.latest_us();
  plan.combine(inner, to_results, pace);
  to_report.simple("Coordinator");
  to_report.map(1);
  write_milliseconds(to_report, "Total Coordinator time", clock.latest_us() - began_us);
  profile.report = report.view();
  if (!results.empty()) write_profiled_reply(reply, results.view(), profile);
}

IndexPlan plan_profile(ShardSearch& search, const std::shared_ptr<const Definition>& definition,
                       const Request& request) {
  ArgumentReader in(request.args.subspan(2));
  in.refuse_any({"HYBRID"});
  const bool is_search = in.skip("SEARCH");
  if (!is_search && !in.skip("AGGREGATE")) throw Refusal("No `SEARCH` or `AGGREGATE` provided");
  // The counts of a clause include documents that a restricted user may not read.
  const auto profile = std::make_shared<Profile>(in.skip("LIMITED"), request.restricted_as == 0);
  if (!in.skip("QUERY") || in.at_end()) throw Refusal("The QUERY keyword is expected");
  std::vector<std::string_view> args{request.args[0], request.args[1]};
  args.insert(args.end(), in.rest().begin(), in.rest().end());
  Request command = request;
  command.args = args;
  const runtime::Clock& clock = search.env().loop().clock();
  const uint64_t began_us = clock.latest_us();
  const Planner planner = is_search ? search_planner() : aggregation_planner();
  const auto inner = std::make_shared<const IndexPlan>(planner(search, definition, command));
  profile->parsing_us = clock.latest_us() - began_us;
  IndexPlan plan = *inner;
  plan.compute_part = [inner](const ShardScope& scope) {
    return compute_profiled_part(*inner, scope);
  };
  plan.combine = [inner, profile, &clock](auto parts, ReplyWriter& reply, Pace& pace) {
    combine_profiled_parts(*inner, *profile, clock, parts, reply, pace);
  };
  plan.follow_up = [inner, profile, protocol = request.protocol](Finish finish) {
    inner->follow_up([profile, protocol, finish = std::move(finish)](const auto& write) mutable {
      OutputBuffer results;
      ReplyWriter to_results(results, protocol);
      write(to_results);
      finish([&](ReplyWriter& reply) { write_profiled_reply(reply, results.view(), *profile); });
    });
  };
  return plan;
}

constexpr CommandSpec kProfileCommands[] = {
    CommandSpec("ft.profile", -5, kReads, {}, handler<index_command<plan_profile>>,
                "index command<SEARCH|AGGREGATE> LIMITED? QUERY=query option?*", "2.2.0",
                "That of the command.",
                "Runs a search or an aggregation, and reports the work of each shard.",
                kOverAllSlots),
};

}  // namespace

ConstList<CommandSpec> profile_commands() { return kProfileCommands; }

}  // namespace quorate::redis::search
