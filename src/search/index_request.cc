#include "search/index_request.h"

#include <algorithm>
#include <expected>
#include <fmt/format.h>
#include <utility>
#include <vector>

#include "quorate/acl/acl_users.h"
#include "quorate/cluster/data_format.h"
#include "quorate/dispatch/routing/gathered_request.h"
#include "quorate/dispatch/routing/slot_requests.h"
#include "quorate/dispatch/transactions/transaction_coordinator.h"
#include "quorate/object/wire.h"
#include "quorate/protocol/resp/error_reply.h"
#include "quorate/search/shard_search.h"
#include "quorate/session/session_table.h"

#include "search/isolation_check.h"
#include "search/shard/catalog.h"

namespace quorate::redis::search {
namespace {

constexpr uint64_t kDefinitionTimeoutUs = 5'000'000, kDefinitionRetryUs = 20'000;
// The transactions in flight get this long to end, once a search has paused the writes.
constexpr uint64_t kPausedRetryUs = 1000;
// It follows the id of the index if the request wants a TransactionStamp with each part.
constexpr char kWantsStamps = '+';

using Part = runtime::Result<std::string>;
using Parts = runtime::Result<std::vector<std::string>>;

// A shard lacks the definition, because it has just been created, changed or dropped.
std::unexpected<runtime::Error> fail_no_index() {
  return runtime::fail(ErrorCode::no_index, "the definition of the index differs here");
}

// A shard cannot compute its part from its own replicas, so the leaders have to.
std::unexpected<runtime::Error> fail_not_leased() {
  return runtime::fail(ErrorCode::not_leased, "this node has no lease on some slots");
}

// What the shards of one node share of a request.
struct NodeShare {
  IndexPlan plan;
  std::string index_id;
  const CommandSpec* spec = nullptr;
  uint64_t restricted_as = 0;
  const object::SlotSet* slots = nullptr;  // null: all
  coordinator::QuorumChoice quorums = {};
  bool needs_leases = false;  // A member of a cluster computes the parts for all slots.
  bool wants_stamps = false;
};

// Fails unless the shard has every acknowledged change of the slots that it is to search.
runtime::Status check_slots(ShardSearch& search, const NodeShare& share) {
  if (share.slots != nullptr) {
    return search.env().shard_cluster()->admission().has_all_keys(*share.slots, share.quorums);
  }
  if (!share.needs_leases || search.env().shard_cluster()->admission().leases_all_slots())
    return {};
  return fail_not_leased();
}

// Returns nothing if the request has to wait for the build of the index, or for a large value.
std::optional<Part> try_part(ShardSearch& search, const NodeShare& share, uint64_t deadline_us) {
  Worker& worker = search.worker();
  const auto live = search.catalog().find_by_id(share.index_id);
  if (live == nullptr) return fail_no_index();
  if (auto usable = check_slots(search, share); !usable) return std::unexpected(usable.error());
  live->refresh();
  if (share.plan.is_query && !live->is_built()) {
    if (share.needs_leases) return fail_not_leased();
    if (worker.now_us() < deadline_us) return std::nullopt;
    return runtime::fail(ErrorCode::loading, fmt::format("the index is being built ({:.0f} %)",
                                                         100 * live->progress()));
  }
  const TransactionTrace& transactions = search.catalog().transactions();
  if (share.wants_stamps && transactions.has_partial_value(*live->definition())) {
    if (worker.now_us() < deadline_us) return std::nullopt;
    return runtime::fail(ErrorCode::try_again, "a large key of the index is being replaced");
  }
  const auto user = share.restricted_as == 0 ? nullptr : search.users().find(share.restricted_as);
  const auto sees = [&](uint16_t slot, std::string_view key) {
    if (share.slots != nullptr && !share.slots->contains(slot)) return false;
    const auto lets_read = [&](const AclSelector& each) {
      return each.lets_read(*share.spec, 0, key);
    };
    return share.restricted_as == 0 ||
           (user != nullptr && std::ranges::any_of(user->selectors(), lets_read));
  };
  Pace pace = worker.pace(deadline_us);
  std::string part = share.plan.compute_part({worker, *live, pace, sees});
  if (share.wants_stamps) wire::append(part, transactions.stamp());
  // A dropped index has stopped following the keys.
  if (live->is_dropped()) return fail_no_index();
  // Slots may have moved away while the fiber was suspended.
  const runtime::Status complete = check_slots(search, share);
  return complete ? Part(std::move(part)) : std::unexpected(complete.error());
}

void submit_part(ShardSearch& search, std::shared_ptr<const NodeShare> share,
                 Continuation<Part> done) {
  Worker& worker = search.worker();
  const uint64_t deadline_us = worker.now_us() + share->plan.timeout_ms * 1000;
  worker.submit([&search, share = std::move(share), deadline_us, done = std::move(done)]() mutable {
    std::optional<Part> part;
    try {
      part = try_part(search, *share, deadline_us);
    } catch (const Refusal& refusal) {
      part = runtime::fail(refusal.what());
    }
    if (!part) return false;
    search.worker().run_outside([&search, is_leased = share->needs_leases, done = std::move(done),
                                 part = *std::move(part)]() mutable {
      if (!is_leased || !part) return done(std::move(part));
      search.env().shard_cluster()->terms().when_all_committed(
          [done = std::move(done), part = std::move(part)](bool has_committed) mutable {
            done(has_committed ? std::move(part) : fail_not_leased());
          });
    });
    return true;
  });
}

runtime::Async<void> submit_leased_part(ShardSearch& search, std::shared_ptr<const NodeShare> share,
                                        Continuation<Part> done) {
  constexpr uint64_t kIntentsTimeoutUs = 100'000;
  const bool are_applied =
      co_await await_intents(search.env(), object::SlotSet::all(), kIntentsTimeoutUs);
  if (are_applied) {
    submit_part(search, std::move(share), std::move(done));
  } else {
    done(fail_not_leased());
  }
}

void compute_on_shards(ShardSearch& search, std::shared_ptr<const NodeShare> share,
                       std::function<void(Parts)> done) {
  search.env().on_every_shard_async<Part>(
      [share, all = search.all()](ShardEnv& env, Continuation<Part> finish) {
        ShardSearch& shard = all.of(env);
        if (!share->needs_leases) return submit_part(shard, share, std::move(finish));
        env.coroutines().start(submit_leased_part(shard, share, std::move(finish)));
      },
      [done = std::move(done)](std::vector<Part> all) {
        std::vector<std::string> parts;
        for (Part& part : all) {
          if (!part) return done(std::unexpected(part.error()));
          parts.push_back(*std::move(part));
        }
        done(std::move(parts));
      });
}

// Responds with the parts of this node's shards for some slots.
void serve_slots(CommandContext& context, const Planner& planner) {
  std::string_view index_id = context.args[1];
  const bool wants_stamps = index_id.ends_with(kWantsStamps);
  if (wants_stamps) index_id.remove_suffix(1);
  const auto live = search_of(context).catalog().find_by_id(index_id);
  if (live == nullptr) return context.reply.error(error_text(fail_no_index().error()));
  Request request = context.request();
  request.slots = context.slots;
  auto share = std::make_shared<const NodeShare>(
      planner(search_of(context), live->definition(), request), live->definition()->id,
      &context.spec, context.restricted_as, context.slots, context.quorums, false, wants_stamps);
  compute_on_shards(search_of(context), std::move(share),
                    [finish = std::make_shared<Finish>(context.defer())](const Parts& parts) {
                      (*finish)([&](ReplyWriter& reply) {
                        if (!parts) return reply.error(error_text(parts.error()));
                        reply.array(parts->size());
                        for (const std::string& part : *parts) reply.bulk(part);
                      });
                    });
}

// A client's request, on the shard of its connection.
class IndexRequest : public std::enable_shared_from_this<IndexRequest> {
 public:
  // A request needs no IsolationCheck if its caller has locked all slots, or if it only loads the
  // values of earlier matches.
  enum class Isolation : uint8_t { checked, unchecked };

  IndexRequest(ShardSearch& search, const Request& request, Planner planner,
               MissingIndexError missing, Isolation isolation)
      : search_(search),
        planner_(std::move(planner)),
        missing_(missing),
        isolation_(isolation),
        check_(search.env(), search.sessions().pause()),
        retry_until_us_(search_.worker().now_us() + kDefinitionTimeoutUs) {
    copies_.add(request);
    copies_.seal();
  }

  // Resolves the index and parses the request. Throws a Refusal.
  void prepare() {
    const Request& request = copies_.request(0);
    const auto live = search_.catalog().find(request.args[1]);
    if (live == nullptr) throw Refusal(missing_(request.args[1]));
    NodeShare share{planner_(search_, live->definition(), request), live->definition()->id,
                    request.spec, request.restricted_as};
    share.needs_leases = share.plan.is_query && may_lease_all_slots();
    share.wants_stamps = share.plan.is_query && isolation_ == Isolation::checked && has_stamps();
    share_ = std::make_shared<const NodeShare>(std::move(share));
  }

  // An index has only committed keys, so the result would lack the transaction's changes.
  void check_changes_of(TransactionCoordinator& transaction) const {
    if (!transaction.commits_once() || !share_->plan.is_query) return;
    const Definition& index = *search_.catalog().find_by_id(share_->index_id)->definition();
    const auto type = index.on_json ? storage::ElementType::json : storage::ElementType::hash;
    const auto is_document = [&](const auto& version) { return version && version->type == type; };
    const auto is_indexed = [&](const auto& of) {
      return index.covers(of.first) &&
             (is_document(of.second.committed) || is_document(of.second.prepared));
    };
    const uint16_t db = search_.env().databases().stored(0);
    PreparedKeys& keys = transaction.listed_keys();
    if (keys.has_flushed(db) || std::ranges::any_of(keys.of(db), is_indexed)) {
      throw Refusal(
          "ERR in a cluster, a script cannot search keys that it has changed, and a "
          "transaction can only after its last write");
    }
  }

  void start(Finish finish) {
    finish_ = std::move(finish);
    scatter();
  }

 private:
  // That is possible only if every member is a replica of every slot.
  bool may_lease_all_slots() const {
    if (!search_.env().clustered() || !copies_.request(0).quorums.empty()) return false;
    const cluster::ClusterView& view = *search_.env().shard_cluster()->view();
    return view.members().size() <= view.quorum().replicas && coordinator::allows_read_leases(view);
  }

  bool has_stamps() const {
    return !search_.env().clustered() ||
           search_.env().cluster().view().data_format() >= cluster::kTransactionFormat;
  }

  void scatter() {
    check_.begin_attempt();
    if (search_.env().clustered() && !share_->needs_leases) return scatter_to_leaders();
    compute_on_shards(search_, share_, [self = shared_from_this()](Parts parts) {
      self->gathered(std::move(parts));
    });
  }

  void scatter_to_leaders() {
    const auto self = shared_from_this();
    Request request = copies_.request(0);
    std::vector<std::string_view> args(request.args.begin(), request.args.end());
    std::string index_id = share_->index_id;
    if (share_->wants_stamps) index_id += kWantsStamps;
    args[1] = index_id;
    if (!share_->plan.last_argument.empty()) args.push_back(share_->plan.last_argument);
    request.args = args;
    request.by_internal_client = true;  // The client's call has been counted.
    GatheredRequest::start(search_.env(), request, GatheredRequest::Missing::fail,
                           [self](const runtime::Status& status, const GatheredReply& reply) {
                             if (!status) return self->gathered(std::unexpected(status.error()));
                             self->gathered(reply.elements());
                           });
  }

  void gathered(Parts parts) {
    Worker& worker = search_.worker();
    const auto self = shared_from_this();
    if (parts) return check_isolation(*std::move(parts));
    const ErrorCode code = parts.error().code;
    if (code == ErrorCode::not_leased && search_.env().clustered()) return scatter_to_leaders();
    if (code != ErrorCode::no_index) return fail(error_text(parts.error()));
    if (worker.now_us() > retry_until_us_)
      return fail("TRYAGAIN the index has not reached all nodes");
    search_.env().run_after(kDefinitionRetryUs, [self] { self->retry(); });
  }

  void check_isolation(std::vector<std::string> parts) {
    using Verdict = IsolationCheck::Verdict;
    const auto self = shared_from_this();
    switch (share_->wants_stamps ? check_.end_attempt(parts) : Verdict::isolated) {
      case Verdict::isolated:
        check_.end_pause();
        return search_.worker().submit(
            [self, parts = std::move(parts)] { return self->combine(parts); });
      case Verdict::repeat:
        if (!check_.has_paused()) return scatter();
        return search_.env().run_after(kPausedRetryUs, [self] { self->scatter(); });
      case Verdict::give_up:
        return fail("TRYAGAIN transactions keep changing the keys of the index");
      case Verdict::malformed:
        return fail("ERR invalid response from another node");
    }
  }

  void retry() {
    try {
      prepare();
    } catch (const Refusal& refusal) {
      return fail(refusal.what());
    }
    scatter();
  }

  bool combine(std::span<const std::string> parts) {
    Worker& worker = search_.worker();
    ReplyWriter reply(reply_, copies_.request(0).protocol);
    Pace pace = worker.pace(worker.now_us() + share_->plan.timeout_ms * 1000);
    try {
      share_->plan.combine(parts, reply, pace);
    } catch (const Refusal& refusal) {
      reply_.clear();
      reply.error(refusal.what());
    }
    worker.run_outside([self = shared_from_this()] {
      if (self->reply_.empty()) return self->share_->plan.follow_up(std::move(self->finish_));
      self->finish_([&](ReplyWriter& to) { to.raw(self->reply_.view()); });
    });
    return true;
  }

  void fail(std::string_view error) {
    check_.end_pause();
    finish_([&](ReplyWriter& reply) { reply.error(error); });
  }

  ShardSearch& search_;
  Planner planner_;
  MissingIndexError missing_;
  const Isolation isolation_;
  IsolationCheck check_;
  const uint64_t retry_until_us_;
  RequestCopies copies_;
  std::shared_ptr<const NodeShare> share_;
  OutputBuffer reply_;
  Finish finish_;
};

void write_result_value(ReplyWriter& reply, const Value& value) {
  if (value.is_null()) return reply.null();
  if (value.string() != nullptr) return reply.bulk(*value.string());
  if (value.list() == nullptr) return reply.bulk(value.to_string());
  reply.array(value.list()->size());
  for (const Value& element : *value.list()) write_result_value(reply, element);
}

}  // namespace

void run_on_index(CommandContext& context, Planner planner, MissingIndexError missing) {
  if (context.slots != nullptr) return serve_slots(context, planner);
  using Isolation = IndexRequest::Isolation;
  const bool has_all_slots = !context.env.clustered() && context.transaction != nullptr;
  const auto request = std::make_shared<IndexRequest>(
      search_of(context), context.request(), std::move(planner), missing,
      has_all_slots ? Isolation::unchecked : Isolation::checked);
  request->prepare();
  if (context.transaction != nullptr && *context.transaction != nullptr)
    request->check_changes_of(**context.transaction);
  request->start(context.defer());
}

void request_from_index(ShardSearch& search, const Request& request, Planner planner,
                        Finish finish) {
  const auto own = std::make_shared<IndexRequest>(
      search, request, std::move(planner), no_such_index, IndexRequest::Isolation::unchecked);
  try {
    own->prepare();
  } catch (const Refusal& refusal) {
    return finish([&](ReplyWriter& reply) { reply.error(refusal.what()); });
  }
  own->start(std::move(finish));
}

SearchDefaults search_defaults(ShardSearch& search, const Definition& definition) {
  const EngineSettings& settings = search.env().settings();
  return {.dialect = settings.search_default_dialect,
          .timeout_ms = settings.search_timeout_ms,
          .results_max = std::min<size_t>(settings.search_results_max, kResultsMax),
          .expansions_max = settings.search_expansions_max,
          .prefix_min = settings.search_prefix_min,
          .synonyms = search.catalog().synonyms_of(definition.name)};
}

std::string no_such_index(std::string_view name) { return excerpt(name) + ": no such index"; }

void write_row(ReplyWriter& reply, const Row& row) {
  reply.map(row.size());
  for (const auto& [name, value] : row) {
    reply.bulk(name);
    write_result_value(reply, value);
  }
}

void write_results(ReplyWriter& reply, uint64_t total, size_t rows, size_t resp2_elements,
                   const std::function<void()>& write_rows) {
  if (!reply.resp3()) {
    reply.array(1 + rows * resp2_elements);
    reply.integer(static_cast<int64_t>(total));
    return write_rows();
  }
  reply.map(5);
  reply.simple("attributes");
  reply.array(0);
  reply.simple("format");
  reply.simple("STRING");
  reply.simple("results");
  reply.array(rows);
  write_rows();
  reply.simple("total_results");
  reply.integer(static_cast<int64_t>(total));
  reply.simple("warning");
  reply.array(0);
}

}  // namespace quorate::redis::search
