#include "psync/replica/master_set.h"

#include <algorithm>
#include <fmt/format.h>
#include <utility>

#include "quorate/engine/shard_env.h"
#include "quorate/runtime/log.h"

namespace quorate::redis {
namespace {

// Returns why the masters' RDB files would not fit together now, or an empty text.
std::string instability_of(const ClusterSurvey::Result& survey) {
  if (const size_t missing = slots_without_master(survey.reports).size(); missing != 0) {
    return fmt::format("{} slots of its cluster have no master that responds{}{}", missing,
                       survey.failure.empty() ? "" : "; ", survey.failure);
  }
  size_t claims = 0;
  bool migrating = false;
  for (const RedisNodeReport& node : survey.reports) {
    if (node.is_master) claims += node.slots.size();
    if (node.is_master && !node.migrating.empty()) migrating = true;
  }
  if (claims == object::kSlots && !migrating) return {};
  return "slots of its cluster are migrating. Wait for the resharding, or finish it with redis-cli "
         "--cluster fix";
}

// Returns the master that serves the stream now, or null. A master that has been replaced may not
// know it yet.
const RedisNodeReport* master_of(const MasterConnection& connection,
                                 const std::vector<RedisNodeReport>& reports) {
  const std::string& id = connection.master()->stream.applied().replication_id;
  const RedisNodeReport* found = nullptr;
  for (const RedisNodeReport& node : reports) {
    const bool matches = node.continues(id) || node.address == connection.address();
    if (node.is_master && matches && (found == nullptr || node.epoch > found->epoch)) found = &node;
  }
  return found;
}

}  // namespace

MasterSet::MasterSet(const MasterLink::Parts& parts, const MasterLinkSettings& settings,
                     Start start, Handler handler)
    : parts_(parts), settings_(settings), named_(start.named), handler_(std::move(handler)) {
  const bool is_cluster =
      start.position ? start.position->is_cluster : !start.cluster_nodes.empty();
  if (is_cluster) start_surveys(std::move(start.cluster_nodes));
  if (!start.position) {
    if (!is_cluster) connect(named_);
    return;
  }
  make_streams();
  for (const SourcePosition::Master& master : start.position->masters) {
    MasterConnection& connection = *connect(is_cluster ? master.address : named_).connection;
    connection.attach(*streams_, streams_->add(master));
  }
}

void MasterSet::close() {
  closed_ = true;
  for (const Link& link : links_) link.connection->close();
}

MasterSet::Link& MasterSet::connect(const MasterAddress& address) {
  std::string file =
      survey_ == nullptr ? "replicaof.rdb" : fmt::format("replicaof-{}.rdb", ++files_);
  links_.push_back({std::make_unique<MasterConnection>(
      parts_, settings_, static_cast<MasterConnection::Owner&>(*this), address, std::move(file))});
  return links_.back();
}

// This may run inside a callback of a connection, so connections are destroyed later.
void MasterSet::drop(const std::function<bool(const Link&)>& is_dropped) {
  for (Link& link : links_) {
    if (!is_dropped(link)) continue;
    link.connection->close();
    parts_.env.loop().post([old = std::move(link.connection)] {});
  }
  std::erase_if(links_, [](const Link& link) { return link.connection == nullptr; });
}

void MasterSet::make_streams() {
  std::function<void()> needs_survey;
  if (survey_ != nullptr) needs_survey = [this] { survey_->hurry(); };
  streams_ = std::make_unique<SourceStreams>(parts_.env, std::move(needs_survey));
}

void MasterSet::end_streams() {
  handler_.streams_end();
  for (const Link& link : links_) link.connection->detach();
  streams_ = nullptr;
}

void MasterSet::on_applied() {
  for (const Link& link : links_) link.connection->on_applied();
}

void MasterSet::acknowledge() {
  for (const Link& link : links_) link.connection->acknowledge();
}

void MasterSet::fill(MasterLinkStats& stats) const {
  stats.offset = stats.read_offset = stats.lag_bytes = stats.sync_bytes = stats.sync_bytes_all = 0;
  stats.masters = links_.size();
  stats.masters_up = 0;
  stats.last_io_ms = links_.empty() ? 0 : UINT64_MAX;
  bool downloads = false;
  for (const auto& [connection, planned_slots, surveyed_offset] : links_) {
    const SourceStreams::Master* const master = connection->master();
    const StreamPosition& at = master ? master->stream.applied() : connection->rdb_position();
    const uint64_t received = master ? master->stream.received_offset() : at.offset;
    if (connection == links_.front().connection) stats.replication_id = at.replication_id;
    stats.offset += at.offset;
    stats.read_offset += received;
    stats.last_io_ms = std::min(stats.last_io_ms, connection->stats().last_read_ms);
    if (master != nullptr) {
      stats.lag_bytes += std::max(received, surveyed_offset) - at.offset;
      stats.masters_up += connection->is_linked() ? 1 : 0;
    } else if (!at.replication_id.empty()) {
      downloads = true;
      stats.sync_bytes += connection->stats().rdb_bytes;
      stats.sync_bytes_all += connection->stats().rdb_bytes_all;
    }
  }
  using State = MasterLinkStats::Link;
  const bool up = !links_.empty() && stats.masters_up == stats.masters;
  stats.link = up ? State::up : downloads ? State::syncing : State::connecting;
}

std::set<MasterAddress> MasterSet::cluster_nodes() const {
  return survey_ == nullptr ? std::set<MasterAddress>() : survey_->known_nodes();
}

// ---- events of the connections

void MasterSet::on_cluster_node() {
  if (survey_ != nullptr) return;
  spdlog::info("The master {} is a node of a Redis Cluster; all its masters are replicated",
               named_.text());
  end_streams();
  drop([](const Link&) { return true; });
  start_surveys({});
}

void MasterSet::on_broken(const MasterConnection& connection, const std::string& reason) {
  handler_.delayed(survey_ == nullptr ? reason : connection.address().text() + ": " + reason);
}

void MasterSet::on_full_resync(MasterConnection& connection) {
  if (survey_ == nullptr) return end_streams();
  if (connection.master() != nullptr) {
    return handler_.failed(connection.address().text() + " cannot continue its stream", true);
  }
  survey_follows_forks_ = owners_confirmed_ = false;
  survey_->hurry();
}

void MasterSet::on_downloaded(MasterConnection& connection) {
  if (streams_ == nullptr) return report_downloads();
  if (connection.rdb_has_keys()) {
    return handler_.failed("the new master " + connection.address().text() + " has keys", true);
  }
  connection.attach(*streams_, streams_->add({connection.rdb_position(), connection.address()}));
  if (!closed_) handler_.changed();
}

// ---- full resynchronisation

void MasterSet::report_downloads() {
  const auto is_downloaded = [](const Link& link) { return link.connection->is_downloaded(); };
  if (survey_ != nullptr && !owners_confirmed_) return;
  if (std::ranges::all_of(links_, is_downloaded)) handler_.downloaded();
}

MasterSet::RdbFiles MasterSet::take_rdb_files() {
  RdbFiles files;
  for (const Link& link : links_) {
    files.names.push_back(link.connection->file());
    files.downloads.push_back(link.connection->take_download());
  }
  return files;
}

void MasterSet::begin_streams() {
  make_streams();
  for (const auto& [connection, slots, offset] : links_) {
    if (closed_) return;
    const MasterAddress address = survey_ == nullptr ? MasterAddress() : connection->address();
    connection->attach(*streams_,
                       streams_->add({connection->rdb_position(), address, format_slots(slots)}));
  }
}

void MasterSet::plan_full_resync(const ClusterSurvey::Result& survey) {
  if (owners_confirmed_) return;
  const std::string instability = instability_of(survey);
  if (links_.empty()) {
    if (!instability.empty()) return handler_.delayed(instability);
    for (const RedisNodeReport& node : survey.reports) {
      if (node.is_master) connect(node.address).planned_slots = node.slots;
    }
    return handler_.changed();
  }
  const auto is_unchanged = [&](const Link& link) {
    return std::ranges::any_of(survey.reports, [&](const RedisNodeReport& node) {
      return node.is_master && node.address == link.connection->address() &&
             node.slots == link.planned_slots;
    });
  };
  if (!instability.empty() || !std::ranges::all_of(links_, is_unchanged)) {
    return handler_.failed("its cluster has changed during the full resynchronisation", true);
  }
  owners_confirmed_ = survey_follows_forks_;
  report_downloads();
}

// ---- surveys of a Redis Cluster

void MasterSet::start_surveys(std::set<MasterAddress> seeds) {
  seeds.insert(named_);
  ClusterSurvey::Handler handler;
  handler.begins = [this] { return begin_survey(); };
  handler.ended = [this](const ClusterSurvey::Result& survey) {
    if (closed_) return;
    if (streams_ == nullptr) return plan_full_resync(survey);
    if (!marks_.empty()) follow_changes(survey.reports);
  };
  survey_ =
      std::make_unique<ClusterSurvey>(parts_, settings_, std::move(seeds), std::move(handler));
}

std::vector<MasterAddress> MasterSet::begin_survey() {
  std::vector<MasterAddress> addresses;
  marks_.clear();
  survey_follows_forks_ = !links_.empty();
  for (const Link& link : links_) {
    addresses.push_back(link.connection->address());
    if (link.connection->rdb_position().replication_id.empty()) survey_follows_forks_ = false;
    if (const SourceStreams::Master* const master = link.connection->master()) {
      marks_[&master->stream] = {.complete_before = master->stream.complete_offset()};
    }
  }
  return addresses;
}

void MasterSet::follow_changes(const std::vector<RedisNodeReport>& reports) {
  const object::SlotSet unclaimed = slots_without_master(reports);
  std::set<const RedisNodeReport*> followed;
  std::set<const MasterConnection*> retired;
  for (auto& [connection, planned_slots, surveyed_offset] : links_) {
    if (connection->master() == nullptr) continue;
    const MasterStream& stream = connection->master()->stream;
    const RedisNodeReport* node = master_of(*connection, reports);
    if (node != nullptr && node->address != connection->address()) {
      spdlog::info("The master {} has replaced {}", node->address.text(),
                   connection->address().text());
      connection->move_to(node->address);
    }
    if (node == nullptr) {
      object::SlotSet slots = streams_->order()->slots_of(stream);
      if (slots.empty() && stream.waiting_bytes() == 0) retired.insert(connection.get());
      if (slots.empty()) continue;
      slots.keep(unclaimed);
      if (!slots.empty()) continue;  // A failover is due.
      // A master that has given away its last slot becomes a replica. Until it has synchronised, it
      // still reports the end of its own stream.
      const auto former =
          std::ranges::find(reports, connection->address(), &RedisNodeReport::address);
      if (former == reports.end() || former->replication_id != stream.applied().replication_id) {
        return handler_.failed(
            "the end of the stream of " + connection->address().text() + " is missing", true);
      }
      node = &*former;
    }
    followed.insert(node);
    // A restarted master has another stream, which its connection is about to find out.
    const auto mark = marks_.find(&stream);
    if (mark == marks_.end() || !node->continues(stream.applied().replication_id)) continue;
    mark->second = {mark->second.complete_before, node->offset, node->slots, node->migrating};
    surveyed_offset = node->offset;
  }
  streams_->order()->add_survey(std::exchange(marks_, {}));
  drop([&](const Link& link) {
    if (!retired.contains(link.connection.get())) return false;
    spdlog::info("{} is no longer a master", link.connection->address().text());
    streams_->remove(*link.connection->master());
    return true;
  });
  connect_to_new_masters(reports, followed);
  handler_.changed();
}

void MasterSet::connect_to_new_masters(const std::vector<RedisNodeReport>& reports,
                                       const std::set<const RedisNodeReport*>& followed) {
  object::SlotSet claimed;
  for (const RedisNodeReport* const node : followed) claimed.add(node->slots);
  std::set<MasterAddress> added;
  for (const RedisNodeReport& node : reports) {
    // A master that claims the slots of another has not yet learned that it was replaced.
    object::SlotSet contested = node.slots;
    contested.keep(claimed);
    if (node.is_master && !followed.contains(&node) && contested.empty())
      added.insert(node.address);
  }
  drop([&](const Link& link) {
    return added.erase(link.connection->address()) == 0 && link.connection->master() == nullptr;
  });
  for (const MasterAddress& address : added) connect(address);
}

}  // namespace quorate::redis
