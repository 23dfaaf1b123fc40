#include "server/search/engine/aggregate/reducers.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include "protocol/args.h"
#include "protocol/number.h"
#include "server/base/id_table.h"
#include "server/search/engine/hashing.h"

namespace tessera::search::aggregate {
namespace {

constexpr uint64_t kSampleSizeMax = 1000;

// The values of a list count one by one.
std::span<const Value> ElementsOf(const Value& value) {
  return value.is(Value::Kind::kList) ? std::span<const Value>(*value.items) : std::span(&value, 1);
}

class RowCounter final : public Accumulator {
 public:
  size_t Add(const Row& /*row*/) override {
    ++count_;
    return 0;
  }
  Value Finish() override { return Value::Number(count_); }

 private:
  double count_ = 0;
};

// Values that are not numbers are skipped.
class Statistics final : public Accumulator {
 public:
  enum class Result : uint8_t { kSum, kMin, kMax, kAverage, kDeviation };
  Statistics(size_t column, Result result) : column_(column), result_(result) {}

  size_t Add(const Row& row) override {
    for (const Value& value : ElementsOf(row[column_])) {
      const std::optional<double> x = value.ToNumber();
      if (!x) continue;
      ++count_;
      sum_ += *x;
      min_ = std::min(min_, *x);
      max_ = std::max(max_, *x);
      // Welford's method, which stays exact for large values that lie close together.
      const double delta = *x - mean_;
      mean_ += delta / count_;
      squares_ += delta * (*x - mean_);
    }
    return 0;
  }

  Value Finish() override {
    switch (result_) {
      case Result::kSum:
        return Value::Number(count_ > 0 ? sum_ : NAN);
      case Result::kMin:
        return Value::Number(min_);
      case Result::kMax:
        return Value::Number(max_);
      case Result::kAverage:
        return Value::Number(count_ > 0 ? sum_ / count_ : NAN);
      default:
        return Value::Number(count_ > 1 ? std::sqrt(squares_ / (count_ - 1)) : 0);
    }
  }

 private:
  size_t column_;
  Result result_;
  double count_ = 0, sum_ = 0, min_ = INFINITY, max_ = -INFINITY, mean_ = 0, squares_ = 0;
};

// Unlike std::unordered_set, it takes little time to grow or to free a million texts.
class TextSet {
 public:
  size_t size() const { return ends_.size(); }
  bool Insert(std::string_view text) {
    const uint32_t hash = TableHash(text);
    const auto equals = [&](uint32_t i) {
      return std::string_view(bytes_.data(), ends_[i]).substr(i == 0 ? 0 : ends_[i - 1]) == text;
    };
    if (table_.Find(hash, equals)) return false;
    table_.Insert(hash, static_cast<uint32_t>(size()));
    ends_.push_back(bytes_.append(text).size());
    return true;
  }

 private:
  std::string bytes_;
  std::vector<size_t> ends_;
  IdTable table_;
};

class DistinctValues final : public Accumulator {
 public:
  enum class Result : uint8_t { kCount, kList };
  DistinctValues(size_t column, Result result) : column_(column), result_(result) {}

  size_t Add(const Row& row) override {
    size_t bytes = 0;
    for (const Value& value : ElementsOf(row[column_])) {
      if (value.absent()) continue;
      std::string identity;
      value.AppendIdentity(identity);
      if (!seen_.Insert(identity)) continue;
      if (result_ == Result::kList) values_.push_back(value);
      bytes += (result_ == Result::kList ? 3 : 2) * value.MemoryBytes();
    }
    return bytes;
  }

  Value Finish() override {
    return result_ == Result::kList ? Value::List(std::move(values_))
                                    : Value::Number(static_cast<double>(seen_.size()));
  }

 private:
  size_t column_;
  Result result_;
  TextSet seen_;
  std::vector<Value> values_;
};

class Quantile final : public Accumulator {
 public:
  Quantile(size_t column, double fraction) : column_(column), fraction_(fraction) {}

  size_t Add(const Row& row) override {
    const size_t before = numbers_.size();
    for (const Value& value : ElementsOf(row[column_]))
      if (const auto x = value.ToNumber(); x && !std::isnan(*x)) numbers_.push_back(*x);
    return (numbers_.size() - before) * 2 * sizeof(double);
  }

  Value Finish() override {
    if (numbers_.empty()) return Value::Number(NAN);
    const double rank = std::max(1.0, std::ceil(fraction_ * static_cast<double>(numbers_.size())));
    const auto place = numbers_.begin() + static_cast<ptrdiff_t>(rank) - 1;
    std::nth_element(numbers_.begin(), place, numbers_.end());
    return Value::Number(*place);
  }

 private:
  size_t column_;
  double fraction_;
  std::vector<double> numbers_;
};

class FirstValue final : public Accumulator {
 public:
  FirstValue(size_t column, std::optional<size_t> by, bool descending)
      : column_(column), by_(by), descending_(descending) {}

  size_t Add(const Row& row) override {
    const bool first = value_.is(Value::Kind::kMissing);
    if (!first && !(by_ && Precedes(row[*by_]))) return 0;
    value_ = row[column_].absent() ? Value::Null() : row[column_];
    if (by_) best_ = row[*by_];
    const size_t before = bytes_;
    bytes_ = std::max(bytes_, value_.MemoryBytes() + best_.MemoryBytes());
    return bytes_ - before;
  }
  Value Finish() override { return std::move(value_); }

 private:
  bool Precedes(const Value& candidate) const {
    if (candidate.absent() || best_.absent()) return !candidate.absent();
    return CompareForSorting(candidate, best_) == (descending_ ? 1 : -1);
  }

  size_t column_;
  std::optional<size_t> by_;
  bool descending_;
  Value value_, best_;
  size_t bytes_ = 0;
};

// Reservoir sampling.
class RandomSample final : public Accumulator {
 public:
  RandomSample(size_t column, size_t size, uint64_t seed) : column_(column), size_(size), state_(seed) {}

  size_t Add(const Row& row) override {
    const Value& value = row[column_];
    if (value.absent()) return 0;
    state_ = state_ * 6364136223846793005 + 1442695040888963407;
    const uint64_t place = (state_ >> 24) % ++seen_;
    if (sample_.size() < size_) return sample_.emplace_back(value).MemoryBytes();
    if (place >= size_) return 0;
    const size_t before = sample_[place].MemoryBytes();
    return std::max((sample_[place] = value).MemoryBytes(), before) - before;
  }
  Value Finish() override { return Value::List(std::move(sample_)); }

 private:
  size_t column_, size_;
  uint64_t state_, seen_ = 0;
  std::vector<Value> sample_;
};

// FIRST_VALUE property [BY property [ASC | DESC]]
Reducer ParseFirstValue(std::span<const std::string> arguments, const std::function<size_t(std::string_view)>& column) {
  const auto is = [&](size_t i, std::string_view word) { return protocol::EqualsIgnoreCase(arguments[i], word); };
  const size_t count = arguments.size();
  if (count != 1 && ((count != 3 && count != 4) || !is(1, "BY"))) return nullptr;
  if (count == 4 && !is(3, "ASC") && !is(3, "DESC")) return nullptr;
  const size_t from = column(arguments[0]);
  const std::optional<size_t> by = count > 1 ? std::optional(column(arguments[2])) : std::nullopt;
  return [from, by, descending = count == 4 && is(3, "DESC")] {
    return std::make_unique<FirstValue>(from, by, descending);
  };
}

}  // namespace

Reducer ParseReducer(std::string_view name, std::span<const std::string> arguments,
                     const std::function<size_t(std::string_view)>& column, uint64_t seed, std::string& error) {
  const auto is = [name](std::string_view word) { return protocol::EqualsIgnoreCase(name, word); };
  const auto statistic = [&](Statistics::Result result) -> Reducer {
    if (arguments.size() != 1) return nullptr;
    return [from = column(arguments[0]), result] { return std::make_unique<Statistics>(from, result); };
  };
  const auto distinct = [&](DistinctValues::Result result) -> Reducer {
    if (arguments.size() != 1) return nullptr;
    return [from = column(arguments[0]), result] { return std::make_unique<DistinctValues>(from, result); };
  };
  Reducer reducer;
  if (is("COUNT")) {
    if (!arguments.empty()) error = "Count accepts 0 values only";
    reducer = [] { return std::make_unique<RowCounter>(); };
  } else if (is("SUM")) {
    reducer = statistic(Statistics::Result::kSum);
  } else if (is("MIN")) {
    reducer = statistic(Statistics::Result::kMin);
  } else if (is("MAX")) {
    reducer = statistic(Statistics::Result::kMax);
  } else if (is("AVG")) {
    reducer = statistic(Statistics::Result::kAverage);
  } else if (is("STDDEV")) {
    reducer = statistic(Statistics::Result::kDeviation);
  } else if (is("COUNT_DISTINCT") || is("COUNT_DISTINCTISH")) {
    reducer = distinct(DistinctValues::Result::kCount);
  } else if (is("TOLIST")) {
    reducer = distinct(DistinctValues::Result::kList);
  } else if (is("FIRST_VALUE")) {
    reducer = ParseFirstValue(arguments, column);
  } else if (is("QUANTILE")) {
    // A third argument is the resolution of Redis's estimate. The result here is exact.
    const bool counted = arguments.size() == 2 || arguments.size() == 3;
    const double fraction = counted ? protocol::ParseDouble(arguments[1]).value_or(-1) : -1;
    if (fraction >= 0 && fraction <= 1)
      reducer = [from = column(arguments[0]), fraction] { return std::make_unique<Quantile>(from, fraction); };
  } else if (is("RANDOM_SAMPLE")) {
    const uint64_t size = arguments.size() == 2 ? protocol::ParseUint64(arguments[1]).value_or(UINT64_MAX) : UINT64_MAX;
    if (size <= kSampleSizeMax)
      reducer = [from = column(arguments[0]), size, seed]() mutable {
        return std::make_unique<RandomSample>(from, size, seed += 0x9e3779b97f4a7c15);
      };
  } else {
    error = "No such reducer: " + std::string(name);
  }
  if (reducer == nullptr && error.empty()) error = "Bad arguments for " + std::string(name);
  return reducer;
}

}  // namespace tessera::search::aggregate
