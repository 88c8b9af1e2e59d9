#include "server/damaged_files.h"

#include <cerrno>

#include "quorate/cluster/member_list.h"
#include "quorate/runtime/events.h"
#include "quorate/runtime/log.h"
#include "quorate/runtime/remove_tree.h"
#include "quorate/storage/lmdb/row_store.h"

#include "server/setting_aside.h"
#include "server/settings_of.h"

namespace quorate::server {
namespace {

constexpr const char* kDamagedFolder = "damaged";
// The files move into this folder first, so that a start after a crash moves the rest.
constexpr const char* kUnfinishedFolder = "damaged.new";
constexpr size_t kReplicasWithSpare = 3;

}  // namespace

bool DamagedFiles::give_up(const runtime::Error& failure, const Config& config) {
  if (failure.errno_value != storage::kDamaged && failure.errno_value != EBADMSG) return false;
  size_t replicas = std::min<size_t>(config.cluster_seeds.size(), config.replicas);
  if (const auto members = cluster::load_members(files_, path("members"))) {
    if (!*members) return false;
    replicas = std::min<size_t>(seeds_of(**members).size(),
                                cluster::Configuration::of(**members).active.quorum.replicas);
  }
  if (replicas < kReplicasWithSpare || !files_.make_directory(path(kUnfinishedFolder)))
    return false;
  spdlog::error("{}", failure.message);
  runtime::log_event(runtime::EventKind::damage, runtime::Severity::critical,
                     fmt::format("This node moves its files to '{}', and fetches all keys from the "
                                 "other members. That folder "
                                 "can be deleted once the node is ready",
                                 path(kDamagedFolder)));
  return true;
}

runtime::Status DamagedFiles::set_aside() {
  const std::string unfinished = path(kUnfinishedFolder);
  if (!files_.exists(unfinished)) return forget_former_cluster();
  runtime::Status status = move_own_files(files_, directory_, unfinished);
  if (status && files_.exists(path(kDamagedFolder))) {
    status = runtime::remove_tree(files_, path(kDamagedFolder));
  }
  if (status) status = files_.rename(unfinished, path(kDamagedFolder));
  return status ? files_.sync_directory(directory_) : status;
}

// A node that has joined again may later be started alone.
runtime::Status DamagedFiles::forget_former_cluster() {
  const std::string former = path(kDamagedFolder) + "/members";
  if (!files_.exists(former) || awaits_rejoin()) return {};
  return files_.rename(former, former + ".old");
}

bool DamagedFiles::awaits_rejoin() const {
  if (!files_.exists(path(kDamagedFolder) + "/members")) return false;
  const auto members = cluster::load_members(files_, path("members"));
  return members && (!*members || (*members)->size() < 2);
}

std::vector<std::string> DamagedFiles::former_seeds() const {
  const auto members = cluster::load_members(files_, path(kDamagedFolder) + "/members");
  return members && *members ? seeds_of(**members) : std::vector<std::string>();
}

}  // namespace quorate::server
