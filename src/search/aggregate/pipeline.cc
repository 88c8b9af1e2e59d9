#include "search/aggregate/pipeline.h"

#include <algorithm>
#include <map>
#include <utility>

#include "search/aggregate/expression.h"
#include "search/aggregate/reducer.h"

namespace quorate::redis::search {

class Pipeline::Step {
 public:
  virtual ~Step() = default;
  // Returns whether the row goes on to the next step. It adds the bytes that it keeps to `held`.
  virtual bool accept(Row& row, int64_t& held, Pace& pace) = 0;
  // Emits the rows that it has kept, and subtracts their bytes.
  virtual void flush(const std::function<void(Row)>& /*emit*/, int64_t& /*held*/, Pace& /*pace*/) {}
  virtual Head head() const { return {}; }
  virtual uint64_t rows_max() const { return UINT64_MAX; }
  // Whether it is a SORTBY or a LIMIT.
  virtual bool arranges() const { return false; }
};

namespace {

int64_t row_bytes(const Row& row) { return static_cast<int64_t>(memory_bytes(row)); }

void check_held(int64_t held) {
  if (held > kPipelineBytesMax) throw Refusal("ERR the aggregation needs more than 512 MiB");
}

// APPLY, or FILTER if it has no name.
class ExpressionStep final : public Pipeline::Step {
 public:
  ExpressionStep(Expression expression, std::optional<std::string> name)
      : expression_(std::move(expression)), name_(std::move(name)) {}

  bool accept(Row& row, int64_t& held, Pace& pace) override {
    Value value = expression_.evaluate(row, pace);
    if (!name_) return is_true(value);
    const bool is_large = value.memory_bytes() > kComputedBytesMax;
    set_value(row, *name_, std::move(value));
    if (is_large) check_held(held + row_bytes(row));
    return true;
  }

 private:
  const Expression expression_;
  const std::optional<std::string> name_;
};

class LimitStep final : public Pipeline::Step {
 public:
  LimitStep(uint64_t offset, uint64_t count) : offset_(offset), count_(count) {}

  bool accept(Row& /*row*/, int64_t& /*held*/, Pace& /*pace*/) override {
    const uint64_t rank = seen_++;
    return rank >= offset_ && rank - offset_ < count_;
  }
  Pipeline::Head head() const override { return {offset_ + count_}; }
  uint64_t rows_max() const override { return count_; }
  bool arranges() const override { return true; }

 private:
  const uint64_t offset_, count_;
  uint64_t seen_ = 0;
};

}  // namespace

class Pipeline::SortStep final : public Pipeline::Step {
 public:
  struct Key {
    std::string property;
    bool descending = false;
  };

  explicit SortStep(std::vector<Key> keys) : keys_(std::move(keys)) {}

  // Only this many of the first rows are needed.
  void keep_only(uint64_t rows) { kept_max_ = rows; }
  Head head() const override {
    return keys_.size() == 1 ? Head{kept_max_, keys_[0].property, keys_[0].descending} : Head{};
  }
  uint64_t rows_max() const override { return kept_max_; }
  bool arranges() const override { return true; }

  bool accept(Row& row, int64_t& held, Pace& pace) override {
    constexpr size_t kBatchMin = 1024;
    held += row_bytes(row);
    rows_.emplace_back(arrivals_++, std::move(row));
    if (rows_.size() >= kBatchMin && rows_.size() / 2 > kept_max_) sort_and_trim(held, pace);
    return false;
  }

  void flush(const std::function<void(Row)>& emit, int64_t& held, Pace& pace) override {
    sort_and_trim(held, pace);
    for (auto& [arrival, row] : rows_) {
      held -= row_bytes(row);
      emit(std::move(row));
    }
  }

 private:
  void sort_and_trim(int64_t& held, Pace& pace) {
    std::ranges::sort(rows_, [&](const auto& one, const auto& other) {
      for (const Key& key : keys_) {
        pace.step(2);
        const auto order = compare(value_of(one.second, key.property),
                                   value_of(other.second, key.property), key.descending);
        if (std::is_neq(order)) return std::is_lt(order);
      }
      return one.first < other.first;
    });
    for (; rows_.size() > kept_max_; rows_.pop_back()) held -= row_bytes(rows_.back().second);
  }

  const std::vector<Key> keys_;
  uint64_t kept_max_ = UINT64_MAX, arrivals_ = 0;
  std::vector<std::pair<uint64_t, Row>> rows_;
};

namespace {

class GroupStep final : public Pipeline::Step {
 public:
  GroupStep(std::vector<std::string> properties, std::vector<Reducer> reducers)
      : properties_(std::move(properties)), reducers_(std::move(reducers)) {}

  bool accept(Row& row, int64_t& held, Pace& pace) override {
    Value::List key;
    add_to_groups(row, key, held, pace);
    return false;
  }

  void flush(const std::function<void(Row)>& emit, int64_t& held, Pace& pace) override {
    while (!groups_.empty()) {
      auto group = groups_.extract(groups_.begin());
      held -= group.mapped().bytes;
      Row row;
      for (size_t i = 0; i < properties_.size(); ++i) {
        row.emplace_back(properties_[i], (*group.key().list())[i]);
      }
      for (size_t i = 0; i < reducers_.size(); ++i) {
        set_value(row, reducers_[i].name(), reducers_[i].result(group.mapped().states[i], pace));
      }
      emit(std::move(row));
    }
  }

 private:
  struct Group {
    std::vector<Reducer::State> states;
    int64_t bytes = 0;
  };

  // A row with a list belongs to the groups of all its elements.
  void add_to_groups(const Row& row, Value::List& key, int64_t& held, Pace& pace) {
    if (key.size() == properties_.size()) return add_to_group(row, {key}, held, pace);
    const Value& value = value_of(row, properties_[key.size()]);
    for (const Value& each : value.list() != nullptr ? *value.list() : std::span(&value, 1)) {
      pace.step_bytes(check_operand(each));
      key.push_back(each);
      add_to_groups(row, key, held, pace);
      key.pop_back();
    }
  }

  void add_to_group(const Row& row, Value key, int64_t& held, Pace& pace);

  const std::vector<std::string> properties_;
  const std::vector<Reducer> reducers_;
  std::map<Value, Group, ValueLess> groups_;
};

void GroupStep::add_to_group(const Row& row, Value key, int64_t& held, Pace& pace) {
  constexpr size_t kNodeBytes = 64;
  const auto [at, is_new] = groups_.try_emplace(std::move(key));
  Group& group = at->second;
  int64_t grown = 0;
  if (is_new) {
    group.states.resize(reducers_.size());
    grown = static_cast<int64_t>(kNodeBytes + at->first.memory_bytes() +
                                 reducers_.size() * sizeof(Reducer::State));
  }
  for (size_t i = 0; i < reducers_.size(); ++i) {
    grown += reducers_[i].add(group.states[i], row, pace);
    check_held(held + grown);
  }
  group.bytes += grown;
  check_held(held += grown);
  pace.step(8 + reducers_.size());
}

}  // namespace

Pipeline::Pipeline() = default;
Pipeline::~Pipeline() = default;

std::string Pipeline::use(std::string_view property) {
  if (property.starts_with('@')) property.remove_prefix(1);
  if (computed_.contains(property)) return std::string(property);
  if (has_groups_) throw Refusal("Property `" + excerpt(property) + "` not loaded nor in pipeline");
  computed_.emplace(property);
  return inputs_.emplace_back(property);
}

void Pipeline::parse_group(ArgumentReader& in) {
  std::vector<std::string> properties;
  for (const std::string_view property : in.list("GROUPBY", kStepsMax)) {
    properties.push_back(use(property));
  }
  std::vector<Reducer> reducers;
  while (reducers.size() < kStepsMax && in.skip("REDUCE")) {
    reducers.emplace_back(in, [this](std::string_view property) { return use(property); });
  }
  computed_ = {properties.begin(), properties.end()};
  for (const Reducer& reducer : reducers) computed_.insert(reducer.name());
  has_groups_ = true;
  steps_.push_back(std::make_unique<GroupStep>(std::move(properties), std::move(reducers)));
}

void Pipeline::parse_sort(ArgumentReader& in) {
  std::vector<SortStep::Key> keys;
  for (ArgumentReader list(in.list("SORTBY", kStepsMax)); !list.at_end();) {
    keys.push_back({use(list.text("SORTBY"))});
    keys.back().descending = !list.skip("ASC") && list.skip("DESC");
  }
  const uint64_t most = in.skip("MAX") ? in.count("MAX") : 0;
  in.skip("WITHCOUNT");
  auto limit = arrangement_.sort == nullptr ? take_limit() : nullptr;
  auto step = std::make_unique<SortStep>(std::move(keys));
  if (most != 0) step->keep_only(most);
  arrangement_ = {.sort = step.get()};
  steps_.push_back(std::move(step));
  if (limit != nullptr) add_limit(std::move(limit));
}

// Removes the LIMIT of the arrangement from the steps. Returns null if there is none.
std::unique_ptr<Pipeline::Step> Pipeline::take_limit() {
  const auto at = std::ranges::find_if(
      steps_, [this](const auto& step) { return step.get() == arrangement_.limit; });
  if (at == steps_.end()) return nullptr;
  std::unique_ptr<Step> limit = std::move(*at);
  steps_.erase(at);
  return limit;
}

void Pipeline::add_limit(std::unique_ptr<Step> limit) {
  take_limit();
  if (arrangement_.sort != nullptr)
    arrangement_.sort->keep_only(arrangement_.is_filtered ? UINT64_MAX : limit->head().rows);
  arrangement_.limit = limit.get();
  steps_.push_back(std::move(limit));
}

bool Pipeline::parse_step(ArgumentReader& in) {
  const auto use_property = [this](std::string_view property) { use(property); };
  if (in.skip("GROUPBY")) {
    parse_group(in);
    arrangement_ = {};
  } else if (in.skip("FILTER")) {
    steps_.push_back(std::make_unique<ExpressionStep>(
        Expression::parse(in.text("FILTER"), use_property), std::nullopt));
    arrangement_.is_filtered = true;
  } else if (in.skip("APPLY")) {
    const std::string_view text = in.text("APPLY");
    Expression expression = Expression::parse(text, use_property);
    const std::string& name = *computed_.emplace(in.skip("AS") ? in.text("AS") : text).first;
    steps_.push_back(std::make_unique<ExpressionStep>(std::move(expression), name));
  } else if (in.skip("SORTBY")) {
    parse_sort(in);
  } else if (in.skip("LIMIT")) {
    const uint64_t offset = in.count("LIMIT");
    add_limit(std::make_unique<LimitStep>(offset, in.count("LIMIT")));
  } else {
    return false;
  }
  if (steps_.size() > kStepsMax) throw Refusal("ERR the aggregation has more than 128 steps");
  return true;
}

void Pipeline::end_parsing() {
  constexpr uint64_t kSortedRowsByDefault = 10;  // as in RediSearch
  SortStep* const sort = arrangement_.sort;
  if (sort != nullptr && arrangement_.limit == nullptr && sort->rows_max() == UINT64_MAX)
    sort->keep_only(kSortedRowsByDefault);
  for (size_t step = steps_.size(); step > 0 && steps_[step - 1]->arranges();)
    counted_step_ = --step;
}

Pipeline::Head Pipeline::head() const { return steps_.empty() ? Head{} : steps_[0]->head(); }

uint64_t Pipeline::rows_max() const {
  uint64_t rows = UINT64_MAX;
  for (const auto& step : steps_) rows = std::min(rows, step->rows_max());
  return rows;
}

void Pipeline::push(size_t from_step, Row row, Pace& pace) {
  for (size_t step = from_step;; ++step) {
    if (step == std::min(counted_step_, steps_.size())) ++total_;
    if (step == steps_.size()) break;
    pace.step();
    if (!steps_[step]->accept(row, held_bytes_, pace)) return check_held(held_bytes_);
  }
  check_held(held_bytes_ += row_bytes(row));
  output_.push_back(std::move(row));
}

std::deque<Row> Pipeline::finish(Pace& pace) {
  for (size_t step = 0; step < steps_.size(); ++step) {
    steps_[step]->flush([&](Row row) { push(step + 1, std::move(row), pace); }, held_bytes_, pace);
  }
  return std::move(output_);
}

}  // namespace quorate::redis::search
