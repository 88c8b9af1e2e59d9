// FT.AGGREGATE and FT.CURSOR. Source: RediSearch 2.10.
//
// The shards return only what the pipeline needs. If its first step keeps a few rows, each shard
// selects these. Otherwise the values that no step reads are loaded by a second request, and only
// for the rows of the reply. That request repeats the query, so that it finds no key which has
// stopped matching.
#include <algorithm>
#include <ranges>
#include <utility>

#include "quorate/dispatch/routing/node_requests.h"
#include "quorate/dispatch/routing/request_copies.h"
#include "quorate/protocol/resp/reply_reader.h"
#include "quorate/search/shard_search.h"

#include "search/command_lists.h"
#include "search/index_request.h"
#include "search/query/hits.h"
#include "search/query/row_options.h"
#include "search/shard/cursors.h"

namespace quorate::redis::search {
namespace {

constexpr std::string_view kNoCursor = "Cursor not found";
// FT.CURSOR READ encodes its rows in one turn, so it stops at the row that exceeds this.
constexpr size_t kBytesPerReadMax = size_t{8} << 20;

// A deferred load names at most this many keys, and saves nothing for fewer than the minimum.
constexpr size_t kDeferredRowsMax = 65'536, kDeferredRowsMin = 1000;
// With these options the node that was asked requests the two phases of a deferred load.
constexpr std::string_view kInputsOnly = "_INPUTSONLY", kOnlyKeys = "_KEYS";

// Rows for one reply.
struct Page {
  std::deque<Row> rows;
  uint64_t total = 0;
  std::optional<uint64_t> cursor;  // 0 after the last page
};

struct Aggregation {
  Selection selection;
  Pipeline pipeline;
  std::optional<Cursor> cursor;
  std::shared_ptr<const DeferredLoad> load;
  Page page;  // It waits for the load.
};

// Returns the order in which a shard has the values of the column, if it has one.
std::optional<Order> order_of(const Definition& definition, const Column& column, bool descending) {
  if (column.of == Column::Of::distance) return Order{{}, column.vector, descending};
  if (column.of == Column::Of::indexed) return Order{column.field, 0, descending};
  const auto field = definition.find(column.name);
  const bool is_own_number =
      field && column.of == Column::Of::number &&
      definition.fields[*field].type == FieldType::numeric &&
      definition.fields[*field].source.identifier == column.source.identifier;
  return is_own_number ? std::optional(Order{field, 0, descending}) : std::nullopt;
}

// Lets each shard return only the rows that the first step could keep.
void push_down_head(const Definition& definition, const Pipeline::Head& head,
                    Selection& selection) {
  if (head.rows > kResultsMax) return;
  if (!head.property.empty()) {
    const auto column = std::ranges::find(selection.columns, head.property, &Column::name);
    if (column == selection.columns.end()) return;
    selection.order = order_of(definition, *column, head.descending);
    if (!selection.order) return;
  }
  selection.wanted = head.rows;
}

bool should_defer_load(const Aggregation& aggregation) {
  const Selection& selection = aggregation.selection;
  size_t rows = selection.wanted.value_or(SIZE_MAX);
  if (selection.query.is_knn) rows = selection.query.vectors.back().wanted.count;
  return rows > kDeferredRowsMin &&
         (aggregation.cursor || aggregation.pipeline.rows_max() <= kDeferredRowsMax);
}

// `query` has the text of the query, and then its options.
std::shared_ptr<const DeferredLoad> deferred_load(const Definition& definition,
                                                  const Request& request, const RowOptions& rows,
                                                  Args query) {
  DeferredLoad load{rows.load_arguments(), request.restricted_as, request.quorums};
  load.args.insert(load.args.begin(), query.begin(), query.end());
  load.args.insert(load.args.begin(), {"ft.aggregate", definition.name});
  return std::make_shared<const DeferredLoad>(std::move(load));
}

void parse_aggregation(ShardSearch& search, const Definition& definition, const Request& request,
                       Aggregation& aggregation) {
  Selection& selection = aggregation.selection;
  SharedOptions shared(search_defaults(search, definition), selection);
  RowOptions rows(aggregation.pipeline);
  const bool is_part = request.slots != nullptr;
  bool is_inputs_only = false;
  std::vector<std::string_view> query{request.args[2]};
  for (ArgumentReader in(request.args.subspan(3)); !in.at_end();) {
    if (const Args option = in.rest(); shared.parse(in)) {
      query.append_range(option.first(option.size() - in.rest().size()));
      continue;
    }
    if (rows.parse(in)) continue;
    if (in.skip("WITHCURSOR")) {
      aggregation.cursor = parse_cursor_options(in);
    } else if (in.skip("ADDSCORES")) {
      rows.load("__score");
    } else if (is_part && in.skip(kInputsOnly)) {
      is_inputs_only = true;
    } else if ((is_part || request.by_internal_client) && in.skip(kOnlyKeys)) {
      const Args keys = in.list(kOnlyKeys, kDeferredRowsMax);
      selection.keys.emplace(keys.begin(), keys.end());
    } else if (!in.skip_any({"WITHCOUNT", "WITHOUTCOUNT"})) {
      in.fail_unknown();
    }
  }
  aggregation.pipeline.end_parsing();
  selection.query = parse_query(request.args[2], definition, shared.query);
  selection.add_distances(definition);
  rows.add_columns(definition, selection);
  push_down_head(definition, aggregation.pipeline.head(), selection);
  if (is_inputs_only || aggregation.pipeline.has_groups()) {
    rows.remove_unneeded_columns(selection);
  } else if (!is_part && should_defer_load(aggregation) &&
             rows.remove_unneeded_columns(selection)) {
    // The default dialect may change while a cursor is open.
    const char* const dialect = shared.query.dialect == Dialect::first ? "1" : "2";
    query.insert(query.end(), {"DIALECT", selection.json_arrays ? "3" : dialect});
    aggregation.load = deferred_load(definition, request, rows, query);
  }
}

// ---- pages

void write_page(ReplyWriter& reply, Page& page, Pace& pace) {
  const auto write_rows = [&] {
    for (; !page.rows.empty(); page.rows.pop_front()) {
      if (reply.resp3()) reply.raw("%2\r\n+extra_attributes\r\n");
      write_row(reply, page.rows.front());
      if (reply.resp3()) reply.raw("+values\r\n*0\r\n");
      pace.step_bytes(memory_bytes(page.rows.front()));
    }
  };
  if (page.cursor) reply.array(2);
  write_results(reply, page.total, page.rows.size(), 1, write_rows);
  if (page.cursor) reply.integer(static_cast<int64_t>(*page.cursor));
}

Page take_page(Cursor& cursor) {
  Page page{.rows = {}, .total = cursor.total, .cursor = 0};
  const size_t most =
      cursor.load ? std::min(cursor.rows_per_read, kDeferredRowsMax) : cursor.rows_per_read;
  for (size_t bytes = 0;
       !cursor.rows.empty() && page.rows.size() < most && bytes < kBytesPerReadMax;) {
    bytes += memory_bytes(page.rows.emplace_back(std::move(cursor.rows.front())));
    cursor.rows.pop_front();
  }
  return page;
}

// The values that the steps have seen stay. A row whose key no longer matches is left out.
void add_loaded_values(Page& page, std::span<const std::string> parts, Pace& pace) {
  std::map<std::string, Row> loaded;
  merge_parts({}, parts, pace, [&](Hit hit) { loaded.emplace(hit.key, std::move(hit.row)); });
  for (Row& row : std::exchange(page.rows, {})) {
    const auto found = loaded.find(value_of(row, DeferredLoad::kKeyProperty).to_string());
    if (found == loaded.end()) continue;
    Row& complete = page.rows.emplace_back(std::move(found->second));
    for (auto& [name, value] : row) {
      if (name != DeferredLoad::kKeyProperty) set_value(complete, name, std::move(value));
      pace.step(complete.size());
    }
  }
}

IndexPlan plan_aggregation(ShardSearch& search, const std::shared_ptr<const Definition>& definition,
                           const Request& request);

// A failure closes the cursor, because a further read would skip the rows of this page.
void load_and_reply(ShardSearch& search, const DeferredLoad& load, Page rows, int protocol,
                    Finish finish) {
  const auto page = std::make_shared<Page>(std::move(rows));
  const std::string count = std::to_string(page->rows.size());
  std::vector<std::string_view> args(load.args.begin(), load.args.end());
  args.insert(args.end(), {kOnlyKeys, count});
  for (const Row& row : page->rows) {
    const std::string* const key = value_of(row, DeferredLoad::kKeyProperty).string();
    args.push_back(key == nullptr ? std::string_view() : *key);
  }
  const Request request{.spec = search.env().commands().find(args),
                        .args = args,
                        .keys = {},
                        .protocol = protocol,
                        .quorums = load.quorums,
                        .restricted_as = load.user,
                        .by_internal_client = true};
  const auto planner = [page](ShardSearch& shard, const auto& definition, const Request& own) {
    IndexPlan plan = plan_aggregation(shard, definition, own);
    plan.combine = [page](std::span<const std::string> parts, ReplyWriter& reply, Pace& pace) {
      add_loaded_values(*page, parts, pace);
      write_page(reply, *page, pace);
      page->cursor.reset();
    };
    return plan;
  };
  request_from_index(search, request, planner,
                     [&search, page, finish = std::move(finish)](const auto& write) mutable {
                       if (page->cursor) search.cursors().close(*page->cursor);
                       finish(write);
                     });
}

// ---- aggregating

Page run_pipeline(Aggregation& aggregation, std::span<const std::string> parts, Pace& pace) {
  Pipeline& pipeline = aggregation.pipeline;
  const uint64_t matches = merge_parts(aggregation.selection, parts, pace, [&](Hit hit) {
    if (aggregation.load) hit.row.emplace_back(DeferredLoad::kKeyProperty, Value{hit.key});
    pipeline.push(std::move(hit.row), pace);
  });
  std::deque<Row> rows = pipeline.finish(pace);
  return {std::move(rows), pipeline.counts_input() ? matches : pipeline.total(), std::nullopt};
}

// Returns the first page, and keeps the other rows.
Page open_cursor(ShardSearch& search, Cursor cursor, Page all, Pace& pace) {
  cursor.rows = std::move(all.rows);
  cursor.total = all.total;
  Page first = take_page(cursor);
  for (const Row& row : cursor.rows) {
    cursor.bytes += memory_bytes(row);
    pace.step();
  }
  if (cursor.load) {
    for (const std::string& arg : cursor.load->args) cursor.bytes += arg.size();
  }
  if (!cursor.rows.empty()) first.cursor = search.cursors().open(std::move(cursor));
  return first;
}

IndexPlan plan_aggregation(ShardSearch& search, const std::shared_ptr<const Definition>& definition,
                           const Request& request) {
  const auto aggregation = std::make_shared<Aggregation>();
  parse_aggregation(search, *definition, request, *aggregation);
  if (std::optional<Cursor>& cursor = aggregation->cursor) {
    cursor->index = definition->name;
    cursor->load = aggregation->load;
    cursor->user = request.restricted_as;
  }
  IndexPlan plan;
  plan.timeout_ms = aggregation->selection.timeout_ms;
  plan.compute_part = [aggregation](const ShardScope& scope) {
    return run_selection(aggregation->selection, scope);
  };
  plan.combine = [&search, aggregation](std::span<const std::string> parts, ReplyWriter& reply,
                                        Pace& pace) {
    Page& page = aggregation->page;
    page = run_pipeline(*aggregation, parts, pace);
    if (aggregation->cursor)
      page = open_cursor(search, *aggregation->cursor, std::move(page), pace);
    if (aggregation->load == nullptr || page.rows.empty()) write_page(reply, page, pace);
  };
  if (aggregation->load == nullptr) return plan;
  plan.last_argument = kInputsOnly;
  plan.follow_up = [&search, aggregation, protocol = request.protocol](Finish finish) {
    load_and_reply(search, *aggregation->load, std::move(aggregation->page), protocol,
                   std::move(finish));
  };
  return plan;
}

// ---- cursors

struct CursorCall {
  uint64_t id = 0, user = 0;
  int protocol = 2;
  bool deletes = false;
  size_t count = 0;  // 0: as many rows as before
};

// `done` gets the reply, or nothing if the shard does not have the cursor.
void run_cursor_call(ShardSearch& search, const CursorCall& call, Continuation<std::string> done) {
  Cursors& cursors = search.cursors();
  Cursor* const cursor = cursors.use(call.id, call.user);
  if (cursor == nullptr) return done({});
  Finish finish = [protocol = call.protocol, done = std::move(done)](const auto& write) mutable {
    OutputBuffer out;
    ReplyWriter reply(out, protocol);
    write(reply);
    done(std::string(out.view()));
  };
  if (call.deletes) {
    cursors.close(call.id);
    return finish([](ReplyWriter& reply) { reply.ok(); });
  }
  if (call.count != 0) cursor->rows_per_read = call.count;
  Page page = take_page(*cursor);
  const auto load = cursor->load;
  if (cursor->rows.empty()) {
    cursors.close(call.id);
  } else {
    page.cursor = call.id;
  }
  if (load) return load_and_reply(search, *load, std::move(page), call.protocol, std::move(finish));
  Pace unlimited;
  finish([&](ReplyWriter& reply) { write_page(reply, page, unlimited); });
}

void finish_with_first(Finish& finish, const auto& replies) {
  const std::string absent = "-" + std::string(kNoCursor) + "\r\n";
  auto found = std::ranges::find_if(
      replies, [](const auto& each) { return !each.empty() && !is_error(each); });
  if (found == replies.end()) {
    found = std::ranges::find_if(replies,
                                 [&](const auto& each) { return !each.empty() && each != absent; });
  }
  finish([&](ReplyWriter& reply) {
    reply.raw(found == replies.end() ? std::string_view(absent) : std::string_view(*found));
  });
}

// A client behind a load balancer may continue a cursor through another node.
void ft_cursor_command(CommandContext& context) {
  ArgumentReader in(context.args.subspan(3));
  CursorCall call{.id = in.count("the cursor"),
                  .user = context.restricted_as,
                  .protocol = context.reply.resp3() ? 3 : 2,
                  .deletes = context.spec.code == CommandCode::ft_cursor_del};
  if (!call.deletes && in.skip("COUNT")) call.count = in.count("COUNT", 1);
  if (!in.at_end()) in.fail_unknown();
  const auto copies = std::make_shared<RequestCopies>();
  copies->add(context.request());
  copies->seal();
  context.env.on_every_shard_async<std::string>(
      [call, all = search_of(context).all()](ShardEnv& shard, Continuation<std::string> done) {
        run_cursor_call(all.of(shard), call, std::move(done));
      },
      [&env = context.env, copies, is_from_peer = context.slots != nullptr,
       finish =
           std::make_shared<Finish>(context.defer())](const std::vector<std::string>& replies) {
        if (is_from_peer || !std::ranges::all_of(replies, &std::string::empty)) {
          return finish_with_first(*finish, replies);
        }
        run_on_other_nodes(env, copies->request(0), kTimeoutDefaultMs * 1000)
            .then([finish](const NodeResponses& all) {
              finish_with_first(*finish, all | std::views::transform(&NodeResponse::bytes));
            });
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
        "ft.aggregate", -3, kReads, {}, handler<index_command<plan_aggregation>>,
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

Planner aggregation_planner() { return plan_aggregation; }

ConstList<CommandSpec> aggregate_commands() { return kAggregateCommands; }

}  // namespace quorate::redis::search
