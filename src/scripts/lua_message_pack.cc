// The cmsgpack library of scripts encodes and decodes Lua values in the MessagePack format.
#include <bit>
#include <cmath>
#include <cstdint>

#include "quorate/protocol/resp/byte_order.h"

#include "scripts/lua_libraries.h"

namespace quorate::redis {
namespace {

// Tables that are nested more deeply than this are encoded as nil.
constexpr int kDepthMax = 16;
// The maximum nesting depth when decoding. Each level uses some of the C stack.
constexpr int kUnpackDepthMax = 1000;

constexpr uint8_t kNil = 0xc0, kFalse = 0xc2, kTrue = 0xc3;
constexpr uint8_t kBinary8 = 0xc4, kBinary16 = 0xc5, kBinary32 = 0xc6;
constexpr uint8_t kFloat = 0xca, kDouble = 0xcb;
constexpr uint8_t kUnsigned8 = 0xcc, kUnsigned64 = 0xcf, kSigned8 = 0xd0, kSigned64 = 0xd3;
constexpr uint8_t kText8 = 0xd9, kText16 = 0xda, kText32 = 0xdb;
constexpr uint8_t kArray16 = 0xdc, kArray32 = 0xdd, kMap16 = 0xde, kMap32 = 0xdf;
// These types store the size or the value in the low bits of the type byte.
constexpr uint8_t kShortMap = 0x80, kShortArray = 0x90, kShortText = 0xa0, kNegative = 0xe0;

// ---- packing

void put(LuaText& out, uint8_t type, uint64_t value, size_t bytes) {
  out.push_back(static_cast<char>(type));
  for (size_t left = bytes; left > 0; --left) {
    out.push_back(static_cast<char>(value >> (8 * (left - 1))));
  }
}

// Writes a length with the smallest type that fits it. `type8` is 0 if there is no one-byte form.
void put_length(LuaText& out, size_t length, uint8_t type8, uint8_t type16) {
  if (type8 != 0 && length <= UINT8_MAX) return put(out, type8, length, 1);
  if (length <= UINT16_MAX) return put(out, type16, length, 2);
  put(out, static_cast<uint8_t>(type16 + 1), length, 4);
}

void pack_integer(LuaText& out, int64_t value) {
  constexpr int64_t kNegativeMin = -32, kPositiveMax = 127;
  const auto bits = static_cast<uint64_t>(value);
  if (value >= kNegativeMin && value <= kPositiveMax)
    return put(out, static_cast<uint8_t>(value), 0, 0);
  uint8_t type = value < 0 ? kSigned8 : kUnsigned8;
  size_t bytes = 1;
  const auto fits = [&] {
    if (bytes == sizeof(value)) return true;
    const int64_t most = int64_t{1} << (8 * bytes - (value < 0 ? 1 : 0));
    return value < 0 ? value >= -most : value < most;
  };
  for (; !fits(); bytes *= 2) ++type;
  put(out, type, bits, bytes);
}

void pack_number(LuaText& out, double value) {
  constexpr double kBeyond = 9223372036854775808.0;
  if (value == std::floor(value) && value >= -kBeyond && value < kBeyond) {
    return pack_integer(out, static_cast<int64_t>(value));
  }
  const auto small = static_cast<float>(value);
  if (static_cast<double>(small) == value) {
    return put(out, kFloat, std::bit_cast<uint32_t>(small), sizeof(small));
  }
  put(out, kDouble, std::bit_cast<uint64_t>(value), sizeof(value));
}

void pack_text(LuaText& out, std::string_view text) {
  if (text.size() < 32) {
    out.push_back(static_cast<char>(kShortText | text.size()));
  } else {
    put_length(out, text.size(), kText8, kText16);
  }
  out.append(text);
}

// A table is an array if its keys are 1, 2, …, and otherwise a map. `size` counts its entries.
struct Shape {
  bool is_array = true;
  size_t size = 0;
};

Shape shape_of(lua_State* lua) {
  Shape shape;
  double highest = 0;
  for (lua_pushnil(lua); lua_next(lua, -2) != 0; lua_pop(lua, 1)) {
    ++shape.size;
    const double key = lua_type(lua, -2) == LUA_TNUMBER ? lua_tonumber(lua, -2) : 0;
    if (key < 1 || key != std::floor(key)) shape.is_array = false;
    highest = std::max(highest, key);
  }
  shape.is_array = shape.is_array && highest == static_cast<double>(shape.size);
  return shape;
}

void pack_value(lua_State* lua, LuaText& out, int depth);

void pack_table(lua_State* lua, LuaText& out, int depth) {
  luaL_checkstack(lua, 2 * kTablePlaces, "too many tables within tables");
  const Shape shape = shape_of(lua);
  const uint8_t short_type = shape.is_array ? kShortArray : kShortMap;
  if (shape.size < 16) {
    out.push_back(static_cast<char>(short_type | shape.size));
  } else {
    put_length(out, shape.size, 0, shape.is_array ? kArray16 : kMap16);
  }
  for (size_t i = 1; shape.is_array && i <= shape.size; ++i) {
    lua_rawgeti(lua, -1, static_cast<int>(i));
    pack_value(lua, out, depth + 1);
  }
  if (shape.is_array) return;
  for (lua_pushnil(lua); lua_next(lua, -2) != 0;) {
    lua_pushvalue(lua, -2);
    pack_value(lua, out, depth + 1);
    pack_value(lua, out, depth + 1);
  }
}

// Encodes the value at the top of the stack and pops it.
void pack_value(lua_State* lua, LuaText& out, int depth) {
  const int type = lua_type(lua, -1);
  if (type == LUA_TSTRING) {
    pack_text(out, lua_text(lua, -1));
  } else if (type == LUA_TNUMBER) {
    pack_number(out, lua_tonumber(lua, -1));
  } else if (type == LUA_TBOOLEAN) {
    put(out, lua_toboolean(lua, -1) != 0 ? kTrue : kFalse, 0, 0);
  } else if (type == LUA_TTABLE && depth < kDepthMax) {
    pack_table(lua, out, depth);
  } else {
    put(out, kNil, 0, 0);
  }
  lua_pop(lua, 1);
}

int pack(lua_State* lua) {
  const int values = lua_gettop(lua);
  if (values == 0) return luaL_argerror(lua, 0, "MessagePack pack needs input.");
  LuaText out(lua);
  for (int i = 1; i <= values; ++i) {
    lua_pushvalue(lua, i);
    pack_value(lua, out, 0);
  }
  push_text(lua, out.view());
  return 1;
}

// ---- unpacking

// The input of the decoder. After a fault, reads return zeros and empty strings.
struct Input {
  enum class Fault : uint8_t { none, missing, bad };
  std::string_view rest;
  Fault fault = Fault::none;
  int depth = 0;  // nesting depth of the value that is being read

  std::string_view take(uint64_t size) {
    if (size > rest.size()) {
      fault = Fault::missing;
      rest = {};
    }
    const std::string_view taken = fault == Fault::none ? rest.substr(0, size) : std::string_view();
    rest.remove_prefix(taken.size());
    return taken;
  }
  uint64_t number(size_t bytes) { return big_endian(take(bytes)); }
};

void unpack_value(lua_State* lua, Input& in);

void unpack_element(lua_State* lua, Input& in) {
  if (++in.depth > kUnpackDepthMax) luaL_error(lua, "too many tables within tables");
  unpack_value(lua, in);
  --in.depth;
}

void unpack_array(lua_State* lua, Input& in, uint64_t size) {
  lua_newtable(lua);
  for (uint64_t i = 1; i <= size && in.fault == Input::Fault::none; ++i) {
    unpack_element(lua, in);
    lua_rawseti(lua, -2, static_cast<int>(i));
  }
}

void unpack_map(lua_State* lua, Input& in, uint64_t size) {
  lua_newtable(lua);
  for (; size > 0; --size) {
    unpack_element(lua, in);
    unpack_element(lua, in);
    if (in.fault != Input::Fault::none) return lua_pop(lua, 2);
    lua_rawset(lua, -3);  // This raises an error for a nil or NaN key.
  }
}

void push_signed(lua_State* lua, uint64_t value, size_t bytes) {
  const unsigned unused = 64 - 8 * static_cast<unsigned>(bytes);
  lua_pushnumber(lua, static_cast<double>(static_cast<int64_t>(value << unused) >> unused));
}

void unpack_long_form(lua_State* lua, Input& in, uint8_t type) {
  if (type >= kUnsigned8 && type < kUnsigned64) {
    return lua_pushnumber(lua, static_cast<double>(in.number(size_t{1} << (type - kUnsigned8))));
  }
  if (type >= kUnsigned64 && type <= kSigned64) {  // As in Redis, a uint64 is decoded as signed.
    const size_t bytes = type == kUnsigned64 ? 8 : size_t{1} << (type - kSigned8);
    return push_signed(lua, in.number(bytes), bytes);
  }
  switch (type) {
    case kNil:
      return lua_pushnil(lua);
    case kFalse:
    case kTrue:
      return lua_pushboolean(lua, type == kTrue ? 1 : 0);
    case kFloat:
      return lua_pushnumber(lua, std::bit_cast<float>(static_cast<uint32_t>(in.number(4))));
    case kDouble:
      return lua_pushnumber(lua, std::bit_cast<double>(in.number(8)));
    case kBinary8:
    case kText8:
      return push_text(lua, in.take(in.number(1)));
    case kBinary16:
    case kText16:
      return push_text(lua, in.take(in.number(2)));
    case kBinary32:
    case kText32:
      return push_text(lua, in.take(in.number(4)));
    case kArray16:
    case kArray32:
      return unpack_array(lua, in, in.number(type == kArray16 ? 2 : 4));
    case kMap16:
    case kMap32:
      return unpack_map(lua, in, in.number(type == kMap16 ? 2 : 4));
    default:
      in.fault = Input::Fault::bad;
      return lua_pushnil(lua);
  }
}

// Always pushes exactly one value, even after a fault.
void unpack_value(lua_State* lua, Input& in) {
  luaL_checkstack(lua, kTablePlaces, "too many tables within tables");
  const std::string_view first = in.take(1);
  if (first.empty()) return lua_pushnil(lua);
  const auto type = static_cast<uint8_t>(first.front());
  if (type < kShortMap) return lua_pushinteger(lua, type);
  if (type >= kNegative) return lua_pushinteger(lua, static_cast<int8_t>(type));
  if (type < kShortArray) return unpack_map(lua, in, type & 0x0f);
  if (type < kShortText) return unpack_array(lua, in, type & 0x0f);
  if (type < kNil) return push_text(lua, in.take(type & 0x1f));
  unpack_long_form(lua, in, type);
}

// Decodes up to `most` values from `offset`. Pushes the offset of the next value (-1 at the end),
// then the values. If `most` and `offset` are both 0, it pushes all values and no offset.
int unpack_some(lua_State* lua, int64_t most, int64_t offset) {
  size_t size = 0;
  const char* const text = luaL_checklstring(lua, 1, &size);
  if (offset < 0 || most < 0) {
    return luaL_error(lua, "Invalid request to unpack with offset of %d and limit of %d.",
                      static_cast<int>(offset), static_cast<int>(size));  // sic
  }
  if (static_cast<uint64_t>(offset) > size) {
    return luaL_error(lua, "Start offset %d greater than input length %d.",
                      static_cast<int>(offset), static_cast<int>(size));
  }
  Input in{{text + offset, size - static_cast<size_t>(offset)}};
  const int before = lua_gettop(lua);
  const bool all = most == 0 && offset == 0;
  for (int64_t i = 0; (all || i < most) && !in.rest.empty(); ++i) {
    unpack_value(lua, in);
    if (in.fault == Input::Fault::missing) return luaL_error(lua, "Missing bytes in input.");
    if (in.fault == Input::Fault::bad) return luaL_error(lua, "Bad data format in input.");
  }
  if (!all) {
    const auto next = in.rest.empty() ? -1 : static_cast<lua_Integer>(size - in.rest.size());
    lua_pushinteger(lua, next);
    lua_insert(lua, before + 1);
  }
  return lua_gettop(lua) - before;
}

int unpack_all(lua_State* lua) { return unpack_some(lua, 0, 0); }

int unpack_one(lua_State* lua) { return unpack_some(lua, 1, luaL_optinteger(lua, 2, 0)); }

int unpack_limit(lua_State* lua) {
  return unpack_some(lua, luaL_checkinteger(lua, 2), luaL_optinteger(lua, 3, 0));
}

}  // namespace

int open_message_pack(lua_State* lua) {
  constexpr luaL_Reg kFunctions[] = {{"pack", &pack},
                                     {"unpack", &unpack_all},
                                     {"unpack_one", &unpack_one},
                                     {"unpack_limit", &unpack_limit},
                                     {nullptr, nullptr}};
  lua_newtable(lua);
  luaL_register(lua, nullptr, kFunctions);
  return 1;
}

}  // namespace quorate::redis
