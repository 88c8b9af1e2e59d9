// remove_listed_keys() deletes a set of keys that a command lists page by page, for DYN.UNLINK and
// FT.DROPINDEX … DD.
//
// An internal client requests the pages and unlinks their keys, so the removals are ordinary
// writes, and are not atomic. It stops at the first error. Thread: the shard's.
#pragma once

#include <cstdint>
#include <expected>
#include <functional>
#include <string>
#include <vector>

#include "quorate/engine/shard_env.h"
#include "quorate/protocol/resp/reply_reader.h"

namespace quorate::redis {

class AclUsers;
class SessionTable;

struct KeyListing {
  std::vector<std::string> request;  // for the first page
  // Parses the header of a page, and leaves `page` at the keys, which must be the rest of the
  // reply. It changes `request` into the request for the next page, or clears it after the last
  // page.
  std::function<void(ReplyReader& page, std::vector<std::string>& request)> read_header;
  uint16_t db = 0;  // the number that clients see
  // The user on whose behalf the keys are removed (Request::restricted_as), and whether a key that
  // this user may not delete is skipped instead of being an error.
  uint64_t restricted_as = 0;
  bool skips_denied_keys = false;
};

// `done` receives the number of removed keys, or the text of an error reply.
using KeysRemoved = std::move_only_function<void(const std::expected<uint64_t, std::string>&)>;
void remove_listed_keys(ShardEnv& env, SessionTable& sessions, const AclUsers& users,
                        KeyListing listing, KeysRemoved done);

}  // namespace quorate::redis
