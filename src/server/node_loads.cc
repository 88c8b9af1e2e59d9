// The loads of a node: what it does with the files of a Redis at its start, and DYN.LOAD.
#include <utility>

#include "quorate/cluster/followed_master.h"
#include "quorate/cluster/region_state.h"
#include "quorate/runtime/log.h"

#include "server/dump_upload.h"
#include "server/node_impl.h"

namespace quorate::server {

std::unique_ptr<DumpLoad> NodeImpl::make_dump_load() {
  return std::make_unique<DumpLoad>(DumpLoad::Parts{*loop_, *files_, data_, shards_, *cluster_,
                                                    loading_, *load_fence_, takeover_});
}

runtime::Status NodeImpl::find_dump() {
  const cluster::MemberList& members = cluster_->members();
  const bool joins = members.size() > 1 || !start_.config.cluster_seeds.empty();
  auto load = make_dump_load();
  const bool fenced_member =
      members.size() > 1 && members.setting(cluster::kLoadSetting) != nullptr;
  const bool nothing_loaded = joins && !holds_data_ && !cluster_->view()->load();
  if (fenced_member || nothing_loaded) {
    if (auto forgotten = load->forget_begun(); !forgotten) return forgotten;
  }
  if (auto opened = takeover_.open(holds_data_ && !load->has_begun()); !opened) return opened;
  if (load->has_begun() || (!holds_data_ && !joins)) {
    const auto found = load->find_files();
    if (!found) return std::unexpected(found.error());
    if (*found) dump_load_ = std::move(load);
    return {};
  }
  const bool is_linked = cluster::RegionState::of(members).identity.data_set != 0;
  if (!joins && !is_linked) return check_for_newer_files();
  if (const auto known = takeover_.check({.dump = true}); !known) {
    spdlog::warn("Saves will fail, because {}. Only a lone node without region links loads it",
                 known.error().message);
  }
  return {};
}

// If the node is to load newer files, this start fails, and the next one sets its own files aside.
runtime::Status NodeImpl::check_for_newer_files() {
  const auto found = takeover_.find();
  if (!found) return std::unexpected(found.error());
  const uint64_t state = data_state(shards_, cluster_->members());
  holds_only_loaded_keys_ = takeover_.is_as_loaded(state);
  if (!takeover_.are_unknown(*found)) return {};
  const bool is_replica = cluster::ReplicatedMaster::of(cluster_->members()).has_value();
  if (!is_replica && !takeover_.have_replaced(*found, state)) {
    return runtime::fail(fmt::format(
        "Both this node and another server have written in '{}'. To keep this node's keys, move {} "
        "out of that directory. To load the other server's keys instead, create the folder '{}', "
        "into which the node then moves its own data",
        data_.path(), takeover_.roots(), data_.set_aside_folder()));
  }
  spdlog::info("Only another server has written here since this node has loaded or saved its keys");
  if (auto made = files_->make_directory(data_.set_aside_folder()); !made) return made;
  next_start_ = start_;
  return runtime::fail("the node starts again without its data");
}

void NodeImpl::load_found_dump() {
  dump_load_->start(clients_.next_client_id(), [this](const runtime::Status& status) {
    if (stopping_) return;
    if (status) return follow_configured_master();
    spdlog::critical("{}", status.error().message);
    clean_ = false;
    stop();
  });
}

// The keys of the files are served until the master's arrive, as by a Redis replica.
void NodeImpl::follow_configured_master() {
  if (start_.config.replicaof.empty()) return loaded();
  cluster_->change_settings(
      [this](const cluster::MemberList& members) {
        const bool is_promoted = cluster::promotion_of(members) != cluster::Promotion::none;
        return replicaof_settings(start_.config, members, is_promoted);
      },
      [this](const runtime::Status& status) {
        if (stopping_) return;
        if (status) return loaded();
        spdlog::critical("Can't follow the master: {}", status.error().message);
        stop();
      });
}

std::vector<cluster::Setting> NodeImpl::settings_on_serving(const cluster::MemberList& members,
                                                            bool is_new) {
  // A member of a cluster waits until it has caught up.
  auto settings =
      members.size() == 1 ? reconcile_directives(members) : std::vector<cluster::Setting>();
  if (dump_load_ != nullptr) return settings;  // See follow_configured_master().
  const bool is_promoted = cluster::promotion_of(members) != cluster::Promotion::none;
  const bool has_own_keys = !is_new && (is_promoted || !holds_only_loaded_keys_);
  settings.append_range(replicaof_settings(start_.config, members, has_own_keys));
  return settings;
}

void NodeImpl::load_dump(const std::vector<std::string>& names,
                         std::move_only_function<void(runtime::Status)> ended) {
  if (loading().began_ms != 0) return ended(runtime::fail("Keys are being loaded already"));
  if (dump().began_ms != 0) return ended(runtime::fail("Background save already in progress"));
  loading_.begin();
  dump_load_ = make_dump_load();
  const redis::DumpLimits limits{commands_.types(), shards_[0]->store().shape().databases,
                                 config_.current()->proto_max_bulk_len_bytes};
  dump_load_->replace(names, clients_.next_client_id(), limits,
                      [this, ended = std::move(ended)](runtime::Status status) mutable {
                        if (!status) spdlog::error("{}", status.error().message);
                        loading_.end();
                        ended(std::move(status));
                      });
}

runtime::Status NodeImpl::upload_dump(uint64_t id, uint64_t offset, const std::string& bytes) {
  if (loading().began_ms != 0) return runtime::fail("Keys are being loaded already");
  return write_upload(*files_, data_.path(), id, offset, bytes);
}

}  // namespace quorate::server
