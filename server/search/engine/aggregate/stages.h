// The running form of an aggregation's steps. Each stage takes rows and pushes rows to the next one.
#pragma once

#include <cstdint>
#include <deque>
#include <memory>
#include <string>
#include <vector>

#include "server/base/byte_budget.h"
#include "server/search/engine/aggregate/expression.h"
#include "server/search/engine/aggregate/reducers.h"
#include "server/search/engine/aggregate/value.h"
#include "server/search/engine/meter.h"

namespace tessera::search::aggregate {

// What the stages of one pipeline share.
struct Progress {
  void Hold(size_t bytes);
  void Release(size_t bytes) const { budget->Return(bytes); }
  size_t OutputBytesOf(const Row& row) const;

  std::string error;
  std::shared_ptr<ByteBudget> budget;
  uint64_t groups_max = 0;
  size_t name_bytes = 0;  // the reply repeats the names of the columns in each row
  size_t output_bytes = 0;
  uint64_t rows_cut = 0;  // by SORTBY and LIMIT, since the last GROUPBY
  std::deque<Row> output;
};

class Stage {
 public:
  virtual ~Stage() = default;
  virtual void Push(Row row) = 0;
  // Called after the last Push. Passes on one of the rows that the stage holds, or returns false if none is left.
  virtual bool FlushRow() { return false; }
  // The name in FT.PROFILE.
  virtual std::string Description() const { return {}; }

  Progress* progress = nullptr;
  Stage* next = nullptr;
};

std::unique_ptr<Stage> ApplyStage(Expression expression, size_t column);
std::unique_ptr<Stage> FilterStage(Expression condition);
// The new rows have the keys and then the reduced values.
std::unique_ptr<Stage> GroupStage(std::vector<size_t> keys, std::vector<Reducer> reducers);
// Keeps the first `count` rows. Equal rows stay in their order.
std::unique_ptr<Stage> SortStage(std::vector<SortColumn> order, uint64_t count);
std::unique_ptr<Stage> LimitStage(uint64_t offset, uint64_t count);
std::unique_ptr<Stage> OutputStage();
// Counts the rows that pass, and the time that the later stages take for them.
std::unique_ptr<Stage> MeterStage(Meter& meter);

size_t MemoryBytesOf(const Row& row);

}  // namespace tessera::search::aggregate
