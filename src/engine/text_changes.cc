#include "quorate/engine/text_changes.h"

#include <memory>
#include <utility>

#include "quorate/engine/ask_control.h"
#include "quorate/engine/shard_env.h"

namespace quorate::redis {

void change_texts_here(ShardEnv& env, cluster::TextKind kind, TextChange change,
                       TextsChanged changed) {
  const auto changes = std::make_shared<runtime::Result<cluster::SharedTexts>>();
  const auto make = [kind, change = std::move(change), changes](const cluster::MemberList& list) {
    *changes = change(shared_texts_of(list, kind));
    return text_settings(list, kind, *changes ? **changes : cluster::SharedTexts());
  };
  change_settings(env, make, [changes, changed = std::move(changed)](auto status) mutable {
    if (!status) *changes = std::unexpected(status.error());
    changed(*changes);
  });
}

}  // namespace quorate::redis
