#include "types/array/array_filter.h"

#include <algorithm>
#include <cstring>
#include <re2/re2.h>
#include <utility>

#include "quorate/protocol/table/glob.h"

namespace quorate::redis {
namespace {

void fold_ascii_case(std::string_view text, std::string& folded) {
  folded.resize(text.size());
  std::ranges::transform(text, folded.begin(), [](char byte) {
    return byte >= 'A' && byte <= 'Z' ? static_cast<char>(byte - 'A' + 'a') : byte;
  });
}

// Translates the bracket expression with which `rest` begins, and returns its size.
size_t translate_brackets(std::string_view rest, std::string& to) {
  size_t at = rest.starts_with("[^") ? 2 : 1;
  if (rest.substr(at).starts_with(']')) ++at;
  while (at < rest.size() && rest[at] != ']') {
    const size_t class_end = rest.substr(at).starts_with("[:") ? rest.find(":]", at) : rest.npos;
    at = class_end == rest.npos ? at + 1 : class_end + 2;
  }
  const std::string_view brackets = rest.substr(0, at + 1);
  for (const char byte : brackets) to.append(byte == '\\' ? 2 : 1, byte);
  return brackets.size();
}

// Translates the token with which `rest` begins, and returns its size.
size_t translate_regex_token(std::string_view rest, std::string& to) {
  if (rest.starts_with('[')) return translate_brackets(rest, to);
  if (rest.starts_with("\\<") || rest.starts_with("\\>")) {
    to += "\\b";
    return 2;
  }
  if (rest.starts_with("{,")) {
    to += "{0,";
    return 2;
  }
  if (static_cast<uint8_t>(rest.front()) >= 0x80) {
    // RE2 would fold the byte as a letter of Latin-1, but it is usually a part of a UTF-8 sequence.
    to.append("(?-i:").append(1, rest.front()).append(")");
    return 1;
  }
  size_t size = rest.starts_with('\\') ? 2 : 1;
  if (rest.starts_with("\\Q")) size = std::min(rest.find("\\E"), rest.size()) + 2;
  const std::string_view token = rest.substr(0, size);
  to += token;
  return token.size();
}

// Redis also accepts a repetition operator at the beginning of a branch, where it repeats the empty
// string, and it treats a ')' that closes no group as a literal.
std::expected<std::string, std::string_view> translate_regex(std::string_view rest) {
  std::string translated;
  size_t open_groups = 0;
  bool begins_branch = true;
  while (!rest.empty()) {
    const char first = rest.front();
    if (first == '\\' && rest.size() > 1 && rest[1] >= '1' && rest[1] <= '9') {
      return std::unexpected("ERR regular expression backreferences are not supported");
    }
    if (begins_branch && std::string_view("*+?{").contains(first)) translated += "(?:)";
    begins_branch = first == '|' || (first == '(' && !rest.starts_with("(?"));
    if (first == '(') ++open_groups;
    if (first == ')' && open_groups == 0) translated += '\\';
    if (first == ')' && open_groups > 0) --open_groups;
    rest.remove_prefix(translate_regex_token(rest, translated));
  }
  return translated;
}

// Returns Redis's words where it has the same error.
std::string regex_failure(const RE2& regex) {
  switch (regex.error_code()) {
    case RE2::ErrorMissingParen:
      return "Missing ')'";
    case RE2::ErrorMissingBracket:
      return "Missing ']'";
    case RE2::ErrorTrailingBackslash:
      return "Trailing backslash";
    case RE2::ErrorRepeatOp:
      return "Invalid use of repetition operators";
    case RE2::ErrorRepeatSize:
      return "Invalid contents of {}";
    case RE2::ErrorBadCharRange:
      return regex.error_arg().starts_with("[:") ? "Unknown character class name"
                                                 : "Invalid character range";
    default:
      return regex.error();
  }
}

std::expected<std::shared_ptr<const RE2>, std::string> compile_array_regex(std::string_view pattern,
                                                                           bool ignores_case) {
  constexpr int64_t kMemoryBytesMax = 256 << 10;
  if (pattern.empty()) return std::unexpected("ERR regular expression is empty");
  const auto translated = translate_regex(pattern);
  if (!translated) return std::unexpected(std::string(translated.error()));
  RE2::Options options(RE2::Quiet);
  options.set_encoding(RE2::Options::EncodingLatin1);
  options.set_dot_nl(true);
  options.set_never_capture(true);
  options.set_case_sensitive(!ignores_case);
  options.set_max_mem(kMemoryBytesMax);
  auto regex = std::make_shared<const RE2>(*translated, options);
  if (regex->ok()) return regex;
  return std::unexpected("ERR invalid regular expression: " + regex_failure(*regex));
}

}  // namespace

std::expected<void, std::string_view> ArrayFilter::add(Kind kind, std::string_view text) {
  constexpr size_t kPredicatesMax = 250, kRegexBytesMax = 2048;
  if (predicates_.size() == kPredicatesMax) {
    return std::unexpected("ERR too many predicates, maximum is 250");
  }
  if (kind == Kind::regex && text.size() > kRegexBytesMax) {
    return std::unexpected("ERR regular expression is too long, maximum is 2048 bytes");
  }
  predicates_.push_back({kind, text});
  return {};
}

std::expected<void, std::string> ArrayFilter::compile(Options options) {
  options_ = options;
  began_us_ = clock_.latest_us();
  for (Predicate& predicate : predicates_) {
    if (options.ignores_case) fold_ascii_case(predicate.text, predicate.folded);
    if (predicate.kind != Kind::regex) continue;
    auto regex = compile_array_regex(predicate.text, options.ignores_case);
    if (!regex) return std::unexpected(regex.error());
    predicate.regex = std::move(*regex);
    instructions_ += static_cast<size_t>(predicate.regex->ProgramSize());
  }
  return {};
}

bool ArrayFilter::matches(std::string_view value) {
  if (!can_afford(value)) {
    is_too_slow_ = true;
    return false;
  }
  const auto is_true = [&](const Predicate& predicate) { return holds(predicate, value); };
  return options_.needs_all ? std::ranges::all_of(predicates_, is_true)
                            : std::ranges::any_of(predicates_, is_true);
}

// At worst RE2 takes a step for each byte and instruction, and it cannot be interrupted.
bool ArrayFilter::can_afford(std::string_view value) const {
  constexpr size_t kFewInstructions = 64, kStepsMax = size_t{1} << 27;
  constexpr uint64_t kTimeMaxUs = 1'000'000;
  if (instructions_ <= kFewInstructions) return true;
  return value.size() <= kStepsMax / instructions_ && clock_.latest_us() - began_us_ <= kTimeMaxUs;
}

bool ArrayFilter::holds(const Predicate& predicate, std::string_view value) {
  if (predicate.kind == Kind::regex) {
    return RE2::PartialMatch({value.data(), value.size()}, *predicate.regex);
  }
  if (predicate.kind == Kind::glob) return glob_match(predicate.text, value, options_.ignores_case);
  std::string_view text = predicate.text;
  if (text.size() > value.size()) return false;
  if (predicate.kind == Kind::exact && text.size() != value.size()) return false;
  if (text.empty()) return true;
  if (options_.ignores_case) {
    fold_ascii_case(value, folded_);
    value = folded_;
    text = predicate.folded;
  }
  // Unlike string_view::find(), memmem() takes linear time.
  return ::memmem(value.data(), value.size(), text.data(), text.size()) != nullptr;
}

}  // namespace quorate::redis
