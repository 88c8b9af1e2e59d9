// Reads the CBOR (RFC 8949) in which Redis 8.8 saves a document, with the little-endian typed
// arrays of RFC 8746. Thread: any.
#pragma once

#include <optional>
#include <string>
#include <string_view>

namespace quorate::redis::json {

// Returns JSON text, or nothing if the bytes are malformed. Strings are not checked for UTF-8.
std::optional<std::string> text_of_cbor(std::string_view bytes);

}  // namespace quorate::redis::json
