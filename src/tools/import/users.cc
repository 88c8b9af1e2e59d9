// quorate-server --import --users: see quorate/tools/import/import_tool.h.
#include <algorithm>
#include <fmt/format.h>
#include <map>
#include <memory>
#include <optional>
#include <ranges>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "quorate/cluster/imported_users.h"
#include "quorate/protocol/resp/reply_reader.h"
#include "quorate/psync/remote/import_ops.h"
#include "quorate/psync/remote/reply_parts.h"
#include "quorate/tools/import/import_tool.h"

#include "tools/import/findings.h"
#include "tools/import/topology.h"

namespace quorate::redis {
namespace {

using UserRules = std::map<std::string, std::vector<std::string>>;  // by the name of the user

// Returns the rules of a line of ACL LIST in a form that does not depend on the target's
// acl-pubsub-default. Redis 6.0 has no rules for channels, and allows all. "alldbs" is what Valkey
// 9.1 lists for a user who is not limited to databases, and other servers do not know it.
std::vector<std::string> portable_rules(std::string_view listed) {
  const bool limits_channels = listed.contains(" &") || listed.contains(" resetchannels");
  std::vector<std::string> rules{"reset", limits_channels ? "resetchannels" : "allchannels"};
  for (const auto part : std::views::split(listed, ' ') | std::views::drop(2)) {
    std::string rule(part.begin(), part.end());
    if (rule == "(alldbs") rule = "(";
    if (rule == "alldbs)") rule = ")";
    if (rule != "alldbs") rules.push_back(std::move(rule));
  }
  return rules;
}

// Returns false if the line is none of ACL LIST.
bool add_user(std::string_view line, UserRules& users) {
  constexpr std::string_view kPrefix = "user ";
  if (!line.starts_with(kPrefix)) return false;
  const std::string_view rest = line.substr(kPrefix.size());
  users.emplace(rest.substr(0, rest.find(' ')), portable_rules(line));
  return true;
}

runtime::Result<UserRules> users_in_file(std::string_view lines) {
  UserRules users;
  for (const auto line : std::views::split(lines, '\n')) {
    if (!line.empty() && !add_user(std::string_view(line.begin(), line.end()), users))
      return runtime::fail("The file of the users is damaged");
  }
  return users;
}

class UserImport {
 public:
  // Without `lines` it reads them from the source.
  UserImport(ImportJob copying, std::optional<std::string> lines)
      : copying_(std::move(copying)), lines_(std::move(lines)) {}

  // No node is changed unless all of them can be reached.
  runtime::Status run(Worker& worker) {
    auto users = lines_ ? users_in_file(*lines_) : read_users(worker);
    if (!users) return std::unexpected(users.error());
    const auto urls = read_all_nodes(worker, copying_.target);
    if (!urls) return std::unexpected(urls.error());
    const std::string own = copying_.target.url.credentials.user_or_default();
    leave_out(*users, own, "the import logs in as this user");
    std::vector<std::unique_ptr<RemoteServer>> nodes;
    for (const ServerUrl& url : *urls) {
      nodes.push_back(std::make_unique<RemoteServer>(*copying_.target.connector, url));
      if (auto read = leave_out_replicas(worker, *nodes.back(), *users); !read) return read;
    }
    for (const auto& node : nodes) {
      if (auto written = write_users(worker, *node, *users); !written) return written;
    }
    if (failed_.count() == 0) {
      copying_.say(fmt::format("{} users were copied to {} nodes", users->size(), nodes.size()));
    }
    return conclude(copying_, {&failed_});
  }

 private:
  runtime::Result<UserRules> read_users(Worker& worker) const {
    RemoteServer source(*copying_.source.connector, copying_.source.url);
    const auto reply = source.call(worker, 0, {"ACL", "LIST"});
    if (!reply) return std::unexpected(reply.error());
    UserRules users;
    for (const std::string_view line : texts_in(*reply)) {
      if (!add_user(line, users)) return source.refusal("ACL LIST", line);
    }
    if (users.empty()) return source.refusal("ACL LIST", *reply);
    return users;
  }

  void leave_out(UserRules& users, const std::string& name, std::string_view reason) const {
    if (users.erase(name) == 0) return;
    copying_.say(
        fmt::format("Left as it is: the user {}, because {}", redis::quoted(name), reason));
  }

  // A node that does not say how its replicas log in is assumed to have some that use `default`.
  runtime::Status leave_out_replicas(Worker& worker, RemoteServer& node, UserRules& users) const {
    constexpr std::string_view kReason = "the target's replicas log in as this user";
    CommandPipeline pipeline;
    pipeline.add({"CLIENT", "LIST", "TYPE", "replica"});
    pipeline.add({"CONFIG", "GET", "masteruser"});
    const auto replies = node.execute(worker, 0, pipeline);
    if (!replies) return std::unexpected(replies.error());
    if (is_error((*replies)->each[0])) leave_out(users, "default", kReason);
    constexpr std::string_view kField = " user=";
    const std::string_view clients = text_in_reply((*replies)->each[0]);
    for (size_t at = clients.find(kField); at != clients.npos; at = clients.find(kField, at + 1)) {
      const std::string_view rest = clients.substr(at + kField.size());
      leave_out(users, std::string(rest.substr(0, rest.find_first_of(" \n"))), kReason);
    }
    const std::string_view configured = field_in_reply((*replies)->each[1], "masteruser");
    leave_out(users, std::string(text_in_reply(configured)), kReason);
    return {};
  }

  // ACL SETUSER applies all its rules or none.
  runtime::Status write_users(Worker& worker, RemoteServer& node, const UserRules& users) {
    CommandPipeline marks;
    for (const auto& [name, rules] : users) {
      std::vector<std::string_view> words{"ACL", "SETUSER", name};
      words.insert(words.end(), rules.begin(), rules.end());
      const auto reply = node.call(worker, 0, words);
      if (!reply) return std::unexpected(reply.error());
      if (text_in_reply(*reply) == "OK") {
        marks.add({"ACL", "SETUSER", name, cluster::kImportedUserRule});
        continue;
      }
      failed_.add(fmt::format("Not copied: the user {} to {}: {}", redis::quoted(name),
                              node.url().address(), failure_of("ACL SETUSER", *reply)));
    }
    return marks.text.empty() ? runtime::Status() : mark_as_imported(worker, node, marks);
  }

  // Other servers refuse the mark as an unknown rule.
  runtime::Status mark_as_imported(Worker& worker, RemoteServer& node,
                                   const CommandPipeline& marks) const {
    const auto replies = node.execute(worker, 0, marks);
    if (!replies) return std::unexpected(replies.error());
    const auto is_refusal = [](std::string_view reply) { return is_error(reply); };
    if (std::ranges::any_of((*replies)->each, is_refusal)) {
      copying_.say(node.url().address() +
                   " may need ACL SAVE or CONFIG REWRITE to keep the users over a restart");
    }
    return {};
  }

  const ImportJob copying_;
  const std::optional<std::string> lines_;
  Findings failed_{"errors in copying users"};
};

}  // namespace

void import_users(const ImportJob& copying, ImportDone done) {
  run_job(std::make_shared<UserImport>(copying, std::nullopt), copying.loop, std::move(done));
}

void write_users(const ImportJob& copying, std::string lines, ImportDone done) {
  run_job(std::make_shared<UserImport>(copying, std::move(lines)), copying.loop, std::move(done));
}

}  // namespace quorate::redis
