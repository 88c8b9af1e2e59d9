#include "server/older_members.h"

#include <fmt/format.h>
#include <optional>
#include <string_view>

#include "quorate/cluster/data_format.h"
#include "quorate/cluster/member_list.h"
#include "quorate/cluster/peer_links.h"

#include "server/settings_of.h"

namespace quorate::server {
namespace {

// Checks the format of each peer, and refuses it before either side has authenticated.
class HelloReader final : public cluster::PeerLinksOwner {
 public:
  explicit HelloReader(const cluster::MemberList& members) : members_(members) {}

  runtime::Status judge(const cluster::PeerHello& peer) override {
    if (cluster::holds_older_format(peer, cluster::data_format_of(members_, peer.node)))
      return runtime::fail(runtime::ErrorCode::release_too_old, cluster::kReleaseTooOld);
    return runtime::fail("this node only checks the release of its peers");
  }
  std::optional<cluster::NodeAddress> address_of(const object::NodeId&) override { return {}; }
  void on_message(const object::NodeId&, uint8_t, std::string_view) override {}
  void on_up(const object::NodeId&) override {}
  void on_down(const object::NodeId&, const runtime::Error&) override {}

 private:
  const cluster::MemberList& members_;
};

}  // namespace

runtime::Status check_older_members(const Config& config, runtime::FileSystem& files,
                                    runtime::UvLoop& loop, runtime::Connector& connector,
                                    runtime::Random& random) {
  if (!config.persistence) return {};
  const auto saved = cluster::load_members(files, config.dir + "/members");
  if (!saved || !*saved || (*saved)->size() < 2) return {};
  const cluster::MemberList& members = **saved;

  HelloReader reader(members);
  cluster::PeerLinksSettings settings = data_links_settings(config, {});
  settings.proof.secret = "never proved";
  cluster::PeerLinks links({loop, connector, random, reader}, settings);
  size_t open = 0;
  std::optional<cluster::NodeAddress> older;
  for (const auto& [id, member] : members.members()) {
    if (!member.belongs() || cluster::data_format_of(members, id) >= cluster::kLastReleaseFormat)
      continue;
    ++open;
    links.meet(member.address.ip, member.address.peer_port,
               [&, address = member.address](const auto& met) {
                 if (!met && met.error().code == runtime::ErrorCode::release_too_old)
                   older = address;
                 if (--open == 0) loop.stop();
               });
  }
  if (open != 0) loop.run();
  if (!older) return {};
  return runtime::fail(fmt::format("No file was changed. The member {}:{} is running, and {}",
                                   older->ip, older->port, cluster::kReleaseTooOld));
}

}  // namespace quorate::server
