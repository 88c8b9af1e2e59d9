// What the types that Redis has as modules share in their TypeOps.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>
#include <vector>

#include "quorate/psync/master/replica_ops.h"
#include "quorate/psync/remote/import_ops.h"
#include "quorate/rdb/rdb_module.h"
#include "quorate/rdb/rdb_ops.h"

namespace quorate::redis {

// Since Redis 8, its modules have the version of the server.
inline constexpr ModuleInfo kJsonModule{"ReJSON", 8'08'00};
inline constexpr ModuleInfo kSketchModule{"bf", 8'08'00};
inline constexpr ModuleInfo kSearchModule{"search", 8'08'00};

inline std::string_view module_object_encoding(coordinator::KeySpace& /*space*/,
                                               const coordinator::KeyRef& /*key*/) {
  return "raw";
}

// As in Redis, some types have no keyspace events of their own. No letter enables this class.
inline constexpr char kNoEventClass = '\0';
inline std::string_view no_merge_event(coordinator::KeySpace& /*space*/,
                                       const coordinator::KeyRef& /*key*/, std::string_view /*id*/,
                                       bool /*removed*/) {
  return {};
}

// Builds the RdbOps of a type from three functions:
//
//   ModuleValue Save(KeySpace&, const KeyRef&)
//   std::optional<Decoded> Decode(const ModuleValue&)     returns nothing for a malformed value
//   void Store(KeySpace&, const KeyRef&, const Decoded&)  gets a key that does not exist
//
// `Rule` tells the operator which values Decode accepts.
template <auto Save, auto Decode, auto Store, const std::string_view& Rule>
class ModuleRdb {
 public:
  static constexpr RdbOps ops(ValueType type) {
    return {
        .value_type = type,
        .unique_elements = false,
        .module_refusal = refusal,
        .encoding = fixed_encoding<RdbEncoding::module>,
        .encoding_of_pieces = fixed_encoding<RdbEncoding::module>,
        .rdb9_encoding = RdbEncoding::module,
        .write = write,
        .write_piece = write_texts<&DumpedElement::value>,  // unused: RDB cannot divide the value
        .write_tail = write_no_tail,
        .read = read,
    };
  }

 private:
  static std::string_view refusal(const ModuleValue& value) {
    return Decode(value) ? std::string_view() : Rule;
  }
  static void write(RdbOutput& output, coordinator::KeySpace& space, const coordinator::KeyRef& key,
                    RdbEncoding /*encoding*/) {
    write_module_value(output, Save(space, key));
  }
  static void read(RdbInput& input, RdbEncoding /*encoding*/, coordinator::KeySpace& space,
                   const coordinator::KeyRef& key, uint64_t /*expiry_ms*/) {
    const ModuleValue value = read_module_value(input);
    if (const auto decoded = Decode(value)) Store(space, key, *decoded);
  }
};

// The ReplicaOps of such a type, whose whole value is sent as one RESTORE.
template <const RdbOps& Rdb, auto& BeforeChange, auto& WriteChanges>
inline constexpr ReplicaOps kModuleReplica{
    .write_whole = write_restore,
    .write_details = write_no_details,
    .details_visit_all = false,
    .before_change = BeforeChange,
    .write_changes = WriteChanges,
    .write_piece = restore_as_one_piece<Rdb>,
};

inline CopiedValue copied_module_value(const ModuleValue& value) {
  RdbOutput output;
  output.encoding(RdbEncoding::module);
  write_module_value(output, value);
  return value_in(output);
}

// The ImportOps of a type whose value no other command than DUMP returns.
class DumpOnlyImport {
 public:
  static constexpr ImportOps ops(uint64_t (&digest)(RdbInput&, RdbEncoding)) {
    return {.digest = digest, .read_command = command, .reply_type = '+', .from_reply = refusal};
  }

 private:
  static std::vector<std::string_view> command(std::string_view key) { return {"TYPE", key}; }
  static runtime::Result<CopiedValue> refusal(const PlainReply& /*reply*/) {
    return CopiedValue{.error = "a value of this type can only be read with DUMP"};
  }
};

// ImportOps::digest for a type whose equal values have equal fields.
inline uint64_t digest_of_module_fields(RdbInput& input, RdbEncoding /*encoding*/) {
  const ModuleValue value = read_module_value(input);
  return input.ok() ? hash_of(copied_module_value(value).payload) : 0;
}

}  // namespace quorate::redis
