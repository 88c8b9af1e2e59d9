#include "quorate/cluster/member_list.h"

#include <algorithm>
#include <cerrno>
#include <ranges>
#include <tuple>

#include "quorate/object/key.h"

namespace quorate::cluster {
namespace {

constexpr std::string_view kMagic = "quorate-members";
constexpr uint8_t kMembersFormat = 1;
constexpr size_t kChecksumBytes = 8;

template <class Record>
uint64_t hash_of(const Record& record) {
  return object::key_hash(wire::encode(record), 0);
}

bool supersedes(const Member& record, const Member& known) {
  const auto rank = [](const Member& of) { return std::tuple(of.version, of.status); };
  if (rank(record) != rank(known)) return rank(record) > rank(known);
  return wire::encode(record) > wire::encode(known);
}

bool supersedes(const Setting& record, const Setting& known) {
  const auto rank = [](const Setting& of) { return std::tie(of.version, of.writer, of.value); };
  return rank(record) > rank(known);
}

}  // namespace

bool MemberList::merge(const Member& record) {
  const auto [at, fresh] = members_.try_emplace(record.id, record);
  Member& known = at->second;
  if (!fresh) {
    if (!supersedes(record, known)) return false;
    digest_ -= hash_of(known);
    size_ -= known.belongs() ? 1 : 0;
    known = record;
  }
  digest_ += hash_of(known);
  size_ += known.belongs() ? 1 : 0;
  return true;
}

bool MemberList::merge(const Setting& record) {
  const auto [at, fresh] = settings_.try_emplace(record.name, record);
  Setting& known = at->second;
  if (!fresh) {
    if (!supersedes(record, known)) return false;
    digest_ -= hash_of(known);
    known = record;
  }
  digest_ += hash_of(known);
  return true;
}

const Member* MemberList::find(const object::NodeId& id) const {
  const auto at = members_.find(id);
  return at == members_.end() ? nullptr : &at->second;
}

const Setting* MemberList::setting(std::string_view name) const {
  const auto at = settings_.find(name);
  return at == settings_.end() ? nullptr : &at->second;
}

bool MemberList::belongs(const object::NodeId& id) const {
  const Member* const member = find(id);
  return member != nullptr && member->belongs();
}

std::string_view MemberList::value_of(std::string_view name) const {
  const Setting* const found = setting(name);
  return found == nullptr ? std::string_view() : found->value;
}

std::vector<RingMember> MemberList::on_ring() const {
  std::vector<RingMember> members;
  for (const auto& [id, member] : members_) {
    const bool is_active =
        member.status >= MemberStatus::handover && member.status <= MemberStatus::leaving;
    if (is_active && member.has_tokens()) members.push_back(member.on_ring());
  }
  return members;
}

std::string MemberList::encode() const {
  std::string bytes;
  wire::Writer{bytes}(kMembersFormat, std::views::values(members_), std::views::values(settings_));
  return bytes;
}

runtime::Result<MemberList> MemberList::decode(std::string_view bytes) {
  object::ByteReader in(bytes);
  if (const uint8_t format = in.byte(); format > kMembersFormat) {
    return runtime::fail("the member list's format is newer than this release reads");
  }
  std::vector<Member> members;
  std::vector<Setting> settings;
  wire::Reader{in}(members, settings);
  if (!in.finished()) return runtime::fail("the member list is malformed");
  MemberList list;
  for (const Member& member : members) list.merge(member);
  for (const Setting& setting : settings) list.merge(setting);
  return list;
}

Setting next_setting(const MemberList& members, std::string_view name, std::string value,
                     const object::NodeId& writer) {
  const Setting* const before = members.setting(name);
  const uint64_t version = before == nullptr ? 1 : before->version + 1;
  return {std::string(name), version, writer, std::move(value)};
}

runtime::Result<std::optional<MemberList>> load_members(runtime::FileSystem& files,
                                                        const std::string& path) {
  if (!files.exists(path)) return std::nullopt;
  const auto file = runtime::read_file(files, path);
  if (!file) return std::unexpected(file.error());
  const std::string_view bytes = *file;
  const std::string_view body =
      bytes.substr(0, bytes.size() - std::min(bytes.size(), kChecksumBytes));
  object::ByteReader check(bytes.substr(body.size()));
  if (check.fixed64() != object::key_hash(body, 0)) {
    return std::unexpected(runtime::Error{EBADMSG, path + ": it is damaged (checksum)"});
  }
  if (!body.starts_with(kMagic)) return runtime::fail(path + ": it is not a member list");
  auto list = MemberList::decode(body.substr(kMagic.size()));
  if (!list) return runtime::fail(path + ": " + list.error().message);
  return std::optional(*std::move(list));
}

runtime::Status save_members(runtime::FileSystem& files, const std::string& path,
                             const MemberList& members) {
  std::string bytes(kMagic);
  bytes += members.encode();
  object::ByteWriter(bytes).fixed64(object::key_hash(bytes, 0));
  // The settings may include masterauth.
  return runtime::replace_file(files, path, bytes, runtime::OpenMode::create_private);
}

}  // namespace quorate::cluster
