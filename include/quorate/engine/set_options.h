// Parses the options of SET and GETEX, which share the rules for combining them. Thread: any.
// Source: Redis 7.2 t_string.c, parseExtendedStringArgumentsOrReply; IFEQ is Redis 8.4's.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>

#include "quorate/engine/arguments.h"
#include "quorate/protocol/resp/request_parser.h"

namespace quorate::redis {

// The option IFEQ, IFNE, IFDEQ or IFDNE.
struct ValueComparison {
  bool equal = true;
  bool by_digest = false;

  static std::optional<ValueComparison> named(std::string_view option);
  friend bool operator==(ValueComparison, ValueComparison) = default;
};

// Returns the meaning of the option EX, PX, EXAT or PXAT.
std::optional<TimeForm> time_form_named(std::string_view option);

struct SetOptions {
  enum class Condition : uint8_t { always, if_absent, if_present, if_matching };
  enum class Expiry : uint8_t { unsaid, keep, persist, ex, px, exat, pxat };

  Condition condition = Condition::always;
  ValueComparison comparison = {};
  Expiry expiry = Expiry::unsaid;
  bool get = false;
  size_t match_argument = 0;  // index of the value of the comparison; 0: none
  size_t time_argument = 0;   // index of the number behind EX, PX, EXAT or PXAT; 0: none

  // REQUIRES: `expiry` is an option with a time.
  TimeForm time_form() const;
};

// Both return no value for a syntax error.
std::optional<SetOptions> parse_set_options(Args args, size_t begin = 3);
std::optional<SetOptions> parse_getex_options(Args args);

}  // namespace quorate::redis
