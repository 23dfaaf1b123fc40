// An aggregation: takes a row for each matching document, and gives the rows of the reply.
//
//   Pipeline pipeline(steps, source);            // then check error()
//   for (each document) pipeline.Push(row);      // width() values, filled as inputs() says
//   while (pipeline.FinishSome()) {}
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "server/search/engine/aggregate/stages.h"
#include "server/search/engine/aggregate/steps.h"
#include "server/search/engine/profile.h"

namespace tessera::search::aggregate {

inline constexpr std::string_view kKeyProperty = "__key";

class Pipeline {
 public:
  // What a reply shows of each row.
  struct Parts {
    bool score = false, sort_key = false, fields = true;
  };
  struct Source {
    // The properties that the query computes, such as scores. They are the first columns.
    std::vector<std::string> computed;
    size_t hidden = 0;  // so many of them, from the first, are in the reply only if LOAD names them
    std::function<bool(std::string_view)> in_schema, is_sortable;
    std::function<std::optional<std::string_view>(std::string_view)> parameter;
    Parts parts = {};  // with `score`, that is the last of the computed properties
    bool hides_score = false;
    bool json = false;
    bool expands = false;          // FORMAT EXPAND
    bool divides_by_zero = false;  // see Expression::Names
    std::optional<uint64_t> rows_max;
    uint64_t groups_max = 0;  // of each GROUPBY; 0: no limit
    uint64_t seed = 0;
    std::shared_ptr<ByteBudget> budget = std::make_shared<ByteBudget>();
  };
  // A field of the document that belongs into a column.
  struct Input {
    std::string source;
    size_t column = 0;
    bool in_load = false;  // LOAD names it
    bool in_step = false;  // a step reads it
  };

  Pipeline(const Steps& steps, const Source& source);
  Pipeline(const Pipeline&) = delete;
  Pipeline& operator=(const Pipeline&) = delete;

  size_t width() const { return width_; }
  const std::vector<Input>& inputs() const { return inputs_; }
  // With LOAD *, this column takes a list of all the document's names and values.
  std::optional<size_t> all_fields_column() const { return all_fields_column_; }
  // With matched_terms(), this column takes HitDetails::terms.
  std::optional<size_t> terms_column() const { return terms_column_; }
  bool expands() const { return expands_; }
  const Parts& parts() const { return parts_; }

  // For FT.PROFILE. Call Measure before the first Push. The other call appends a processor for each step.
  void Measure();
  void AddProcessors(std::vector<Processor>& processors) const;

  void Push(Row row);
  // Does one row's worth of the work that follows the last Push. Returns false when the output is complete.
  bool FinishSome();

  // After an error the pipeline ignores all calls.
  const std::string& error() const { return progress_.error; }
  const std::deque<Row>& output() const { return progress_.output; }
  size_t output_bytes() const { return progress_.output_bytes; }
  void PopOutput();
  // For a cursor: the output counts against this budget from now on.
  void UseBudget(std::shared_ptr<ByteBudget> budget);
  // For freeing them on another thread. No row may be pushed afterwards.
  std::vector<std::unique_ptr<Stage>> TakeStages();
  std::deque<Row> TakeOutput() { return std::move(progress_.output); }
  ByteBudget& budget() const { return *progress_.budget; }
  // How many rows there were before SORTBY and LIMIT cut them.
  uint64_t total() const { return progress_.output.size() + progress_.rows_cut; }

  // The names and values of an output row, in the order of the reply. They point into the row and the pipeline.
  std::vector<std::pair<std::string_view, const Value*>> FieldsOf(const Row& row) const;
  // A group has the score 0, and a row that no SORTBY has seen has no sort key.
  double ScoreOf(const Row& row) const { return score_column_ ? row[*score_column_].number : 0; }
  Value SortKeyOf(const Row& row) const { return sort_column_ ? row[*sort_column_] : Value(); }

 private:
  class Builder;
  struct StageMeters {
    std::unique_ptr<Stage> gauge;  // in front of the stage
    Meter pushes, flushes;
  };

  Progress progress_;
  std::vector<std::unique_ptr<Stage>> stages_;
  std::vector<StageMeters> meters_;  // by stage, or empty
  Stage* first_ = nullptr;
  size_t finished_stages_ = 0;
  size_t width_ = 0;
  std::vector<Input> inputs_;
  std::optional<size_t> all_fields_column_, terms_column_, score_column_, sort_column_;
  Parts parts_;
  std::vector<std::string> columns_;
  std::vector<bool> hidden_;  // by column; may be shorter
  bool grouped_ = false, expands_ = false;
};

}  // namespace tessera::search::aggregate
