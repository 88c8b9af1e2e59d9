#include "types/json/json_path.h"

#include <algorithm>
#include <charconv>
#include <fmt/format.h>
#include <utility>

#include "types/json/json_parser.h"

namespace quorate::redis::json {
namespace {

class PathParser {
 public:
  explicit PathParser(std::string_view text) : text_(text), rest_(text) {}

  Path path() {
    Path path;
    path.is_legacy = !take("$") || !(rest_.empty() || next_is_one_of(".["));
    if (path.is_legacy) rest_ = text_ == "." ? "" : text_;
    if (path.is_legacy && text_ != "." && !next_is_one_of(".[")) {
      path.segments.push_back(segment_after_dot());
    }
    read_segments(path.segments);
    if (!rest_.empty()) fail("'.' or '['");
    return path;
  }

 private:
  using Type = Expression::Type;

  [[noreturn]] void fail(std::string_view expected) const {
    throw Refusal(fmt::format("ERR invalid path: expected {} at position {}", expected,
                              text_.size() - rest_.size()));
  }

  // ---- tokens

  std::string_view take_bytes(size_t count) {
    const std::string_view taken = rest_.substr(0, count);
    rest_.remove_prefix(taken.size());
    return taken;
  }
  void skip_space() {
    if (!rest_.empty() && rest_.front() <= ' ') take_bytes(rest_.find_first_not_of(" \t\n\r"));
  }
  bool next_is_one_of(std::string_view characters) {
    skip_space();
    return !rest_.empty() && characters.contains(rest_.front());
  }
  bool take(std::string_view token) {
    skip_space();
    return rest_.starts_with(token) && !take_bytes(token.size()).empty();
  }
  void expect(std::string_view token) {
    if (!take(token)) fail(fmt::format("'{}'", token));
  }

  std::optional<int64_t> integer() {
    if (!next_is_one_of("-0123456789")) return std::nullopt;
    int64_t number = 0;
    const auto [end, error] = std::from_chars(rest_.begin(), rest_.end(), number);
    if (error != std::errc{}) fail("an integer");
    rest_ = {end, rest_.end()};
    return number;
  }

  std::string canonical(std::string_view text, std::string_view expected) const {
    auto value = parse(text);
    if (!value) fail(expected);
    return std::move(value->text);
  }

  // Reads a string in either kind of quotes. A backslash that begins no escape of JSON stands for
  // itself, as regular expressions need it.
  std::string string() {
    const std::string_view quote = take_bytes(1);
    std::string text = "\"";
    for (std::string_view c = take_bytes(1); c != quote; c = take_bytes(1)) {
      if (c.empty()) fail("a closing quote");
      const char escaped = c == "\\" && !rest_.empty() ? rest_.front() : ' ';
      if (escaped == '\'') {
        text += take_bytes(1);
      } else if (std::string_view("\"\\/bfnrtu").contains(escaped)) {
        text.append(c).append(take_bytes(1));
      } else {
        append_name(text, c);
      }
    }
    return canonical(text + '"', "a valid string");
  }

  std::string unquoted_name() {
    const auto ends_name = [](unsigned char c) {
      return c <= ' ' || (c < 'a' && std::string_view(".[]()*,?!<>=&'\"\\").contains(char(c))) ||
             c == '|';
    };
    std::string name(take_bytes(std::ranges::find_if(rest_, ends_name) - rest_.begin()));
    if (name.empty()) fail("a name");
    const bool is_ascii = std::ranges::all_of(name, [](unsigned char c) { return c < 0x80; });
    if (!is_ascii) canonical('"' + name + '"', "a name in UTF-8");
    return name;
  }

  // ---- segments

  void read_segments(std::vector<Segment>& segments) {
    while (next_is_one_of(".[")) {
      const bool descends = take("..");
      if (!descends) take(".");
      segments.push_back(segment_after_dot());
      segments.back().descends = descends;
    }
  }

  Segment segment_after_dot() {
    Segment segment;
    if (!take("[")) {
      segment.selectors.push_back(take("*") ? Selector{}
                                            : Selector{Selector::Type::name, unquoted_name()});
      return segment;
    }
    do {
      segment.selectors.push_back(selector());
    } while (take(","));
    expect("]");
    return segment;
  }

  Selector selector() {
    if (take("*")) return {};
    if (next_is_one_of("'\"")) return {Selector::Type::name, std::string(inside(string()))};
    if (take("?")) {
      return {.type = Selector::Type::filter, .filter = std::make_shared<Expression>(condition())};
    }
    Selector selector{.type = Selector::Type::index, .start = integer()};
    if (take(":")) {
      selector.type = Selector::Type::slice;
      selector.end = integer();
      if (take(":")) selector.step = integer().value_or(1);
    } else if (!selector.start) {
      fail("a selector");
    }
    return selector;
  }

  // ---- filters

  template <class... Operands>
  static Expression operation(Type type, Operands... operands) {
    Expression expression{type};
    (expression.operands.push_back(std::move(operands)), ...);
    return expression;
  }

  Expression joined(Type type, std::string_view separator, Expression (PathParser::*operand)()) {
    Expression list{type};
    do {
      list.operands.push_back((this->*operand)());
    } while (take(separator));
    if (list.operands.size() == 1) return std::move(list.operands.front());
    return list;
  }

  // Every recursion of the parser passes through this function.
  Expression condition() {
    if (++depth_ > kFilterDepthMax) fail("at most 32 nested expressions");
    Expression any = joined(Type::any, "||", &PathParser::conjunction);
    --depth_;
    return any;
  }
  Expression conjunction() { return joined(Type::all, "&&", &PathParser::comparison); }

  Expression comparison() {
    if (take("!")) return operation(Type::negation, term());
    Expression left = term();
    if (take("==")) return operation(Type::equal, std::move(left), term());
    if (take("!="))
      return operation(Type::negation, operation(Type::equal, std::move(left), term()));
    if (take("=~")) return operation(Type::search, std::move(left), term());
    if (take("<=")) return operation(Type::less_or_equal, std::move(left), term());
    if (take(">=")) return operation(Type::less_or_equal, term(), std::move(left));
    if (take("<")) return operation(Type::less, std::move(left), term());
    if (take(">")) return operation(Type::less, term(), std::move(left));
    return left;
  }

  Expression term() {
    if (take("(")) {
      Expression inner = condition();
      expect(")");
      return inner;
    }
    if (next_is_one_of("@$")) {
      Expression query{take_bytes(1) == "@" ? Type::relative_query : Type::absolute_query};
      read_segments(query.segments);
      return query;
    }
    if (next_is_one_of("'\"")) return {.literal = string()};
    constexpr std::pair<std::string_view, Type> kFunctions[] = {
        {"length(", Type::length}, {"count(", Type::count},   {"value(", Type::value},
        {"match(", Type::match},   {"search(", Type::search},
    };
    for (const auto& [name, type] : kFunctions) {
      if (take(name)) return call(type);
    }
    const size_t bytes = rest_.find_first_not_of("0123456789+-.Etruefalsn");
    return {.literal = canonical(take_bytes(bytes), "a value or a query")};
  }

  Expression call(Type function) {
    Expression call = operation(function, condition());
    if (function == Type::count && !call.operands.front().is_query()) fail("a query");
    if (function == Type::match || function == Type::search) {
      expect(",");
      call.operands.push_back(condition());
    }
    expect(")");
    return call;
  }

  const std::string_view text_;
  std::string_view rest_;
  unsigned depth_ = 0;
};

}  // namespace

Path parse_path(std::string_view text) {
  if (text.size() > kPathBytesMax) throw Refusal("ERR the path exceeds 64 KiB");
  if (text == "$") return {};
  return PathParser(text).path();
}

}  // namespace quorate::redis::json
