#include "server/search/engine/aggregate/pipeline.h"

#include <algorithm>
#include <utility>
#include "server/search/engine/aggregate/collect.h"

namespace tessera::search::aggregate {

// Resolves the names in the steps, and creates the stages.
class Pipeline::Builder {
 public:
  Builder(Pipeline& pipeline, const Steps& steps, const Source& source)
      : pipeline_(pipeline), steps_(steps), source_(source), error_(pipeline.progress_.error) {}

  void Build() {
    pipeline_.columns_ = source_.computed;
    pipeline_.hidden_.assign(source_.hidden, true);
    if (source_.parts.score) pipeline_.score_column_ = source_.computed.size() - 1;
    if (source_.hides_score) {
      pipeline_.hidden_.resize(source_.computed.size());
      pipeline_.hidden_.back() = true;
    }
    for (const Steps::Load& load : steps_.loads) {
      const std::optional<size_t> column = Find(load.alias);
      if (!column)
        AddLoad(load);
      else if (*column < source_.hidden)
        pipeline_.hidden_[*column] = false;
    }
    if (steps_.load_all && source_.expands && !Find("$")) AddLoad({"$", "$"});  // only a column keeps Value::json
    for (size_t i = 0; i < steps_.list.size() && error_.empty(); ++i) pipeline_.stages_.push_back(StageOf(i));
    if (!pipeline_.grouped_) {
      if (steps_.load_all) pipeline_.all_fields_column_ = AddColumn("");
      pipeline_.width_ = pipeline_.columns_.size();
    }
    if (source_.rows_max) pipeline_.stages_.push_back(LimitStage(0, *source_.rows_max));
    pipeline_.stages_.push_back(OutputStage());
  }

 private:
  static constexpr size_t kColumnsMax = 8192;

  std::optional<size_t> Find(std::string_view name) const {
    const std::vector<std::string>& columns = pipeline_.columns_;
    const auto found = std::find(columns.begin(), columns.end(), name);
    return found == columns.end() ? std::nullopt : std::optional(static_cast<size_t>(found - columns.begin()));
  }

  size_t AddColumn(std::string_view name) {
    pipeline_.columns_.emplace_back(name);
    return pipeline_.columns_.size() - 1;
  }

  void AddLoad(const Steps::Load& load) {
    if (const std::optional<size_t> from = Find(load.source); from && *from < source_.computed.size()) {
      // The query computes this property, so the new name is a copy of it.
      const Expression::Names names = {.column = [from](std::string_view) { return from; }, .parameter = nullptr};
      pipeline_.stages_.push_back(
          ApplyStage(Expression::Parse("@it", names, *source_.budget, error_), AddColumn(load.alias)));
    } else {
      pipeline_.inputs_.push_back({.source = load.source, .column = AddColumn(load.alias), .in_load = true});
    }
  }

  // Until the first GROUPBY, a step may name a field that LOAD does not.
  std::optional<size_t> FindOrLoad(std::string_view name) {
    if (const std::optional<size_t> column = Find(name)) {
      for (Input& input : pipeline_.inputs_) input.in_step |= !pipeline_.grouped_ && input.column == *column;
      return column;
    }
    if (pipeline_.grouped_ || pipeline_.columns_.size() >= kColumnsMax) return std::nullopt;
    if (name != kKeyProperty && !source_.in_schema(name) && (!steps_.load_all || source_.json)) return std::nullopt;
    pipeline_.inputs_.push_back({.source = std::string(name), .column = AddColumn(name), .in_step = true});
    return pipeline_.inputs_.back().column;
  }

  size_t Require(std::string_view name) {
    if (name.starts_with('@')) name.remove_prefix(1);
    const std::optional<size_t> column = FindOrLoad(name);
    if (!column && error_.empty()) error_ = "Property `" + std::string(name) + "` not loaded nor in schema";
    return column.value_or(0);
  }

  std::optional<size_t> TermsColumn() {
    if (pipeline_.grouped_) return std::nullopt;
    if (!pipeline_.terms_column_) {
      pipeline_.terms_column_ = AddColumn(kTermsProperty);
      pipeline_.hidden_.resize(pipeline_.columns_.size());
      pipeline_.hidden_.back() = true;
    }
    return pipeline_.terms_column_;
  }

  std::vector<NamedColumn> VisibleColumns() {
    if (steps_.load_all && !pipeline_.grouped_ && !pipeline_.all_fields_column_)
      pipeline_.all_fields_column_ = AddColumn("");
    std::vector<NamedColumn> columns;
    for (size_t i = 0; i < pipeline_.columns_.size(); ++i)
      if (i >= pipeline_.hidden_.size() || !pipeline_.hidden_[i]) columns.push_back({pipeline_.columns_[i], i});
    for (const NamedColumn& column : columns) source_.budget->Take(sizeof column + column.name.size());
    if (source_.budget->exceeded()) columns.clear();
    return columns;
  }

  Expression ExpressionOf(const Step& step) {
    // LOAD * gives a JSON document as the one property `$`, and Redis refuses expressions on the fields inside it.
    const bool only_loaded = steps_.load_all && source_.json;
    const auto column = [&](std::string_view name) {
      if (name == kTermsProperty) return TermsColumn();
      return only_loaded && !Find(name) && !source_.is_sortable(name) ? std::nullopt : FindOrLoad(name);
    };
    return Expression::Parse(
        step.expression, {.column = column, .parameter = source_.parameter, .divides_by_zero = source_.divides_by_zero},
        *source_.budget, error_);
  }

  std::unique_ptr<Stage> StageOf(size_t index) {
    const Step& step = steps_.list[index];
    if (source_.rows_max && step.count > source_.rows_max)
      error_ = "LIMIT exceeds maximum of " + std::to_string(*source_.rows_max);
    switch (step.kind) {
      case Step::Kind::kApply: {
        Expression expression = ExpressionOf(step);
        const std::optional<size_t> column = Find(step.alias);
        return ApplyStage(std::move(expression), column ? *column : AddColumn(step.alias));
      }
      case Step::Kind::kFilter:
        return FilterStage(ExpressionOf(step));
      case Step::Kind::kGroup:
        return GroupStageOf(step);
      case Step::Kind::kSort: {
        std::vector<SortColumn> order;
        order.reserve(step.properties.size());
        for (const Step::Property& by : step.properties)
          if (const size_t column = Require(by.name); std::ranges::count(order, column, &SortColumn::column) == 0)
            order.push_back({column, by.descending});
        if (!order.empty()) pipeline_.sort_column_ = order.front().column;
        return SortStage(std::move(order), SortedRowsNeeded(index));
      }
      default:
        return LimitStage(step.offset, step.count.value_or(0));
    }
  }

  // As in Redis, SORTBY gives ten rows unless it has MAX, or a LIMIT follows before the next GROUPBY.
  uint64_t SortedRowsNeeded(size_t index) const {
    if (const std::optional<uint64_t> max = steps_.list[index].count) return *max;
    bool keeps_rows = true;
    for (size_t i = index + 1; i < steps_.list.size() && steps_.list[i].kind != Step::Kind::kGroup; ++i) {
      const Step& step = steps_.list[i];
      if (step.kind == Step::Kind::kLimit) return keeps_rows ? step.offset + step.count.value_or(0) : UINT64_MAX;
      keeps_rows &= step.kind == Step::Kind::kApply;
    }
    return kSortedRowsByDefault;
  }

  std::unique_ptr<Stage> GroupStageOf(const Step& step) {
    std::vector<size_t> keys;
    std::vector<Reducer> reducers;
    std::vector<std::string> names;
    for (const Step::Property& property : step.properties) {
      keys.push_back(Require(property.name));
      names.push_back(property.name);
    }
    for (const Step::Reduction& reduction : step.reductions) {
      const auto column = [this](std::string_view name) { return Require(name); };
      const auto all_columns = [this] { return VisibleColumns(); };
      reducers.push_back(protocol::EqualsIgnoreCase(reduction.function, "COLLECT")
                             ? ParseCollect(reduction.arguments, column, all_columns, error_)
                             : ParseReducer(reduction.function, reduction.arguments, column, source_.seed, error_));
      if (std::find(names.begin(), names.end(), reduction.alias) != names.end() && error_.empty())
        error_ = "Property `" + reduction.alias + "` specified more than once";
      names.push_back(reduction.alias);
    }
    if (!pipeline_.grouped_) pipeline_.width_ = pipeline_.columns_.size();
    pipeline_.grouped_ = true;
    pipeline_.hidden_.clear();
    pipeline_.score_column_ = pipeline_.sort_column_ = std::nullopt;
    pipeline_.columns_ = std::move(names);
    return GroupStage(std::move(keys), std::move(reducers));
  }

  Pipeline& pipeline_;
  const Steps& steps_;
  const Source& source_;
  std::string& error_;
};

Pipeline::Pipeline(const Steps& steps, const Source& source) : parts_(source.parts), expands_(source.expands) {
  progress_.budget = source.budget;
  progress_.groups_max = source.groups_max;
  Builder(*this, steps, source).Build();
  for (const std::string& name : columns_) progress_.name_bytes += name.size();
  for (size_t i = 0; i < stages_.size(); ++i) {
    stages_[i]->progress = &progress_;
    if (i > 0) stages_[i - 1]->next = stages_[i].get();
  }
  first_ = stages_.front().get();
}

void Pipeline::Measure() {
  meters_.resize(stages_.size());
  for (size_t i = 0; i < stages_.size(); ++i) {
    meters_[i].gauge = MeterStage(meters_[i].pushes);
    meters_[i].gauge->next = stages_[i].get();
    (i == 0 ? first_ : stages_[i - 1]->next) = meters_[i].gauge.get();
  }
}

void Pipeline::AddProcessors(std::vector<Processor>& processors) const {
  for (size_t i = 0; i + 1 < meters_.size(); ++i) {
    const Meter &in = meters_[i].pushes, &out = meters_[i + 1].pushes;
    Processor processor = {stages_[i]->Description(),
                           {out.count, in.time_us + meters_[i].flushes.time_us - out.time_us}};
    // As in Redis, a limit that the sorter has already applied is no step of its own.
    if (i > 0 && processors.back().type == "Sorter" && processor.type == "Pager/Limiter" && in.count == out.count)
      continue;
    processors.push_back(std::move(processor));
  }
}

void Pipeline::Push(Row row) {
  if (error().empty()) first_->Push(std::move(row));
}

bool Pipeline::FinishSome() {
  if (!error().empty() || finished_stages_ == stages_.size()) return false;
  const Stopwatch watch(meters_.empty() ? nullptr : &meters_[finished_stages_].flushes);
  if (!stages_[finished_stages_]->FlushRow()) ++finished_stages_;
  return true;
}

void Pipeline::PopOutput() {
  const size_t bytes = progress_.OutputBytesOf(progress_.output.front());
  progress_.Release(bytes);
  progress_.output_bytes -= bytes;
  progress_.output.pop_front();
}

std::vector<std::unique_ptr<Stage>> Pipeline::TakeStages() {
  inputs_ = std::vector<Input>();
  finished_stages_ = 0;
  return std::move(stages_);
}

void Pipeline::UseBudget(std::shared_ptr<ByteBudget> budget) {
  progress_.Release(progress_.output_bytes);
  progress_.budget = std::move(budget);
  progress_.Hold(progress_.output_bytes + progress_.name_bytes + columns_.size() * sizeof(std::string));
}

std::vector<std::pair<std::string_view, const Value*>> Pipeline::FieldsOf(const Row& row) const {
  std::vector<std::pair<std::string_view, const Value*>> fields;
  for (size_t i = 0; i < row.size(); ++i) {
    if (row[i].is(Value::Kind::kMissing) || (i < hidden_.size() && hidden_[i])) continue;
    if (grouped_ || i != all_fields_column_) {
      fields.emplace_back(columns_[i], &row[i]);
      continue;
    }
    if (row[i].items == nullptr) continue;
    const std::vector<Value>& all = *row[i].items;
    for (size_t j = 0; j + 1 < all.size(); j += 2)
      if (std::find(columns_.begin(), columns_.end() - 1, all[j].text) == columns_.end() - 1)
        fields.emplace_back(all[j].text, &all[j + 1]);
  }
  return fields;
}

}  // namespace tessera::search::aggregate
