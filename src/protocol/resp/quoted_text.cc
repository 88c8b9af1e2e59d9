#include "quorate/protocol/resp/quoted_text.h"

#include <atomic>
#include <fmt/format.h>
#include <iterator>

namespace quorate::redis {
namespace {

// Like the log, this belongs to the process.
std::atomic<bool> hides_user_data{false};

}  // namespace

std::string quoted(std::string_view argument) {
  std::string text = "\"";
  for (const char c : argument) {
    constexpr std::string_view kEscaped = "\\\"\n\r\t\a\b", kLetters = "\\\"nrtab";
    const size_t at = kEscaped.find(c);
    if (at != std::string_view::npos) {
      text += {'\\', kLetters[at]};
    } else if (c >= ' ' && c <= '~') {
      text += c;
    } else {
      fmt::format_to(std::back_inserter(text), "\\x{:02x}", static_cast<unsigned char>(c));
    }
  }
  return text + '"';
}

std::string redacted(std::string_view text) {
  return std::string(hides_user_data ? "*redacted*" : text);
}

void hide_user_data_from_log(bool hides) { hides_user_data = hides; }

}  // namespace quorate::redis
