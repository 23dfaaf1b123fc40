// Selects, orders and loads the rows of FT.SEARCH.
#include <fmt/format.h>

#include <algorithm>
#include <cmath>

#include "server/search/engine/aggregate/pipeline.h"
#include "server/search/engine/profile.h"
#include "server/search/indexes/documents.h"
#include "server/search/queries/reply_parts.h"
#include "server/search/queries/search_request.h"
#include "server/store/background_free.h"
#include "server/store/read_ahead.h"
#include "server/types/json/text.h"

namespace tessera::search {
namespace {

// Documents without a sort key come last in both directions. Ties go to the nearer vector, then to the older document.
bool ComesBefore(const SearchRequest& request, const SearchRow& a, const SearchRow& b) {
  if (request.sort_by) {
    const SortKey &x = a.sort_key, &y = b.sort_key;
    if (x.kind != y.kind) return x.kind > y.kind;
    if (x.number != y.number) return (x.number < y.number) != request.descending;
    if (const int order = x.text.compare(y.text); order != 0) return (order < 0) != request.descending;
  } else if (a.score != b.score) {
    return a.score > b.score;
  }
  if (a.knn_distance != b.knn_distance) return a.knn_distance < b.knn_distance;
  if (a.sequence != b.sequence) return (a.sequence < b.sequence) != request.descending;
  return a.key < b.key;
}

// Redis returns a NUMERIC field as a number with 12 digits. The text stays as it is if that would lose digits.
std::string CanonicalNumber(std::string text) {
  const std::optional<double> number = protocol::ParseDouble(text);
  if (!number || std::abs(*number) >= 0x1p53) return text;
  std::string canonical = aggregate::Value::Number(*number).ToText();
  return protocol::ParseDouble(canonical) == number ? canonical : text;
}

class RowCollector {
 public:
  RowCollector(store::Keyspace& keyspace, std::shared_ptr<LiveIndex> live, const SearchRequest& request,
               SearchScope scope)
      : keyspace_(keyspace),
        live_(std::move(live)),
        shared_schema_(live_->index.shared_schema()),
        schema_(*shared_schema_),
        request_(request),
        budget_(*request.query.options.budget),
        scope_(scope),
        sort_field_(request.sort_by ? schema_.Find(*request.sort_by) : nullptr),
        kept_max_(request.query.knn && scope == SearchScope::kPart ? UINT64_MAX
                  : request.limit == 0                             ? 0
                                                                   : request.offset + request.limit) {}
  ~RowCollector() {
    store::FreeInBackground(keyspace_, kept_, kept_.size(), kept_.size() * sizeof(Kept));
    store::FreeInBackground(keyspace_, result_.rows, result_.rows.size(), budget_.held());
  }

  void Add(const Hit& hit) {
    ++total_;
    if (kept_max_ == 0) return;
    const Stopwatch watch(MeterOf(request_.query, &QueryProfile::sorter));
    Kept kept{.row = {.score = hit.score, .sequence = hit.sequence}};
    if (request_.query.knn) kept.row.knn_distance = hit.distances[static_cast<size_t>(request_.query.knn->distance)];
    if (request_.sort_by) kept.row.sort_key = SortKeyOf(hit);
    if (kept_.size() == kept_max_) {
      if (!ComesBefore(request_, kept.row, kept_.front().row)) return;
      std::pop_heap(kept_.begin(), kept_.end(), Order{request_});
      budget_.Return(BytesOf(kept_.back()));
      kept_.pop_back();
    }
    kept.row.key = hit.key;
    kept.row.details = hit.details;
    kept.distances = hit.distances;
    budget_.Take(BytesOf(kept));
    kept_.push_back(std::move(kept));
    std::push_heap(kept_.begin(), kept_.end(), Order{request_});
  }

  bool sorts_by_documents() const {
    return kept_max_ != 0 && sort_field_ != nullptr && sort_field_->type != FieldType::kNumeric;
  }

  // From the last to the first.
  Resumable LoadRows() {
    if (request_.highlight || request_.summary) highlighter_.emplace(request_.query, live_->index);
    const auto skipped =
        static_cast<ptrdiff_t>(std::min<uint64_t>(scope_ == SearchScope::kWhole ? request_.offset : 0, kept_.size()));
    // Rows leave the heap early, so that their documents can be read ahead.
    const ptrdiff_t lead = keyspace_.bytes_on_disk() != 0 ? store::ReadAhead::kItemsMax : 1;
    for (ptrdiff_t in_heap = std::ssize(kept_); std::ssize(kept_) > skipped; kept_.pop_back()) {
      co_yield {};
      for (; in_heap > std::max(skipped, std::ssize(kept_) - lead); --in_heap)
        std::pop_heap(kept_.begin(), kept_.begin() + in_heap, Order{request_});
      if (lead > 1)
        store::ReadKeysAhead(keyspace_, 0, kept_.rbegin(), kept_.rend() - in_heap,
                             [](const Kept& kept) -> std::string_view { return kept.row.key; });
      // A key may have been deleted between the slices of a long query.
      if (!Load(kept_.back())) {
        --total_;
        continue;
      }
      SearchRow& row = result_.rows.emplace_front(std::move(kept_.back().row));
      for (; !undecorated_.empty() && !budget_.exceeded(); undecorated_.pop_back())
        for (Resumable text = Decorate(*undecorated_.back().field, row.fields[undecorated_.back().position].second);
             text.Next();)
          co_yield {};
    }
  }

  SearchResult& Finish(bool timed_out) {
    result_.total = total_;
    result_.timed_out = timed_out;
    if (request_.query.options.profile != nullptr)
      result_.profiles = {
          DescribeRun(request_.query, Processors(), WarningOf(request_.query, timed_out ? kTimeoutError : ""))};
    return result_;
  }

 private:
  struct Kept {
    SearchRow row;
    std::vector<double> distances;
  };
  struct Undecorated {
    const Field* field;
    size_t position;  // in the row
  };
  struct Order {
    const SearchRequest& request;
    bool operator()(const Kept& a, const Kept& b) const { return ComesBefore(request, a.row, b.row); }
  };

  std::vector<Processor> Processors() const {
    const QueryProfile& profile = *request_.query.options.profile;
    const uint64_t rows = result_.rows.size();
    std::vector<Processor> processors = ProcessorsOfRun(request_.query);
    if (kept_max_ == 0) {
      processors.push_back({"Counter", {1, 0}});
      return processors;
    }
    processors.push_back({"Sorter", {kept_.size() + rows, profile.sorter.time_us}});
    if (scope_ == SearchScope::kWhole && request_.offset > 0) processors.push_back({"Pager/Limiter", {rows, 0}});
    if (!request_.no_content) processors.push_back({"Loader", {rows, profile.loader.time_us}});
    if (highlighter_) processors.push_back({"Highlighter", {rows, 0}});  // its time is part of the loader's
    return processors;
  }

  // The row has a place in `kept_`, whose blocks have spare capacity, and then in `result_`.
  static size_t BytesOf(const Kept& kept) {
    return sizeof(Kept) * 3 / 2 + sizeof(SearchRow) + kept.row.key.size() + kept.row.sort_key.text.size() +
           kept.distances.size() * sizeof(double) + (kept.row.details != nullptr ? kept.row.details->MemoryBytes() : 0);
  }

  std::optional<double> DistanceNamed(std::string_view name, const std::vector<double>& distances) const {
    const std::vector<std::string>& names = request_.query.distance_names;
    for (size_t i = 0; i < names.size(); ++i)
      if (names[i] == name && !std::isnan(distances[i])) return distances[i];
    return std::nullopt;
  }

  SortKey NumericSortKey(double number) const {
    // Redis shows the key as a string if the reply has loaded the whole hash over it.
    const bool as_text = request_.with_sort_keys && !request_.returned && !request_.no_content &&
                         schema_.on == DocumentType::kHash && !sort_field_->sortable;
    return {.kind = SortKey::Kind::kNumber, .number = number, .text = as_text ? protocol::DoubleText(number) : ""};
  }

  SortKey SortKeyOf(const Hit& hit) const {
    if (sort_field_ == nullptr) {
      const auto distance = DistanceNamed(*request_.sort_by, hit.distances);
      return distance ? SortKey{.kind = SortKey::Kind::kNumber, .number = *distance} : SortKey();
    }
    if (sort_field_->type == FieldType::kNumeric) {
      for (const IndexedNumber& number : live_->index.record(hit.id).numbers)
        if (number.field == schema_.IndexOf(*sort_field_)) return NumericSortKey(number.value);
      return {};
    }
    const ByteBudget::Scope scope(budget_);
    const auto document = OpenDocument(keyspace_, hit.key, schema_.on, budget_);
    const std::vector<FieldValue> values = document ? document->Values(sort_field_->path) : std::vector<FieldValue>();
    if (values.empty()) return {};
    const FieldValue& value = values[0].elements.empty() ? values[0] : values[0].elements[0];
    if (value.kind != FieldValue::Kind::kString && value.kind != FieldValue::Kind::kBool) return {};
    const bool folds = schema_.SortsFolded(*sort_field_);
    return {.kind = SortKey::Kind::kString, .text = folds ? FoldCaseFully(value.text) : std::string(value.text)};
  }

  bool Load(Kept& kept) {
    SearchRow& row = kept.row;
    const auto document = OpenDocument(keyspace_, row.key, schema_.on, budget_);
    if (document == nullptr) return false;
    if (request_.with_payloads && !schema_.payload_field.empty())
      row.payload = document->Load(schema_.payload_field, 1);
    if (request_.no_content) return true;
    if (request_.returned) {
      for (const auto& [source, name] : *request_.returned) LoadField(*document, kept, source, name);
    } else {
      LoadAllFields(*document, kept);
    }
    return true;
  }

  void LoadField(const Document& document, Kept& kept, const std::string& source, const std::string& name) {
    NamedValues& fields = kept.row.fields;
    if (std::ranges::count(fields, name, &NamedValues::value_type::first) != 0) return;
    const auto add = [&](std::string value) {
      if (budget_.Take(2 * sizeof(NamedValues::value_type) + name.size())) fields.emplace_back(name, std::move(value));
    };
    const auto add_text = [&](std::string text) { add(request_.expands ? json::Quoted(text) : std::move(text)); };
    if (const auto distance = DistanceNamed(source, kept.distances))
      return add(request_.expands ? protocol::DoubleText(*distance) : fmt::format("{:.12g}", *distance));
    const Field* field = schema_.Find(source);
    const bool decorated = IsDecorated(field);
    std::optional<std::string> value;
    if (field != nullptr || schema_.on == DocumentType::kHash || source.starts_with('$'))
      value = document.Load(field != nullptr ? field->path : source, decorated ? 1 : request_.query.options.dialect);
    if (!value) {
      if (source == aggregate::kKeyProperty && budget_.Take(kept.row.key.size())) add_text(kept.row.key);
    } else if (decorated) {
      undecorated_.push_back({field, fields.size()});
      add(std::move(*value));
    } else {
      const bool numeric = field != nullptr && field->type == FieldType::kNumeric && request_.returned;
      add(numeric ? CanonicalNumber(std::move(*value)) : std::move(*value));
    }
  }

  void LoadAllFields(const Document& document, Kept& kept) {
    for (const std::string& name : request_.query.distance_names) LoadField(document, kept, name, name);
    if (sort_field_ != nullptr) LoadField(document, kept, sort_field_->name, sort_field_->name);
    NamedValues all;
    document.LoadAll(request_.query.options.dialect, all);
    NamedValues& fields = kept.row.fields;
    const auto first_ones = static_cast<ptrdiff_t>(fields.size());
    fields.reserve(fields.size() + all.size());
    for (auto& [name, value] : all) {
      if (std::ranges::count(fields.begin(), fields.begin() + first_ones, name, &NamedValues::value_type::first) != 0 ||
          schema_.Hides(name))
        continue;
      if (highlighter_)
        if (const auto field = std::ranges::find(schema_.fields, name, &Field::path);
            field != schema_.fields.end() && IsDecorated(&*field))
          undecorated_.push_back({&*field, fields.size()});
      fields.emplace_back(std::move(name), std::move(value));
    }
  }

  template <typename Options>
  static const Options* OptionsFor(const Field& field, const std::optional<Options>& options) {
    return options && (options->fields.empty() || std::ranges::count(options->fields, field.name) != 0) ? &*options
                                                                                                        : nullptr;
  }

  bool IsDecorated(const Field* field) const {
    return field != nullptr && field->type == FieldType::kText &&
           (OptionsFor(*field, request_.highlight) != nullptr || OptionsFor(*field, request_.summary) != nullptr);
  }

  Resumable Decorate(const Field& field, std::string& value) const {
    std::string decorated;
    Resumable marking = highlighter_->Apply(value, field, OptionsFor(field, request_.highlight),
                                            OptionsFor(field, request_.summary), decorated);
    while (marking.Next()) co_yield {};
    if (request_.expands) decorated = json::Quoted(decorated);
    budget_.Return(value.size());
    budget_.Take(decorated.capacity());
    value.swap(decorated);
  }

  store::Keyspace& keyspace_;
  const std::shared_ptr<LiveIndex> live_;
  const std::shared_ptr<const Schema> shared_schema_;  // the definition may change while the query waits
  const Schema& schema_;
  const SearchRequest& request_;
  ByteBudget& budget_;
  const SearchScope scope_;
  const Field* const sort_field_;
  const uint64_t kept_max_;
  uint64_t total_ = 0;
  std::deque<Kept> kept_;  // a heap, the last row first
  SearchResult result_;
  std::vector<Undecorated> undecorated_;  // the texts of the current row for HIGHLIGHT and SUMMARIZE
  std::optional<Highlighter> highlighter_;
};

class SearchConsumer final : public HitConsumer {
 public:
  SearchConsumer(store::Keyspace& keyspace, std::shared_ptr<LiveIndex> live, SearchRequest request, SearchScope scope,
                 SearchDone done)
      : request_(std::move(request)), rows_(keyspace, std::move(live), request_, scope), done_(std::move(done)) {}

  void Add(const Hit& hit) override { rows_.Add(hit); }
  uint64_t DocumentsNeeded() const override { return rows_.sorts_by_documents() ? UINT64_MAX : 0; }
  bool FinishSome() override {
    const Stopwatch watch(MeterOf(request_.query, &QueryProfile::loader));
    return loading_.Next();
  }
  Resumable Finish(protocol::ReplyWriter& reply, bool timed_out) override {
    return done_(reply, request_, rows_.Finish(timed_out));
  }

 private:
  const SearchRequest request_;
  RowCollector rows_;
  Resumable loading_ = rows_.LoadRows();
  const SearchDone done_;
};

}  // namespace

void RunSearch(CommandContext& ctx, const std::shared_ptr<LiveIndex>& index, SearchRequest request, SearchScope scope,
               SearchDone done) {
  QueryRequest query = static_cast<const QueryRequest&>(request);
  if (const Field* field = request.sort_by ? index->schema().Find(*request.sort_by) : nullptr)
    query.sort_field = index->schema().IndexOf(*field);
  auto consumer = std::make_shared<SearchConsumer>(ctx.keyspace, index, std::move(request), scope, std::move(done));
  RunQuery(ctx, index, std::move(query), std::move(consumer));
}

Resumable MergeSearchRows(const SearchRequest& request, SearchResult& whole) {
  std::deque<SearchRow> rows = std::exchange(whole.rows, {});
  Every every(64);
  IdTable keys;
  std::vector<uint32_t> order;
  for (uint32_t i = 0; i < rows.size(); ++i) {
    if (every.IsDue()) co_yield {};
    const uint32_t hash = TableHash(rows[i].key);
    if (keys.Find(hash, [&](uint32_t other) { return rows[other].key == rows[i].key; })) continue;
    keys.Insert(hash, i);
    order.push_back(i);
  }
  whole.total -= rows.size() - order.size();
  if (request.query.knn) {
    const auto nearer = [&](uint32_t a, uint32_t b) {
      return std::pair(rows[a].knn_distance, a) < std::pair(rows[b].knn_distance, b);
    };
    for (Resumable sort = SortInSteps(order, nearer); sort.Next();) co_yield {};
    whole.total = std::min<uint64_t>(order.size(), request.query.knn->count);
    order.resize(whole.total);
  }
  const auto earlier = [&](uint32_t a, uint32_t b) { return ComesBefore(request, rows[a], rows[b]); };
  for (Resumable sort = SortInSteps(order, earlier); sort.Next();) co_yield {};
  for (uint64_t i = request.offset; i < order.size() && whole.rows.size() < request.limit; ++i) {
    whole.rows.push_back(std::move(rows[order[i]]));
    if (every.IsDue()) co_yield {};
  }
  for (; !rows.empty(); rows.pop_back())
    if (every.IsDue()) co_yield {};
}

}  // namespace tessera::search
