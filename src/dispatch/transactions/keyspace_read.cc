#include "quorate/dispatch/transactions/keyspace_read.h"

#include <algorithm>
#include <array>
#include <set>
#include <string_view>
#include <vector>

#include "quorate/cluster/data_format.h"
#include "quorate/dispatch/routing/command_runner.h"
#include "quorate/dispatch/routing/gathered_request.h"
#include "quorate/engine/arguments.h"
#include "quorate/engine/dispatch_env.h"
#include "quorate/protocol/resp/reply_reader.h"
#include "quorate/protocol/table/glob.h"

namespace quorate::redis {
namespace {

using runtime::Async;

// The assumed duration of a SCAN. If the transaction has changed a key whose committed version
// expires within this time, the key goes on the first page, because the scan might miss it later.
constexpr uint64_t kScanDurationMs = 5000;

// The keys that KEYS or SCAN asks for.
struct KeyFilter {
  std::string_view pattern = "*";
  std::optional<std::string_view> type = {};
  std::optional<int64_t> slot = {};

  // Parses the options of SCAN. REQUIRES: the command has already checked their syntax.
  static KeyFilter of_scan(Args options) {
    KeyFilter filter;
    for (size_t at = 0; at + 1 < options.size(); at += 2) {
      if (same_name(options[at], "MATCH")) filter.pattern = options[at + 1];
      if (same_name(options[at], "TYPE")) filter.type = options[at + 1];
      if (same_name(options[at], "SLOT")) filter.slot = object::parse_integer(options[at + 1]);
    }
    return filter;
  }
};

class KeyspaceRead {
 public:
  KeyspaceRead(DispatchEnv& origin, const Request& request, PreparedKeys& keys)
      : origin_(origin),
        request_(request),
        changed_(keys.of(request.db)),
        is_flushed_(keys.has_flushed(request.db)) {}

  Async<std::string> run() {
    std::string reply = co_await gather(request_);
    if (changed_.empty() || is_error(reply)) co_return reply;
    const Gather kind = request_.spec->gather;
    if (kind == Gather::sum) {
      amend_count(reply);
    } else if (kind == Gather::elements) {
      write_keys(amended_listing(reply, {request_.args[1]}));
    } else if (kind == Gather::pages) {
      amend_page(reply);
    } else {
      co_await amend_random_key(reply);
    }
    co_return std::string(bytes_.view());
  }

 private:
  using Names = std::vector<std::string_view>;

  Async<std::string> gather(const Request& request) {
    OutputBuffer reply;
    const runtime::Signal replied;
    reply_from_cluster(origin_, request, request.client,
                       finish_into(reply, request.protocol, replied.sender()));
    co_await replied;
    if (!is_flushed_ || is_error(reply.view())) co_return std::string(reply.view());
    co_return std::string(reply_without_keys(request));
  }

  static std::string_view reply_without_keys(const Request& request) {
    switch (request.spec->gather) {
      case Gather::sum:
        return ":0\r\n";
      case Gather::elements:
        return "*0\r\n";
      case Gather::pages:
        return "*2\r\n$1\r\n0\r\n*0\r\n";
      default:
        return request.protocol == 3 ? "_\r\n" : "$-1\r\n";
    }
  }

  bool matches(const KeyFilter& filter, std::string_view name,
               const std::optional<PreparedKey::Version>& version, uint64_t later_ms = 0) const {
    if (!version) return false;
    if (version->expiry_ms != 0 && version->expiry_ms <= origin_.store().now_ms() + later_ms)
      return false;
    const auto is_wanted = [&](const TypeOps* of) {
      return of->tag == version->type && same_name(of->name, *filter.type);
    };
    if (filter.type && std::ranges::none_of(origin_.commands().types(), is_wanted)) return false;
    if (filter.slot && filter.slot != object::key_slot(name)) return false;
    return filter.pattern == "*" || glob_match(filter.pattern, name);
  }

  bool was_removed(std::string_view name, const KeyFilter& filter) const {
    const auto at = changed_.find(name);
    return at != changed_.end() && !matches(filter, name, at->second.prepared);
  }

  Names remaining(ReplyReader keys, const KeyFilter& filter) const {
    Names names;
    while (!keys.rest().empty()) {
      const std::string_view name = keys.bulk();
      if (!was_removed(name, filter)) names.push_back(name);
    }
    return names;
  }

  void add_created(Names& names, const KeyFilter& filter, uint64_t within_ms) const {
    std::set<std::string_view> created;
    for (const auto& [name, key] : changed_) {
      if (matches(filter, name, key.prepared) && !matches(filter, name, key.committed, within_ms))
        created.insert(name);
    }
    for (const std::string_view name : names) created.erase(name);
    names.append_range(created);
  }

  Names amended_listing(std::string_view reply, const KeyFilter& filter) const {
    ReplyReader keys(reply);
    keys.number('*');
    Names names = remaining(keys, filter);
    add_created(names, filter, 0);
    return names;
  }

  void write_keys(const Names& names) {
    reply_.array(names.size());
    for (const std::string_view name : names) reply_.bulk(name);
  }

  void amend_count(std::string_view reply) {
    auto count = static_cast<int64_t>(ReplyReader(reply).number(':'));
    for (const auto& [name, key] : changed_)
      count += (key.prepared ? 1 : 0) - (key.committed ? 1 : 0);
    reply_.integer(count);
  }

  // Writes a page of SCAN without the keys that the transaction has removed. The keys that it has
  // created are all added to the first page, because the scan may go on after the transaction has
  // ended. A scan that began before they existed need not return them.
  void amend_page(std::string_view reply) {
    const KeyFilter filter = KeyFilter::of_scan(request_.args.subspan(2));
    const ScanPage page = ScanPage::parse(reply).value_or(ScanPage());
    Names names = remaining(ReplyReader(page.keys), filter);
    if (parse_cursor(request_.args[1]) == 0) add_created(names, filter, kScanDurationMs);
    reply_.array(2);
    reply_.bulk(std::to_string(page.cursor));
    write_keys(names);
  }

  // If the transaction has removed the key that RANDOMKEY picked, this lists all keys and picks
  // another. That is rare, unless the transaction has removed a large part of the keys.
  Async<void> amend_random_key(std::string_view reply) {
    ReplyReader picked(reply);
    const std::string_view name = picked.bulk();
    if (picked.ok() && !was_removed(name, {})) co_return reply_.bulk(name);
    const std::array<std::string_view, 2> args{"keys", "*"};
    Request all = request_;
    all.spec = origin_.commands().find(args);
    all.args = args;
    const std::string listed = co_await gather(all);
    if (is_error(listed)) co_return reply_.raw(listed);
    const Names names = amended_listing(listed, {});
    if (names.empty()) co_return reply_.null();
    reply_.bulk(names[origin_.random().below(names.size())]);
  }

  DispatchEnv& origin_;
  const Request& request_;
  const PreparedKeys::ByName& changed_;
  const bool is_flushed_;
  OutputBuffer bytes_;
  ReplyWriter reply_{bytes_, request_.protocol};
};

}  // namespace

bool can_read_keyspace(const ShardEnv& origin, const CommandSpec& spec) {
  constexpr std::array kReads{Gather::sum, Gather::elements, Gather::pages, Gather::pick};
  return std::ranges::contains(kReads, spec.gather) &&
         origin.cluster().view().data_format() >= cluster::kTransactionFormat;
}

Async<std::string> read_keyspace(DispatchEnv& origin, TransactionCoordinator& transaction,
                                 const Request& request) {
  PreparedKeys* const changed = co_await transaction.prepared_keys();
  if (changed == nullptr) co_return std::string(kNothingDone);
  KeyspaceRead read(origin, request, *changed);
  co_return co_await read.run();
}

}  // namespace quorate::redis
