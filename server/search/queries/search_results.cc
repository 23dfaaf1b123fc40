// Selects, orders and loads the rows of FT.SEARCH.
#include <fmt/format.h>

#include <algorithm>
#include <cmath>
#include <unordered_set>

#include "server/search/indexes/documents.h"
#include "server/search/queries/search_request.h"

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

void ApplyLimit(const SearchRequest& request, std::vector<SearchRow>& rows) {
  rows.erase(rows.begin(), rows.begin() + static_cast<ptrdiff_t>(std::min<uint64_t>(request.offset, rows.size())));
  if (rows.size() > request.limit) rows.resize(request.limit);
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

  void Add(const Hit& hit) {
    ++total_;
    if (kept_max_ == 0) return;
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
    kept.distances = hit.distances;
    budget_.Take(BytesOf(kept));
    kept_.push_back(std::move(kept));
    std::push_heap(kept_.begin(), kept_.end(), Order{request_});
  }

  // Loads one row, from the last to the first. Returns false when all are loaded.
  bool LoadRow() {
    if (kept_.size() <= (scope_ == SearchScope::kWhole ? request_.offset : 0)) return false;
    loaded_.reserve(kept_.size());
    if (!highlighter_ && (request_.highlight || request_.summary)) highlighter_.emplace(request_.query, live_->index);
    std::pop_heap(kept_.begin(), kept_.end(), Order{request_});
    // A key may have been deleted between the slices of a long query.
    if (Load(kept_.back()))
      loaded_.push_back(std::move(kept_.back().row));
    else
      --total_;
    kept_.pop_back();
    return true;
  }

  SearchResult Finish(bool timed_out) {
    std::reverse(loaded_.begin(), loaded_.end());
    return {.total = total_, .timed_out = timed_out, .rows = std::move(loaded_)};
  }

 private:
  struct Kept {
    SearchRow row;
    std::vector<double> distances;
  };
  struct Order {
    const SearchRequest& request;
    bool operator()(const Kept& a, const Kept& b) const { return ComesBefore(request, a.row, b.row); }
  };

  // The row has a place in `kept_`, which has spare capacity, and then in `loaded_`.
  static size_t BytesOf(const Kept& kept) {
    return sizeof(Kept) * 3 / 2 + sizeof(SearchRow) + kept.row.key.size() + kept.row.sort_key.text.size() +
           kept.distances.size() * sizeof(double);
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
    const bool folds = sort_field_->sortable && !sort_field_->unnormalized && !sort_field_->case_sensitive;
    return {.kind = SortKey::Kind::kString, .text = folds ? FoldCase(value.text) : std::string(value.text)};
  }

  bool Load(Kept& kept) const {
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

  void LoadField(const Document& document, Kept& kept, const std::string& source, const std::string& name) const {
    NamedValues& fields = kept.row.fields;
    if (std::ranges::count(fields, name, &NamedValues::value_type::first) != 0) return;
    const auto add = [&](std::string value) {
      if (budget_.Take(2 * sizeof(NamedValues::value_type) + name.size())) fields.emplace_back(name, std::move(value));
    };
    if (const auto distance = DistanceNamed(source, kept.distances)) return add(fmt::format("{:.12g}", *distance));
    const Field* field = schema_.Find(source);
    if (field == nullptr && schema_.on == DocumentType::kJson && !source.starts_with('$')) return;
    if (auto value = document.Load(field != nullptr ? field->path : source, request_.query.options.dialect))
      add(Decorated(field, std::move(*value)));
  }

  void LoadAllFields(const Document& document, Kept& kept) const {
    for (const std::string& name : request_.query.distance_names) LoadField(document, kept, name, name);
    if (sort_field_ != nullptr) LoadField(document, kept, sort_field_->name, sort_field_->name);
    NamedValues all;
    document.LoadAll(request_.query.options.dialect, all);
    NamedValues& fields = kept.row.fields;
    const auto first_ones = static_cast<ptrdiff_t>(fields.size());
    fields.reserve(fields.size() + all.size());
    for (auto& [name, value] : all) {
      if (std::ranges::count(fields.begin(), fields.begin() + first_ones, name, &NamedValues::value_type::first) != 0 ||
          (!schema_.payload_field.empty() && name == schema_.payload_field))
        continue;
      if (highlighter_)
        if (const auto field = std::ranges::find(schema_.fields, name, &Field::path); field != schema_.fields.end())
          value = Decorated(&*field, std::move(value));
      fields.emplace_back(std::move(name), std::move(value));
    }
  }

  std::string Decorated(const Field* field, std::string value) const {
    if (!highlighter_ || field == nullptr || field->type != FieldType::kText) return value;
    const auto applies = [field](const auto& options) {
      return options && (options->fields.empty() || std::ranges::count(options->fields, field->name) != 0) ? &*options
                                                                                                           : nullptr;
    };
    std::string decorated = highlighter_->Apply(value, *field, applies(request_.highlight), applies(request_.summary));
    budget_.Return(value.size());
    budget_.Take(decorated.capacity());
    return decorated;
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
  std::vector<Kept> kept_;  // a heap, the last row first
  std::vector<SearchRow> loaded_;
  std::optional<Highlighter> highlighter_;
};

class SearchConsumer final : public HitConsumer {
 public:
  SearchConsumer(store::Keyspace& keyspace, std::shared_ptr<LiveIndex> live, SearchRequest request, SearchScope scope,
                 SearchDone done)
      : request_(std::move(request)), rows_(keyspace, std::move(live), request_, scope), done_(std::move(done)) {}

  void Add(const Hit& hit) override { rows_.Add(hit); }
  bool FinishSome() override { return rows_.LoadRow(); }
  void Finish(protocol::ReplyWriter& reply, bool timed_out) override {
    done_(reply, request_, rows_.Finish(timed_out));
  }

 private:
  const SearchRequest request_;
  RowCollector rows_;
  const SearchDone done_;
};

}  // namespace

void RunSearch(CommandContext& ctx, const std::shared_ptr<LiveIndex>& index, SearchRequest request, SearchScope scope,
               SearchDone done) {
  QueryRequest query = static_cast<const QueryRequest&>(request);
  auto consumer = std::make_shared<SearchConsumer>(ctx.keyspace, index, std::move(request), scope, std::move(done));
  RunQuery(ctx, index, std::move(query), std::move(consumer));
}

SearchResult MergeSearchResults(const SearchRequest& request, std::vector<SearchResult> parts) {
  SearchResult whole;
  std::unordered_set<std::string> keys;
  for (SearchResult& part : parts) {
    whole.total += part.total;
    whole.timed_out |= part.timed_out;
    for (SearchRow& row : part.rows) {
      if (keys.insert(row.key).second)
        whole.rows.push_back(std::move(row));
      else
        --whole.total;
    }
  }
  if (request.query.knn) {
    std::ranges::stable_sort(whole.rows, {}, &SearchRow::knn_distance);
    if (whole.rows.size() > request.query.knn->count) whole.rows.resize(request.query.knn->count);
    whole.total = whole.rows.size();
  }
  std::sort(whole.rows.begin(), whole.rows.end(),
            [&request](const SearchRow& a, const SearchRow& b) { return ComesBefore(request, a, b); });
  ApplyLimit(request, whole.rows);
  return whole;
}

}  // namespace tessera::search
