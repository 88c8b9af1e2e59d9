#include "tools/backup/source_nodes.h"

#include <algorithm>
#include <tuple>

#include "quorate/protocol/resp/reply_reader.h"
#include "quorate/psync/remote/cluster_nodes.h"
#include "quorate/psync/remote/reply_parts.h"
#include "quorate/runtime/words.h"

namespace quorate::redis {
namespace {

constexpr uint64_t kProbeTimeoutUs = 2'000'000;

bool is_ready_for_backup(std::string_view readiness) {
  return readiness.empty() || readiness == "ready";
}

}  // namespace

// The first line of the file is the URL's address. Another address may be another cluster.
SourceNodes::SourceNodes(const BackupJob& job) : job_(job), path_(job.folder.path() + "/nodes") {
  const std::string saved = runtime::read_file(job.folder.files(), path_).value_or("");
  std::string_view lines = saved;
  if (runtime::next_word(lines, '\n') != job.source.url.address()) return;
  while (!lines.empty()) {
    std::string_view line = runtime::next_word(lines, '\n');
    const std::string_view id = runtime::next_word(line, ' ');
    members_.push_back({std::string(id), std::string(line)});
  }
}

runtime::Result<SourceNodes::Probe> SourceNodes::probe(Worker& worker, const ServerUrl& url) const {
  RemoteServer server(*job_.source.connector, url);
  server.set_options({.response_timeout_us = kProbeTimeoutUs, .attempts = 1});
  CommandPipeline pipeline;
  pipeline.add({"INFO", "persistence", "progress"});
  pipeline.add({"CLUSTER", "NODES"});
  pipeline.add({"DYN.MEMBERS", "NODES"});  // for a cluster that looks like a standalone Redis
  const auto replies = server.execute(worker, 0, pipeline);
  if (!replies) return std::unexpected(replies.error());
  const std::string_view info = (*replies)->each[0];
  if (!is_error(info) && info_field(info, "backup_last_time").empty()) {
    return runtime::fail(runtime::ErrorCode::refused,
                         url.address() + ": a backup needs Quorate 0.12.1 or later");
  }
  Probe probed{.readiness = std::string(info_field(info, "readiness"))};
  const std::string_view nodes = (*replies)->each[is_error((*replies)->each[1]) ? 2 : 1];
  for (std::string_view lines = text_in_reply(nodes); !lines.empty();) {
    const ClusterNodeLine node = next_cluster_node(lines);
    probed.members.push_back({std::string(node.id), std::string(node.address)});
    if (node.is_myself()) probed.id = node.id;
  }
  return probed;
}

runtime::Result<ServerUrl> SourceNodes::choose(Worker& worker) {
  const ServerUrl& url = job_.source.url;
  const runtime::Result<Probe> entry = probe(worker, url);
  if (!entry && is_lasting_refusal(entry.error())) return std::unexpected(entry.error());
  std::vector<Member> candidates = members_;
  if (entry) {
    // The URL may be that of a load balancer, so even its node is addressed directly if possible.
    const std::string last = members_.empty() ? entry->id : members_.front().id;
    const bool is_ready = is_ready_for_backup(entry->readiness);
    candidates = entry->members;
    std::erase_if(candidates, [&](const Member& member) {
      return entry->members.size() == 1 ||
             (is_ready && member.id != last && member.id != entry->id);
    });
    std::ranges::stable_partition(candidates,
                                  [&](const auto& member) { return member.id == last; });
  }
  for (const Member& member : candidates) {
    const ServerUrl direct = url_of_node(url, member.address);
    const auto probed = probe(worker, direct);
    if (probed && probed->id == member.id && is_ready_for_backup(probed->readiness)) {
      return use(direct, *probed);
    }
  }
  if (!entry) return std::unexpected(entry.error());
  if (is_ready_for_backup(entry->readiness)) return use(url, *entry);
  return runtime::fail(url.address() + ": it is not ready: " + entry->readiness);
}

ServerUrl SourceNodes::use(const ServerUrl& url, const Probe& probed) {
  std::vector<Member> members = probed.members;
  std::ranges::stable_partition(members, [&](const auto& of) { return of.id == probed.id; });
  std::string text = job_.source.url.address() + "\n";
  for (const Member& member : members) text += member.id + " " + member.address + "\n";
  members_ = std::move(members);
  // The file is only a hint, and the backup reports a folder that cannot be written.
  std::ignore = runtime::replace_file(job_.folder.files(), path_, text);
  return url;
}

}  // namespace quorate::redis
