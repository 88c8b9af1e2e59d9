// The struct library of scripts packs and unpacks numbers and strings in the layout of C
// structures.
//
// A format is a sequence of options: > < (byte order), !n (alignment), x (a byte of padding), b h l
// i[n] T (integers; capitals are unsigned), f d (floating point), s (a zero-terminated string),
// c[n] (a string of n bytes; with c0 the preceding number gives the length).
#include <algorithm>
#include <bit>
#include <cctype>
#include <cstdint>

#include "quorate/protocol/resp/byte_order.h"

#include "scripts/lua_libraries.h"

namespace quorate::redis {
namespace {

constexpr size_t kIntegerBytesMax = 32;
constexpr size_t kAlignment = 8;

struct Format {
  explicit Format(const char* text) : next(text) {}

  const char* next;
  size_t alignment = 1;
  bool little = true;
};

struct StructOption {
  char name = 0;
  size_t bytes = 0;    // 0 if the size depends on the value
  size_t padding = 0;  // bytes before the value
};

size_t read_number(lua_State* lua, Format& format, size_t unless_given) {
  if (std::isdigit(static_cast<unsigned char>(*format.next)) == 0) return unless_given;
  size_t number = 0;
  while (std::isdigit(static_cast<unsigned char>(*format.next)) != 0) {
    if (number > (INT32_MAX / 10 - 10)) luaL_error(lua, "integral size overflow");
    number = number * 10 + static_cast<size_t>(*format.next++ - '0');
  }
  return number;
}

size_t bytes_of(lua_State* lua, Format& format, char name) {
  switch (name) {
    case 'b':
    case 'B':
    case 'x':
      return 1;
    case 'h':
    case 'H':
      return sizeof(short);
    case 'l':
    case 'L':
      return sizeof(long);
    case 'T':
      return sizeof(size_t);
    case 'f':
      return sizeof(float);
    case 'd':
      return sizeof(double);
    case 'c':
      return read_number(lua, format, 1);
    case 'i':
    case 'I': {
      const size_t bytes = read_number(lua, format, sizeof(int));
      if (bytes > kIntegerBytesMax) {
        luaL_error(lua, "integral size %d is larger than limit of %d", static_cast<int>(bytes),
                   static_cast<int>(kIntegerBytesMax));
      }
      return bytes;
    }
    default:
      return 0;
  }
}

// Applies an option that only affects later options. Returns false if `name` is not one of those.
bool apply_control(lua_State* lua, Format& format, char name) {
  switch (name) {
    case ' ':
      return true;
    case '<':
      format.little = true;
      return true;
    case '>':
      format.little = false;
      return true;
    case '!':
      format.alignment = read_number(lua, format, kAlignment);
      if (!std::has_single_bit(format.alignment)) luaL_error(lua, "alignment is not a power of 2");
      return true;
    default:
      return false;
  }
}

// Returns the next option that stands for data; its name is 0 at the end of the format. `at` is the
// offset in the data, which determines the padding.
StructOption next_option(lua_State* lua, Format& format, size_t at) {
  while (*format.next != 0) {
    StructOption option{.name = *format.next++};
    option.bytes = bytes_of(lua, format, option.name);
    const bool known = option.bytes != 0 || option.name == 's' || option.name == 'c';
    if (!known && apply_control(lua, format, option.name)) continue;
    if (!known) luaL_error(lua, "invalid format option '%c'", option.name);
    const size_t bound = std::min(option.bytes, format.alignment);
    if (option.name != 'c' && bound != 0) {
      // As in Redis, this formula is also used for sizes such as 3 that are not powers of two.
      option.padding = (bound - (at & (bound - 1))) & (bound - 1);
    }
    return option;
  }
  return {};
}

// ---- packing

uint64_t bits_of(double number) {
  constexpr double kHalf = 9223372036854775808.0;
  if (number >= 2 * kHalf) return UINT64_MAX;
  if (number >= 0) return static_cast<uint64_t>(number);
  return number >= -kHalf ? static_cast<uint64_t>(static_cast<int64_t>(number)) : uint64_t{1} << 63;
}

// Bytes beyond the eighth are zero.
void put_integer(LuaText& out, uint64_t value, size_t bytes, bool little) {
  for (size_t i = 0; i < bytes; ++i) {
    const size_t byte = little ? i : bytes - 1 - i;
    out.push_back(byte < sizeof(value) ? static_cast<char>(value >> (8 * byte)) : '\0');
  }
}

void pack_text_value(lua_State* lua, LuaText& out, const StructOption& option, int value) {
  const std::string_view text = string_argument(lua, value);
  const size_t wanted = option.bytes == 0 ? text.size() : option.bytes;
  luaL_argcheck(lua, text.size() >= wanted, value, "string too short");
  out.append(text.substr(0, wanted));
  if (option.name == 's') out.push_back('\0');
}

int pack_struct(lua_State* lua) {
  Format format(luaL_checkstring(lua, 1));
  int value = 2;
  lua_settop(lua, std::max(lua_gettop(lua), 1));
  const int values = lua_gettop(lua);
  LuaText out(lua);
  for (StructOption option = next_option(lua, format, 0); option.name != 0;
       option = next_option(lua, format, out.view().size())) {
    put_integer(out, 0, option.padding, true);
    if (option.name == 'x') {
      out.push_back('\0');
      continue;
    }
    luaL_argcheck(lua, value <= values, value, "no value for the format");
    if (option.name == 's' || option.name == 'c') {
      pack_text_value(lua, out, option, value);
    } else if (option.name == 'f') {
      const auto number = static_cast<float>(luaL_checknumber(lua, value));
      put_integer(out, std::bit_cast<uint32_t>(number), sizeof(number), format.little);
    } else if (option.name == 'd') {
      put_integer(out, std::bit_cast<uint64_t>(luaL_checknumber(lua, value)), sizeof(double),
                  format.little);
    } else {
      put_integer(out, bits_of(luaL_checknumber(lua, value)), option.bytes, format.little);
    }
    ++value;
  }
  push_text(lua, out.view());
  return 1;
}

// ---- unpacking

// Returns only the low eight bytes of a longer integer.
uint64_t read_bits(std::string_view bytes, bool little) {
  const size_t own = std::min(bytes.size(), sizeof(uint64_t));
  return little ? little_endian(bytes.substr(0, own))
                : big_endian(bytes.substr(bytes.size() - own));
}

void push_integer(lua_State* lua, std::string_view bytes, bool little, bool is_signed) {
  const uint64_t bits = read_bits(bytes, little);
  if (!is_signed) return lua_pushnumber(lua, static_cast<double>(bits));
  const size_t unused_bits = 64 - 8 * std::min(bytes.size(), sizeof(bits));
  lua_pushnumber(lua,
                 static_cast<double>(static_cast<int64_t>(bits << unused_bits) >> unused_bits));
}

constexpr int kArguments = 2;  // the stack slots below the unpacked values

// Returns the length of a string whose option has no fixed size (s or c0).
size_t text_size(lua_State* lua, char option, std::string_view rest) {
  if (option == 's') {
    const size_t end = rest.find('\0');
    if (end == std::string_view::npos) luaL_error(lua, "unfinished string in data");
    return end;
  }
  if (lua_gettop(lua) == kArguments || lua_isnumber(lua, -1) == 0) {
    luaL_error(lua, "format 'c0' needs a previous size");
  }
  const double size = lua_tonumber(lua, -1);
  lua_pop(lua, 1);
  luaL_argcheck(lua, size >= 0 && size <= static_cast<double>(rest.size()), 2,
                "data string too short");
  return static_cast<size_t>(size);
}

int unpack_struct(lua_State* lua) {
  Format format(luaL_checkstring(lua, 1));
  const std::string_view data = string_argument(lua, 2);
  const lua_Integer first = luaL_optinteger(lua, 3, 1);
  luaL_argcheck(lua, first > 0, 3, "offset must be 1 or greater");
  size_t at = static_cast<size_t>(first) - 1;
  lua_settop(lua, kArguments);
  for (StructOption option = next_option(lua, format, at); option.name != 0;
       option = next_option(lua, format, at)) {
    at += option.padding;
    luaL_argcheck(lua, at <= data.size() && option.bytes <= data.size() - at, 2,
                  "data string too short");
    luaL_checkstack(lua, 2, "too many results");
    size_t bytes = option.bytes;
    if (option.name == 's' || option.name == 'c') {
      if (bytes == 0) bytes = text_size(lua, option.name, data.substr(at));
      push_text(lua, data.substr(at, bytes));
      if (option.name == 's') ++bytes;
    } else if (option.name == 'f') {
      const auto bits = static_cast<uint32_t>(read_bits(data.substr(at, bytes), format.little));
      lua_pushnumber(lua, std::bit_cast<float>(bits));
    } else if (option.name == 'd') {
      lua_pushnumber(lua, std::bit_cast<double>(read_bits(data.substr(at, bytes), format.little)));
    } else if (option.name != 'x') {
      const bool is_signed = std::islower(static_cast<unsigned char>(option.name)) != 0;
      push_integer(lua, data.substr(at, bytes), format.little, is_signed);
    }
    at += bytes;
  }
  lua_pushinteger(lua, static_cast<lua_Integer>(at + 1));
  return lua_gettop(lua) - kArguments;
}

int size_struct(lua_State* lua) {
  Format format(luaL_checkstring(lua, 1));
  size_t at = 0;
  for (StructOption option = next_option(lua, format, at); option.name != 0;
       option = next_option(lua, format, at)) {
    luaL_argcheck(lua, option.bytes != 0, 1,
                  option.name == 's' ? "variable-size format" : "variable-length format");
    at += option.padding + option.bytes;
  }
  lua_pushinteger(lua, static_cast<lua_Integer>(at));
  return 1;
}

}  // namespace

int open_struct(lua_State* lua) {
  constexpr luaL_Reg kFunctions[] = {{"pack", &pack_struct},
                                     {"unpack", &unpack_struct},
                                     {"size", &size_struct},
                                     {nullptr, nullptr}};
  lua_newtable(lua);
  luaL_register(lua, nullptr, kFunctions);
  return 1;
}

}  // namespace quorate::redis
