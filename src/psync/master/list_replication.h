// How a list that has changed is sent (key_commands.h).
#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>

#include "quorate/coordinator/values/key_space.h"
#include "quorate/psync/master/key_commands.h"

namespace quorate::redis {

// `name` is that of the copy. With `until`, the copy is only of the elements whose ids are lower.
void write_list_changes(KeyCommands& to, std::string_view name, coordinator::KeySpace& space,
                        const coordinator::KeyRef& key, const KeyChanges& changes,
                        std::optional<std::string_view> until = std::nullopt);

// Appends about `bytes` of the elements from the id `from` on to the copy. Returns the id of the
// next element, or nothing after the last one.
std::optional<std::string> write_list_elements(KeyCommands& to, std::string_view name,
                                               coordinator::KeySpace& space,
                                               const coordinator::KeyRef& key,
                                               std::string_view from, size_t bytes);

}  // namespace quorate::redis
