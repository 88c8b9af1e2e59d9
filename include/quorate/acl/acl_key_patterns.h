// This function tells compression which keys the ACL users keep apart, so that those never share a
// dictionary. Thread: the shard's. See docs/internals/compression.md.
#pragma once

#include "quorate/acl/acl_users.h"
#include "quorate/storage/compression/key_patterns.h"

namespace quorate::redis {

// Disabled users count too, because their connections stay open.
storage::KeyPatterns key_patterns_of(const AclUsers::ByName& users);

}  // namespace quorate::redis
