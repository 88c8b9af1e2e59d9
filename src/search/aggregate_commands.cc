// FT.AGGREGATE and FT.CURSOR. Source: RediSearch 2.10.
#include <algorithm>
#include <utility>

#include "quorate/dispatch/routing/node_requests.h"
#include "quorate/dispatch/routing/request_copies.h"
#include "quorate/protocol/resp/reply_reader.h"
#include "quorate/search/shard_search.h"

#include "search/aggregate/pipeline.h"
#include "search/command_lists.h"
#include "search/index_request.h"
#include "search/query/hits.h"
#include "search/shard/cursors.h"

namespace quorate::redis::search {
namespace {

constexpr std::string_view kNoCursor = "Cursor not found";
// FT.CURSOR READ encodes its rows in one turn, so it stops at the row that exceeds this.
constexpr size_t kBytesPerReadMax = size_t{8} << 20;

struct Aggregation {
  Selection selection;
  Pipeline pipeline;
  std::optional<Cursor> cursor;
};

Cursor parse_cursor_options(ArgumentReader& in) {
  Cursor cursor;
  for (;;) {
    if (in.skip("COUNT")) {
      cursor.rows_per_read = in.count("COUNT", 1);
    } else if (in.skip("MAXIDLE")) {
      cursor.idle_ms = std::min(in.count("MAXIDLE", 1), kCursorIdleMaxMs);
    } else {
      return cursor;
    }
  }
}

// Adds the columns for the properties that the pipeline reads but that no LOAD has named.
void add_inputs(const Definition& definition, Aggregation& aggregation) {
  Selection& selection = aggregation.selection;
  for (const std::string& name : aggregation.pipeline.inputs()) {
    const bool is_known =
        definition.find(name) || name == "__key" || selection.all_values ||
        std::ranges::find(selection.columns, name, &Column::name) != selection.columns.end();
    if (!is_known) throw Refusal("Property `" + excerpt(name) + "` not loaded nor in schema");
    selection.add_column(definition, name, name);
  }
}

void parse_aggregation(const Definition& definition, Args args, Aggregation& aggregation) {
  Selection& selection = aggregation.selection;
  SharedOptions shared;
  std::vector<std::pair<std::string_view, std::string_view>> loaded;
  for (ArgumentReader in(args.subspan(3)); !in.at_end();) {
    if (shared.parse(in, selection) || aggregation.pipeline.parse_step(in)) continue;
    if (in.skip("WITHCURSOR")) {
      aggregation.cursor = parse_cursor_options(in);
    } else if (in.skip("ADDSCORES")) {
      loaded.emplace_back("__score", "__score");
    } else if (!in.skip("LOAD")) {
      if (!in.skip_any({"WITHCOUNT", "WITHOUTCOUNT"})) in.fail_unknown();
    } else if (aggregation.pipeline.has_groups()) {
      throw Refusal("LOAD cannot be applied after projectors or reducers");
    } else if (in.skip("*")) {
      selection.all_values = true;
    } else {
      for (const auto& named : parse_identifiers(in.list("LOAD"))) loaded.push_back(named);
      if (loaded.size() > 4 * kFieldsMax) throw Refusal("ERR more than 4096 fields are loaded");
    }
  }
  selection.query = parse_query(args[2], definition, shared.query);
  selection.add_distances(definition);
  const auto bare = [](std::string_view name) {
    return name.substr(name.starts_with('@') ? 1 : 0);
  };
  for (const auto& [identifier, name] : loaded)
    selection.add_column(definition, bare(identifier), bare(name));
  add_inputs(definition, aggregation);
}

// Writes and removes the first `count` rows.
void write_rows(ReplyWriter& reply, std::deque<Row>& rows, size_t count, uint64_t total,
                Pace& pace) {
  const auto write_all = [&] {
    for (size_t i = 0; i < count; ++i, rows.pop_front()) {
      if (reply.resp3()) reply.raw("%2\r\n+extra_attributes\r\n");
      write_row(reply, rows.front());
      if (reply.resp3()) reply.raw("+values\r\n*0\r\n");
      pace.step_bytes(memory_bytes(rows.front()));
    }
  };
  if (reply.resp3()) {
    return write_resp3_results(reply, total, [&] {
      reply.array(count);
      write_all();
    });
  }
  reply.array(1 + count);
  reply.integer(static_cast<int64_t>(total));
  write_all();
}

// Writes the next rows. The caller then writes the id of the cursor, or 0 after the last row.
void write_page(ReplyWriter& reply, Cursor& cursor, Pace& pace) {
  size_t count = 0;
  const size_t most = std::min(cursor.rows.size(), cursor.rows_per_read);
  for (size_t bytes = 0; count < most && bytes < kBytesPerReadMax; ++count) {
    bytes += memory_bytes(cursor.rows[count]);
  }
  reply.array(2);
  write_rows(reply, cursor.rows, count, cursor.total, pace);
}

void reply_aggregation(ShardEngine& engine, Aggregation& aggregation,
                       std::span<const std::string> parts, ReplyWriter& reply, Pace& pace) {
  Pipeline& pipeline = aggregation.pipeline;
  merge_parts(aggregation.selection, parts, pace,
              [&](Hit hit) { pipeline.push(std::move(hit.row), pace); });
  std::deque<Row> rows = pipeline.finish(pace);
  if (!aggregation.cursor) return write_rows(reply, rows, rows.size(), pipeline.total(), pace);
  Cursor& cursor = *aggregation.cursor;
  cursor.rows = std::move(rows);
  cursor.total = pipeline.total();
  write_page(reply, cursor, pace);
  for (const Row& row : cursor.rows) {
    cursor.bytes += memory_bytes(row);
    pace.step();
  }
  const uint64_t id = cursor.rows.empty() ? 0 : engine.search().cursors().open(std::move(cursor));
  reply.integer(static_cast<int64_t>(id));
}

IndexPlan plan_aggregation(ShardEngine& engine, const std::shared_ptr<const Definition>& definition,
                           const Request& request) {
  const auto aggregation = std::make_shared<Aggregation>();
  parse_aggregation(*definition, request.args, *aggregation);
  if (aggregation->cursor) aggregation->cursor->user = request.restricted_as;
  return {
      .timeout_ms = aggregation->selection.timeout_ms,
      .compute_part =
          [aggregation](const ShardScope& scope) {
            return run_selection(aggregation->selection, scope);
          },
      .combine = [&engine, aggregation](
                     std::span<const std::string> parts, ReplyWriter& reply,
                     Pace& pace) { reply_aggregation(engine, *aggregation, parts, reply, pace); }};
}

void ft_aggregate_command(CommandContext& context) {
  run_on_index(context, plan_aggregation, no_such_index);
}

// ---- cursors

struct CursorCall {
  uint64_t id = 0, user = 0;
  int protocol = 2;
  bool deletes = false;
  size_t count = 0;  // 0: as many rows as before
};

// Returns the reply, or nothing if the shard does not have the cursor.
std::string run_cursor_call(ShardEngine& engine, const CursorCall& call) {
  Cursors& cursors = engine.search().cursors();
  Cursor* const cursor = cursors.use(call.id, call.user);
  if (cursor == nullptr) return {};
  OutputBuffer out;
  ReplyWriter reply(out, call.protocol);
  if (call.deletes) {
    reply.ok();
  } else {
    if (call.count != 0) cursor->rows_per_read = call.count;
    Pace unlimited;
    write_page(reply, *cursor, unlimited);
    reply.integer(cursor->rows.empty() ? 0 : static_cast<int64_t>(call.id));
  }
  if (call.deletes || cursor->rows.empty()) cursors.close(call.id);
  return std::string(out.view());
}

void finish_with_first(Finish& finish, const std::vector<std::string>& replies) {
  const auto found = std::ranges::find_if(
      replies, [](const auto& each) { return !each.empty() && !is_error(each); });
  finish([&](ReplyWriter& reply) {
    found == replies.end() ? reply.error(kNoCursor) : reply.raw(*found);
  });
}

// A client behind a load balancer may continue a cursor through another node.
void ft_cursor_command(CommandContext& context) {
  ArgumentReader in(context.args.subspan(3));
  CursorCall call{.id = in.count("the cursor"),
                  .user = context.restricted_as,
                  .protocol = context.reply.resp3() ? 3 : 2,
                  .deletes = context.spec.name == "del"};
  if (!call.deletes && in.skip("COUNT")) call.count = in.count("COUNT", 1);
  if (!in.at_end()) in.fail_unknown();
  const auto copies = std::make_shared<RequestCopies>();
  copies->add(context.request());
  copies->seal();
  context.engine.on_every_shard<std::string>(
      [call](ShardEngine& shard) { return run_cursor_call(shard, call); },
      [&engine = context.engine, copies, is_from_peer = context.slots != nullptr,
       finish =
           std::make_shared<Finish>(context.defer())](const std::vector<std::string>& replies) {
        if (is_from_peer || !std::ranges::all_of(replies, &std::string::empty)) {
          return finish_with_first(*finish, replies);
        }
        run_on_other_nodes(
            engine, copies->request(0),
            [finish](const NodeReplies& all) { finish_with_first(*finish, all); },
            kTimeoutDefaultMs * 1000);
      });
}

constexpr CommandSpec kCursorCommands[] = {
    CommandSpec("read", -4, kReads, {}, handler<ft_cursor_command>,
                "index cursor:integer COUNT=count:integer?", "1.1.0", "O(R) for R rows.",
                "Fetches the next batch of an aggregation's rows.", {.everywhere = true}),
    CommandSpec("del", 4, kReads, {}, handler<ft_cursor_command>, "index cursor:integer", "1.1.0",
                "O(R) for R rows.", "Closes a cursor and discards its unread rows.",
                {.everywhere = true}),
};

constexpr CommandSpec kAggregateCommands[] = {
    CommandSpec(
        "ft.aggregate", -3, kReads, {}, handler<ft_aggregate_command>,
        "index query VERBATIM? ADDSCORES? LOAD=load(count:integer field*)? step?* "
        "WITHCURSOR=cursor(COUNT=size:integer? MAXIDLE=idle:integer?)? TIMEOUT=timeout:integer? "
        "PARAMS=params(nargs:integer values(name value)*)? DIALECT=dialect:integer?",
        "1.1.0", "O(M) for M matching documents.",
        "Passes a query's matches through a pipeline that groups, sorts and transforms them.",
        kOverAllSlots),
    CommandSpec("ft.cursor", -2, command_flag::kModule, {}, nullptr, "", "1.1.0",
                "Varies by subcommand.", "Reads or closes the cursor of an aggregation.",
                {.subcommands = kCursorCommands}),
};

}  // namespace

ConstList<CommandSpec> aggregate_commands() { return kAggregateCommands; }

}  // namespace quorate::redis::search
