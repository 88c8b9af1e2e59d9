// The parts of the JSON type, which json_type.cc assembles. docs/internals/documents.md describes
// how a document is stored.
#pragma once

#include <optional>
#include <string_view>

#include "quorate/protocol/table/type_ops.h"
#include "quorate/rdb/rdb_value.h"

#include "types/json/json_parser.h"

namespace quorate::redis {

extern const TypeOps kJsonType;

namespace json {

extern const RdbOps kRdb;
extern const ReplicaOps kReplica;
extern const ImportOps kImport;

ConstList<CommandSpec> array_commands();
ConstList<CommandSpec> assignment_commands();
ConstList<CommandSpec> read_commands();
ConstList<CommandSpec> scalar_commands();

inline constexpr std::string_view kOverPath =
    "O(V*log(N)) for a path that visits V of a document's N values.";
inline constexpr std::string_view kOverValues = "O(B) for values of B bytes in total.";

// These convert between a document and its RDB value. A malformed value gives nothing.
ModuleValue to_module_value(std::string_view text);
std::optional<Value> from_module_value(const ModuleValue& value);

}  // namespace json
}  // namespace quorate::redis
