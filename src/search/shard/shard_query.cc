#include "search/shard/shard_query.h"

#include <algorithm>
#include <utility>

#include "search/query/hits.h"
#include "search/query/matcher.h"

namespace quorate::redis::search {
namespace {

constexpr size_t kKeysPerRead = 64;

// What the runs of one selection have found.
struct Findings {
  std::string part = {};
  uint64_t matches = 0;
  double best_score = 0;
  WordSet changed_keys = {};  // They are neither in the part nor counted.
  bool has_met_change = false;
};

class SelectionRun {
 public:
  // The run covers only `keys`, if they are given, and adds to `found`.
  SelectionRun(const Selection& selection, const std::optional<WordSet>& keys,
               const ShardScope& scope, Findings& found)
      : selection_(selection),
        keys_(keys),
        scope_(scope),
        index_(scope.live.index()),
        matcher_(index_, selection.query, scope.pace),
        found_(found) {}

  void run() {
    const DocumentFilter is_visible = [this](DocumentId id) {
      const Document& document = index_.document(id);
      return scope_.sees(document.slot, document.key) && (!keys_ || keys_->contains(document.key));
    };
    if (keys_) matcher_.restrict_to(documents_of(*keys_));
    matcher_.visit(is_visible, [this](DocumentId id, double score) { add_match(id, score); });
    rank_unsorted();
    for (size_t i = 0; i < kept_.size(); i += kKeysPerRead) {
      write_hits(std::span(kept_).subspan(i, std::min(kKeysPerRead, kept_.size() - i)));
    }
    found_.best_score = std::max(found_.best_score, matcher_.best_score());
  }

  std::vector<ClauseProfile> profile() const { return matcher_.profile(); }

 private:
  struct Match {
    DocumentId id = 0;
    double score = 0;
    Value sort_key = {};
  };

  std::vector<DocumentId> documents_of(const WordSet& keys) const {
    std::vector<DocumentId> documents;
    for (const std::string& key : keys) {
      if (const auto id = index_.find(key)) documents.push_back(*id);
      scope_.pace.step(2);
    }
    return documents;
  }

  double knn_distance(DocumentId id) {
    return selection_.query.is_knn ? *matcher_.distance(selection_.query.vectors.size() - 1, id)
                                   : 0;
  }
  Value distance_value(size_t vector, DocumentId id) {
    const auto distance = matcher_.distance(vector, id);
    return distance ? Value{*distance} : Value{};
  }

  void add_match(DocumentId id, double score) {
    ++found_.matches;
    if (selection_.wanted == 0) return;
    Match match{id, score};
    const std::optional<Order>& order = selection_.order;
    if (!order) {
      match.sort_key = {selection_.query.is_knn ? knn_distance(id) : -score};
    } else if (!order->field) {
      match.sort_key = distance_value(order->vector, id);
    } else if (index_.definition().fields[*order->field].has_indexed_value()) {
      match.sort_key = indexed_value(*order->field, id);
    } else {
      unsorted_.push_back(std::move(match));
      if (unsorted_.size() == kKeysPerRead) rank_unsorted();
      return;
    }
    keep(std::move(match));
  }

  Value indexed_value(FieldId field, DocumentId id) const {
    const Document& document = index_.document(id);
    const auto first_in = [field](const auto& values) {
      const auto found = std::ranges::find(values, field, [](auto& each) { return each.first; });
      return found == values.end() ? Value{} : Value{found->second};
    };
    Value number = first_in(document.numbers);
    return number.is_null() ? first_in(document.sort_texts) : number;
  }

  void rank_unsorted() {
    found_.matches -= unsorted_.size();
    read_keys(unsorted_, [&](size_t i, KeyReader& reader) {
      const Field& field = index_.definition().fields[*selection_.order->field];
      Value& sort_key = unsorted_[i].sort_key;
      sort_key = reader.load(field.source, false);
      if (const auto number = sort_key.to_number(); number && field.type == FieldType::numeric) {
        sort_key = {*number};
      }
      keep(std::move(unsorted_[i]));
      ++found_.matches;
    });
    unsorted_.clear();
  }

  // `kept_` is a heap with the last result on top.
  void keep(Match match) {
    // The nearest of all shards are chosen before they are sorted by something else.
    const std::optional<Order>& order = selection_.order;
    const bool by_distance = !order || (!order->field && !order->descending &&
                                        order->vector + 1 == selection_.query.vectors.size());
    if (!selection_.wanted || (selection_.query.is_knn && !by_distance)) {
      return kept_.push_back(std::move(match));
    }
    const auto precedes = [this](const Match& one, const Match& other) {
      return is_before(selection_, one.sort_key, index_.document(one.id).key, other.sort_key,
                       index_.document(other.id).key);
    };
    if (kept_.size() == *selection_.wanted) {
      if (!precedes(match, kept_.front())) return;
      std::ranges::pop_heap(kept_, precedes);
      kept_.pop_back();
    }
    kept_.push_back(std::move(match));
    std::ranges::push_heap(kept_, precedes);
  }

  // Calls read(i, reader) for the matches whose keys are still as they were indexed.
  void read_keys(std::span<const Match> matches,
                 const std::function<void(size_t, KeyReader&)>& read) {
    std::vector<object::Key> keys;
    for (const Match& match : matches)
      keys.push_back(scope_.live.key_of(index_.document(match.id)));
    scope_.worker.visit_keys(keys, scope_.pace, [&](size_t i) {
      KeyReader reader(scope_.worker.env().scheduler().keys(), keys[i], index_.definition());
      const bool has_changed = scope_.live.is_dirty(keys[i]);
      if (!has_changed && reader.exists()) return read(i, reader);
      found_.has_met_change = true;
      if (has_changed) found_.changed_keys.emplace(keys[i].name);
    });
  }

  // Returns the hit with the values that the index knows, and null for the others.
  Hit hit_of(Match& match) {
    Hit hit{index_.document(match.id).key, match.score, knn_distance(match.id),
            std::move(match.sort_key)};
    for (const Column& column : selection_.columns) {
      Value& value = hit.row.emplace_back(column.name, Value{}).second;
      if (column.of == Column::Of::indexed) value = indexed_value(column.field, match.id);
      if (column.of == Column::Of::key) value = {hit.key};
      if (column.of == Column::Of::score) value = {hit.score};
      if (column.of == Column::Of::distance) value = distance_value(column.vector, match.id);
    }
    return hit;
  }

  void load_values(Row& row, KeyReader& reader) const {
    reader.touch();
    size_t bytes = 0;
    for (size_t i = 0; i < selection_.columns.size(); ++i) {
      const Column& column = selection_.columns[i];
      if (!column.is_read_from_key()) continue;
      Value& value = row[i].second;
      value = reader.load(column.source, selection_.json_arrays && column.of == Column::Of::value);
      if (const auto number = column.of == Column::Of::number ? value.to_number() : std::nullopt) {
        value = {*number};
      }
      bytes += value.memory_bytes();
      if (bytes > kPartResultBytesMax) throw Refusal(kResultTooLarge);
    }
    if (selection_.all_values) reader.load_all(row, selection_.json_arrays);
  }

  void write_hit(Hit hit) {
    std::erase_if(hit.row, [](const auto& named) { return named.second.is_null(); });
    append_hit(found_.part, hit);
    if (found_.part.size() > kPartResultBytesMax) throw Refusal(kResultTooLarge);
  }

  void write_hits(std::span<Match> matches) {
    std::vector<Hit> hits;
    for (Match& match : matches) hits.push_back(hit_of(match));
    const size_t before = found_.part.size();
    if (selection_.all_values ||
        std::ranges::any_of(selection_.columns, &Column::is_read_from_key)) {
      found_.matches -= matches.size();
      read_keys(matches, [&](size_t i, KeyReader& reader) {
        load_values(hits[i].row, reader);
        write_hit(std::move(hits[i]));
        ++found_.matches;
      });
    } else {
      for (Hit& hit : hits) write_hit(std::move(hit));
    }
    scope_.pace.step_bytes(4 * (found_.part.size() - before));
  }

  const Selection& selection_;
  const std::optional<WordSet>& keys_;
  const ShardScope& scope_;
  Index& index_;
  Matcher matcher_;
  Findings& found_;
  std::vector<Match> kept_;
  std::vector<Match> unsorted_;  // Their sort keys have yet to be read from their keys.
};

// Makes the index equal to the keys of one moment, so that it has no part of a transaction.
void catch_up(const ShardScope& scope) {
  scope.worker.repeat_in_longer_slices(scope.pace, [&] {
    if (scope.live.has_dirty_keys()) scope.live.refresh();
    return !scope.live.has_dirty_keys();
  });
}

void add_changed_keys(const Selection& selection, const ShardScope& scope, Findings& found) {
  scope.worker.repeat_in_longer_slices(scope.pace, [&] {
    if (found.changed_keys.empty() || scope.live.is_dropped()) return true;
    const std::optional<WordSet> keys = std::exchange(found.changed_keys, {});
    scope.live.refresh(*keys);
    SelectionRun(selection, keys, scope, found).run();
    return found.changed_keys.empty();
  });
}

}  // namespace

std::string run_selection(const Selection& selection, const ShardScope& scope) {
  constexpr unsigned kAttemptsMax = 3;
  Findings found;
  for (unsigned attempt = 1;; ++attempt) {
    catch_up(scope);
    SelectionRun run(selection, selection.keys, scope, found);
    run.run();
    if (scope.profile != nullptr) *scope.profile = run.profile();
    if (!found.has_met_change || !selection.wanted || attempt == kAttemptsMax) break;
    found = {};
  }
  add_changed_keys(selection, scope, found);
  end_part(found.part, selection, found.matches, found.best_score);
  return std::move(found.part);
}

}  // namespace quorate::redis::search
