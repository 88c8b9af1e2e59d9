#include <algorithm>
#include <fmt/format.h>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "quorate/acl/acl_text.h"
#include "quorate/cluster/cluster_view.h"
#include "quorate/config/access.h"
#include "quorate/config/config.h"
#include "quorate/config/config_directives.h"
#include "quorate/protocol/table/glob.h"
#include "quorate/runtime/events.h"
#include "quorate/runtime/log.h"
#include "quorate/runtime/words.h"

namespace quorate::server {
namespace {

struct NameOrder {
  bool operator()(const std::string& a, const std::string& b) const {
    return runtime::lower_case(a) < runtime::lower_case(b);
  }
};

using Found = std::map<std::string, const Directive*, NameOrder>;

void find_name(std::string_view name, Found& found) {
  const Directive* directive = find_directive(name);
  if (directive != nullptr && !directive->has(kFileOnly)) found.emplace(name, directive);
}

void find_pattern(std::string_view pattern, Found& found) {
  for (const Directive& directive : directives()) {
    if (directive.has(kHidden) || directive.has(kFileOnly)) continue;
    for (const std::string_view name : {directive.name, directive.alias}) {
      if (!name.empty() && redis::glob_match(pattern, name, true)) {
        found.emplace(name, &directive);
      }
    }
  }
}

using cluster::kDirectiveValuePrefix;

constexpr const char* kNoAclFile =
    "This Redis instance is not configured to use an ACL file. You may want to specify users via "
    "the ACL SETUSER command and then issue a CONFIG REWRITE (assuming you have a Redis "
    "configuration file set) in order to store users in the Redis configuration.";

std::string acl_path(const Config& config) {
  const bool relative = !config.aclfile.empty() && !config.aclfile.starts_with('/');
  return (relative ? config.dir + "/" : "") + config.aclfile;
}

std::unexpected<runtime::Error> refused(std::string_view name, std::string_view reason) {
  return runtime::fail(
      fmt::format("CONFIG SET failed (possibly related to argument '{}') - {}", name, reason));
}

// Like Redis, this checks all names before any value and reports the first error. An immutable
// directive may be set to its current value, because tools write back whole configurations.
runtime::Status check_names(std::span<const redis::Settings::Change> changes,
                            const Config& current) {
  for (size_t i = 0; i < changes.size(); ++i) {
    const std::string_view name = changes[i].first;
    const Directive* directive = find_directive(name);
    if (directive == nullptr || directive->has(kFileOnly)) {
      return runtime::fail(
          fmt::format("Unknown option or number of arguments for CONFIG SET - '{}'", name));
    }
    if (!directive->has(kMutable) && directive->get(current) != changes[i].second) {
      return refused(name, "can't set immutable config");
    }
    const size_t bytes_max = cluster::kTextBytesMax - kDirectiveValuePrefix.size();
    if (is_cluster_wide(directive, current) && changes[i].second.size() > bytes_max) {
      return refused(name, fmt::format("argument must be at most {} bytes long", bytes_max));
    }
    for (size_t j = 0; j < i; ++j) {
      if (equal_nocase(changes[j].first, name)) return refused(name, "duplicate parameter");
    }
  }
  return {};
}

// Clients name a database by its shown number, but files and the cluster by its stored one.
Config with_shown_databases(Config config, const cluster::DatabaseMap& map) {
  for (DatabaseMaxmemory& limit : config.database_maxmemory) limit.db = map.shown(limit.db);
  return config;
}

// A URL or a path may have a secret too, so only a plain word or number is shown.
void report_change(const Directive& directive, const Config& before, const Config& config) {
  constexpr std::string_view kPlain = "abcdefghijklmnopqrstuvwxyz0123456789-";
  const std::string value = directive.get(config);
  if (value == directive.get(before)) return;
  const bool is_shown = !directive.has(kSensitive) && !value.empty() &&
                        value.find_first_not_of(kPlain) == std::string::npos;
  runtime::report_event(
      {runtime::EventKind::configuration, runtime::Severity::notice,
       fmt::format("CONFIG SET has changed {}{}", directive.name, is_shown ? " to " + value : "")});
}

// Replaces the directive's value by one in the form of CONFIG SET.
runtime::Status assign(const Directive& directive, Config& config, std::string_view value) {
  if (directive.has(kAccumulates)) {
    if (auto cleared = apply_directive(directive, config, {}); !cleared) return cleared;
  }
  return apply_directive(directive, config, Words(&value, 1));
}

runtime::Status check_may_differ(std::span<const redis::Settings::Change> changes,
                                 const Config& config) {
  for (const auto& [name, value] : changes) {
    const Directive* const directive = find_directive(name);
    if (is_cluster_wide(directive, config) && directive->has(kShared))
      return refused(name, "all nodes need the same value, so NODES LOCAL is not possible");
  }
  return {};
}

}  // namespace

// Clients of a Redis Cluster send CONFIG SET to each node themselves.
bool is_cluster_wide(const Directive* directive, const Config& config) {
  if (directive == nullptr || !directive->has(kMutable) || directive->has(kLocal | kInUsers))
    return false;
  return config.cluster_enabled != Config::ClusterMode::yes || directive->has(kAlwaysShared);
}

uint32_t shard_threads(const Config& config, uint32_t cores) {
  return config.threads != 0 ? config.threads : std::max<uint32_t>(cores / 2, 1);
}

// A single I/O thread would serve hardly more requests than its shard does alone.
uint32_t io_threads(const Config& config, uint32_t shards, uint32_t cores) {
  if (config.io_threads != 0) return config.io_threads - 1;
  constexpr uint32_t kAutomaticMax = 8;
  const uint32_t spare = std::min(cores - std::min(cores, shards + 1), kAutomaticMax);
  return spare >= 2 * shards ? spare : 0;
}

ConfigStore::ConfigStore(Config config, runtime::FileSystem& files, std::string path,
                         std::function<void(const Snapshot&)> on_change)
    : current_(std::make_shared<const Config>(std::move(config))),
      files_(files),
      path_(std::move(path)),
      on_change_(std::move(on_change)) {}

void ConfigStore::get(std::span<const std::string_view> patterns, const Sink& sink) const {
  Found found;
  for (const std::string_view pattern : patterns) {
    if (pattern.find_first_of("*?[") == pattern.npos) {
      find_name(pattern, found);
    } else {
      find_pattern(pattern, found);
    }
  }
  Config shown = with_shown_databases(*current_, databases_);
  if (needs_no_password(shown)) shown.requirepass.clear();
  for (const auto& [name, directive] : found) {
    // An empty value would say that there is no password, and remove it if a tool wrote it back.
    if (directive->has(kInUsers) && has_outdated_requirepass(shown)) continue;
    sink(name, directive->get(shown));
  }
}

runtime::Status ConfigStore::set(std::span<const Change> changes) {
  std::string_view nodes;
  if (changes.size() > 1 && changes.back().first == "NODES") {
    nodes = changes.back().second;
    changes = changes.first(changes.size() - 1);
  }
  if (nodes == "LOCAL") {
    if (auto status = check_may_differ(changes, *current_); !status) return status;
  }
  const std::vector<Change> own =
      nodes == "OTHER" ? unapplied(changes) : std::vector(changes.begin(), changes.end());
  const Snapshot before = current_;
  if (!own.empty()) {
    if (auto status = change(own, Origin::client); !status) return status;
  }
  for (const auto& [name, value] : own) {
    const Directive& directive = *find_directive(name);
    refused_.erase(std::string(directive.name));
    report_change(directive, *before, *current_);
  }
  if (nodes == "LOCAL") return {};
  for (const auto& [name, value] : changes) set_names_.emplace(find_directive(name)->name);
  return {};
}

// Returns what remains to do of another node's CONFIG SET. A value that this node has refused is
// tried again, because it may need the local directives of the same command. The cluster's value is
// used for that, since the command may arrive after a later one.
std::vector<ConfigStore::Change> ConfigStore::unapplied(std::span<const Change> changes) const {
  std::vector<Change> rest;
  for (const Change& change : changes) {
    const Directive* const directive = find_directive(change.first);
    if (!is_cluster_wide(directive, *current_)) {
      rest.push_back(change);
      continue;
    }
    const std::string name(directive->name);
    const auto record = adopted_.find(name);
    if (directive->has(kShared) || !refused_.contains(name) || record == adopted_.end()) continue;
    const std::string_view text = record->second.value;
    if (text.starts_with(kDirectiveValuePrefix))
      rest.emplace_back(change.first, text.substr(kDirectiveValuePrefix.size()));
  }
  return rest;
}

runtime::Status ConfigStore::change(std::span<const Change> changes, Origin origin) {
  if (auto status = check_names(changes, *current_); !status) return status;
  const cluster::DatabaseMap map = origin == Origin::client ? databases_ : cluster::DatabaseMap();
  auto next = std::make_shared<Config>(with_shown_databases(*current_, map));
  for (const auto& [name, value] : changes) {
    const Directive& directive = *find_directive(name);
    if (!directive.has(kMutable)) continue;
    if (auto status = assign(directive, *next, value); !status)
      return refused(name, status.error().message);
    if (directive.name == "appendonly" && !next->persistence && directive.get(*next) == "yes") {
      return refused(name, "the node has 'persistence no', which only a restart can change");
    }
  }
  for (DatabaseMaxmemory& limit : next->database_maxmemory) limit.db = map.stored(limit.db);
  if (origin == Origin::client || !find_directive(changes.front().first)->has(kShared)) {
    if (auto status = check_change(*next, changes); !status) return status;
  }
  current_ = std::move(next);
  on_change_(current_);
  return {};
}

runtime::Status ConfigStore::check_change(const Config& next,
                                          std::span<const Change> changes) const {
  if (next.conflict_rules != current_->conflict_rules) {
    return refused("conflict-policy", "can't set immutable config, except for owner= rules");
  }
  if (next.hold_data_format && !current_->hold_data_format) {
    return refused("hold-data-format", "the data has the new format already");
  }
  // An older leader would evict the keys of all databases.
  if (!next.database_maxmemory.empty() && current_->database_maxmemory.empty() &&
      data_format_ < cluster::kSharedCacheFormat) {
    return refused("database-maxmemory",
                   "it needs all nodes to be upgraded, and hold-data-format to be off");
  }
  const auto wrong = mutable_contradiction_in(next);
  if (wrong && !mutable_contradiction_in(*current_)) {
    return refused(wrong->directives.front(), wrong->reason);
  }
  for (const Check& check : checks_) {
    if (auto status = check(next, changes); !status) {
      return refused(changes.front().first, status.error().message);
    }
  }
  return {};
}

cluster::SharedTexts ConfigStore::shared_texts(std::span<const std::string> names) const {
  cluster::SharedTexts texts;
  for (const std::string& name : names) {
    const Directive* const directive = find_directive(name);
    if (!is_cluster_wide(directive, *current_)) continue;
    texts.emplace(directive->name, std::string(kDirectiveValuePrefix) + directive->get(*current_));
  }
  return texts;
}

void ConfigStore::adopt_quorum(const cluster::MemberList& members) {
  const cluster::Configuration configuration = cluster::Configuration::of(members);
  if (configuration.active.members.empty()) return;
  const cluster::Quorum& quorum = configuration.wanted;
  const Config& own = *current_;
  if (quorum == cluster::Quorum{own.replicas, own.copies_of(own.read_quorum),
                                own.copies_of(own.write_quorum)}) {
    return;
  }
  spdlog::warn("The cluster has N={} R={} W={}, which overrides the configuration", quorum.replicas,
               quorum.read, quorum.write);
  auto next = std::make_shared<Config>(own);
  next->replicas = quorum.replicas;
  if (next->copies_of(own.read_quorum) != quorum.read) next->read_quorum = quorum.read;
  if (next->copies_of(own.write_quorum) != quorum.write) next->write_quorum = quorum.write;
  current_ = std::move(next);
  on_change_(current_);
}

// The directives with kShared come first, because the others are checked against them.
void ConfigStore::adopt_shared(const cluster::MemberList& members) {
  databases_ = cluster::DatabaseMap::of(members);
  data_format_ = cluster::common_data_format(members);
  adopt_quorum(members);
  const auto before = std::exchange(adopted_, text_records(members, cluster::TextKind::directive));
  inherit(before);
  for (const bool is_shared : {true, false}) {
    for (const auto& [name, record] : adopted_) {
      const auto known = before.find(name);
      if (known != before.end() && known->second == record) continue;
      const Directive* const directive = find_directive(name);  // A newer release may have more.
      if (is_cluster_wide(directive, *current_) && directive->has(kShared) == is_shared)
        adopt(name, record.value, known == before.end());
    }
  }
}

// No value is logged, because it may be a secret.
void ConfigStore::adopt(const std::string& name, std::string_view text, bool is_first) {
  refused_.erase(name);
  if (!text.starts_with(kDirectiveValuePrefix)) return;
  const Directive& directive = *find_directive(name);
  const Change shared{name, text.substr(kDirectiveValuePrefix.size())};
  const std::string own = directive.get(*current_);
  if (own == shared.second) return;
  if (const auto status = change({&shared, 1}, Origin::cluster); !status) {
    refused_.insert(name);
    spdlog::warn("The cluster's '{}' cannot be applied: {}", name, status.error().message);
  } else if (is_first && own != directive.get(Config())) {
    spdlog::warn("The cluster's '{}', set with CONFIG SET, overrides the configuration", name);
  } else {
    spdlog::info("Applied the cluster's '{}'", name);
  }
}

void ConfigStore::postpone(const cluster::MemberList& members, const cluster::SharedTexts& texts) {
  for (auto& [name, record] : text_records(members, cluster::TextKind::directive)) {
    if (!texts.contains(name)) continue;
    postponed_.push_back(name);
    adopted_.insert_or_assign(name, std::move(record));
  }
}

void ConfigStore::end_postponing() {
  for (const std::string& name : std::exchange(postponed_, {})) adopted_.erase(name);
}

Config ConfigStore::without_cluster_values() const {
  Config config = *current_;
  for (const auto& [name, record] : adopted_) {
    const Directive* const directive = find_directive(name);
    if (!is_cluster_wide(directive, config)) continue;
    const std::string value = directive->get(*configured_);
    if (Config next = config; assign(*directive, next, value)) config = std::move(next);
  }
  return config;
}

runtime::Status ConfigStore::rewrite() {
  if (path_.empty()) return runtime::fail("The server is running without a config file");
  const auto text = runtime::read_file(files_, path_);
  runtime::Status written = text ? runtime::Status() : std::unexpected(text.error());
  if (text) written = runtime::replace_file(files_, path_, rewritten(*text, *current_));
  if (!written) return runtime::fail("Rewriting config file: " + written.error().message);
  if (current_->aclfile.empty()) on_users_file_(current_->users);
  on_rewrite_();
  return {};
}

runtime::Result<std::string> ConfigStore::read_users() const {
  const std::string path = acl_path(*current_);
  if (path.empty()) return runtime::fail(kNoAclFile);
  auto text = runtime::read_file(files_, path);
  if (!text) {
    return runtime::fail("Error loading ACLs, opening file '" + path +
                         "': " + text.error().message);
  }
  on_users_file_(*text);
  return text;
}

runtime::Status ConfigStore::write_users(const std::string& lines) {
  const std::string path = acl_path(*current_);
  if (path.empty()) return runtime::fail(kNoAclFile);
  const auto written = runtime::replace_file(files_, path, lines);
  if (!written) {
    return runtime::fail("There was an error trying to save the ACLs. " + written.error().message);
  }
  on_users_file_(lines);
  return {};
}

void ConfigStore::update_users(const cluster::SharedTexts& users) {
  const std::string lines = redis::user_lines(users);
  if (lines == current_->users) return;
  auto next = std::make_shared<Config>(*current_);
  next->users = lines;
  current_ = std::move(next);
}

}  // namespace quorate::server
