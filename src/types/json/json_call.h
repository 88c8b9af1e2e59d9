// What the JSON commands share: opening the document, selecting the matches of a path, and the two
// shapes of reply. For a JSONPath the reply is an array with a result for each match, which is null
// if the match has another type. For a legacy path it is the first result of a read, or the last
// one of a write. Errors: all functions throw Refusal. Thread: the shard's.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <string_view>
#include <vector>

#include "quorate/engine/command_context.h"

#include "types/json/json_editor.h"
#include "types/json/json_query.h"

namespace quorate::redis::json {

inline constexpr const char* kNoSuchKey =
    "ERR could not perform this operation on a key that doesn't exist";
inline constexpr const char* kNoSuchPath = "ERR Path does not exist";

// Makes a command handler of a function that may throw a Refusal, even after a part of its reply.
template <void (&Run)(CommandContext&)>
void handler(CommandContext& context) {
  const size_t begin = context.reply.buffer().size();
  try {
    Run(context);
  } catch (const Refusal& refusal) {
    context.reply.buffer().truncate(begin);
    context.reply.error(refusal.what());
  }
}

Document open_document(CommandContext& context, size_t key = 0);
int64_t index_argument(std::string_view text);

// One command on the matches of one path.
class Call {
 public:
  // The path is the argument at that index, or the legacy root if there is none.
  explicit Call(CommandContext& context, size_t path_at = 2);
  Call(const Call&) = delete;
  Call& operator=(const Call&) = delete;

  bool has_key() const { return matches_.has_value(); }
  bool is_legacy() const { return path_.is_legacy; }
  Document& document() { return document_; }
  Editor& editor() { return editor_; }
  // Throws if the key does not exist.
  const Nodes& matches() const;

  // Calls `reply` for each match of that kind, or of any kind, and then commits the editor. `reply`
  // writes the result for its node to the context.
  void reply_each(std::optional<Kind> kind, const std::function<void(const Node&)>& reply);

 private:
  CommandContext& context_;
  Document document_;
  Editor editor_{document_};
  const Path path_;
  std::optional<Nodes> matches_;
};

}  // namespace quorate::redis::json
