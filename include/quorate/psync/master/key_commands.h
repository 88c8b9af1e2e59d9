// The commands that make another server's copy of a key what the key is here.
//
// The copy is the key as it was when it was sent last. Strings and small collections are sent as a
// whole, of others what has changed. Every Redis since 5.0 takes `text`; `newer` says what only
// later ones know: each of these commands stands alone, and may be refused.
//
// Thread: the shard's.
#pragma once

#include <cstddef>
#include <initializer_list>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "quorate/coordinator/values/key_space.h"
#include "quorate/coordinator/values/stream_ref.h"
#include "quorate/protocol/resp/command_text.h"

namespace quorate::redis {

// What is to be sent of a key.
struct KeyChanges {
  bool whole = false;
  bool details = false;  // what an RDB file of version 9 has left out
  // By the id of the element: whether the copy has it. Only looked at for lists and streams.
  std::map<std::string, bool, std::less<>> elements = {};
  // The head of the copy, if the key is a stream whose head is among these elements.
  std::optional<coordinator::StreamHead> copy_head = {};

  bool are_all_of(storage::ElementType type) const;
};

struct KeyCommands {
  std::string text = {};
  size_t count = 0;  // in `text`
  std::string newer = {};

  void add(std::span<const std::string_view> words) {
    append_command(text, words);
    ++count;
  }
  void add(std::initializer_list<std::string_view> words) {
    add(std::span(words.begin(), words.size()));
  }
  void add_newer(std::initializer_list<std::string_view> words) { append_command(newer, words); }
};

// An element counts this much more than its bytes towards the size of a piece.
inline constexpr size_t kSentElementWeight = 32;

// Whether the key exists and is too large to be sent as one command.
bool is_sent_in_pieces(coordinator::KeySpace& space, const coordinator::KeyRef& key);

// False: nothing is written, and the key must be sent in pieces (key_transfer.h).
// REQUIRES: the key is in memory, or is known to be absent.
[[nodiscard]] bool write_commands(KeyCommands& to, coordinator::KeySpace& space,
                                  const object::Key& key, const KeyChanges& changes);

// Writes changes of a hash, set or sorted set for the copy `name`. Repeating them does no harm.
void write_named_changes(KeyCommands& to, std::string_view name, coordinator::KeySpace& space,
                         const coordinator::KeyRef& key, const KeyChanges& changes);

}  // namespace quorate::redis
