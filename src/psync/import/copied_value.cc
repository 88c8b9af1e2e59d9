#include "psync/import/copied_value.h"

#include <algorithm>
#include <cstddef>
#include <utility>

#include "quorate/object/key.h"
#include "quorate/object/score.h"
#include "quorate/rdb/dump_payload.h"
#include "quorate/rdb/rdb_reader.h"
#include "quorate/types/string/hyperloglog.h"

#include "psync/import/plain_value.h"
#include "psync/import/reply_parts.h"

namespace quorate::redis {
namespace {

// Of a list and a stream the order counts, of the others not.
class ValueDigest final : public RdbVisitor {
 public:
  uint64_t value() const { return sum_; }

  void type(ValueType type) override {
    in_order_ = type == ValueType::list;
    sum_ = static_cast<uint64_t>(type);
  }
  // Of a HyperLogLog only the registers count. Servers differ in when they cache the estimate and
  // in how they encode runs.
  void string(std::string_view text) override {
    if (!hyperloglog::has_header(text) || !hyperloglog::is_intact(text)) return add(hash_of(text));
    hyperloglog::Registers registers{};
    hyperloglog::merge(registers, text);
    add(hash_of({reinterpret_cast<const char*>(registers.data()), registers.size()}, 1));
  }
  void element(std::string_view text) override { add(hash_of(text)); }
  void member(std::string_view text, double score) override {
    add(hash_of(text, object::score_order(score)));
  }
  void field(std::string_view name, std::string_view value, uint64_t expiry_ms) override {
    add(hash_of(name, hash_of(value, expiry_ms)));
  }
  void stream(StreamValue&& value) override {
    in_order_ = true;
    for (const StreamEntry& entry : value.entries) {
      add(entry.id);
      for (const std::string& name : *entry.names) add(hash_of(name));
      for (const std::string& text : entry.values) add(hash_of(text));
    }
    add(value.last_id);
    std::ranges::sort(value.groups, {}, &StreamGroup::name);
    for (const StreamGroup& group : value.groups) {
      add(hash_of(group.name));
      add(group.last_delivered);
      for (const StreamPending& pending : group.pending) {
        add(pending.id);
        add(hash_of(group.consumers[pending.consumer].name));
      }
    }
  }

 private:
  void add(uint64_t number) {
    constexpr uint64_t kOdd = 0x9E37'79B9'7F4A'7C15;
    sum_ = in_order_ ? (sum_ ^ number) * kOdd + 1 : sum_ + number;
  }
  void add(StreamId id) {
    add(id.ms);
    add(id.sequence);
  }

  uint64_t sum_ = 0;
  bool in_order_ = false;
};

// Whether Quorate knows the version and the encoding.
bool is_readable(std::string_view payload) {
  const auto opened = open_payload(payload);
  if (!opened) return false;
  RdbInput input(opened->value);
  return type_of(encoding_in(opened->dialect, input.byte())).has_value();
}

}  // namespace

// A seed does not do: neighbouring ones give neighbouring hashes of short texts.
uint64_t hash_of(std::string_view text, uint64_t number) {
  constexpr uint64_t kOdd = 0x9E37'79B9'7F4A'7C15;
  const uint64_t both = object::key_hash(text, 0) + number * kOdd;
  const uint64_t mixed = (both ^ both >> 32) * kOdd;
  return mixed ^ mixed >> 32;
}

std::optional<uint64_t> digest_of_payload(std::string_view payload) {
  const auto opened = open_payload(payload);
  if (!opened) return std::nullopt;
  RdbInput input(opened->value);
  ValueDigest digest;
  read_value(input, encoding_in(opened->dialect, input.byte()), digest);
  if (!input.ok()) return std::nullopt;
  return std::max<uint64_t>(digest.value(), 1);
}

bool is_same_expiry(uint64_t one_ms, uint64_t other_ms) {
  if (one_ms == 0 || other_ms == 0) return one_ms == other_ms;
  return std::max(one_ms, other_ms) - std::min(one_ms, other_ms) <= kExpiryToleranceMs;
}

runtime::Result<std::vector<CopiedValue>> read_values(Work& work, RemoteServer& server, unsigned db,
                                                      const std::vector<std::string>& keys) {
  constexpr int64_t kNoSuchKey = -2;
  Questions questions;
  for (const std::string& key : keys) {
    questions.add({"DUMP", key});
    questions.add({"PTTL", key});
  }
  const auto replies = server.ask(work, db, questions);
  if (!replies) return std::unexpected(replies.error());
  const uint64_t now_ms = work.loop().clock().monotonic_us() / 1000;
  std::vector<CopiedValue> values(keys.size());
  for (size_t i = 0; i < keys.size(); ++i) {
    const std::string_view dump = (*replies)->each[2 * i], ttl = (*replies)->each[2 * i + 1];
    const std::optional<int64_t> ttl_ms = integer_in_reply(ttl);
    CopiedValue& value = values[i];
    if (!ttl_ms) value.error = failure_of("PTTL", ttl);
    if (!ttl_ms || *ttl_ms == kNoSuchKey || dump == "$-1\r\n") continue;
    if (is_readable(text_in_reply(dump))) {
      value.payload = text_in_reply(dump);
    } else {
      auto plain = read_plainly(work, server, db, keys[i]);
      if (!plain) return std::unexpected(plain.error());
      value = *std::move(plain);
    }
    if (*ttl_ms >= 0 && !value.payload.empty()) {
      value.expiry_ms = now_ms + std::max<uint64_t>(static_cast<uint64_t>(*ttl_ms), 1);
    }
  }
  return values;
}

}  // namespace quorate::redis
