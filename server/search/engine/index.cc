#include "server/search/engine/index.h"

#include <algorithm>
#include <cassert>

#include "server/vectors/index.h"

namespace tessera::search {

Index::Index(Schema schema) { Extend(std::move(schema)); }

Index::~Index() = default;

void Index::Extend(Schema schema) {
  assert(schema.fields.size() >= fields_.size());
  schema_ = std::make_shared<Schema>(std::move(schema));
  while (fields_.size() < schema_->fields.size()) {
    const Field& field = schema_->fields[fields_.size()];
    FieldIndex& added = fields_.emplace_back();
    if (field.type != FieldType::kVector) continue;
    std::optional<vectors::GraphOptions> graph;
    if (field.vector.hnsw) graph = {.m = field.vector.m, .ef_construction = field.vector.ef_construction};
    added.vectors = std::make_unique<vectors::Index>(SpaceOf(field.vector), graph);
  }
}

DocId Index::NewId() {
  if (free_ids_.empty()) {
    records_.emplace_back();
    return id_limit() - 1;
  }
  const DocId id = free_ids_.back();
  free_ids_.pop_back();
  return id;
}

std::string Index::Put(std::string_view key, const Document& document, ByteBudget& budget, int64_t stale_after_ms) {
  FreeRetired();  // so that writes cannot retire documents faster than they are freed
  Analysis analysis;
  if (std::string error = Analyze(document, *schema_, stemmers_, budget, analysis); !error.empty()) {
    Remove(key);
    return error;
  }
  // If no query is running, the document keeps its id, and unchanged vectors keep their place in the graph.
  const std::optional<DocId> old = Find(key);
  const bool in_place = old && views_.empty();
  if (old) Retire(*old);
  if (in_place) {
    assert(retired_.back() == *old);
    retired_.pop_back();
    ClearLists(*old);
  }
  const DocId id = in_place ? *old : NewId();
  DocumentRecord& record = records_[id];
  record = {.added = ++changes_,
            .removed = UINT64_MAX,
            .numbers = analysis.numbers,
            .key = std::string(key),
            .score = static_cast<float>(analysis.score),
            .length = static_cast<float>(analysis.length)};
  ++documents_put_;
  ids_.emplace(record.key, id);
  total_length_ += record.length;
  AddTerms(id, analysis);
  for (const IndexedNumber& number : record.numbers) fields_[number.field].numbers.Insert({number.value, id});
  SetVectors(id, analysis.vectors);
  if (!analysis.payload.empty()) payloads_[id] = std::move(analysis.payload);
  SetStaleAfter(id, stale_after_ms);
  return {};
}

void Index::AddTerms(DocId id, const Analysis& analysis) {
  DocumentRecord& record = records_[id];
  record.occurrences.reserve(analysis.tokens.size());
  for (const Analysis::Token& token : analysis.tokens)
    record.occurrences.push_back({dictionary_.Add(token.term, id), token.position, token.text_ordinal});
  std::sort(record.occurrences.begin(), record.occurrences.end(), [](const Occurrence& a, const Occurrence& b) {
    return a.term != b.term ? a.term < b.term : a.position < b.position;
  });
  occurrences_ += record.occurrences.size();
  if (record.length == 0) return;

  float weights[kTextFieldsMax] = {};
  for (const Field& field : schema_->fields)
    if (field.type == FieldType::kText) weights[field.text_ordinal] = static_cast<float>(field.weight);
  float frequency = 0;
  for (size_t i = 0; i < record.occurrences.size(); ++i) {
    const Occurrence& occurrence = record.occurrences[i];
    if (i > 0 && occurrence.term != record.occurrences[i - 1].term) frequency = 0;
    if (occurrence.position != 0) frequency += weights[occurrence.text_ordinal];  // tags have no position
    record.max_frequency = std::max(record.max_frequency, frequency);
  }
}

void Index::SetVectors(DocId id, const std::vector<Analysis::Vector>& wanted) {
  for (size_t field = 0; field < fields_.size(); ++field) {
    vectors::Index* index = fields_[field].vectors.get();
    if (index == nullptr) continue;
    std::vector<std::string> present = index->VectorsOf(id);
    std::vector<std::string_view> next;
    for (const Analysis::Vector& vector : wanted)
      if (vector.field == field) next.emplace_back(vector.bytes);
    std::sort(present.begin(), present.end());
    std::sort(next.begin(), next.end());
    if (std::equal(present.begin(), present.end(), next.begin(), next.end())) continue;
    index->Remove(id);
    for (const std::string_view bytes : next) index->Add(id, bytes);
  }
}

void Index::Remove(std::string_view key) {
  if (const std::optional<DocId> id = Find(key)) Retire(*id);
}

void Index::Retire(DocId id) {
  DocumentRecord& record = records_[id];
  assert(record.current());
  ids_.erase(record.key);
  total_length_ = ids_.empty() ? 0 : total_length_ - record.length;
  SetStaleAfter(id, kNeverStale);
  record.removed = ++changes_;
  retired_.push_back(id);
}

void Index::ClearLists(DocId id) {
  const DocumentRecord& record = records_[id];
  for (size_t i = 0; i < record.occurrences.size(); ++i)
    if (i == 0 || record.occurrences[i].term != record.occurrences[i - 1].term)
      dictionary_.Remove(record.occurrences[i].term, id);
  occurrences_ -= record.occurrences.size();
  for (const IndexedNumber& number : record.numbers) fields_[number.field].numbers.Erase({number.value, id});
  payloads_.erase(id);
}

bool Index::FreeRetired() {
  if (retired_.empty() || (!views_.empty() && records_[retired_.front()].removed > *views_.begin())) return false;
  const DocId id = retired_.front();
  assert(!records_[id].current());
  retired_.pop_front();
  ClearLists(id);
  SetVectors(id, {});
  std::string().swap(records_[id].key);
  records_[id] = {};
  free_ids_.push_back(id);
  return true;
}

Index::View::View(Index& index) : index_(index), instant_(index.changes_) { index_.views_.insert(instant_); }

Index::View::~View() { index_.views_.erase(index_.views_.find(instant_)); }

void Index::SetStaleAfter(DocId id, int64_t stale_after_ms) {
  const int64_t before = std::exchange(records_[id].stale_after_ms, stale_after_ms);
  if (before != kNeverStale) stale_.Erase({before, id});
  if (stale_after_ms != kNeverStale) stale_.Insert({stale_after_ms, id});
}

bool Index::SetStaleAfter(std::string_view key, int64_t stale_after_ms) {
  const std::optional<DocId> id = Find(key);
  if (id) SetStaleAfter(*id, stale_after_ms);
  return id.has_value();
}

std::optional<std::string> Index::FirstStale(int64_t now_ms) const {
  if (stale_.empty() || stale_.front().first >= now_ms) return std::nullopt;
  return records_[stale_.front().second].key;
}

std::optional<DocId> Index::Find(std::string_view key) const {
  const auto found = ids_.find(key);
  return found == ids_.end() ? std::nullopt : std::optional(found->second);
}

std::vector<std::string> Index::Keys() const {
  std::vector<std::string> keys;
  keys.reserve(ids_.size());
  for (const auto& [key, id] : ids_) keys.emplace_back(key);
  return keys;
}

size_t Index::CountCurrent(TermId term, size_t enough) const {
  if (retired_.empty()) return dictionary_.Documents(term).size();
  size_t count = 0;
  dictionary_.Documents(term).VisitFrom(0, [&](DocId id) { return !records_[id].current() || ++count < enough; });
  return count;
}

std::string_view Index::PayloadOf(DocId id) const {
  const auto found = payloads_.find(id);
  return found == payloads_.end() ? std::string_view() : found->second;
}

Index::Statistics Index::statistics() const {
  constexpr size_t kKeyNodeBytes = 48;
  Statistics result{.last_sequence = documents_put_, .occurrences = occurrences_};
  for (const FieldIndex& field : fields_) {
    result.numbers += field.numbers.size();
    if (field.vectors != nullptr) result.vector_bytes += field.vectors->MemoryBytes();
  }
  result.list_bytes = dictionary_.MemoryBytes() + result.numbers * sizeof(std::pair<double, DocId>);
  result.occurrence_bytes = occurrences_ * sizeof(Occurrence);
  result.record_bytes = records_.size() * sizeof(DocumentRecord) + result.numbers * sizeof(IndexedNumber);
  result.key_bytes = ids_.size() * kKeyNodeBytes;
  return result;
}

}  // namespace tessera::search
