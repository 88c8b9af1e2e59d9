#include "quorate/protocol/resp/error_reply.h"

#include <algorithm>
#include <array>

namespace quorate::redis {
namespace {

struct CodeWord {
  ErrorCode code;
  std::string_view word;
};

// A word stands for the first of its codes.
constexpr auto kCodeWords = std::to_array<CodeWord>({
    {ErrorCode::try_again, "TRYAGAIN"},   {ErrorCode::unsettled, "TRYAGAIN"},
    {ErrorCode::not_leased, "TRYAGAIN"},  {ErrorCode::lacks_links, "TRYAGAIN"},
    {ErrorCode::locked, "TRYAGAIN"},      {ErrorCode::no_quorum, "NOQUORUM"},
    {ErrorCode::uncertain, "UNCERTAIN"},  {ErrorCode::cluster_down, "CLUSTERDOWN"},
    {ErrorCode::loading, "LOADING"},      {ErrorCode::disk_failed, "MISCONF"},
    {ErrorCode::out_of_memory, "OOM"},    {ErrorCode::read_only, "READONLY"},
    {ErrorCode::not_owner, "NOTOWNER"},   {ErrorCode::busy, "BUSY"},
    {ErrorCode::no_script, "NOSCRIPT"},   {ErrorCode::moved, "MOVED"},
    {ErrorCode::no_permission, "NOPERM"}, {ErrorCode::exec_aborted, "EXECABORT"},
    {ErrorCode::wrong_type, "WRONGTYPE"}, {ErrorCode::no_index, "NOINDEX"},
});

struct CodeText {
  ErrorCode code;
  std::string_view text;
};

constexpr auto kCodeTexts = std::to_array<CodeText>({
    {ErrorCode::lacks_links, kLacksLinks.substr(1, kLacksLinks.find('\r') - 1)},
    {ErrorCode::no_library, kNoLibrary},
    {ErrorCode::filter_full, kFilterFull},
});

}  // namespace

std::string error_text(const runtime::Error& error) {
  const auto* const found = std::ranges::find(kCodeWords, error.code, &CodeWord::code);
  return found == kCodeWords.end() ? error.message : std::string(found->word) + " " + error.message;
}

std::string error_reply(const runtime::Error& error) { return "-" + error_text(error) + "\r\n"; }

ErrorCode code_in_text(std::string_view text) {
  text = text.substr(0, text.find('\r'));
  const auto* const whole = std::ranges::find(kCodeTexts, text, &CodeText::text);
  if (whole != kCodeTexts.end()) return whole->code;
  const size_t space = text.find(' ');
  if (space == std::string_view::npos) return ErrorCode::other;
  const auto* const found = std::ranges::find(kCodeWords, text.substr(0, space), &CodeWord::word);
  return found == kCodeWords.end() ? ErrorCode::other : found->code;
}

runtime::Error error_in_text(std::string_view text) {
  const ErrorCode code = code_in_text(text);
  const bool has_word = std::ranges::contains(kCodeWords, code, &CodeWord::code);
  if (has_word) text.remove_prefix(text.find(' ') + 1);
  return runtime::Error::with_code(code, std::string(text));
}

}  // namespace quorate::redis
