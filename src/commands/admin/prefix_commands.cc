// DYN.PREFIXES, which shows where the memory goes. Every node samples the slots that it leads
// (prefix_sample.h), so each key counts once.
#include <algorithm>
#include <functional>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "quorate/dispatch/routing/gathered_request.h"
#include "quorate/engine/arguments.h"
#include "quorate/engine/ask_shards.h"
#include "quorate/engine/shard_engine.h"
#include "quorate/protocol/resp/error_reply.h"
#include "quorate/protocol/table/command_table.h"
#include "quorate/protocol/table/spec_parts.h"

#include "commands/admin/prefix_sample.h"

namespace quorate::redis {
namespace {

constexpr size_t kShownPrefixes = 20, kBasePrefixBytesMax = 1024;

void write_share_fields(ReplyWriter& reply, const PrefixShare& share) {
  write_number(reply, "keys", share.keys);
  write_number(reply, "bytes", share.bytes);
  write_number(reply, "keys-without-expiry", share.keys_without_expiry);
  write_number(reply, "bytes-without-expiry", share.bytes_without_expiry);
}

void write_prefixes(ReplyWriter& reply, PrefixSample sample) {
  sample.keep_largest(kShownPrefixes);
  std::vector<std::pair<PrefixSample::Prefix, PrefixShare>> rows(sample.shares.begin(),
                                                                 sample.shares.end());
  std::ranges::stable_sort(rows, std::greater(), [](const auto& row) { return row.second.bytes; });
  PrefixShare all = sample.others;
  for (const auto& [prefix, share] : rows) all.add(share);
  reply.map(7);
  write_share_fields(reply, all);
  write_number(reply, "sampled-keys", sample.sampled_keys);
  write_number(reply, "keys-on-disk", sample.keys_on_disk);
  reply.bulk("prefixes");
  reply.array(rows.size());
  for (const auto& [prefix, share] : rows) {
    reply.map(6);
    write_text(reply, "prefix", prefix.second);
    write_number(reply, "db", prefix.first);
    write_share_fields(reply, share);
  }
}

runtime::Async<void> report_prefixes(ShardEngine& engine, PrefixQuery query,
                                     Continuation<PrefixSample> done) {
  PrefixSample sample = co_await sample_prefixes(engine, engine.users(), std::move(query));
  done(std::move(sample));
}

void sample_this_node(CommandContext& context) {
  PrefixQuery query{std::string(context.args.size() == 2 ? context.args[1] : ""), std::nullopt,
                    &context.spec, context.request().restricted_as};
  const bool is_part = context.slots != nullptr;
  if (is_part) query.slots = *context.slots;
  reply_from_shards<PrefixSample, ShardEngine>(
      context,
      [query](ShardEngine& shard, Continuation<PrefixSample> done) {
        shard.coroutines().start(report_prefixes(shard, query, std::move(done)));
      },
      [is_part](ReplyWriter& reply, const std::vector<PrefixSample>& shards) {
        PrefixSample all;
        for (const PrefixSample& shard : shards) all.add(shard);
        if (!is_part) return write_prefixes(reply, std::move(all));
        reply.array(1);
        reply.bulk(all.encode());
      });
}

void write_gathered_prefixes(ReplyWriter& reply, const GatheredReply& gathered) {
  PrefixSample all;
  for (const std::string& element : gathered.elements()) {
    const std::optional<PrefixSample> part = PrefixSample::decode(element);
    if (!part) return reply.error("ERR invalid response from another node");
    all.add(*part);
  }
  write_prefixes(reply, std::move(all));
}

void dyn_prefixes_command(CommandContext& context) {
  if (context.args.size() > 2) return context.reply.error(kSyntaxError);
  if (context.args.back().size() > kBasePrefixBytesMax)
    return context.reply.error("ERR the prefix is longer than 1024 bytes");
  if (context.slots != nullptr || !context.env.clustered()) return sample_this_node(context);
  Request request = context.request();
  request.db = 0;                     // Its slots are those of all databases.
  request.by_internal_client = true;  // The client's call has been counted.
  GatheredRequest::start(engine_of(context), request, GatheredRequest::Missing::fail,
                         [finish = context.defer()](const runtime::Status& status,
                                                    const GatheredReply& gathered) mutable {
                           finish([&](ReplyWriter& reply) {
                             if (!status) return reply.error(error_text(status.error()));
                             write_gathered_prefixes(reply, gathered);
                           });
                         });
}

// ---- the table's entries

constexpr CommandSpec kPrefixCommands[] = {
    CommandSpec("dyn.prefixes", -1,
                command_flag::kReadonly | command_flag::kNoScript | command_flag::kNoMulti, {},
                &dyn_prefixes_command, "prefix?", "0.14.0",
                "O(S) for a sample of S keys, in slices. It grows if a few keys have much memory.",
                "Estimates the keys and the memory of each key prefix.",
                {.categories = acl_category::kKeyspace | acl_category::kDangerous,
                 .tips = kNondeterministicTips,
                 .gather = Gather::by_handler}),
};

}  // namespace

void register_prefix_commands(CommandTable& table) {
  table.add(command_group::kDynamo, 0, kPrefixCommands);
}

}  // namespace quorate::redis
