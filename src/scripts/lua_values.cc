#include "quorate/scripts/lua_values.h"

#include <algorithm>
#include <charconv>
#include <cstdint>
#include <limits>
#include <string>

#include "quorate/protocol/resp/reply_reader.h"
#include "quorate/runtime/assert.h"

#include "scripts/lua_libraries.h"

namespace quorate::redis {
namespace {

// The number of Lua stack slots that converting one value needs.
constexpr int kPlaces = 8;

// ---- replies as values

void push_array(lua_State* lua, std::string_view& bytes, int64_t elements) {
  lua_createtable(lua, static_cast<int>(elements), 0);
  for (int i = 1; i <= elements; ++i) {
    push_reply(lua, bytes);
    lua_rawseti(lua, -2, i);
  }
}

// Pushes a RESP3 map or set as {map = {…}} or {set = {…}}, to distinguish it from an array.
void push_wrapped(lua_State* lua, std::string_view& bytes, int64_t elements, bool is_map) {
  lua_createtable(lua, 0, 1);
  lua_createtable(lua, 0, static_cast<int>(elements));
  for (int64_t i = 0; i < elements; ++i) {
    push_reply(lua, bytes);
    if (is_map) {
      push_reply(lua, bytes);
    } else {
      lua_pushboolean(lua, 1);
    }
    lua_rawset(lua, -3);
  }
  lua_setfield(lua, -2, is_map ? "map" : "set");
}

void push_verbatim(lua_State* lua, std::string_view text) {
  constexpr size_t kFormat = 3;
  lua_createtable(lua, 0, 1);
  lua_createtable(lua, 0, 2);
  set_text(lua, "format", text.substr(0, kFormat));
  set_text(lua, "string", text.substr(kFormat + 1));
  lua_setfield(lua, -2, "verbatim_string");
}

void push_double(lua_State* lua, std::string_view text) {
  double value = 0;
  std::from_chars(text.data(), text.data() + text.size(), value);
  lua_createtable(lua, 0, 1);
  lua_pushnumber(lua, value);
  lua_setfield(lua, -2, "double");
}

// ---- values as replies

// A reply that is being written.
struct LuaReply {
  ReplyWriter& reply;
  bool resp3 = false;
  size_t limit_bytes = 0;
  bool keeps = true;         // If false, the reply is only measured.
  size_t counted_bytes = 0;  // in addition to the bytes in the buffer

  void count_value() {
    constexpr size_t kValueBytes = 32;  // bounds the time for many short values
    counted_bytes += kValueBytes;
    if (keeps) return;
    counted_bytes += reply.buffer().size();
    reply.buffer().clear();
  }
  bool is_too_large() const { return counted_bytes + reply.buffer().size() > limit_bytes; }
};

void write_value(lua_State* lua, LuaReply& out);

// Pushes a field of the table at the top of the stack, bypassing metatables. Returns false and
// pushes nothing if the field does not have the given type.
bool push_own(lua_State* lua, const char* field, int type) {
  lua_pushstring(lua, field);
  lua_rawget(lua, -2);
  if (lua_type(lua, -1) == type) return true;
  lua_pop(lua, 1);
  return false;
}

std::string without_line_ends(std::string_view text) {
  std::string line(text);
  std::ranges::replace_if(line, [](char c) { return c == '\r' || c == '\n'; }, ' ');
  return line;
}

int64_t integer_of(double number) {
  constexpr double kBeyond = 9223372036854775808.0;
  const bool fits = number >= -kBeyond && number < kBeyond;
  return fits ? static_cast<int64_t>(number) : std::numeric_limits<int64_t>::min();
}

// Counts the entries of the table at the top of the stack.
size_t count_entries(lua_State* lua) {
  size_t entries = 0;
  for (lua_pushnil(lua); lua_next(lua, -2) != 0; lua_pop(lua, 1)) ++entries;
  return entries;
}

// Writes the keys of the table at the top of the stack, and for a map also their values.
void write_entries(lua_State* lua, LuaReply& out, bool is_map) {
  for (lua_pushnil(lua); lua_next(lua, -2) != 0; lua_pop(lua, 1)) {
    lua_pushvalue(lua, -2);
    write_value(lua, out);
    lua_pop(lua, 1);
    if (is_map) write_value(lua, out);
    if (out.is_too_large()) return lua_pop(lua, 2);
  }
}

void write_verbatim(lua_State* lua, ReplyWriter& reply) {
  const bool has_both = push_own(lua, "string", LUA_TSTRING);
  if (!has_both) return reply.null();
  const std::string_view text = lua_text(lua, -1);
  lua_pushvalue(lua, -2);
  const bool has_format = push_own(lua, "format", LUA_TSTRING);
  reply.verbatim(has_format ? lua_text(lua, -1) : "txt", text);
  lua_pop(lua, has_format ? 3 : 2);
}

// Writes the elements up to the first nil.
void write_array(lua_State* lua, LuaReply& out) {
  int elements = 0;
  for (bool more = true; more; lua_pop(lua, 1)) {
    lua_rawgeti(lua, -1, elements + 1);
    more = !lua_isnil(lua, -1);
    if (more) ++elements;
  }
  out.reply.array(static_cast<size_t>(elements));
  for (int i = 1; i <= elements && !out.is_too_large(); ++i) {
    lua_rawgeti(lua, -1, i);
    write_value(lua, out);
    lua_pop(lua, 1);
  }
}

void write_table(lua_State* lua, LuaReply& out) {
  ReplyWriter& reply = out.reply;
  if (push_own(lua, "err", LUA_TSTRING)) {
    reply.error(lua_text(lua, -1));
  } else if (push_own(lua, "ok", LUA_TSTRING)) {
    reply.simple(without_line_ends(lua_text(lua, -1)));
  } else if (push_own(lua, "double", LUA_TNUMBER)) {
    reply.double_(lua_tonumber(lua, -1));
  } else if (push_own(lua, "map", LUA_TTABLE)) {
    reply.map(count_entries(lua));
    write_entries(lua, out, true);
  } else if (push_own(lua, "set", LUA_TTABLE)) {
    reply.set(count_entries(lua));
    write_entries(lua, out, false);
  } else if (push_own(lua, "big_number", LUA_TSTRING)) {
    reply.big_number(without_line_ends(lua_text(lua, -1)));
  } else if (push_own(lua, "verbatim_string", LUA_TTABLE)) {
    write_verbatim(lua, reply);
  } else {
    return write_array(lua, out);
  }
  lua_pop(lua, 1);
}

void write_value(lua_State* lua, LuaReply& out) {
  out.count_value();
  if (out.is_too_large()) return;
  ReplyWriter& reply = out.reply;
  if (lua_checkstack(lua, kPlaces) == 0) return reply.error("ERR reached lua stack limit");
  switch (lua_type(lua, -1)) {
    case LUA_TSTRING:
      return reply.bulk(lua_text(lua, -1));
    case LUA_TNUMBER:
      return reply.integer(integer_of(lua_tonumber(lua, -1)));
    case LUA_TBOOLEAN:
      if (out.resp3) return reply.boolean(lua_toboolean(lua, -1) != 0);
      if (lua_toboolean(lua, -1) != 0) return reply.integer(1);
      return reply.null();
    case LUA_TTABLE:
      return write_table(lua, out);
    default:
      return reply.null();
  }
}

}  // namespace

void push_reply(lua_State* lua, std::string_view& bytes) {
  luaL_checkstack(lua, kPlaces, "the reply is nested too deeply");
  const auto [type, text, number] = take_token(bytes).value_or(ReplyToken());
  switch (type) {
    case ':':
      return lua_pushnumber(lua, static_cast<double>(number));
    case '+':
      return push_field(lua, "ok", text);
    case '-':
      return push_field(lua, "err", text);
    case '#':
      return lua_pushboolean(lua, text == "t" ? 1 : 0);
    case ',':
      return push_double(lua, text);
    case '(':
      return push_field(lua, "big_number", text);
    case '_':
      return lua_pushnil(lua);
    default:
      break;
  }
  if (number < 0) return lua_pushboolean(lua, 0);
  if (type == '$') return push_text(lua, text);
  if (type == '=') return push_verbatim(lua, text);
  if (type == '%' || type == '~') return push_wrapped(lua, bytes, number, type == '%');
  push_array(lua, bytes, number);
}

// A large reply is measured before it is stored, so that rejecting it takes little memory.
bool write_result(lua_State* lua, ReplyWriter& reply, bool resp3, size_t limit_bytes) {
  QUORATE_ASSERT(reply.buffer().empty());
  constexpr size_t kUnmeasuredBytesMax = size_t{16} << 20;
  const auto write = [&](size_t most_bytes, bool keeps) {
    LuaReply out{.reply = reply, .resp3 = resp3, .limit_bytes = most_bytes, .keeps = keeps};
    write_value(lua, out);
    const bool fits = !out.is_too_large();
    if (!fits || !keeps) reply.buffer().clear();
    return fits;
  };
  return write(std::min(limit_bytes, kUnmeasuredBytesMax), true) ||
         (write(limit_bytes, false) && write(limit_bytes, true));
}

}  // namespace quorate::redis
