#include "server/search/engine/index.h"

#include <algorithm>
#include <cassert>

#include "server/search/engine/hashing.h"
#include "server/vectors/index.h"

namespace tessera::search {

Index::Index(Schema schema) { Extend(std::move(schema)); }

Index::~Index() = default;

void Index::Extend(Schema schema, bool hides_synonyms) {
  assert(schema.fields.size() >= fields_.size());
  if (schema_ != nullptr && schema.synonyms != schema_->synonyms) {
    ++synonyms_version_;
    for (const auto& [word, groups] : schema.synonyms)
      for (const std::string& group : groups) AddSynonym(word, group, hides_synonyms);
  }
  schema_ = std::make_shared<Schema>(std::move(schema));
  while (fields_.size() < schema_->fields.size()) {
    const Field& field = schema_->fields[fields_.size()];
    FieldIndex& added = fields_.emplace_back();
    if (field.type == FieldType::kText) text_weights_.push_back(static_cast<float>(field.weight));
    if (field.type != FieldType::kVector) continue;
    std::optional<vectors::GraphOptions> graph;
    if (field.vector.hnsw) graph = {.m = field.vector.m, .ef_construction = field.vector.ef_construction};
    added.vectors = std::make_unique<vectors::Index>(SpaceOf(field.vector), graph);
  }
}

bool Index::AddSynonym(const std::string& word, const std::string& group, bool hides_synonyms) {
  if (schema_.use_count() > 1) schema_ = std::make_shared<Schema>(*schema_);
  std::vector<std::string>& groups = schema_->synonyms[word];
  if (std::ranges::count(groups, group) != 0) return false;
  groups.push_back(group);
  ++synonyms_version_;
  if (hides_synonyms) hidden_synonyms_.emplace(word, group);
  return true;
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

void Index::Remove(std::string_view key) {
  if (const std::optional<DocId> id = Find(key)) Retire(*id);
}

void Index::Retire(DocId id) {
  DocumentRecord& record = records_[id];
  assert(record.current());
  ids_.Erase(TableHash(record.key), id);
  total_length_ = size() == 0 ? 0 : total_length_ - record.length;
  SetStaleAfter(id, kNeverStale);
  record.removed = ++changes_;
  retired_.push_back(id);
}

bool Index::ClearSomeLists(DocId id) {
  constexpr size_t kEntriesMax = 512;
  DocumentRecord& record = records_[id];
  for (size_t i = 0; i < kEntriesMax && !record.occurrences.empty(); ++i, --occurrences_) {
    const TermId term = record.occurrences.back().term;
    record.occurrences.pop_back();
    if (record.occurrences.empty() || record.occurrences.back().term != term) dictionary_.Remove(term, id);
  }
  for (size_t i = 0; i < kEntriesMax && !record.numbers.empty(); ++i, record.numbers.pop_back())
    fields_[record.numbers.back().field].numbers.Erase({record.numbers.back().value, id});
  return record.occurrences.empty() && record.numbers.empty();
}

bool Index::CanFreeRetired() const {
  return !retired_.empty() && (views_.empty() || records_[retired_.front()].removed <= *views_.begin());
}

bool Index::FreeRetired() {
  if (!CanFreeRetired()) return false;
  const DocId id = retired_.front();
  assert(!records_[id].current());
  if (!ClearSomeLists(id)) return true;
  retired_.pop_front();
  payloads_.erase(id);
  for (FieldIndex& field : fields_)
    if (field.vectors != nullptr) field.vectors->Retire(id);
  std::string().swap(records_[id].key);
  records_[id] = {};
  free_ids_.push_back(id);
  return true;
}

Index::View::View(Index& index) : index_(index), instant_(index.changes_) { index_.views_.insert(instant_); }

Index::View::~View() { index_.views_.erase(index_.views_.find(instant_)); }

void Index::SetStaleAfter(DocId id, int64_t stale_after_ms) {
  const int64_t before = std::exchange(records_[id].stale_after_ms, stale_after_ms);
  if (before == stale_after_ms) return;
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
  return ids_.Find(TableHash(key), [&](DocId id) { return records_[id].key == key; });
}

std::vector<std::string> Index::Keys() const {
  std::vector<std::string> keys;
  ids_.ForEach([&](DocId id) { keys.push_back(records_[id].key); });
  return keys;
}

uint64_t Index::LabelOf(DocId id) const {
  while (records_[id].vectors_to != kNoDocument) id = records_[id].vectors_to;
  return id;
}

DocId Index::DocumentOf(uint64_t label, uint64_t labelled, uint64_t viewed) const {
  auto id = static_cast<DocId>(label);
  // A record that is newer than the label belongs to another document, which the view does not see.
  if (labelled == viewed || records_[id].added > labelled) return id;
  while (records_[id].added > viewed && records_[id].vectors_from != kNoDocument) id = records_[id].vectors_from;
  return id;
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
  Statistics result{.last_sequence = documents_put_, .occurrences = occurrences_};
  for (const FieldIndex& field : fields_) {
    result.numbers += field.numbers.size();
    if (field.vectors != nullptr) result.vector_bytes += field.vectors->MemoryBytes();
  }
  result.list_bytes = dictionary_.MemoryBytes() + result.numbers * sizeof(std::pair<double, DocId>);
  result.occurrence_bytes = occurrences_ * sizeof(Occurrence);
  result.record_bytes = records_.size() * sizeof(DocumentRecord) + result.numbers * sizeof(IndexedNumber);
  result.key_bytes = size() == 0 ? 0 : ids_.MemoryBytes();
  return result;
}

}  // namespace tessera::search
