// Texts by name that are settings of the cluster, one each: the libraries of functions (FUNCTION
// LOAD) and the users (ACL SETUSER). So every member has them, on its disk, and each that joins or
// was down hears of them (docs/using/scripts.md, docs/operating/users.md).
//
// A text that was deleted stays as a setting without a value, or a member that has missed that
// would bring it back. Thread: pure functions.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "quorate/cluster/member_list.h"

namespace quorate::cluster {

enum class TextKind : uint8_t { function_library, user };
// By name.
using SharedTexts = std::map<std::string, std::string, std::less<>>;

inline constexpr size_t kTextNameBytesMax = 200;
inline constexpr size_t kTextBytesMax = Setting::kValueBytesMax;

SharedTexts shared_texts_of(const MemberList& members, TextKind kind);
// Whether there ever was one.
bool knows_functions(const MemberList& members);
// The settings that give texts new values, or none, which deletes them. Nodes with equal lists make
// equal ones.
std::vector<Setting> text_settings(const MemberList& members, TextKind kind,
                                   const SharedTexts& changes);
// What a cluster has changed outweighs what lone nodes have, however often they changed it.
inline constexpr uint64_t kClusterTextVersion = 1 << 20;
// Those of at least that version.
void copy_texts(const MemberList& from, MemberList& to, TextKind kind, uint64_t version = 0);

}  // namespace quorate::cluster
