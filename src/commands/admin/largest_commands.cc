// DYN.LARGEST, which lists the keys that use the most memory on this node.
#include <algorithm>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "quorate/engine/arguments.h"
#include "quorate/engine/ask_shards.h"
#include "quorate/engine/own_key.h"
#include "quorate/engine/shard_env.h"
#include "quorate/protocol/table/command_table.h"
#include "quorate/protocol/table/spec_parts.h"
#include "quorate/storage/value/stored_object.h"

namespace quorate::redis {
namespace {

constexpr int64_t kLargestDefault = 10, kLargestMax = 100;

struct LargeKey {
  uint64_t bytes = 0;
  uint16_t db = 0;
  storage::ElementType type{};
  std::string name;
};
using LargeKeys = std::vector<LargeKey>;  // the largest first

void keep_largest(LargeKeys& keys, LargeKey key, size_t count) {
  const auto at = std::ranges::upper_bound(keys, key.bytes, std::greater(), &LargeKey::bytes);
  keys.insert(at, std::move(key));
  if (keys.size() > count) keys.pop_back();
}

// Scans the entries of a shard, a limited number in each turn. It reads nothing from disk.
class LargestSearch : public std::enable_shared_from_this<LargestSearch> {
 public:
  LargestSearch(ShardEnv& env, size_t count, Continuation<LargeKeys> done)
      : env_(env), count_(count), done_(std::move(done)), slot_(env.shard()) {}

  void resume() {
    const storage::Table& table = env_.store().table();
    for (budget_ = kPerTurn; db_ < table.databases(); next_slot()) {
      const auto visit = [this](uint64_t hash, const storage::Entry* entry) {
        return visit_entry(hash, *entry);
      };
      if (budget_ != 0 && table.visit_slot(db_, static_cast<uint16_t>(slot_), hash_, visit))
        continue;
      return env_.loop().post([self = shared_from_this()] { self->resume(); });
    }
    done_(std::move(found_));
  }

 private:
  static constexpr size_t kPerTurn = 1000;  // entries and slots

  void next_slot() {
    budget_ -= std::min<size_t>(budget_, 1);
    hash_ = 0;
    slot_ += static_cast<unsigned>(env_.shards());
    if (slot_ < object::kSlots && env_.store().table().size(db_) != 0) return;
    slot_ = env_.shard();
    ++db_;
  }

  bool visit_entry(uint64_t hash, const storage::Entry& entry) {
    if (budget_ == 0 && hash != hash_) {  // Keys with the same hash are visited in one turn.
      hash_ = hash;
      return false;
    }
    budget_ -= std::min<size_t>(budget_, 1);
    hash_ = hash;
    const uint64_t bytes = sizeof(storage::Cell) + entry.memory_bytes();
    if (found_.size() == count_ && bytes <= found_.back().bytes) return true;
    const bool there = storage::is_visible(&entry) && entry.live_at(env_.store().due_ms());
    if (!there || is_own_key(entry.key())) return true;
    keep_largest(found_, {bytes, db_, storage::type_of(entry.state()), std::string(entry.key())},
                 count_);
    return true;
  }

  ShardEnv& env_;
  const size_t count_;
  Continuation<LargeKeys> done_;
  LargeKeys found_;
  uint16_t db_ = 0;
  unsigned slot_;
  uint64_t hash_ = 0;
  size_t budget_ = 0;
};

void reply_largest(ReplyWriter& reply, const LargeKeys& keys, const ShardEnv& env) {
  reply.array(keys.size());
  for (const LargeKey& key : keys) {
    reply.map(4);
    write_text(reply, "key", key.name);
    write_number(reply, "db", env.databases().shown(key.db));
    write_text(reply, "type", env.commands().types().of(key.type).name);
    write_number(reply, "bytes", key.bytes);
  }
}

void dyn_largest_command(CommandContext& context) {
  if (context.args.size() > 2) return context.reply.error(kSyntaxError);
  const auto wanted = context.args.size() == 2 ? integer_argument(context, 1) : kLargestDefault;
  if (!wanted) return;
  if (*wanted < 1 || *wanted > kLargestMax) {
    return context.reply.error("ERR count must be between 1 and " + std::to_string(kLargestMax));
  }
  const auto count = static_cast<size_t>(*wanted);
  reply_from_shards<LargeKeys>(
      context,
      [count](ShardEnv& env, Continuation<LargeKeys> done) {
        std::make_shared<LargestSearch>(env, count, std::move(done))->resume();
      },
      [count, &env = context.env](ReplyWriter& reply, std::vector<LargeKeys>& shards) {
        LargeKeys all;
        for (LargeKeys& shard : shards) {
          for (LargeKey& key : shard) keep_largest(all, std::move(key), count);
        }
        reply_largest(reply, all, env);
      });
}

// ---- the table's entries

constexpr CommandSpec kLargestCommands[] = {
    CommandSpec("dyn.largest", -1,
                command_flag::kAdmin | command_flag::kNoScript | command_flag::kNoMulti |
                    command_flag::kUsesAllDatabases,
                {}, &dyn_largest_command, "count:integer?", "0.2.0", "O(N) for N keys in memory",
                "Lists the keys that take most of this node's memory.",
                {.tips = kNondeterministicTips}),
};

}  // namespace

void register_largest_commands(CommandTable& table) {
  table.add(command_group::kDynamo, 0, kLargestCommands);
}

}  // namespace quorate::redis
