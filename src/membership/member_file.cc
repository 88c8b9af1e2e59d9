#include "membership/member_file.h"

#include "quorate/runtime/log.h"

namespace quorate::server {
namespace {

constexpr uint64_t kSaveRetryUs = 1'000'000;

}  // namespace

runtime::Result<std::optional<cluster::MemberList>> MemberFile::load() {
  auto loaded = cluster::load_members(files_, path_);
  if (loaded && *loaded) saved_ = std::make_shared<const cluster::MemberList>(**loaded);
  return loaded;
}

runtime::Status MemberFile::save_now(const cluster::MemberList& members) {
  auto saved = cluster::save_members(files_, path_, members);
  if (!saved) return saved;
  digest_ = members.digest();
  saved_ = std::make_shared<const cluster::MemberList>(members);
  return saved;
}

void MemberFile::keep(const cluster::MemberList& members, bool wait) {
  if (digest_ == members.digest() || jobs_.busy() || failed_) return;
  if (wait && save_now(members)) return;
  save(members, [this](const runtime::Status& saved) {
    if (saved) return;
    failed_ = true;
    retry_ = loop_.start_timer(kSaveRetryUs, 0, [this] { failed_ = false; });
    if (!failures_.should_log(path_)) return;
    spdlog::error("The member list cannot be saved: {}", saved.error().message);
  });
}

void MemberFile::save(cluster::MemberList members, Saved done) {
  digest_.reset();
  const auto list = std::make_shared<const cluster::MemberList>(std::move(members));
  jobs_.run([&files = files_, path = path_, list] { return save_members(files, path, *list); },
            [this, list, done = std::move(done)](runtime::Status saved) mutable {
              if (saved) digest_ = list->digest();
              if (saved) saved_ = list;
              done(std::move(saved));
            });
}

void MemberFile::save_value(std::string_view name, std::string value, Saved done) {
  cluster::MemberList list = *saved_;
  list.merge(cluster::next_setting(list, name, std::move(value)));
  save(std::move(list), std::move(done));
}

}  // namespace quorate::server
