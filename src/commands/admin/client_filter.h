// ClientFilter selects the clients for CLIENT LIST and CLIENT KILL. It has Redis's filters and
// those of Valkey 9.1, most of which the prefix NOT- inverts. A client must pass all of them.
//
// Thread: a value that each shard copies.
#pragma once

#include <cstdint>
#include <expected>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "quorate/acl/acl_users.h"
#include "quorate/session/session.h"

namespace quorate::redis {

class ClientFilter {
 public:
  enum class Command : uint8_t { list, kill };
  using Condition = std::function<bool(const ShardEnv&, const Session&)>;

  // The error is the text of a reply.
  static std::expected<ClientFilter, std::string> parse(const CommandContext& context,
                                                        const AclUsers& users, Args options,
                                                        Command command);

  bool matches(const ShardEnv& env, const Session& session) const;
  // Whether the option NODES is ALL. It is unset without that option.
  std::optional<bool> all_nodes() const { return all_nodes_; }
  // The arguments of ID in their order, or none.
  const std::vector<uint64_t>& ids() const { return ids_; }

 private:
  std::map<std::string, Condition> conditions_;  // by option, so the last of a kind counts
  std::vector<uint64_t> ids_;
  uint64_t skipped_id_ = 0;
  std::optional<bool> all_nodes_;
};

}  // namespace quorate::redis
