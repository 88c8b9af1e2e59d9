// Matches the glob patterns of KEYS, SCAN MATCH, CONFIG GET, PSUBSCRIBE and ACL rules.
//
// `*` matches any bytes, `?` one byte, `[abc]`, `[a-z]` and `[^a]` one byte in or outside a class,
// and `\x` the byte x. Matching works on bytes, not on characters; `nocase` ignores the case of
// ASCII letters. The semantics are those of Redis 7.2's stringmatchlen (util.c), including its
// corner cases: an unterminated class ends with the pattern, and an empty text matches only an
// empty pattern.
//
// Time: at most the size of the pattern times the size of the text, because it backtracks only to
// the last `*`. It neither recurses nor allocates. Thread: any.
#pragma once

#include <string_view>

namespace quorate::redis {

[[nodiscard]] bool glob_match(std::string_view pattern, std::string_view text, bool nocase = false);

}  // namespace quorate::redis
