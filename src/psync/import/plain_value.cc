#include "psync/import/plain_value.h"

#include <algorithm>
#include <charconv>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "quorate/object/score.h"
#include "quorate/protocol/resp/reply_reader.h"
#include "quorate/rdb/dump_payload.h"
#include "quorate/rdb/rdb_output.h"
#include "quorate/rdb/rdb_stream.h"

#include "psync/import/reply_parts.h"

namespace quorate::redis {
namespace {

using ReplyTexts = std::vector<std::string_view>;

ReplyTexts texts_in(std::string_view array) {
  ReplyTexts texts = elements_in_reply(array);
  for (std::string_view& text : texts) text = text_in_reply(text);
  return texts;
}

CopiedValue value_in(RdbOutput& output) { return {.payload = seal_payload(output.take())}; }

// ---- streams, from XINFO STREAM … FULL

StreamId stream_id_in(std::string_view reply) {
  const std::string_view text = text_in_reply(reply);
  StreamId id{};
  const char* const end = text.data() + text.size();
  const auto [at, error] = std::from_chars(text.data(), end, id.ms);
  if (error == std::errc{} && at != end) std::from_chars(at + 1, end, id.sequence);
  return id;
}

uint64_t unsigned_in(std::string_view reply, uint64_t otherwise = 0) {
  const auto number = integer_in_reply(reply);
  return number ? static_cast<uint64_t>(*number) : otherwise;
}

// [id, [name, value, …]]
StreamEntry stream_entry_in(std::string_view reply) {
  std::vector<std::string_view> parts = elements_in_reply(reply);
  parts.resize(2);
  const ReplyTexts fields = texts_in(parts[1]);
  const auto names = std::make_shared<StreamEntry::Names>();
  StreamEntry entry{.id = stream_id_in(parts[0]), .names = names, .values = {}};
  for (size_t i = 0; i + 1 < fields.size(); i += 2) {
    names->emplace_back(fields[i]);
    entry.values.emplace_back(fields[i + 1]);
  }
  return entry;
}

StreamGroup stream_group_in(std::string_view reply) {
  StreamGroup group{
      .name = std::string(text_in_reply(field_in_reply(reply, "name"))),
      .last_delivered = stream_id_in(field_in_reply(reply, "last-delivered-id")),
      .entries_read = unsigned_in(field_in_reply(reply, "entries-read"), StreamGroup::kUnknown)};
  for (const std::string_view consumer : elements_in_reply(field_in_reply(reply, "consumers"))) {
    group.consumers.push_back({.name = std::string(text_in_reply(field_in_reply(consumer, "name"))),
                               .seen_ms = unsigned_in(field_in_reply(consumer, "seen-time"))});
  }
  for (const std::string_view pending : elements_in_reply(field_in_reply(reply, "pending"))) {
    // [id, consumer, time of delivery, deliveries]
    std::vector<std::string_view> parts = elements_in_reply(pending);
    parts.resize(4);
    const std::string_view name = text_in_reply(parts[1]);
    const auto owner = std::ranges::find(group.consumers, name, &StreamConsumer::name);
    const auto index = static_cast<size_t>(owner - group.consumers.begin());
    // An entry that was released with XNACK has no consumer.
    if (owner == group.consumers.end()) group.consumers.push_back({.name = std::string(name)});
    group.pending.push_back(
        {stream_id_in(parts[0]), unsigned_in(parts[2]), unsigned_in(parts[3]), index});
  }
  return group;
}

CopiedValue plain_stream(std::string_view reply) {
  StreamValue stream{};
  for (const std::string_view entry : elements_in_reply(field_in_reply(reply, "entries"))) {
    stream.entries.push_back(stream_entry_in(entry));
  }
  if (unsigned_in(field_in_reply(reply, "length"), UINT64_MAX) != stream.entries.size()) {
    return {.error = "XINFO STREAM does not list all its entries"};
  }
  stream.last_id = stream_id_in(field_in_reply(reply, "last-generated-id"));
  stream.max_deleted_id = stream_id_in(field_in_reply(reply, "max-deleted-entry-id"));
  stream.entries_added = unsigned_in(field_in_reply(reply, "entries-added"), stream.entries.size());
  for (const std::string_view group : elements_in_reply(field_in_reply(reply, "groups"))) {
    stream.groups.push_back(stream_group_in(group));
  }
  RdbOutput output;
  output.encoding(RdbEncoding::stream_2);
  write_stream(output, stream);
  return value_in(output);
}

// ---- hashes

struct PlainField {
  std::string_view name = {}, value = {};
  uint64_t expiry_ms = 0;  // 0: none
};

CopiedValue hash_of_fields(const std::vector<PlainField>& fields) {
  if (fields.empty()) return {};
  const bool expiring =
      std::ranges::any_of(fields, [](const PlainField& field) { return field.expiry_ms != 0; });
  RdbOutput output;
  output.encoding(expiring ? RdbEncoding::hash_expiring : RdbEncoding::hash);
  uint64_t first_ms = UINT64_MAX;
  for (const PlainField& field : fields) {
    if (field.expiry_ms != 0) first_ms = std::min(first_ms, field.expiry_ms);
  }
  if (expiring) output.fixed64(first_ms);
  output.length(fields.size());
  for (const PlainField& field : fields) {
    if (expiring) output.length(field.expiry_ms == 0 ? 0 : field.expiry_ms - first_ms + 1);
    output.text(field.name);
    output.text(field.value);
  }
  return value_in(output);
}

// `pairs` has the names and values of the fields. Before Redis 7.4 and Valkey 9 no field expires.
runtime::Result<CopiedValue> plain_hash(Work& work, RemoteServer& server, unsigned db,
                                        std::string_view key, const ReplyTexts& pairs) {
  constexpr size_t kFieldsAtOnce = 10'000;
  constexpr int64_t kNoSuchField = -2;
  const size_t count = pairs.size() / 2;
  std::vector<PlainField> fields;
  for (size_t first = 0; first < count; first += kFieldsAtOnce) {
    const size_t size = std::min(kFieldsAtOnce, count - first);
    const std::string size_text = std::to_string(size);
    ReplyTexts words{"HPEXPIRETIME", key, "FIELDS", size_text};
    for (size_t i = first; i < first + size; ++i) words.push_back(pairs[2 * i]);
    Questions questions;
    questions.add(words);
    const auto reply = server.ask(work, db, questions);
    if (!reply) return std::unexpected(reply.error());
    const std::vector<std::string_view> expiries = elements_in_reply((*reply)->text);
    if (expiries.size() != size && !is_unknown_command((*reply)->text)) {
      return CopiedValue{.error = failure_of("HPEXPIRETIME", (*reply)->text)};
    }
    for (size_t i = 0; i < size; ++i) {
      const int64_t expiry_ms = expiries.empty() ? 0 : integer_in_reply(expiries[i]).value_or(0);
      if (expiry_ms == kNoSuchField) continue;
      fields.push_back({pairs[2 * (first + i)], pairs[2 * (first + i) + 1],
                        static_cast<uint64_t>(std::max<int64_t>(expiry_ms, 0))});
    }
  }
  return hash_of_fields(fields);
}

// ---- the other types

CopiedValue plain_string(std::string_view reply) {
  if (reply == "$-1\r\n") return {};
  RdbOutput output;
  output.encoding(RdbEncoding::string);
  output.text(text_in_reply(reply));
  return value_in(output);
}

// In a sorted set a score follows each member.
CopiedValue plain_collection(RdbEncoding encoding, const ReplyTexts& texts) {
  if (texts.empty()) return {};
  const bool scored = encoding == RdbEncoding::sorted_set;
  RdbOutput output;
  output.encoding(encoding);
  output.length(scored ? texts.size() / 2 : texts.size());
  for (size_t i = 0; i < texts.size(); ++i) {
    scored&& i % 2 == 1 ? output.binary_double(object::score_of(texts[i])) : output.text(texts[i]);
  }
  return value_in(output);
}

// Empty if the type is unknown.
ReplyTexts command_that_reads(std::string_view type, std::string_view key) {
  if (type == "string") return {"GET", key};
  if (type == "list") return {"LRANGE", key, "0", "-1"};
  if (type == "set") return {"SMEMBERS", key};
  if (type == "hash") return {"HGETALL", key};
  if (type == "zset") return {"ZRANGE", key, "0", "-1", "WITHSCORES"};
  if (type == "stream") return {"XINFO", "STREAM", key, "FULL", "COUNT", "0"};
  return {};
}

}  // namespace

runtime::Result<CopiedValue> read_plainly(Work& work, RemoteServer& server, unsigned db,
                                          std::string_view key) {
  const auto kind = server.ask(work, db, {"TYPE", key});
  if (!kind) return std::unexpected(kind.error());
  const std::string_view type = text_in_reply((*kind)->text);
  if (type.empty()) return CopiedValue{.error = failure_of("TYPE", (*kind)->text)};
  if (type == "none") return CopiedValue{};
  const ReplyTexts command = command_that_reads(type, key);
  if (command.empty()) return CopiedValue{.error = "the type " + std::string(type) + " is unknown"};
  Questions questions;
  questions.add(command);
  const auto value = server.ask(work, db, questions);
  if (!value) return std::unexpected(value.error());
  const std::string_view reply = (*value)->text;
  if (reply.starts_with("-ERR no such key")) return CopiedValue{};
  if (!reply.starts_with(type == "string" ? '$' : '*')) {
    return CopiedValue{.error = failure_of(command[0], reply)};
  }
  if (type == "string") return plain_string(reply);
  if (type == "stream") return plain_stream(reply);
  if (type == "hash") return plain_hash(work, server, db, key, texts_in(reply));
  const RdbEncoding encoding = type == "list"  ? RdbEncoding::list
                               : type == "set" ? RdbEncoding::set
                                               : RdbEncoding::sorted_set;
  return plain_collection(encoding, texts_in(reply));
}

}  // namespace quorate::redis
