#include "commands/admin/client_filter.h"

#include <algorithm>
#include <fmt/format.h>
#include <set>
#include <utility>

#include "quorate/acl/acl_users.h"
#include "quorate/engine/arguments.h"
#include "quorate/engine/shard_env.h"
#include "quorate/object/counter.h"
#include "quorate/protocol/table/command_table.h"
#include "quorate/runtime/words.h"
#include "quorate/session/client_line.h"

namespace quorate::redis {
namespace {

using ParsedCondition = std::expected<ClientFilter::Condition, std::string>;

ClientFilter::Condition client_has(std::function<std::string_view(const ClientState&)> property,
                                   std::string_view value) {
  return [property = std::move(property), value = std::string(value)](const ShardEnv&,
                                                                      const Session& session) {
    return !value.empty() && property(session.client()) == value;
  };
}

std::string_view client_type(const ClientState& client) {
  if (client.replicates) return "REPLICA";
  return client.topics != nullptr ? "PUBSUB" : "NORMAL";
}

std::string_view client_ip(const ClientState& client) {
  const std::string_view ip =
      std::string_view(client.peer_address).substr(0, client.peer_address.rfind(':'));
  return ip.starts_with('[') ? ip.substr(1, ip.size() - 2) : ip;
}

ParsedCondition type_condition(std::string_view value) {
  if (same_name(value, "SLAVE")) value = "REPLICA";
  for (const std::string_view type : {"NORMAL", "PUBSUB", "REPLICA", "MASTER", "PRIMARY"}) {
    if (same_name(value, type)) return client_has(client_type, type);
  }
  return std::unexpected(fmt::format("ERR Unknown client type '{}'", value));
}

ParsedCondition age_condition(std::string_view name, std::string_view value,
                              uint64_t ClientState::* since_ms, uint64_t now_ms) {
  const auto seconds = object::parse_integer(value);
  if (!seconds)
    return std::unexpected(fmt::format("ERR {} is not an integer or out of range", name));
  if (*seconds < 1) return std::unexpected(fmt::format("ERR {} should be greater than 0", name));
  return [=, age_s = static_cast<uint64_t>(*seconds)](const ShardEnv&, const Session& session) {
    return (now_ms - std::min(now_ms, session.client().*since_ms)) / 1000 >= age_s;
  };
}

ParsedCondition database_condition(std::string_view value, int64_t databases) {
  const auto db = object::parse_integer(value);
  if (!db) return std::unexpected("ERR DB is not an integer or out of range");
  if (*db < 0 || *db >= databases) {
    return std::unexpected(fmt::format("ERR DB number should be between 0 and {}", databases - 1));
  }
  return [db](const ShardEnv& env, const Session& session) {
    return env.databases().shown(session.client().db) == db;
  };
}

ParsedCondition flags_condition(std::string_view value) {
  if (value.find_first_not_of("ABEIMNOPRSTUbcdeirtux") != std::string_view::npos) {
    return std::unexpected(
        fmt::format("ERR Unknown flags found in the provided filter: {}", value));
  }
  return [wanted = std::set(value.begin(), value.end())](const ShardEnv&, const Session& session) {
    const std::string flags = client_flags(session);
    return std::ranges::all_of(wanted, [&](char flag) { return flags.contains(flag); });
  };
}

// `option` is in lower case.
ParsedCondition client_condition(const CommandContext& context, const AclUsers& users,
                                 std::string_view option, std::string_view value) {
  if (option == "maxage")
    return age_condition(option, value, &ClientState::connected_ms, context.now_ms());
  if (option == "idle")
    return age_condition(option, value, &ClientState::last_command_ms, context.now_ms());
  if (option.starts_with("not-")) option.remove_prefix(4);
  if (option == "addr") return client_has(&ClientState::peer_address, value);
  if (option == "laddr") return client_has(&ClientState::local_address, value);
  if (option == "name") return client_has(&ClientState::name, value);
  if (option == "lib-name") return client_has(&ClientState::library_name, value);
  if (option == "lib-ver") return client_has(&ClientState::library_version, value);
  if (option == "ip") return client_has(client_ip, value);
  if (option == "type") return type_condition(value);
  if (option == "flags") return flags_condition(value);
  if (option == "db") return database_condition(value, context.env.settings().databases);
  if (option == "user") {
    if (users.find(value) != nullptr) return client_has(user_name_of, value);
    return std::unexpected(fmt::format("ERR No such user '{}'", value));
  }
  if (option != "capa") return std::unexpected(std::string(kSyntaxError));
  if (value != "r") {
    return std::unexpected(fmt::format("ERR Unknown capa found in the provided filter: {}", value));
  }
  return [](const ShardEnv&, const Session& session) { return session.client().accepts_redirect; };
}

// Parses the integers at the start of `words`.
std::expected<std::vector<uint64_t>, std::string> client_ids(Args words,
                                                             ClientFilter::Command command) {
  const bool kills = command == ClientFilter::Command::kill;
  const std::unexpected invalid(kills ? "ERR client-id should be greater than 0"
                                      : "ERR Invalid client ID");
  std::vector<uint64_t> ids;
  for (const std::string_view word : words) {
    const auto id = object::parse_integer(word);
    if (!id) break;
    if (kills && *id < 1) return invalid;
    ids.push_back(static_cast<uint64_t>(*id));
  }
  if (ids.empty()) return invalid;
  return ids;
}

}  // namespace

std::expected<ClientFilter, std::string> ClientFilter::parse(const CommandContext& context,
                                                             const AclUsers& users, Args options,
                                                             Command command) {
  ClientFilter filter;
  bool skips_caller = command == Command::kill;
  for (size_t at = 0; at < options.size(); at += 2) {
    if (at + 1 == options.size()) return std::unexpected(std::string(kSyntaxError));
    const std::string option = runtime::lower_case(options[at]);
    const std::string_view value = options[at + 1];
    if (option == "skipme" && (same_name(value, "YES") || same_name(value, "NO"))) {
      skips_caller = same_name(value, "YES");
    } else if (option == "nodes" && (same_name(value, "ALL") || same_name(value, "LOCAL"))) {
      filter.all_nodes_ = same_name(value, "ALL");
    } else if (option == "id" || option == "not-id") {
      const auto ids = client_ids(options.subspan(at + 1), command);
      if (!ids) return std::unexpected(ids.error());
      at += ids->size() - 1;
      if (option == "id") filter.ids_ = *ids;
      filter.conditions_[option] = [all = std::set(ids->begin(), ids->end())](
                                       const ShardEnv&, const Session& session) {
        return all.contains(session.client().id);
      };
    } else if (auto condition = client_condition(context, users, option, value)) {
      filter.conditions_[option] = *std::move(condition);
    } else {
      return std::unexpected(condition.error());
    }
  }
  // There is no caller on other nodes.
  if (skips_caller && context.client != nullptr) filter.skipped_id_ = context.client->id;
  return filter;
}

bool ClientFilter::matches(const ShardEnv& env, const Session& session) const {
  if (session.client().is_internal || session.client().id == skipped_id_) return false;
  if (session.is_closing()) return false;
  return std::ranges::all_of(conditions_, [&](const auto& each) {
    return each.second(env, session) != each.first.starts_with("not-");
  });
}

}  // namespace quorate::redis
