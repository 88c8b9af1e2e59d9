#include "tools/import/target_masters.h"

#include <algorithm>
#include <initializer_list>
#include <string_view>
#include <utility>

#include "quorate/object/key.h"
#include "quorate/protocol/resp/reply_reader.h"
#include "quorate/psync/remote/reply_parts.h"
#include "quorate/runtime/assert.h"

namespace quorate::redis {
namespace {

constexpr uint64_t kMasterTimeoutUs = 10'000'000;

bool is_sign_of_failover(std::string_view reply) {
  return std::ranges::any_of(std::initializer_list<std::string_view>{"-CLUSTERDOWN", "-READONLY",
                                                                     "-LOADING", "-MASTERDOWN"},
                             [reply](std::string_view code) { return reply.starts_with(code); });
}

}  // namespace

TargetMasters::TargetMasters(Topology topology) : topology_(std::move(topology)) {
  QUORATE_ASSERT(!topology_.nodes.empty());
  for (const ServerUrl& url : topology_.nodes) master_at(url);
  owners_.assign(object::kSlots, &master_at(topology_.nodes.front()));
}

RemoteServer& TargetMasters::master_at(const ServerUrl& url) {
  std::unique_ptr<RemoteServer>& server = masters_[url.address()].server;
  if (server == nullptr) {
    server = std::make_unique<RemoteServer>(*topology_.server.connector, url, topology_.nodes);
    server->set_options({.response_timeout_us = kMasterTimeoutUs, .reconnects = false});
  }
  return *server;
}

runtime::Result<std::vector<TargetMasters::Outcome>> TargetMasters::execute(
    Worker& worker, unsigned db, const CommandPipeline& pipeline, std::span<const uint16_t> slots) {
  std::map<RemoteServer*, std::vector<size_t>> parts;
  for (size_t i = 0; i < pipeline.count(); ++i) parts[owners_[slots[i]]].push_back(i);
  std::vector<Outcome> outcomes(pipeline.count());
  const size_t masters_before = masters_.size();
  for (const auto& [master, places] : parts) {
    CommandPipeline part;
    for (const size_t i : places) part.add_encoded(pipeline.each(i));
    const auto replies = master->execute(worker, db, part);
    if (!replies) return std::unexpected(replies.error());
    for (size_t at = 0; at < places.size(); ++at) {
      Outcome& outcome = outcomes[places[at]];
      outcome.reply = (*replies)->each[at];
      if (is_sign_of_failover(outcome.reply)) {
        return runtime::fail(master->url().address() + ": " +
                             std::string(reason_of(outcome.reply)));
      }
      if (!(*replies)->routes.empty()) outcome.route = (*replies)->routes[at];
      if (outcome.route.node == nullptr) continue;
      RemoteServer& replier = master_at(*outcome.route.node);
      if (!outcome.route.asking) owners_[slots[places[at]]] = &replier;
    }
  }
  // A new master is watched from its first write on.
  const runtime::Status checked =
      masters_.size() == masters_before ? runtime::Status() : check(worker);
  if (!checked) return std::unexpected(checked.error());
  return outcomes;
}

runtime::Status TargetMasters::change_functions(Worker& worker, Args command, bool required) {
  for (const auto& [address, master] : masters_) {
    const auto reply = master.server->call(worker, 0, command);
    if (!reply) return std::unexpected(reply.error());
    if (!is_error(*reply) || (!required && is_unknown_command(*reply))) continue;
    runtime::Error error = master.server->refusal("FUNCTION", *reply).error();
    if (is_sign_of_failover(*reply)) return runtime::fail(error.message);
    error.message += "\nWith --match '*', function libraries are left alone.";
    return std::unexpected(error);
  }
  return {};
}

// HELLO needs no permission.
runtime::Status TargetMasters::check(Worker& worker) {
  CommandPipeline pipeline;
  pipeline.add({"HELLO", "2"});
  pipeline.add({"INFO", "stats"});
  for (auto& [address, master] : masters_) {
    const auto replies = master.server->execute(worker, 0, pipeline);
    if (!replies) return std::unexpected(replies.error());
    if (text_in_reply(field_in_reply((*replies)->each[0], "role")) == "replica") {
      return runtime::fail(address + ": it is a replica");
    }
    const std::string_view evicted = info_field((*replies)->each[1], "evicted_keys");
    const std::string before = std::exchange(master.evicted_keys, evicted);
    if (!before.empty() && !evicted.empty() && evicted != before && evicted != "0") {
      return runtime::fail(runtime::ErrorCode::refused,
                           address + ": it evicts keys, so it cannot hold all of them");
    }
  }
  return {};
}

}  // namespace quorate::redis
