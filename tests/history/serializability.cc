#include "history/serializability.h"

#include <algorithm>
#include <fmt/format.h>
#include <ranges>
#include <utility>

namespace quorate::history {
namespace {

using Outcome = Transaction::Outcome;

// Its nodes are the transactions, followed by one node for each return in the order of time.
class DependencyGraph {
 public:
  DependencyGraph(std::span<const Transaction> history, const Logs& logs)
      : history_(history), logs_(logs), appended_(history.size()), edges_(history.size()) {}

  std::string check() {
    std::string violation = add_writes();
    for (size_t i = 0; i < history_.size() && violation.empty(); ++i) violation = add_reads(i);
    if (!violation.empty()) return violation;
    add_real_time();
    return find_cycle();
  }

 private:
  struct Edge {
    size_t from = 0;
    std::string why;
  };

  std::string describe(size_t i) const {
    const Transaction& of = history_[i];
    return fmt::format("transaction {} (from {} to {})", i, of.invoked,
                       of.outcome == Outcome::uncertain ? "?" : std::to_string(of.returned));
  }
  void add_edge(size_t from, size_t to, std::string why) {
    if (from != to) edges_[to].push_back({from, std::move(why)});
  }
  bool has_run(size_t i) const {
    return history_[i].outcome == Outcome::acknowledged || !appended_[i].empty();
  }

  std::string add_writes() {
    for (const auto& [key, writers] : logs_) {
      for (size_t at = 0; at < writers.size(); ++at) {
        if (writers[at] >= history_.size()) return key + " has an element that nobody wrote";
        appended_[writers[at]].push_back(key);
        if (at != 0) add_edge(writers[at - 1], writers[at], "appends earlier to " + key + " than");
      }
    }
    for (size_t i = 0; i < history_.size(); ++i) {
      if (!has_run(i)) continue;
      if (history_[i].outcome == Outcome::refused) return describe(i) + " was refused, but has run";
      if (!std::ranges::is_permutation(appended_[i], history_[i].appends)) {
        return fmt::format("{} has appended to [{}] instead of [{}]", describe(i),
                           fmt::join(appended_[i], " "), fmt::join(history_[i].appends, " "));
      }
    }
    return {};
  }

  std::string add_reads(size_t i) {
    static const std::vector<size_t> kEmpty;
    if (!has_run(i)) return {};
    for (const auto& [key, length] : history_[i].reads) {
      const auto log = logs_.find(key);
      const std::vector<size_t>& writers = log == logs_.end() ? kEmpty : log->second;
      if (length > writers.size()) return describe(i) + " has read a lost element of " + key;
      if (length != 0) add_edge(writers[length - 1], i, "has its append to " + key + " read by");
      if (length < writers.size())
        add_edge(i, writers[length], "misses in " + key + " the append of");
    }
    return {};
  }

  void add_real_time() {
    std::vector<std::pair<uint64_t, size_t>> returns;
    for (size_t i = 0; i < history_.size(); ++i) {
      if (history_[i].outcome == Outcome::acknowledged)
        returns.emplace_back(history_[i].returned, i);
    }
    std::ranges::sort(returns);
    const size_t first = history_.size();
    edges_.resize(first + returns.size());
    for (size_t at = 0; at < returns.size(); ++at) {
      add_edge(returns[at].second, first + at, "returns before the invocation of");
      if (at != 0) add_edge(first + at - 1, first + at, {});
    }
    for (size_t i = 0; i < history_.size(); ++i) {
      const auto later =
          std::ranges::lower_bound(returns, std::pair(history_[i].invoked, size_t{0}));
      const auto earlier = static_cast<size_t>(later - returns.begin());
      if (earlier != 0) add_edge(first + earlier - 1, i, {});
    }
  }

  // This is a depth-first search against the direction of the edges.
  std::string find_cycle() const {
    enum class Mark : uint8_t { unvisited, on_path, done };
    std::vector<Mark> marks(edges_.size());
    std::vector<std::pair<size_t, size_t>> path;  // nodes, with the number of edges tried
    for (size_t root = 0; root < edges_.size(); ++root) {
      if (marks[root] == Mark::unvisited) path.emplace_back(root, 0);
      while (!path.empty()) {
        auto& [node, tried] = path.back();
        marks[node] = tried == edges_[node].size() ? Mark::done : Mark::on_path;
        if (marks[node] == Mark::done) {
          path.pop_back();
          continue;
        }
        const size_t next = edges_[node][tried++].from;
        if (marks[next] == Mark::on_path) return describe_cycle(path, next);
        if (marks[next] == Mark::unvisited) path.emplace_back(next, 0);
      }
    }
    return {};
  }

  std::string describe_cycle(const std::vector<std::pair<size_t, size_t>>& path,
                             size_t start) const {
    std::string text = "these transactions form a cycle:";
    for (const auto& [node, tried] : std::views::reverse(path)) {
      const Edge& edge = edges_[node][tried - 1];
      if (edge.from < history_.size()) text += "\n  " + describe(edge.from) + " " + edge.why;
      if (node == start) break;
    }
    return text + " the first";
  }

  const std::span<const Transaction> history_;
  const Logs& logs_;
  std::vector<std::vector<std::string>> appended_;  // by transaction
  std::vector<std::vector<Edge>> edges_;            // by the node that they lead to
};

}  // namespace

std::string check_strict_serializability(std::span<const Transaction> history, const Logs& logs) {
  return DependencyGraph(history, logs).check();
}

}  // namespace quorate::history
