#include "quorate/dispatch/routing/shared_directives.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "quorate/dispatch/engine/ask_control.h"
#include "quorate/dispatch/routing/node_requests.h"
#include "quorate/object/codec.h"

namespace quorate::redis {
namespace {

// The other nodes sync a file before they respond.
constexpr uint64_t kShareDirectivesTimeoutUs = 5'000'000;

// In a cluster the version is at least the time, so that the value also wins over an earlier one
// that this node has not received yet.
std::vector<cluster::Setting> directive_settings(const cluster::MemberList& members,
                                                 const cluster::SharedTexts& texts,
                                                 uint64_t now_ms) {
  auto settings = text_settings(members, cluster::TextKind::directive, texts);
  if (members.size() == 1) return settings;
  for (cluster::Setting& setting : settings) setting.version = std::max(setting.version, now_ms);
  return settings;
}

void store_directives(ShardEngine& engine, cluster::SharedTexts texts, Finish finish) {
  const auto request = std::make_shared<std::string>();
  auto change = [texts = std::move(texts), request,
                 now_ms = engine.loop().clock().wall_ms()](const cluster::MemberList& members) {
    auto settings = directive_settings(members, texts, now_ms);
    object::ByteWriter out(*request);
    for (const cluster::Setting& setting : settings) setting.encode(out);
    return settings;
  };
  auto stored = [&engine, request, finish = std::move(finish)](const auto& status) mutable {
    // A lone node stores the values only for nodes that may join, so a full disk is no error there.
    if (!status && (engine.clustered() || engine.cluster().view().yet_to_join())) {
      return finish([&](ReplyWriter& reply) {
        reply.error("ERR CONFIG SET has changed only this node: " + status.error().message);
      });
    }
    call_other_nodes(engine, cluster::PeerService::shared_directives, *request,
                     kShareDirectivesTimeoutUs,
                     [finish = std::move(finish)](const NodeResponses&) mutable {
                       finish([](ReplyWriter& reply) { reply.ok(); });
                     });
  };
  change_settings(engine, std::move(change), std::move(stored));
}

}  // namespace

void share_directives(ShardEngine& engine, std::vector<std::string> names, Finish finish) {
  engine.control().executor().post(
      [&engine, names = std::move(names), finish = std::move(finish)]() mutable {
        engine.loop().post([&engine, texts = engine.control().settings().shared_texts(names),
                            finish = std::move(finish)]() mutable {
          if (texts.empty()) return finish([](ReplyWriter& reply) { reply.ok(); });
          store_directives(engine, std::move(texts), std::move(finish));
        });
      });
}

void serve_shared_directives(ShardEngine& engine, cluster::PeerCalls& calls) {
  calls.serve(
      cluster::PeerService::shared_directives,
      [&engine](const object::NodeId&, std::string_view body, cluster::PeerCalls::Reply reply) {
        object::ByteReader in(body);
        std::vector<cluster::Setting> settings;
        while (in.ok() && !in.finished()) {
          settings.push_back(cluster::Setting::decode(in));
          if (!is_text_of(cluster::TextKind::directive, settings.back())) in.reject();
        }
        if (!in.ok()) return;
        change_settings(
            engine, [settings = std::move(settings)](const auto&) { return settings; },
            [reply](const runtime::Status&) { reply({}); });
      });
}

}  // namespace quorate::redis
