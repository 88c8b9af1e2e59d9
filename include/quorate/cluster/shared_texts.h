// Shared texts are named texts that are stored as one cluster setting each: function libraries
// (FUNCTION LOAD), users (ACL SETUSER), directives (CONFIG SET) and search indexes (FT.CREATE).
// Every member therefore has them on disk, and a node that joins or was down receives them by
// gossip (docs/using/scripts.md, docs/operating/users.md).
//
// A deleted text remains as a tombstone, a setting with an empty value. Otherwise a member that
// missed the deletion would bring the text back. Thread: pure functions.
#pragma once

#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/cluster/member_list.h"

namespace quorate::cluster {

enum class TextKind : uint8_t { function_library, user, directive, search_index, colocation };
// Maps names to texts.
using SharedTexts = std::map<std::string, std::string, std::less<>>;

// Begins the text of a directive, because an empty text would be a deletion.
inline constexpr std::string_view kDirectiveValuePrefix = "=";

inline constexpr size_t kTextNameBytesMax = 200;
inline constexpr size_t kTextBytesMax = Setting::kValueBytesMax;

SharedTexts shared_texts_of(const MemberList& members, TextKind kind);
// Returns the settings that store the texts of that kind, including tombstones, by the texts'
// names.
std::map<std::string, Setting> text_records(const MemberList& members, TextKind kind);
// Whether the setting stores a text of that kind.
bool is_text_of(TextKind kind, const Setting& setting);
// Whether a text of that kind has ever been stored, even if it has since been deleted.
bool knows_texts(const MemberList& members, TextKind kind);
// Returns the settings that apply `changes`, in which an empty text is a deletion. Nodes with equal
// member lists produce equal settings.
std::vector<Setting> text_settings(const MemberList& members, TextKind kind,
                                   const SharedTexts& changes);
// The lowest version of a text written in a cluster of several members. It makes such a text win
// over that of a lone node, however often the lone node has changed it.
inline constexpr uint64_t kClusterTextVersion = 1 << 20;
// Merges the texts of that kind whose version is at least `version` into `to`.
void copy_texts(const MemberList& from, MemberList& to, TextKind kind, uint64_t version = 0);
// Returns a list that has only the texts, of all kinds.
MemberList all_texts_of(const MemberList& members);

}  // namespace quorate::cluster
