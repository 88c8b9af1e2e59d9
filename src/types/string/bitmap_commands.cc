// The bitmap commands. Source: Redis 7.2 bitops.c.
#include <algorithm>
#include <functional>
#include <limits>
#include <string>
#include <vector>

#include "quorate/engine/arguments.h"
#include "quorate/engine/read_key.h"
#include "quorate/engine/shard_env.h"
#include "quorate/object/counter.h"
#include "quorate/protocol/table/command_table.h"
#include "quorate/protocol/table/spec_parts.h"
#include "quorate/types/string/string_ref.h"

#include "types/command_parts.h"
#include "types/string/bit_string.h"
#include "types/string/string_type.h"

namespace quorate::redis {
namespace {

using coordinator::KeyRef;

// Parses a bit offset. If `field_bits` is not 0, "#n" means n times that many bits. Returns nothing
// after writing an error reply.
std::optional<uint64_t> offset_argument(CommandContext& context, size_t index,
                                        unsigned field_bits = 0) {
  std::string_view word = context.args[index];
  const bool counts_fields = field_bits != 0 && word.starts_with('#');
  if (counts_fields) word.remove_prefix(1);
  const auto number = object::parse_integer(word);
  int64_t offset = -1;
  const bool fits =
      number && !__builtin_mul_overflow(*number, counts_fields ? field_bits : 1, &offset);
  if (!fits || offset < 0 || offset / kByteBits >= context.env.settings().bulk_bytes_max) {
    return refuse(context, "ERR bit offset is not an integer or out of range");
  }
  return static_cast<uint64_t>(offset);
}

// ---- BITCOUNT and BITPOS

struct BitRange {
  IndexRange named;  // As the client gave it. The default is the whole string.
  bool in_bits = false;

  // Returns the range in bits, for a string of that size.
  IndexRange within(uint64_t bytes) const {
    const auto size = static_cast<int64_t>(bytes);
    if (in_bits) return named.within(size * kByteBits);
    const IndexRange range = named.within(size);
    return {range.first * kByteBits, range.last * kByteBits + kByteBits - 1};
  }
};

// Returns the bytes that contain these bits, and makes `bits` relative to the first of them.
std::string_view bytes_with(const StringRef& string, IndexRange& bits, std::string& scratch) {
  if (bits.empty()) return {};
  const int64_t from = bits.first / kByteBits, to = bits.last / kByteBits;
  bits = {bits.first - from * kByteBits, bits.last - from * kByteBits};
  return string.read(static_cast<uint64_t>(from), static_cast<uint64_t>(to - from + 1), scratch);
}

// Parses the optional BYTE or BIT after a range. Returns false after writing an error reply.
bool parse_unit(CommandContext& context, size_t index, BitRange& range) {
  if (index >= context.args.size()) return true;
  range.in_bits = same_name(context.args[index], "BIT");
  if (range.in_bits || same_name(context.args[index], "BYTE")) return true;
  context.reply.error(kSyntaxError);
  return false;
}

// ---- BITOP

// Sets each byte to Function(byte, byte of `other`). The shorter string is padded with zeros.
template <auto Function>
void combine_bytes(std::string& bytes, std::string_view other) {
  if (bytes.size() < other.size()) bytes.resize(other.size());
  const auto rest = std::transform(
      other.begin(), other.end(), bytes.begin(), bytes.begin(),
      [](char theirs, char own) { return static_cast<char>(Function(own, theirs)); });
  if constexpr (Function(-1, 0) == 0) std::fill(rest, bytes.end(), '\0');
}

constexpr int and_not(int a, int b) { return a & ~b; }
constexpr int not_and(int a, int b) { return ~a & b; }
constexpr auto* kBytesAnd = &combine_bytes<std::bit_and<int>{}>;
constexpr auto* kBytesOr = &combine_bytes<std::bit_or<int>{}>;
constexpr auto* kBytesXor = &combine_bytes<std::bit_xor<int>{}>;

// The sources are folded from the last one to the first one.
struct BitOperation {
  using Combine = void (*)(std::string&, std::string_view);
  std::string_view name;
  Combine fold;
  Combine with_first = nullptr;  // if the first source has a role of its own
};

constexpr BitOperation kBitOperations[] = {
    {"AND", kBytesAnd},
    {"OR", kBytesOr},
    {"XOR", kBytesXor},
    {"NOT", kBytesOr},
    {"ONE", kBytesOr},
    {"ANDOR", kBytesOr, kBytesAnd},
    {"DIFF", kBytesOr, &combine_bytes<not_and>},
    {"DIFF1", kBytesOr, &combine_bytes<and_not>},
};

// Returns nothing after writing an error reply.
std::optional<std::string> fold_sources(CommandContext& context, const BitOperation& operation) {
  std::string result, scratch;
  std::string repeated;  // for ONE: the bits that several sources have
  const size_t last = context.keys.size() - 1;
  for (size_t i = last; i > 0; --i) {
    const auto key = read_string(context, i);
    if (!key) return std::nullopt;
    const std::string_view bytes = text_of(context, *key, scratch);
    if (operation.name == "ONE") {
      std::string both = result.substr(0, bytes.size());
      kBytesAnd(both, bytes);
      kBytesOr(repeated, both);
    }
    const auto combine =
        i == 1 && operation.with_first != nullptr ? operation.with_first : operation.fold;
    if (i == last) {
      result = bytes;
    } else {
      combine(result, bytes);
    }
  }
  combine_bytes<and_not>(result, repeated);
  if (operation.name == "NOT") {
    for (char& byte : result) byte = static_cast<char>(~byte);
  }
  return result;
}

// ---- BITFIELD

enum class Overflow : uint8_t { wrap, saturate, fail };
constexpr std::string_view kOverflowNames[] = {"WRAP", "SAT", "FAIL"};

struct FieldOperation {
  enum class Kind : uint8_t { get, set, increase };

  Kind kind = Kind::get;
  Overflow overflow = Overflow::wrap;
  bool is_signed = false;
  unsigned bits = 0;
  uint64_t at = 0;
  int64_t number = 0;  // to set or to add

  bool writes() const { return kind != Kind::get; }
  // The offset of the first byte after the field.
  uint64_t end() const { return (at + bits + kByteBits - 1) / kByteBits; }

  int64_t read(std::string_view bytes) const {
    const uint64_t number = read_bits(bytes, at, bits);
    const unsigned unused = 64 - bits;
    return is_signed ? static_cast<int64_t>(number << unused) >> unused
                     : static_cast<int64_t>(number);
  }
};

// Adds within the limits of a field, wrapping or saturating. Returns nothing if the sum overflows
// under OVERFLOW FAIL.
template <class Int>
std::optional<uint64_t> fitting_sum(Int start, int64_t more, Int least, Int most,
                                    Overflow overflow) {
  Int sum = 0;
  const bool lost = __builtin_add_overflow(start, more, &sum);
  const bool above = lost ? more > 0 : sum > most;
  const bool below = lost ? more < 0 : sum < least;
  if ((!above && !below) || overflow == Overflow::wrap) return static_cast<uint64_t>(sum);
  if (overflow == Overflow::fail) return std::nullopt;
  return static_cast<uint64_t>(above ? most : least);
}

std::optional<uint64_t> changed_field(const FieldOperation& operation, int64_t before) {
  const bool adds = operation.kind == FieldOperation::Kind::increase;
  const int64_t start = adds ? before : operation.number;
  const int64_t more = adds ? operation.number : 0;
  if (!operation.is_signed) {
    const uint64_t most = ~uint64_t{0} >> (64 - operation.bits);
    return fitting_sum<uint64_t>(static_cast<uint64_t>(start), more, 0, most, operation.overflow);
  }
  const int64_t most = std::numeric_limits<int64_t>::max() >> (64 - operation.bits);
  return fitting_sum<int64_t>(start, more, -most - 1, most, operation.overflow);
}

// Parses a type such as "i16" or "u8".
bool parse_type(std::string_view word, FieldOperation& operation) {
  operation.is_signed = word.starts_with('i');
  if (!operation.is_signed && !word.starts_with('u')) return false;
  const auto bits = object::parse_integer(word.substr(1));
  if (!bits || *bits < 1 || *bits > (operation.is_signed ? 64 : 63)) return false;
  operation.bits = static_cast<unsigned>(*bits);
  return true;
}

// Parses the GET, SET or INCRBY at `at`, and advances `at`. Returns false after writing an error
// reply.
bool parse_operation(CommandContext& context, size_t& at, FieldOperation& operation) {
  using Kind = FieldOperation::Kind;
  const Args args = context.args;
  const size_t left = args.size() - at - 1;
  if (same_name(args[at], "GET") && left >= 2) {
    operation.kind = Kind::get;
  } else if (same_name(args[at], "SET") && left >= 3) {
    operation.kind = Kind::set;
  } else if (same_name(args[at], "INCRBY") && left >= 3) {
    operation.kind = Kind::increase;
  } else {
    context.reply.error(kSyntaxError);
    return false;
  }
  if (!parse_type(args[at + 1], operation)) {
    context.reply.error(
        "ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported but "
        "i64 is.");
    return false;
  }
  const auto offset = offset_argument(context, at + 2, operation.bits);
  if (!offset) return false;
  operation.at = *offset;
  at += 3;
  if (!operation.writes()) return true;
  const auto number = integer_argument(context, at++);
  if (number) operation.number = *number;
  return number.has_value();
}

// Returns nothing after writing an error reply.
std::optional<std::vector<FieldOperation>> parse_operations(CommandContext& context) {
  const Args args = context.args;
  std::vector<FieldOperation> operations;
  Overflow overflow = Overflow::wrap;
  for (size_t at = 2; at < args.size();) {
    if (same_name(args[at], "OVERFLOW") && at + 1 < args.size()) {
      const auto named = keyword_among<Overflow>(args[at + 1], kOverflowNames);
      if (!named) return refuse(context, "ERR Invalid OVERFLOW type specified");
      overflow = *named;
      at += 2;
      continue;
    }
    FieldOperation& operation = operations.emplace_back();
    operation.overflow = overflow;
    if (!parse_operation(context, at, operation)) return std::nullopt;
  }
  return operations;
}

// Extends the string to cover all fields that are written, even if they do not change, as Redis
// does.
void make_room(StringRef& string, const std::vector<FieldOperation>& operations) {
  uint64_t end = 0;
  for (const FieldOperation& operation : operations) {
    if (operation.writes()) end = std::max(end, operation.end());
  }
  if (end > string.size()) string.write(end - 1, std::string_view("\0", 1));
}

// Returns the operation's element of the reply, or nothing if it overflows under OVERFLOW FAIL.
std::optional<int64_t> run_operation(StringRef& string, FieldOperation operation) {
  const uint64_t begin = operation.at / kByteBits;
  const uint64_t size = operation.end() - begin;
  std::string scratch;
  std::string bytes(string.read(begin, size, scratch));
  bytes.resize(size);
  operation.at %= kByteBits;
  const int64_t before = operation.read(bytes);
  if (!operation.writes()) return before;
  const auto after = changed_field(operation, before);
  if (!after) return std::nullopt;
  const std::string old = bytes;
  write_bits(bytes, operation.at, operation.bits, *after);
  if (bytes != old) string.write(begin, bytes);
  return operation.kind == FieldOperation::Kind::increase ? operation.read(bytes) : before;
}

void run_operations(CommandContext& context, const std::vector<FieldOperation>& operations) {
  const bool writes = std::ranges::any_of(operations, &FieldOperation::writes);
  auto string = writes ? open_as<StringRef>(context) : read_as<StringRef>(context);
  if (!string) return;
  make_room(*string, operations);
  context.reply.array(operations.size());
  for (const FieldOperation& operation : operations) {
    context.reply.integer_or_null(run_operation(*string, operation));
  }
}

void setbit_command(CommandContext& context) {
  const auto at = offset_argument(context, 2);
  if (!at) return;
  constexpr std::string_view kNoBit = "ERR bit is not an integer or out of range";
  const auto on = integer_argument(context, 3, kNoBit);
  if (!on) return;
  if (*on != 0 && *on != 1) return context.reply.error(kNoBit);
  auto string = open_as<StringRef>(context);
  if (!string) return;
  std::string scratch;
  const std::string_view held = string->read(*at / kByteBits, 1, scratch);
  std::string byte(held.empty() ? std::string_view("\0", 1) : held);
  const bool before = bit_at(byte, *at % kByteBits);
  set_bit(byte, *at % kByteBits, *on == 1);
  if (held != byte) string->write(*at / kByteBits, byte);
  context.reply.integer(before ? 1 : 0);
}

void getbit_command(CommandContext& context) {
  const auto at = offset_argument(context, 2);
  if (!at) return;
  const auto string = read_as<StringRef>(context);
  if (!string) return;
  std::string scratch;
  const std::string_view byte = string->read(*at / kByteBits, 1, scratch);
  context.reply.integer(bit_at(byte, *at % kByteBits) ? 1 : 0);
}

void bitcount_command(CommandContext& context) {
  const size_t args = context.args.size();
  if (args == 3 || args > 5) return context.reply.error(kSyntaxError);
  BitRange range;
  if (args > 3) {
    const auto first = integer_argument(context, 2);
    const auto last = first ? integer_argument(context, 3) : std::nullopt;
    if (!last || !parse_unit(context, 4, range)) return;
    range.named = {*first, *last};
  }
  const auto key = read_string(context, 0);
  if (!key) return;
  const StringRef string(context.space, *key);
  IndexRange bits = range.within(string.size());
  std::string scratch;
  const std::string_view bytes = bytes_with(string, bits, scratch);
  const bool nothing = args > 3 && range.named.reversed_at_end();
  const uint64_t ones = nothing ? 0 : count_ones(bytes, bits);
  context.reply.integer(static_cast<int64_t>(ones));
}

void bitpos_command(CommandContext& context) {
  const size_t args = context.args.size();
  const auto bit = integer_argument(context, 2);
  if (!bit) return;
  if (*bit != 0 && *bit != 1) return context.reply.error("ERR The bit argument must be 1 or 0.");
  if (args > 6) return context.reply.error(kSyntaxError);
  BitRange range;
  if (args > 3) {
    const auto first = integer_argument(context, 3);
    if (!first || !parse_unit(context, 5, range)) return;
    range.named.first = *first;
  }
  if (args > 4) {
    const auto last = integer_argument(context, 4);
    if (!last) return;
    range.named.last = *last;
  }
  const auto key = read_string(context, 0);
  if (!key) return;
  if (!key->exists) return context.reply.integer(*bit == 0 ? 0 : -1);
  // The string is read in parts, because the bit is often in the first ones.
  constexpr int64_t kPartBits = int64_t{64} << 13;
  const StringRef string(context.space, *key);
  const IndexRange bits = range.within(string.size());
  std::string scratch;
  for (int64_t first = bits.first; first <= bits.last;) {
    const int64_t next = std::min(bits.last + 1, (first / kPartBits + 1) * kPartBits);
    IndexRange part{first, next - 1};
    const std::string_view bytes = bytes_with(string, part, scratch);
    const auto found = find_bit(bytes, part, *bit == 1);
    if (found) return context.reply.integer(first - part.first + *found);
    first = next;
  }
  // The string counts as padded with zeros, unless the range has an explicit end.
  const bool zeros_follow = *bit == 0 && args <= 4 && !bits.empty();
  context.reply.integer(zeros_follow ? bits.last + 1 : -1);
}

void bitop_command(CommandContext& context) {
  const auto* const operation = std::ranges::find_if(
      kBitOperations, [&](const auto& known) { return same_name(context.args[1], known.name); });
  if (operation == std::end(kBitOperations)) return context.reply.error(kSyntaxError);
  if (operation->name == "NOT" && context.keys.size() != 2) {
    return context.reply.error("ERR BITOP NOT must be called with a single source key.");
  }
  if (operation->with_first != nullptr && context.keys.size() == 2) {
    return context.reply.error("ERR BITOP " + std::string(operation->name) +
                               " must be called with at least two source keys.");
  }
  const auto result = fold_sources(context, *operation);
  if (!result) return;
  KeyRef to = context.open(0);
  if (!result->empty()) {
    context.space.put(to, *result, 0);
  } else if (to.exists) {
    context.space.remove(to);
  }
  context.reply.integer(static_cast<int64_t>(result->size()));
}

void bitfield_command(CommandContext& context) {
  if (const auto operations = parse_operations(context)) run_operations(context, *operations);
}

void bitfield_ro_command(CommandContext& context) {
  const auto operations = parse_operations(context);
  if (!operations) return;
  if (std::ranges::any_of(*operations, &FieldOperation::writes)) {
    return context.reply.error("ERR BITFIELD_RO only supports the GET subcommand");
  }
  run_operations(context, *operations);
}

// ---- the table's entries

// A call of BITFIELD may be read-only.
Bits bitfield_key_flags(Args args) {
  const bool writes = std::ranges::any_of(args.subspan(2), [](std::string_view word) {
    return same_name(word, "SET") || same_name(word, "INCRBY");
  });
  return writes ? key_flag::kRw | key_flag::kAccess | key_flag::kUpdate
                : key_flag::kRo | key_flag::kAccess;
}

constexpr KeySpec kBitfieldKeys[] = {
    {.flags = key_flag::kRw | key_flag::kAccess | key_flag::kUpdate | key_flag::kVariableFlags,
     .notes = "The key is written only if there is a `SET` or `INCRBY` operation."},
};

constexpr KeySpec kBitopKeys[] = {
    {.flags = key_flag::kOw | key_flag::kUpdate, .index = 2},
    {.flags = key_flag::kRo | key_flag::kAccess, .index = 3, .last_key = -1},
};

constexpr HistoryEntry kUnitHistory[] = {
    {"7.0.0", "The range can be given in bits (`BIT`) or bytes (`BYTE`)."}};

constexpr CommandSpec kBitmapCommands[] = {
    CommandSpec("bitcount", -2, kReadonly, kKeyRead, &bitcount_command,
                "key range(start:integer end:integer unit<BYTE|BIT>?@7.0.0)?", "2.6.0", "O(N)",
                "Returns how many bits are 1 in a string or in a range of it.",
                {.history = kUnitHistory}),
    CommandSpec("bitfield", -2, kWrite | kDenyOom | kConstantTime, kBitfieldKeys, &bitfield_command,
                "key operation<GET=get-block(encoding offset:integer)|"
                "write(OVERFLOW=overflow-block<WRAP|SAT|FAIL>? "
                "write-operation<SET=set-block(encoding offset:integer value:integer)|"
                "INCRBY=incrby-block(encoding offset:integer increment:integer)>)>?*",
                "3.2.0", "O(1) per GET, SET or INCRBY operation.",
                "Reads, writes and increments integers of any bit width packed into a string.",
                {.key_flags = &bitfield_key_flags}),
    CommandSpec("bitfield_ro", -2, kReadonly | kFast | kConstantTime, kKeyRead,
                &bitfield_ro_command, "key GET=get-block(encoding offset:integer)?*+", "6.0.0",
                "O(1) per GET operation.", "Reads integers of any bit width packed into a string."),
    CommandSpec("bitop", -4, kWrite | kDenyOom, kBitopKeys, &bitop_command,
                "operation<AND|OR|XOR|NOT|DIFF|DIFF1|ANDOR|ONE> destkey:key key*", "2.6.0", "O(N)",
                "Combines strings bit by bit into a destination key."),
    CommandSpec("bitpos", -3, kReadonly, kKeyRead, &bitpos_command,
                "key bit:integer "
                "range(start:integer end-unit-block(end:integer unit<BYTE|BIT>?@7.0.0)?)?",
                "2.8.7", "O(N)",
                "Returns the offset at which a given bit value first occurs in a string.",
                {.history = kUnitHistory}),
    CommandSpec("getbit", 3, kReadonly | kFast | kConstantTime, kKeyRead, &getbit_command,
                "key offset:integer", "2.2.0", "O(1)", "Reads one bit of a string."),
    CommandSpec("setbit", 4, kWrite | kDenyOom | kConstantTime, kKeyModified, &setbit_command,
                "key offset:integer value:integer", "2.2.0", "O(1)",
                "Writes one bit of a string and returns the bit's old value."),
};

}  // namespace

ConstList<CommandSpec> bitmap_commands() { return kBitmapCommands; }

}  // namespace quorate::redis
