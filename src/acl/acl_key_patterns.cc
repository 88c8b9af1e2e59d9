#include "quorate/acl/acl_key_patterns.h"

#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "quorate/protocol/table/glob.h"

namespace quorate::redis {

storage::KeyPatterns key_patterns_of(const AclUsers::ByName& users) {
  std::vector<storage::KeyPatterns::Pattern> patterns;
  for (const auto& [name, user] : users) {
    for (const AclSelector& selector : user->selectors()) {
      selector.visit_key_patterns([&](const std::string& glob, bool allows_reads) {
        const bool is_readable =
            allows_reads || selector.reads_every_key() ||
            selector.reads_keys_with(storage::KeyPatterns::literal_prefix_of(glob));
        if (glob != "*" || !is_readable) patterns.push_back({glob, !is_readable});
      });
    }
  }
  return {std::move(patterns),
          [](std::string_view glob, std::string_view key) { return glob_match(glob, key); }};
}

}  // namespace quorate::redis
