// Constants that several CommandSpecs share: key specs, documentation, and the command tips for
// clients that route requests to several nodes.
#pragma once

#include <string_view>

#include "quorate/protocol/table/command.h"

namespace quorate::redis {

// One key, the first argument.
inline constexpr KeySpec kKeyExamined[] = {{.flags = key_flag::kRo}};
inline constexpr KeySpec kKeyRead[] = {{.flags = key_flag::kRo | key_flag::kAccess}};
// The key is the second argument, after a subcommand.
inline constexpr KeySpec kKeyOfSubcommand[] = {{.flags = key_flag::kRo, .index = 2}};
inline constexpr KeySpec kKeyOverwritten[] = {{.flags = key_flag::kOw | key_flag::kUpdate}};
inline constexpr KeySpec kKeyInserted[] = {{.flags = key_flag::kOw | key_flag::kInsert}};
inline constexpr KeySpec kKeyAppended[] = {{.flags = key_flag::kRw | key_flag::kInsert}};
inline constexpr KeySpec kKeyRetimed[] = {{.flags = key_flag::kRw | key_flag::kUpdate}};
inline constexpr KeySpec kKeyUpdated[] = {{.flags = key_flag::kRw | key_flag::kUpdate}};
inline constexpr KeySpec kKeyModified[] = {
    {.flags = key_flag::kRw | key_flag::kAccess | key_flag::kUpdate}};
inline constexpr KeySpec kKeyTaken[] = {
    {.flags = key_flag::kRw | key_flag::kAccess | key_flag::kDelete}};
inline constexpr KeySpec kKeyDeletedFrom[] = {{.flags = key_flag::kRw | key_flag::kDelete}};

// An element moves from the first key to the second.
inline constexpr KeySpec kKeysMoved[] = {
    {.flags = key_flag::kRw | key_flag::kAccess | key_flag::kDelete},
    {.flags = key_flag::kRw | key_flag::kInsert, .index = 2}};
// The first key is overwritten with a part of the second.
inline constexpr KeySpec kStoredFromKey[] = {
    {.flags = key_flag::kOw | key_flag::kUpdate},
    {.flags = key_flag::kRo | key_flag::kAccess, .index = 2}};

// All arguments are keys, or every other one.
inline constexpr KeySpec kKeysExamined[] = {{.flags = key_flag::kRo, .last_key = -1}};
inline constexpr KeySpec kKeysRead[] = {
    {.flags = key_flag::kRo | key_flag::kAccess, .last_key = -1}};
inline constexpr KeySpec kKeysRemoved[] = {
    {.flags = key_flag::kRm | key_flag::kDelete, .last_key = -1}};
inline constexpr KeySpec kKeysOverwritten[] = {
    {.flags = key_flag::kOw | key_flag::kUpdate, .last_key = -1, .key_step = 2}};
// All but the last argument, which is a timeout.
inline constexpr KeySpec kKeysWaitedFor[] = {
    {.flags = key_flag::kRw | key_flag::kAccess | key_flag::kDelete, .last_key = -2}};

// The keys follow their count, which is the first argument or, after a timeout, the second.
inline constexpr KeySpec kCountedKeysRead[] = {
    {.flags = key_flag::kRo | key_flag::kAccess, .find = KeySpec::Find::keynum}};
inline constexpr KeySpec kCountedKeysTaken[] = {
    {.flags = key_flag::kRw | key_flag::kAccess | key_flag::kDelete,
     .find = KeySpec::Find::keynum}};
inline constexpr KeySpec kCountedKeysWaitedFor[] = {
    {.flags = key_flag::kRw | key_flag::kAccess | key_flag::kDelete,
     .index = 2,
     .find = KeySpec::Find::keynum}};

inline constexpr HistoryEntry kTimeoutHistory[] = {
    {"6.0.0", "`timeout` may have a fractional part."}};

inline constexpr std::string_view kSumOverShardsTips[] = {"request_policy:multi_shard",
                                                          "response_policy:agg_sum"};
inline constexpr std::string_view kSumOfAllShardsTips[] = {"request_policy:all_shards",
                                                           "response_policy:agg_sum"};
inline constexpr std::string_view kLeastOfAllShardsTips[] = {"request_policy:all_shards",
                                                             "response_policy:agg_min"};
inline constexpr std::string_view kAllShardsSucceedTips[] = {"request_policy:all_shards",
                                                             "response_policy:all_succeeded"};
inline constexpr std::string_view kAllNodesSucceedTips[] = {"request_policy:all_nodes",
                                                            "response_policy:all_succeeded"};
inline constexpr std::string_view kNondeterministicTips[] = {"nondeterministic_output"};
inline constexpr std::string_view kNondeterministicOrderTips[] = {"nondeterministic_output_order"};

// RESTORE, and RESTORE-ASKING, which nodes of Redis Cluster send for MIGRATE.
inline constexpr HistoryEntry kRestoreHistory[] = {
    {"3.0.0", "`REPLACE` can overwrite an existing key."},
    {"5.0.0", "`ABSTTL` makes `ttl` a Unix time."},
    {"5.0.0", "`IDLETIME` and `FREQ` set the key's eviction data."},
};
inline constexpr std::string_view kRestoreSyntax =
    "key ttl:integer serialized-value REPLACE?@3.0.0 ABSTTL?@5.0.0 "
    "IDLETIME=seconds:integer?@5.0.0 FREQ=frequency:integer?@5.0.0";
inline constexpr std::string_view kRestoreComplexity =
    "O(N) for a payload of N bytes, or O(N*log(N)) if it holds a sorted set";

inline constexpr std::string_view kOverNodes = "O(N) for N members";

inline constexpr std::string_view kInfoTips[] = {
    "nondeterministic_output",
    "request_policy:all_shards",
    "response_policy:special",
};

inline constexpr Bits kDiagnosis =
    command_flag::kAdmin | command_flag::kNoScript | command_flag::kLoading | command_flag::kStale;

}  // namespace quorate::redis
