#include "server/search/engine/aggregate/stages.h"

#include <algorithm>
#include <set>
#include <utility>

#include "server/base/id_table.h"
#include "server/base/reused_buffer.h"
#include "server/search/engine/hashing.h"

namespace tessera::search::aggregate {
namespace {

Value Evaluate(const Expression& expression, const Row& row, Progress& progress) {
  const ByteBudget::Scope scope(*progress.budget);
  return expression.Evaluate(row, *progress.budget, progress.error);
}

class Applier final : public Stage {
 public:
  Applier(Expression expression, size_t column) : expression_(std::move(expression)), column_(column) {}

  void Push(Row row) override {
    Value value = Evaluate(expression_, row, *progress);
    const size_t bytes = value.MemoryBytes();
    progress->Hold(bytes);
    if (row.size() <= column_) row.resize(column_ + 1);
    row[column_] = std::move(value);
    if (progress->error.empty()) next->Push(std::move(row));
    progress->Release(bytes);
  }
  std::string Description() const override { return "Projector - " + expression_.Description(); }

 private:
  Expression expression_;
  size_t column_;
};

class RowFilter final : public Stage {
 public:
  explicit RowFilter(Expression condition) : condition_(std::move(condition)) {}

  void Push(Row row) override {
    if (Evaluate(condition_, row, *progress).IsTrue() && progress->error.empty()) next->Push(std::move(row));
  }
  std::string Description() const override { return "Filter - " + condition_.Description(); }

 private:
  Expression condition_;
};

class Grouper final : public Stage {
 public:
  Grouper(std::vector<size_t> keys, std::vector<Reducer> reducers)
      : keys_(std::move(keys)), reducers_(std::move(reducers)) {}

  // A row whose key is a list belongs to one group for each element.
  void Push(Row row) override {
    constexpr size_t kGroupsPerRowMax = 65536;
    size_t combinations = 1;
    for (const size_t column : keys_) {
      combinations *= ChoicesIn(row[column]);
      if (combinations <= kGroupsPerRowMax) continue;
      progress->error = "A row belongs to too many groups";
      return;
    }
    // All copies of keys count, also those whose groups exist. That limits the time too.
    size_t key_bytes = 0;
    for (size_t i = 0; i < combinations && progress->error.empty(); ++i) {
      key_.clear();
      size_t rest = i;
      for (const size_t column : keys_) {
        key_.push_back(Choice(row[column], rest % ChoicesIn(row[column])));
        rest /= ChoicesIn(row[column]);
        if (progress->budget->Fits(key_bytes += 2 * key_.back().MemoryBytes())) continue;
        progress->error = progress->budget->error();
        return;
      }
      for (const auto& accumulator : FindGroup().accumulators)
        if (progress->error.empty()) progress->Hold(accumulator->Add(row));
    }
    key_.clear();
    Empty(identity_);
  }

  bool FlushRow() override {
    if (flushed_ == 0) progress->rows_cut = 0;
    if (flushed_ == groups_.size()) return false;
    Group group = std::move(groups_[flushed_++]);
    for (const auto& accumulator : group.accumulators) group.row.push_back(accumulator->Finish());
    next->Push(std::move(group.row));
    return true;
  }
  std::string Description() const override { return "Grouper"; }

 private:
  struct Group {
    std::string identity;
    Row row;
    std::vector<std::unique_ptr<Accumulator>> accumulators;
  };

  static size_t ChoicesIn(const Value& value) {
    return value.is(Value::Kind::kList) ? std::max<size_t>(1, value.items->size()) : 1;
  }
  static Value Choice(const Value& value, size_t index) {
    if (value.is(Value::Kind::kList)) return value.items->empty() ? Value::Null() : (*value.items)[index];
    return value.absent() ? Value::Null() : value;
  }

  Group& FindGroup() {
    identity_.clear();
    for (const Value& value : key_) value.AppendIdentity(identity_);
    const uint32_t hash = TableHash(identity_);
    if (const auto place = places_.Find(hash, [this](uint32_t i) { return groups_[i].identity == identity_; }))
      return groups_[*place];
    if (progress->groups_max != 0 && groups_.size() == progress->groups_max)
      progress->error =
          "Aggregate GROUPBY exceeded MAX_AGGREGATE_GROUPS limit of " + std::to_string(groups_.size()) + " groups";
    places_.Insert(hash, static_cast<uint32_t>(groups_.size()));
    constexpr size_t kBytesPerObject = 128;
    progress->Hold(MemoryBytesOf(key_) + identity_.size() + (reducers_.size() + 2) * kBytesPerObject);
    Group& group = groups_.emplace_back();
    group.identity = identity_;
    group.row = key_;
    for (const Reducer& reducer : reducers_) group.accumulators.push_back(reducer());
    return group;
  }

  std::vector<size_t> keys_;
  std::vector<Reducer> reducers_;
  std::deque<Group> groups_;  // in the order of their first rows
  IdTable places_;
  size_t flushed_ = 0;
  Row key_;               // reused
  std::string identity_;  // reused
};

// A tree spreads the work over the rows, so that no single call sorts everything.
class Sorter final : public Stage {
 public:
  Sorter(std::vector<SortColumn> order, uint64_t count)
      : order_(std::move(order)), count_(count), rows_(Before{&order_}) {}

  void Push(Row row) override {
    if (rows_.size() == count_) {
      ++progress->rows_cut;
      if (rows_.empty() || !rows_.key_comp()(row, *rows_.rbegin())) return;
      progress->Release(MemoryBytesOf(*rows_.rbegin()));
      rows_.erase(std::prev(rows_.end()));
    }
    progress->Hold(MemoryBytesOf(row));
    rows_.insert(std::move(row));
  }

  bool FlushRow() override {
    if (rows_.empty()) return false;
    Row row = std::move(rows_.extract(rows_.begin()).value());
    progress->Release(MemoryBytesOf(row));
    next->Push(std::move(row));
    return true;
  }
  std::string Description() const override { return "Sorter"; }

 private:
  struct Before {
    bool operator()(const Row& a, const Row& b) const { return SortsBefore(a, b, *order); }
    const std::vector<SortColumn>* order;
  };

  std::vector<SortColumn> order_;
  uint64_t count_;
  std::multiset<Row, Before> rows_;
};

class Limiter final : public Stage {
 public:
  Limiter(uint64_t offset, uint64_t count) : offset_(offset), count_(count) {}

  void Push(Row row) override {
    const uint64_t position = seen_++;
    if (position >= offset_ && position - offset_ < count_)
      next->Push(std::move(row));
    else
      ++progress->rows_cut;
  }
  std::string Description() const override { return "Pager/Limiter"; }

 private:
  uint64_t offset_, count_, seen_ = 0;
};

class Gauge final : public Stage {
 public:
  explicit Gauge(Meter& meter) : meter_(meter) {}

  void Push(Row row) override {
    const Stopwatch watch(&meter_);
    ++meter_.count;
    next->Push(std::move(row));
  }

 private:
  Meter& meter_;
};

class Collector final : public Stage {
 public:
  void Push(Row row) override {
    const size_t bytes = progress->OutputBytesOf(row);
    progress->Hold(bytes);
    progress->output_bytes += bytes;
    progress->output.push_back(std::move(row));
  }
};

}  // namespace

void Progress::Hold(size_t bytes) {
  if (!budget->Take(bytes) && error.empty()) error = budget->error();
}

size_t Progress::OutputBytesOf(const Row& row) const { return MemoryBytesOf(row) + name_bytes; }

size_t MemoryBytesOf(const Row& row) {
  constexpr size_t kNodeBytes = 32;  // of the container that holds the row
  size_t bytes = sizeof(Row) + kNodeBytes + (row.capacity() - row.size()) * sizeof(Value);
  for (const Value& value : row) bytes += value.MemoryBytes();
  return bytes;
}

std::unique_ptr<Stage> ApplyStage(Expression expression, size_t column) {
  return std::make_unique<Applier>(std::move(expression), column);
}

std::unique_ptr<Stage> FilterStage(Expression condition) { return std::make_unique<RowFilter>(std::move(condition)); }

std::unique_ptr<Stage> GroupStage(std::vector<size_t> keys, std::vector<Reducer> reducers) {
  return std::make_unique<Grouper>(std::move(keys), std::move(reducers));
}

std::unique_ptr<Stage> SortStage(std::vector<SortColumn> order, uint64_t count) {
  return std::make_unique<Sorter>(std::move(order), count);
}

std::unique_ptr<Stage> LimitStage(uint64_t offset, uint64_t count) { return std::make_unique<Limiter>(offset, count); }

std::unique_ptr<Stage> MeterStage(Meter& meter) { return std::make_unique<Gauge>(meter); }

std::unique_ptr<Stage> OutputStage() { return std::make_unique<Collector>(); }

}  // namespace tessera::search::aggregate
