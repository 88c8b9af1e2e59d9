// A message between nodes is a struct that lists its fields once, in the order of their bytes:
//
//   struct Lease {
//     uint64_t term = 0, digest = 0;
//     void fields(this auto& self, auto& io) { io(self.term, wire::fixed(self.digest)); }
//   };
//
// encode() runs that function with a Writer, and decode() with a Reader. So a field may depend on
// the earlier ones. The type of a field determines its bytes, unless a function below wraps it:
//
//   bool, uint8_t, an enum   one byte
//   another integer          a varint
//   a string or string_view  its size, and its bytes; a decoded view points into the input
//   an array of bytes        its bytes
//   an optional              a bool, and the value if there is one
//   a container              its size, and its elements
//
// decode() refuses input that is truncated or too long, and a number that its type cannot hold.
// Thread: any.
#pragma once

#include <algorithm>
#include <array>
#include <concepts>
#include <cstdint>
#include <functional>
#include <numeric>
#include <optional>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <vector>

#include "quorate/object/causal_context.h"
#include "quorate/object/codec.h"
#include "quorate/object/dot.h"
#include "quorate/object/key.h"
#include "quorate/object/slot_set.h"

namespace quorate::wire {

template <class T>
concept Text = std::convertible_to<T, std::string_view>;
template <class T>
concept Byte = std::is_scalar_v<T> && sizeof(T) == 1;

class Writer {
 public:
  static constexpr bool kReads = false;

  explicit Writer(std::string& bytes) : bytes_(bytes), out_(bytes) {}

  void operator()(const auto&... fields) { (write(fields), ...); }
  // Whether the message has further fields. An older release ends it before them.
  static bool has_more(bool is_sent = true) { return is_sent; }
  // A Reader refuses the message unless the condition holds.
  static void require(bool /*condition*/) {}
  // A Reader stores the value in the field.
  static void assign(const auto& /*field*/, const auto& /*value*/) {}
  object::ByteWriter& bytes() { return out_; }

 private:
  template <class T>
  void write(const T& value) {
    if constexpr (requires { value.fields(*this); }) {
      value.fields(*this);
    } else if constexpr (Byte<T>) {
      out_.byte(static_cast<uint8_t>(value));
    } else if constexpr (std::integral<T>) {
      out_.varint(static_cast<uint64_t>(value));
    } else if constexpr (Text<T>) {
      out_.sized(value);
    } else if constexpr (std::ranges::range<T>) {
      out_.varint(value.size());
      for (const auto& element : value) write(element);
    } else {
      value.encode(out_);
    }
  }
  template <size_t Size>
  void write(const std::array<uint8_t, Size>& array) {
    bytes_.append(array.begin(), array.end());
  }
  template <class T>
  void write(const std::optional<T>& value) {
    write(value.has_value());
    if (value) write(*value);
  }
  template <class First, class Second>
  void write(const std::pair<First, Second>& pair) {
    (*this)(pair.first, pair.second);
  }
  void write(const object::Actor& actor) { object::write_actor(out_, actor); }
  void write(const object::CausalContext& context) { context.write_to(out_); }
  void write(const object::SlotSet& slots) { slots.encode(bytes_); }

  std::string& bytes_;
  object::ByteWriter out_;
};

class Reader {
 public:
  static constexpr bool kReads = true;

  explicit Reader(object::ByteReader& in) : in_(in) {}

  void operator()(auto&&... fields) { (read(fields), ...); }
  bool has_more(bool /*is_sent*/ = true) const { return in_.remaining() != 0; }
  void require(bool condition) {
    if (!condition) in_.reject();
  }
  // Refuses the message unless a field could be parsed, and stores its value.
  template <class T>
  void require(std::optional<T> parsed, T& field) {
    require(parsed.has_value());
    if (parsed) field = *std::move(parsed);
  }
  template <class T>
  static void assign(T& field, T value) {
    field = std::move(value);
  }
  object::ByteReader& bytes() { return in_; }

  template <class Container>
  void read_element(Container& container) {
    if constexpr (requires { typename Container::mapped_type; }) {
      typename Container::key_type key{};
      read(key);
      read(container[key]);
    } else {
      typename Container::value_type element{};
      read(element);
      container.push_back(std::move(element));
    }
  }

 private:
  template <class T>
  void read(T& value) {
    if constexpr (requires { value.fields(*this); }) {
      value.fields(*this);
    } else if constexpr (Byte<T> || std::integral<T>) {
      const uint64_t number = Byte<T> ? in_.byte() : in_.varint();
      value = static_cast<T>(number);
      require(static_cast<uint64_t>(value) == number);
    } else if constexpr (Text<T>) {
      value = in_.sized();
    } else if constexpr (std::ranges::range<T>) {
      for (uint64_t left = in_.count(1); left > 0 && in_.ok(); --left) read_element(value);
    } else {
      value = T::decode(in_);
    }
  }
  template <size_t Size>
  void read(std::array<uint8_t, Size>& array) {
    std::ranges::copy(in_.raw(Size), array.begin());
  }
  template <class T>
  void read(std::optional<T>& value) {
    bool has_value = false;
    read(has_value);
    if (has_value) read(value.emplace());
  }
  template <class First, class Second>
  void read(std::pair<First, Second>& pair) {
    (*this)(pair.first, pair.second);
  }
  void read(object::Actor& actor) { actor = object::read_actor(in_); }
  void read(std::vector<object::Actor>& distinct) { distinct = object::read_actors(in_); }
  void read(object::CausalContext& context) { context = object::CausalContext::read_from(in_); }
  void read(object::SlotSet& slots) { require(object::SlotSet::decode(in_), slots); }

  object::ByteReader& in_;
};

void append(std::string& bytes, const auto& message) { Writer{bytes}(message); }

std::string encode(const auto& message) {
  std::string bytes;
  append(bytes, message);
  return bytes;
}

// Reads a message that other bytes may follow, such as the fields of a later release. Malformed
// input makes `in` fail.
template <class Message>
Message read(object::ByteReader& in) {
  Message message{};
  Reader{in}(message);
  return message;
}

template <class Message>
std::optional<Message> decode(std::string_view bytes) {
  object::ByteReader in(bytes);
  auto message = read<Message>(in);
  if (!in.finished()) return std::nullopt;
  return message;
}

// ---- other encodings of a field

template <class Function>
struct Field {
  Function function;
  void fields(auto& io) const { function(io); }
};

template <class Io>
concept Reads = std::remove_cvref_t<Io>::kReads;

// Eight bytes, for a hash or a random number.
auto fixed(auto& number) {
  return Field{[&number]<class Io>(Io& io) {
    if constexpr (Reads<Io>) {
      number = io.bytes().fixed64();
    } else {
      io.bytes().fixed64(number);
    }
  }};
}

// A number or an enumerator with a limit, or a string or a container with a limit on its size.
template <class T>
auto up_to(T& value, auto limit) {
  return Field{[&value, limit](auto& io) {
    io(value);
    if constexpr (std::ranges::range<T>) {
      io.require(value.size() <= limit);
    } else {
      io.require(value <= limit);
    }
  }};
}

auto slot(auto& number) { return up_to(number, object::kSlots - 1); }

// A container whose elements ascend strictly.
auto ascending(auto& container) {
  return Field{[&container](auto& io) {
    io(container);
    io.require(std::ranges::adjacent_find(container, std::greater_equal()) == container.end());
  }};
}

// The same for a vector of numbers, each of which is sent as its distance from the one before.
template <class Numbers>
auto differences(Numbers& numbers) {
  return Field{[&numbers](auto& io) {
    std::remove_const_t<Numbers> steps = numbers;
    std::adjacent_difference(steps.begin(), steps.end(), steps.begin());
    io(steps);
    std::partial_sum(steps.begin(), steps.end(), steps.begin());
    io.require(std::ranges::adjacent_find(steps, std::greater_equal()) == steps.end());
    io.assign(numbers, std::move(steps));
  }};
}

// Only the size of a container, whose elements the caller then lists.
auto size_of(auto& container) {
  return Field{[&container]<class Io>(Io& io) {
    if constexpr (Reads<Io>) {
      container.resize(io.bytes().count(1));
    } else {
      io(container.size());
    }
  }};
}

// A string or a container that ends the message, and so needs no size.
template <class T>
auto rest(T& value) {
  return Field{[&value]<class Io>(Io& io) {
    if constexpr (Reads<Io> && Text<T>) {
      value = io.bytes().raw(io.bytes().remaining());
    } else if constexpr (Reads<Io>) {
      while (io.has_more()) io.read_element(value);
    } else if constexpr (Text<T>) {
      io.bytes().raw(value);
    } else {
      for (const auto& element : value) io(element);
    }
  }};
}

// A byte that must have this value. It tells apart the requests of one service.
auto tag(Byte auto value) {
  return Field{[value](auto& io) {
    auto found = value;
    io(found);
    io.require(found == value);
  }};
}

// Bytes that an older release expects, and that this one skips.
inline auto unused(std::string_view bytes) {
  return Field{[bytes]<class Io>(Io& io) {
    if constexpr (Reads<Io>) {
      io.bytes().raw(bytes.size());
    } else {
      io.bytes().raw(bytes);
    }
  }};
}

template <class Bool>
struct Flag {
  Bool& is_set;
  uint8_t bit = 0;
};
// One byte with the bits of the flags, and a small number or an enumerator in its other bits.
template <class T, class... Bools>
auto with_flags(T& value, Flag<Bools>... flags) {
  return Field{[&value, flags...](auto& io) {
    auto byte =
        static_cast<uint8_t>((static_cast<uint8_t>(value) | ... | (flags.is_set ? flags.bit : 0)));
    io(byte);
    (io.assign(flags.is_set, (byte & flags.bit) != 0), ...);
    io.assign(value, static_cast<std::remove_const_t<T>>(byte & ~(flags.bit | ...)));
  }};
}

// ---- common messages and fields

struct Nothing {
  static void fields(auto& /*io*/) {}
};

// Bytes that another layer has encoded.
struct Bytes {
  std::string_view bytes;
  void fields(this auto& self, auto& io) { io(rest(self.bytes)); }
};

// A message that consists of its elements.
template <class Element>
struct List {
  std::vector<Element> elements = {};
  void fields(this auto& self, auto& io) { io(rest(self.elements)); }
};

// A key without its hash, whose seed differs between nodes.
struct KeyName {
  uint32_t location = 0;
  std::string_view name;

  static KeyName of(const object::Key& key) { return {key.location(), key.name}; }
  object::Key key(uint64_t seed) const { return object::Key::at(location, name, seed); }
  void fields(this auto& self, auto& io) {
    io(self.location, self.name);
    io.require(object::is_location(self.location));
  }
};

}  // namespace quorate::wire
