#include "quorate/rdb/rdb_file.h"

#include <algorithm>
#include <array>
#include <fmt/format.h>

#include "quorate/object/counter.h"
#include "quorate/protocol/resp/byte_order.h"
#include "quorate/protocol/resp/quoted_text.h"
#include "quorate/protocol/table/index_texts.h"
#include "quorate/rdb/rdb_module.h"
#include "quorate/rdb/rdb_reader.h"
#include "quorate/runtime/words.h"

#include "rdb/saved_indexes.h"

namespace quorate::redis {
namespace {

constexpr size_t kHeadBytes = 9;  // the dialect's name and the version in decimal
constexpr std::string_view kRedis = "REDIS", kValkey = "VALKEY";
// The first versions with these features.
constexpr int kChecksumSince = 5, kAuxSince = 7, kLongLengthsSince = 8, kFunctionsSince = 10;
constexpr int kRedis8Since = 12;
constexpr std::string_view kIndexField = "quorate-search-index";
// A server may append its commands to a dump that Quorate has written for it, and their meaning
// depends on the server. This field stands for its "redis-ver" or "valkey-ver".
constexpr std::string_view kOriginField = "quorate-origin";

// Opcodes, which appear in the place of a key's encoding byte.
constexpr uint8_t kNoEviction = 241, kHashTemplate = 242, kKeyMetadata = 243;  // of Redis
constexpr uint8_t kSlotImport = 243;                                           // of Valkey
constexpr uint8_t kSlotInfo = 244;
constexpr uint8_t kModuleData = 247;
constexpr uint8_t kIdle = 248;
constexpr uint8_t kFrequency = 249;
constexpr uint8_t kAux = 250;
constexpr uint8_t kSizes = 251;
constexpr uint8_t kExpiryMs = 252;
constexpr uint8_t kExpirySeconds = 253;
constexpr uint8_t kDatabase = 254;
constexpr uint8_t kFileEnd = 255;

class ValueSkipper final : public RdbVisitor {
 public:
  void stream_entries(std::vector<StreamEntry>& entries) override { entries.clear(); }
};

std::string head_of_version(int version) {
  const std::string_view name = dialect_of(version) == RdbDialect::valkey ? kValkey : kRedis;
  return fmt::format("{}{:0{}}", name, version, kHeadBytes - name.size());
}

ServerKind kind_of_origin(const RdbOrigin& origin) {
  if (origin.dialect == RdbDialect::valkey) return ServerKind::valkey;
  return origin.version < kRedis8Since ? ServerKind::redis_before_8 : ServerKind::redis;
}

}  // namespace

// ---- reading

bool RdbFileReader::begins(runtime::File& file) {
  std::array<char, kValkey.size()> bytes{};
  const auto read = file.read_at(0, bytes);
  const std::string_view head(bytes.data(), read.value_or(0));
  return head.starts_with(kRedis) || head == kValkey;
}

void RdbFileReader::read_header() {
  const std::string_view head = input_.raw(kHeadBytes);
  if (!input_.ok()) return;
  const bool valkey = head.starts_with(kValkey);
  if (!valkey && !head.starts_with(kRedis)) return input_.reject("no RDB file");
  for (const char digit : head.substr(valkey ? kValkey.size() : kRedis.size())) {
    if (digit < '0' || digit > '9') return input_.reject("no RDB file");
    version_ = 10 * version_ + (digit - '0');
  }
  const auto dialect = dialect_of(version_);
  if (!dialect || valkey != (*dialect == RdbDialect::valkey)) {
    return input_.reject(std::string("an RDB file of the unknown version ") +
                         std::to_string(version_) + " of " + (valkey ? "Valkey" : "Redis"));
  }
  dialect_ = *dialect;
  if (valkey) writer_ = ServerKind::valkey;
}

RdbOrigin RdbFileReader::origin() const {
  return {writer_ == ServerKind::valkey ? RdbDialect::valkey : RdbDialect::redis, version_};
}

void RdbFileReader::note_skipped(std::string phrase) {
  constexpr size_t kPhrasesMax = 8;
  if (skipped_.other_parts.size() < kPhrasesMax) skipped_.other_parts.insert(std::move(phrase));
}

runtime::Result<std::optional<RdbKey>> RdbFileReader::next() {
  if (version_ == 0) read_header();
  if (unread_) {
    ValueSkipper skipper;
    if (const auto skipped = read_value(skipper); !skipped) return std::unexpected(skipped.error());
  }
  RdbKey key;
  bool found = false;
  while (input_.ok() && !at_end_ && !found) found = read_opcode(input_.byte(), key);
  if (!input_.ok()) return std::unexpected(input_.error());
  if (!found) return std::nullopt;
  return key;
}

// Reads what follows an opcode or encoding byte. Returns whether it is a key with a readable value.
bool RdbFileReader::read_opcode(uint8_t part, RdbKey& key) {
  switch (part) {
    case kFileEnd:
      verify_checksum();
      return false;
    case kDatabase:
      db_ = input_.length();
      return false;
    case kExpiryMs:
      key.expiry_ms = input_.fixed64();
      return false;
    case kExpirySeconds:
      key.expiry_ms = uint64_t{1000} * input_.fixed32();
      return false;
    case kIdle:
      key.idle_s = input_.length();
      return false;
    case kFrequency:
      key.frequency = input_.byte();
      return false;
    case kSizes:
      input_.length();
      input_.length();
      return false;
    case kSlotInfo:
      for (int i = 0; i < 3; ++i) input_.length();
      return false;
    case kAux:
      read_aux_field();
      return false;
    case kFunctionsInFile:
      libraries_.emplace_back(input_.string(scratch_));
      return false;
    case kModuleData:
      read_module_data();
      return false;
    default:
      if (part < kOfValkey) {
        read_key(part, key);
      } else {
        skip_dialect_opcode(part);
      }
      return unread_.has_value();
  }
}

// Skips an opcode that only one dialect has and that Quorate does not need.
void RdbFileReader::skip_dialect_opcode(uint8_t part) {
  const bool valkey = dialect_ == RdbDialect::valkey;
  if (valkey && part == kSlotImport) {
    note_skipped("an unfinished slot migration");
    input_.string(scratch_);
    for (uint64_t left = input_.count(2); left > 0; --left) {
      input_.length();
      input_.length();
    }
  } else if (!valkey && part == kKeyMetadata) {
    constexpr uint64_t kClassBytes = 4;
    note_skipped("metadata that modules have attached to keys");
    for (uint64_t left = input_.count(kClassBytes); left > 0; --left) {
      input_.raw(kClassBytes);
      skip_module_data(input_);
    }
  } else if (!valkey && part == kHashTemplate) {
    input_.length();
    for (uint64_t left = input_.count(1); left > 0; --left) input_.string(scratch_);
  } else if (!valkey && part == kNoEviction) {
    note_skipped("marks that protect keys from eviction");
  } else {
    input_.reject("an unknown part " + std::to_string(part) + " of an RDB file" +
                  (valkey ? " of Valkey" : ""));
  }
}

void RdbFileReader::read_aux_field() {
  const std::string name(input_.string(scratch_));
  const std::string_view value = input_.string(scratch_);
  if (name == kIndexField) {
    CommandWords words = words_of_index_text(value);
    if (words.empty()) return input_.reject("the definition of a search index is malformed");
    indexes_.commands.push_back(std::move(words));
  }
  if (name == kOriginField) {
    named_origin_ = value;
    if (const auto origin = RdbOrigin::of_word(value)) writer_ = kind_of_origin(*origin);
  }
  if (name == "valkey-ver") writer_ = ServerKind::valkey;
  if (name == "redis-ver" && writer_ != ServerKind::valkey) writer_ = redis_of_version(value);
  const auto number = runtime::number_in(value);
  if (number && name == "ctime") moment_s_ = number;
  if (number && name == "repl-stream-db") stream_db_ = *number;
}

void RdbFileReader::read_module_data() {
  const uint64_t id = input_.length();
  const auto version = static_cast<unsigned>(id % (1U << kModuleVersionBits));
  indexes_.are_foreign = true;
  ModuleData data(input_);
  data.skip();  // whether the module saves this before or after the keys
  const std::string name = module_type_name(id);
  const size_t index_commands = indexes_.commands.size();
  if (name == "ft_index0") {
    read_redisearch_indexes(data, version, indexes_);
  } else if (name == "Vk-Search") {
    read_valkey_search_indexes(data, version, indexes_);
  } else {
    // A module that has nothing to save, such as an unused one of Redis Stack, saves counts of 0.
    while (data.is_at_zero()) data.skip();
    if (!data.at_end()) note_skipped("data of the module type " + name);
  }
  // Quorate creates these indexes, but saves them in a field that the module does not read.
  if (indexes_.commands.size() != index_commands) {
    note_skipped("search indexes in the format of their module");
  }
  while (!data.at_end()) data.skip();
}

void RdbFileReader::read_key(uint8_t encoding, RdbKey& key) {
  if (!input_.ok()) return;
  key.encoding = encoding_in(dialect_, encoding);
  key.name = input_.string(scratch_);
  if (!type_of(key.encoding) && key.encoding != RdbEncoding::module) {
    return input_.reject("the key " + redacted(quoted(key.name)) + " " +
                         name_of_unknown(key.encoding));
  }
  key.db = db_;
  if (type_of(key.encoding, input_)) {
    unread_ = key.encoding;
    return;
  }
  if (const std::string unknown = peek_unknown_module_version(input_); !unknown.empty()) {
    return input_.reject("the key " + redacted(quoted(key.name)) + " cannot be read: " + unknown);
  }
  skip_module_value(input_);
  ++skipped_.module_keys;
  key = {};
}

runtime::Status RdbFileReader::read_value(RdbVisitor& visitor) {
  if (unread_) redis::read_value(input_, *unread_, visitor);
  unread_.reset();
  if (!input_.ok()) return std::unexpected(input_.error());
  return {};
}

void RdbFileReader::verify_checksum() {
  at_end_ = true;
  if (version_ < kChecksumSince) return;
  const uint64_t computed = input_.checksum();
  const uint64_t stored = input_.fixed64();
  // A stored checksum of zero means that checksums were disabled (rdbchecksum no).
  if (input_.ok() && stored != 0 && stored != computed) input_.reject("the checksum is wrong");
}

// ---- writing

void begin_key(RdbOutput& output, const RdbKey& key) {
  if (key.expiry_ms != 0) {
    output.byte(kExpiryMs);
    output.fixed64(key.expiry_ms);
  }
  if (key.idle_s) {
    output.byte(kIdle);
    output.length(*key.idle_s);
  }
  if (key.frequency) {
    output.byte(kFrequency);
    output.byte(*key.frequency);
  }
  output.encoding(key.encoding);
  output.text(key.name);
}

uint64_t remove_module_keys(std::string& keys, RdbDialect dialect) {
  std::string kept, scratch;
  uint64_t removed = 0;
  ValueSkipper skipper;
  for (RdbInput input(keys); input.remaining() != 0;) {
    const size_t begin = keys.size() - input.remaining();
    uint8_t encoding = input.byte();
    if (encoding == kExpiryMs) {
      input.fixed64();
      encoding = input.byte();
    }
    input.string(scratch);
    read_value(input, encoding_in(dialect, encoding), skipper);
    if (input.ok() && RdbEncoding{encoding} == RdbEncoding::module) {
      ++removed;
    } else {
      kept.append(keys, begin, keys.size() - input.remaining() - begin);
    }
  }
  keys = std::move(kept);
  return removed;
}

RdbFileWriter::RdbFileWriter(runtime::File& file, std::optional<RdbOrigin> origin)
    : output_(file),
      origin_(origin),
      first_version_(origin.value_or(RdbOrigin()).version),
      version_(first_version_) {
  output_.raw(head_of_version(version_));
}

void RdbFileWriter::require_version(int version) {
  if (origin_) version_ = std::max(version_, version);
}

void RdbFileWriter::libraries(std::string_view libraries) {
  if (!libraries.empty()) require_version(kFunctionsSince);
  output_.raw(libraries);
}

void RdbFileWriter::name_origin() {
  if (version_ >= kAuxSince) aux_field(kOriginField, origin_ ? origin_->word() : "none");
}

void RdbFileWriter::index_text(std::string_view text) { aux_field(kIndexField, text); }

void RdbFileWriter::aux_field(std::string_view name, std::string_view value) {
  require_version(kAuxSince);
  output_.byte(kAux);
  output_.text(name);
  output_.text(value);
}

void RdbFileWriter::keys(uint64_t db, std::string_view keys) {
  if (db_ != db) {
    db_ = db;
    output_.byte(kDatabase);
    output_.length(db);
  }
  output_.raw(keys);
}

void RdbFileWriter::begin_pieces(uint64_t db, std::string_view head) {
  keys(db, {});
  key_ = output_.mark();
  output_.raw(head);
  constexpr uint8_t kLength32 = 0x80, kLength64 = 0x81;
  output_.byte(count_bytes() == sizeof(uint32_t) ? kLength32 : kLength64);
  count_ = output_.mark();
  output_.raw(std::string(count_bytes(), '\0'));
}

void RdbFileWriter::end_pieces(uint64_t items) {
  std::string count;
  append_big_endian(count, items, count_bytes());
  output_.overwrite(count_.offset, std::string(count.size(), '\0'), count);
}

size_t RdbFileWriter::count_bytes() const {
  return first_version_ < kLongLengthsSince ? sizeof(uint32_t) : sizeof(uint64_t);
}

runtime::Status RdbFileWriter::finish() {
  if (version_ != first_version_) {
    output_.overwrite(0, head_of_version(first_version_), head_of_version(version_));
  }
  output_.byte(kFileEnd);
  output_.fixed64(output_.checksum());
  return output_.finish();
}

}  // namespace quorate::redis
