// A lone node takes its users from its files at each start, as Redis does. The users that
// `--import` or `--restore` has written are in no file, so the tool marks them, and the node keeps
// a marked user in its member list until a file has that user (docs/operating/users.md).
//
// Thread: pure functions.
#pragma once

#include <string>
#include <string_view>

#include "quorate/cluster/member_list.h"

namespace quorate::cluster {

// ACL SETUSER with this as its only rule sets the mark.
inline constexpr std::string_view kImportedUserRule = "DYN.IMPORTED";

inline std::string import_mark_name(std::string_view user) {
  return "imported-user/" + std::string(user);
}

inline bool is_imported_user(const MemberList& members, std::string_view user) {
  return !members.value_of(import_mark_name(user)).empty();
}

// Returns the setting that sets or removes the mark.
inline Setting import_mark(const MemberList& members, std::string_view user, bool is_imported) {
  return next_setting(members, import_mark_name(user), is_imported ? "yes" : "");
}

}  // namespace quorate::cluster
