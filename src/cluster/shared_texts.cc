#include "quorate/cluster/shared_texts.h"

#include <algorithm>
#include <utility>

namespace quorate::cluster {
namespace {

constexpr std::string_view kLibraryPrefix = "function-library/", kUserPrefix = "user/",
                           kDirectivePrefix = "directive/", kSearchPrefix = "search/",
                           kColocationPrefix = "colocation/";
static_assert(std::max({kLibraryPrefix.size(), kUserPrefix.size(), kDirectivePrefix.size(),
                        kSearchPrefix.size(), kColocationPrefix.size()}) +
                  kTextNameBytesMax <=
              Setting::kNameBytesMax);

std::string_view prefix_of(TextKind kind) {
  if (kind == TextKind::directive) return kDirectivePrefix;
  if (kind == TextKind::search_index) return kSearchPrefix;
  if (kind == TextKind::colocation) return kColocationPrefix;
  return kind == TextKind::user ? kUserPrefix : kLibraryPrefix;
}

std::vector<Setting> settings_of(const MemberList& members, TextKind kind) {
  const std::string_view prefix = prefix_of(kind);
  std::vector<Setting> settings;
  for (auto at = members.settings().lower_bound(prefix); at != members.settings().end(); ++at) {
    if (!at->first.starts_with(prefix)) break;
    settings.push_back(at->second);
  }
  return settings;
}

}  // namespace

SharedTexts shared_texts_of(const MemberList& members, TextKind kind) {
  SharedTexts texts;
  for (Setting& setting : settings_of(members, kind)) {
    if (setting.value.empty()) continue;
    texts.emplace(setting.name.substr(prefix_of(kind).size()), std::move(setting.value));
  }
  return texts;
}

std::map<std::string, Setting> text_records(const MemberList& members, TextKind kind) {
  std::map<std::string, Setting> records;
  for (const Setting& setting : settings_of(members, kind)) {
    records.emplace(setting.name.substr(prefix_of(kind).size()), setting);
  }
  return records;
}

bool is_text_of(TextKind kind, const Setting& setting) {
  return setting.name.starts_with(prefix_of(kind));
}

bool knows_texts(const MemberList& members, TextKind kind) {
  return !settings_of(members, kind).empty();
}

std::vector<Setting> text_settings(const MemberList& members, TextKind kind,
                                   const SharedTexts& changes) {
  // Version 1 is reserved for texts from a node's configuration.
  const uint64_t first_version = members.size() > 1 ? kClusterTextVersion : 2;
  std::vector<Setting> settings;
  for (const auto& [name, text] : changes) {
    Setting& setting = settings.emplace_back(std::string(prefix_of(kind)) + name, first_version,
                                             object::NodeId{}, text);
    const Setting* const known = members.setting(setting.name);
    if (known == nullptr) continue;
    const bool same = known->value == text;
    setting.version = same ? known->version : std::max(known->version + 1, first_version);
  }
  return settings;
}

void copy_texts(const MemberList& from, MemberList& to, TextKind kind, uint64_t version) {
  for (const Setting& setting : settings_of(from, kind)) {
    if (setting.version >= version) to.merge(setting);
  }
}

MemberList all_texts_of(const MemberList& members) {
  using enum TextKind;
  MemberList texts;
  for (const TextKind kind : {function_library, user, directive, search_index, colocation}) {
    copy_texts(members, texts, kind);
  }
  return texts;
}

}  // namespace quorate::cluster
