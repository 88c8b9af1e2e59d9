#include "quorate/repair/range_messages.h"

#include "repair/local_keys.h"

namespace quorate::repair {

std::vector<KeyName> announced_keys(std::string_view batch) {
  std::vector<KeyName> keys;
  visit_key_changes(batch, {}, [&keys](const object::Change& change, auto) {
    if (change.kind == object::ChangeKind::range) keys.push_back(KeyName::of(change));
  });
  return keys;
}

}  // namespace quorate::repair
