#include "scripts/lua_pattern.h"

#include <algorithm>
#include <bit>
#include <cctype>

namespace quorate::redis {
namespace {

unsigned char byte_at(const char* place) { return static_cast<unsigned char>(*place); }

// Whether %name matches the byte. A capital letter names the complement.
bool in_named_class(unsigned char byte, unsigned char name) {
  const bool wanted = name >= 'a';
  switch (name | 0x20) {
    case 'a':
      return (std::isalpha(byte) != 0) == wanted;
    case 'c':
      return (std::iscntrl(byte) != 0) == wanted;
    case 'd':
      return (std::isdigit(byte) != 0) == wanted;
    case 'l':
      return (std::islower(byte) != 0) == wanted;
    case 'p':
      return (std::ispunct(byte) != 0) == wanted;
    case 's':
      return (std::isspace(byte) != 0) == wanted;
    case 'u':
      return (std::isupper(byte) != 0) == wanted;
    case 'w':
      return (std::isalnum(byte) != 0) == wanted;
    case 'x':
      return (std::isxdigit(byte) != 0) == wanted;
    case 'z':
      return (byte == 0) == wanted;
    default:
      return byte == name;
  }
}

// `open` and `close` point at the brackets of the set.
bool in_set(unsigned char byte, const char* open, const char* close) {
  const bool complement = open[1] == '^';
  for (const char* member = open + (complement ? 2 : 1); member < close;) {
    const bool is_named = *member == '%';
    const bool is_range = !is_named && member[1] == '-' && member + 2 < close;
    const bool found =
        is_named ? in_named_class(byte, byte_at(member + 1))
                 : byte >= byte_at(member) && byte <= byte_at(is_range ? member + 2 : member);
    if (found) return !complement;
    member += is_range ? 3 : is_named ? 2 : 1;
  }
  return complement;
}

// Whether the item is anything other than a character class.
bool is_special_item(const char* item) {
  if (*item == '%') return item[1] == 'b' || item[1] == 'f' || (item[1] >= '0' && item[1] <= '9');
  return *item == '(' || *item == ')' || (*item == '$' && item[1] == 0);
}

}  // namespace

size_t LuaPattern::match_at(size_t begin) {
  captured_ = {};
  work_.add(1);
  const size_t end = match_rest(begin, pattern_);
  if (end != kNoMatch) matched_ = subject_.substr(begin, end - begin);
  return end;
}

// Matches the items from `item` to the end of the pattern.
size_t LuaPattern::match_rest(size_t at, const char* item) {
  while (*item != 0 && at != kNoMatch) {
    if (is_special_item(item)) {
      at = match_special(at, item);
      continue;
    }
    const Class of = read_class(item);
    const char quantifier = *of.end;
    const bool is_optional = quantifier == '*' || quantifier == '-' || quantifier == '?';
    item = is_optional ? of.end + 1 : of.end;
    if (!matches(at, of)) {
      if (!is_optional) return kNoMatch;
    } else if (quantifier == '*' || quantifier == '+') {
      return match_longest(quantifier == '+' ? at + 1 : at, of);
    } else if (quantifier == '-') {
      return match_shortest(at, of);
    } else if (quantifier != '?') {
      ++at;
    } else if (const size_t end = try_rest(at + 1, item); end != kNoMatch) {
      return end;
    }
  }
  return at;
}

// Like match_rest(), but a failure leaves the captures unchanged.
size_t LuaPattern::try_rest(size_t at, const char* item) {
  if (++choices_ > kChoicesMax) luaL_error(lua_, "pattern too complex");
  const Captured before = captured_;
  const size_t end = match_rest(at, item);
  if (end == kNoMatch) captured_ = before;
  --choices_;
  return end;
}

size_t LuaPattern::match_longest(size_t at, Class repeated) {
  size_t last = at;
  while (matches(last, repeated)) ++last;
  for (;; --last) {
    const size_t end = try_rest(last, repeated.end + 1);
    if (end != kNoMatch || last == at) return end;
  }
}

size_t LuaPattern::match_shortest(size_t at, Class repeated) {
  for (;; ++at) {
    const size_t end = try_rest(at, repeated.end + 1);
    if (end != kNoMatch || !matches(at, repeated)) return end;
  }
}

// Matches one item that takes no quantifier, and advances `item` past it.
size_t LuaPattern::match_special(size_t at, const char*& item) {
  work_.add(1);
  const char first = *item++;
  if (first == '$') return at == subject_.size() ? at : kNoMatch;
  if (first == ')') {
    close_capture(at);
    return at;
  }
  if (first == '(') {
    const bool is_position = *item == ')';
    if (is_position) ++item;
    open_capture(at, is_position);
    return at;
  }
  const char name = *item++;
  if (name == 'b') {
    if (item[0] == 0 || item[1] == 0) luaL_error(lua_, "unbalanced pattern");
    item += 2;
    return match_balanced(at, item - 2);
  }
  if (name != 'f') return match_capture(at, name);
  if (*item != '[') luaL_error(lua_, "missing '[' after '%%f' in pattern");
  const Class set = read_class(item);
  item = set.end;
  // The subject is treated as if a zero byte preceded and followed it.
  const auto is_member = [&](size_t place) {
    return in_set(place < subject_.size() ? byte_at(&subject_[place]) : 0, set.begin, set.end - 1);
  };
  return is_member(at) && !is_member(at == 0 ? subject_.size() : at - 1) ? at : kNoMatch;
}

size_t LuaPattern::match_balanced(size_t at, const char* pair) {
  if (at == subject_.size() || subject_[at] != pair[0]) return kNoMatch;
  size_t depth = 1;
  for (++at; at < subject_.size() && depth != 0; ++at) {
    work_.add(1);
    if (subject_[at] == pair[1]) {
      --depth;
    } else if (subject_[at] == pair[0]) {
      ++depth;
    }
  }
  return depth == 0 ? at : kNoMatch;
}

size_t LuaPattern::match_capture(size_t at, char digit) {
  const auto index = static_cast<size_t>(digit - '1');
  if (index >= captured_.count || is_open(index)) {
    luaL_error(lua_, "invalid capture index");
    return kNoMatch;
  }
  const Capture& capture = captures_[index];
  if (capture.size == kPosition) return kNoMatch;
  work_.add(capture.size);
  const bool same = subject_.substr(at).starts_with(subject_.substr(capture.begin, capture.size));
  return same ? at + capture.size : kNoMatch;
}

void LuaPattern::open_capture(size_t at, bool is_position) {
  if (captured_.count == captures_.size()) luaL_error(lua_, "too many captures");
  if (!is_position) captured_.open |= uint32_t{1} << captured_.count;
  captures_[captured_.count++] = {.begin = at, .size = kPosition};
}

void LuaPattern::close_capture(size_t at) {
  if (captured_.open == 0) luaL_error(lua_, "invalid pattern capture");
  const uint32_t innermost = std::bit_floor(captured_.open);
  captured_.open ^= innermost;
  Capture& capture = captures_[static_cast<size_t>(std::countr_zero(innermost))];
  capture.size = at - capture.begin;
}

LuaPattern::Class LuaPattern::read_class(const char* item) {
  if (*item == '%' && item[1] == 0) luaL_error(lua_, "malformed pattern (ends with '%%')");
  if (*item != '[') return {item, item + (*item == '%' ? 2 : 1)};
  const char* const first = item + (item[1] == '^' ? 2 : 1);  // may be a ]
  const char* member = first;
  while (*member != 0 && (*member != ']' || member == first)) {
    member += *member == '%' && member[1] != 0 ? 2 : 1;
  }
  if (*member == 0) luaL_error(lua_, "malformed pattern (missing ']')");
  work_.add(static_cast<size_t>(member - item));
  return {item, member + 1};
}

bool LuaPattern::matches(size_t at, Class of) {
  work_.add(static_cast<size_t>(of.end - of.begin));
  if (at >= subject_.size()) return false;
  const unsigned char byte = byte_at(&subject_[at]);
  if (*of.begin == '%') return in_named_class(byte, byte_at(of.begin + 1));
  if (*of.begin == '[') return in_set(byte, of.begin, of.end - 1);
  return *of.begin == '.' || byte == byte_at(of.begin);
}

void LuaPattern::push_capture(size_t index) const {
  if (index == 0 && !has_captures()) return push_text(lua_, matched_);
  if (index >= captured_.count) luaL_error(lua_, "invalid capture index");
  if (is_open(index)) luaL_error(lua_, "unfinished capture");
  const Capture& capture = captures_[index];
  if (capture.size != kPosition) {
    return push_text(lua_, subject_.substr(capture.begin, capture.size));
  }
  lua_pushinteger(lua_, static_cast<lua_Integer>(capture.begin + 1));
}

int LuaPattern::push_captures() const {
  const size_t count = std::max<size_t>(captured_.count, 1);
  luaL_checkstack(lua_, static_cast<int>(count), "too many captures");
  for (size_t i = 0; i < count; ++i) push_capture(i);
  return static_cast<int>(count);
}

}  // namespace quorate::redis
