#include "tools/import/key_pages.h"

#include <algorithm>
#include <list>
#include <memory>
#include <optional>
#include <utility>

#include "quorate/protocol/resp/error_reply.h"
#include "quorate/protocol/resp/reply_reader.h"

namespace quorate::redis {
namespace {

constexpr size_t kWorkers = 4;
constexpr uint64_t kKeysAtATime = 512;

// Scans one node and hands its pages to several workers, within the rate limit.
class PageQueue {
 public:
  PageQueue(std::vector<unsigned> databases, const ImportJob& copying)
      : databases_(std::move(databases)),
        pattern_(copying.pattern),
        keys_per_second_(copying.keys_per_second) {}

  // Returns nothing when the scan is complete or a worker has failed.
  std::optional<KeyPage> next(Worker& worker, RemoteServer& server) {
    while (scanning_) {
      waiting_.push_back(&worker);
      worker.wait();
    }
    std::optional<KeyPage> page;
    scanning_ = true;
    while (status && !page && !databases_.empty()) page = scan(worker, server);
    scanning_ = false;
    for (Worker* const each : std::exchange(waiting_, {})) each->wake();
    if (page) throttle(worker, page->keys.size());
    return page;
  }

  runtime::Status status;

 private:
  std::optional<KeyPage> scan(Worker& worker, RemoteServer& server) {
    const std::string count = std::to_string(kKeysAtATime);
    std::vector<std::string_view> command{"SCAN", cursor_, "COUNT", count};
    if (!pattern_.empty()) command.insert(command.end(), {"MATCH", pattern_});
    const auto reply = server.call(worker, databases_.front(), command);
    if (!reply || is_error(*reply)) {
      status = reply ? runtime::fail(code_in_reply(*reply),
                                     server.url().address() + ": " + std::string(reason_of(*reply)))
                     : std::unexpected(reply.error());
      return std::nullopt;
    }
    ReplyReader reader(*reply);
    reader.number('*');
    cursor_ = reader.bulk();
    KeyPage page{.db = databases_.front()};
    for (uint64_t left = reader.number('*'); left > 0 && reader.ok(); --left) {
      page.keys.emplace_back(reader.bulk());
    }
    if (!reader.finished()) {
      status = runtime::fail(server.url().address() + ": the reply to SCAN is malformed");
      return std::nullopt;
    }
    if (cursor_ == "0") databases_.erase(databases_.begin());
    scanned_ += pattern_.empty() ? page.keys.size() : kKeysAtATime;
    if (page.keys.empty()) return std::nullopt;
    page.scanned = std::exchange(scanned_, 0);
    return page;
  }

  void throttle(Worker& worker, size_t keys) {
    const uint64_t now = worker.loop().clock().monotonic_us();
    const uint64_t begin = std::max(now, free_at_us_);
    free_at_us_ = begin + keys * 1'000'000 / std::max<uint64_t>(keys_per_second_, 1);
    if (begin > now) worker.sleep(begin - now);
  }

  std::vector<unsigned> databases_;
  const std::string pattern_;
  const uint64_t keys_per_second_;
  std::string cursor_ = "0";
  bool scanning_ = false;
  std::vector<Worker*> waiting_;
  uint64_t free_at_us_ = 0, scanned_ = 0;
};

runtime::Status visit_node(Worker& worker, const ImportJob& copying, const Topologies& both,
                           Side side, const ServerUrl& node, const VisitPage& visit) {
  const bool of_source = side == Side::source;
  const ServerUrl& source = of_source ? node : copying.source.url;
  const ServerUrl& target = of_source ? copying.target.url : node;
  RemoteServer scanned(*(of_source ? copying.source : copying.target).connector, node);
  auto databases = databases_of_node(worker, scanned, copying.source.url.db);
  if (!databases) return std::unexpected(databases.error());
  PageQueue queue(*std::move(databases), copying);
  size_t running = kWorkers;
  std::list<Worker> workers;
  for (size_t i = 0; i < kWorkers; ++i) {
    workers.emplace_back(
        worker.loop(),
        [&](Worker& own) {
          Servers servers(both, source, target);
          RemoteServer& keys = of_source ? servers.source : servers.target;
          while (const auto page = queue.next(own, keys)) {
            const runtime::Status visited = visit_parts(own, servers, *page, visit);
            if (!visited && queue.status) queue.status = visited;
          }
        },
        [&] {
          --running;
          worker.wake();
        });
  }
  while (running != 0) worker.wait();
  return queue.status;
}

}  // namespace

runtime::Result<Topologies> read_topologies(Worker& worker, const ImportJob& copying) {
  auto source = read_topology(worker, copying.source);
  if (!source) return std::unexpected(source.error());
  auto target = read_topology(worker, copying.target);
  if (!target) return std::unexpected(target.error());
  return Topologies{*std::move(source), *std::move(target)};
}

runtime::Result<uint64_t> count_keys(Worker& worker, RemoteServer& node,
                                     std::optional<unsigned> db) {
  const auto databases = databases_of_node(worker, node, db);
  if (!databases) return std::unexpected(databases.error());
  uint64_t keys = 0;
  for (const unsigned each : *databases) {
    const auto reply = node.call(worker, each, {"DBSIZE"});
    if (!reply) return std::unexpected(reply.error());
    const auto count = integer_in_reply(*reply);
    if (!count) return node.refusal("DBSIZE", *reply);
    keys += static_cast<uint64_t>(*count);
  }
  return keys;
}

runtime::Status for_each_page(Worker& worker, const ImportJob& copying, const Topologies& both,
                              Side side, const VisitPage& visit) {
  const Topology& scanned = side == Side::source ? both.source : both.target;
  for (const ServerUrl& node : scanned.nodes) {
    if (auto visited = visit_node(worker, copying, both, side, node, visit); !visited)
      return visited;
  }
  return check_scan_was_complete(worker, scanned);
}

runtime::Status visit_parts(Worker& worker, Servers& servers, const KeyPage& page,
                            const VisitPage& visit) {
  constexpr uint64_t kPartBytes = 4 << 20;
  for (size_t at = 0; at < page.keys.size();) {
    const size_t end = std::min(page.keys.size(), at + servers.keys_at_once);
    const uint64_t before = servers.source.received_bytes();
    const auto first = page.keys.begin() + static_cast<ptrdiff_t>(at);
    const auto last = page.keys.begin() + static_cast<ptrdiff_t>(end);
    const KeyPage part{page.db, {first, last}, end == page.keys.size() ? page.scanned : 0};
    if (auto visited = visit(worker, servers, part); !visited) return visited;
    const uint64_t each = (servers.source.received_bytes() - before) / (end - at) + 1;
    servers.keys_at_once = std::clamp<uint64_t>(kPartBytes / each, 1, 8 * servers.keys_at_once);
    at = end;
  }
  return {};
}

}  // namespace quorate::redis
