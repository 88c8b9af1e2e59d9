#include "protocol/table/command_syntax.h"

#include <algorithm>

namespace quorate::redis {
namespace {

class SyntaxParser {
 public:
  explicit SyntaxParser(std::string_view rest) : rest_(rest) {}

  std::vector<CommandArgument> list(char separator) {
    std::vector<CommandArgument> arguments;
    while (!rest_.empty()) {
      arguments.push_back(argument());
      if (!skip(separator)) break;
    }
    return arguments;
  }

 private:
  bool skip(char c) {
    if (!rest_.starts_with(c)) return false;
    rest_.remove_prefix(1);
    return true;
  }
  std::string_view up_to(std::string_view ends) {
    const std::string_view text = rest_.substr(0, rest_.find_first_of(ends));
    rest_.remove_prefix(text.size());
    return text;
  }

  CommandArgument argument() {
    CommandArgument argument;
    std::string_view text = up_to(" |<>()?*+@'");
    const auto cut = [&text](char at) {
      const size_t end = text.find(at);
      if (end == std::string_view::npos) return std::string_view();
      const std::string_view behind = text.substr(end + 1);
      text = text.substr(0, end);
      return behind;
    };
    if (const std::string_view behind = cut('='); !behind.empty()) {
      argument.token = text;
      text = behind;
    }
    argument.display_text = cut('/');
    argument.type = cut(':');
    argument.name = text;
    const auto is_small = [](char c) { return c >= 'a' && c <= 'z'; };
    if (std::ranges::none_of(text, is_small)) {
      argument.type = "pure-token";
      argument.token = text;
      for (char& c : argument.name) c = c >= 'A' && c <= 'Z' ? static_cast<char>(c + 32) : c;
    }
    if (skip('\'')) {
      argument.type = "pure-token";
      argument.token = up_to("'");
      skip('\'');
    } else if (skip('<')) {
      argument.type = "oneof";
      argument.arguments = list('|');
      skip('>');
    } else if (skip('(')) {
      argument.type = "block";
      argument.arguments = list(' ');
      skip(')');
    }
    if (argument.type.empty()) argument.type = argument.name == "key" ? "key" : "string";
    argument.optional = skip('?');
    argument.multiple = skip('*');
    argument.multiple_token = skip('+');
    if (skip('@')) argument.since = up_to(" |>)");
    return argument;
  }

  std::string_view rest_;
};

}  // namespace

std::vector<CommandArgument> parse_syntax(std::string_view syntax) {
  return SyntaxParser(syntax).list(' ');
}

}  // namespace quorate::redis
