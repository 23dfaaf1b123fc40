// The second half of indexing a document: writing it into the lists and its record.
#include <algorithm>
#include <array>

#include "server/search/engine/hashing.h"
#include "server/search/engine/index.h"
#include "server/vectors/index.h"

namespace tessera::search {
namespace {

constexpr size_t kEntriesBetweenPauses = 256;

struct ByTermAndPosition {
  bool operator()(const Occurrence& a, const Occurrence& b) const {
    return (uint64_t{a.term} << 32 | a.position) < (uint64_t{b.term} << 32 | b.position);
  }
};

bool IsSmallChange(const DocumentRecord& old, const PreparedDocument& document) {
  constexpr size_t kEntriesMax = 4096;
  const size_t terms = document.keeps_all_terms() ? 0 : old.occurrences.size() + document.tokens.size();
  return terms + old.numbers.size() + document.analysis.numbers.size() + document.analysis.vectors.size() <=
         kEntriesMax;
}

}  // namespace

PreparedDocument Index::Begin(std::string_view key) const {
  const std::optional<DocId> old = Find(key);
  return {.key = std::string(key),
          .schema = schema_,
          .synonyms_version = synonyms_version_,
          .previous = old ? records_[*old].sources : TermSources()};
}

std::string Index::Put(std::string_view key, const Document& document, ByteBudget& budget) {
  PreparedDocument prepared = Begin(key);
  prepared.Prepare(document, budget).RunToEnd();
  Store(prepared, kNeverStale).RunToEnd();
  for (FieldIndex& field : fields_)
    if (field.vectors != nullptr) field.vectors->Settle();
  return prepared.error;
}

Resumable Index::Store(PreparedDocument& document, int64_t stale_after_ms) {
  // Writes must not retire documents faster than they are freed.
  for (const size_t retired = retired_.size(); FreeRetired() && retired_.size() == retired;) co_yield {};
  if (!document.error.empty()) {
    Remove(document.key);
    co_return;
  }
  const Analysis& analysis = document.analysis;
  const DocId old = Find(document.key).value_or(kNoDocument);
  bool same_vectors = old != kNoDocument;
  for (size_t field = 0; field < fields_.size() && same_vectors; ++field)
    same_vectors = HasVectors(old, field, analysis);

  DocId id = old;
  if (!same_vectors || !HasValues(old, document)) {
    // A record is changed in place only if no query can see it meanwhile.
    if (old == kNoDocument || !views_.empty() || !IsSmallChange(records_[old], document)) id = NewId();
    for (Resumable terms = WriteTerms(id, old, document); terms.Next();)
      if (id != old) co_yield {};
    for (Resumable values = WriteValues(id, analysis, !same_vectors); values.Next();)
      if (id != old) co_yield {};
    if (id != old && same_vectors) HandOverVectors(old, id);
    Publish(id, old, document);
  }
  records_[id].sequence = ++documents_put_;
  SetStaleAfter(id, stale_after_ms);
}

bool Index::HasValues(DocId id, const PreparedDocument& document) const {
  const Analysis& analysis = document.analysis;
  return document.keeps_all_terms() && records_[id].numbers == analysis.numbers &&
         records_[id].score == static_cast<float>(analysis.score) && PayloadOf(id) == analysis.payload;
}

bool Index::HasVectors(DocId id, size_t field, const Analysis& analysis) const {
  if (fields_[field].vectors == nullptr) return true;
  uint64_t difference = 0;
  for (const uint64_t fingerprint : fields_[field].vectors->FingerprintsOf(id)) difference += fingerprint;
  for (const Analysis::Vector& vector : analysis.vectors)
    if (vector.field == field) difference -= vector.fingerprint;
  return difference == 0;
}

Resumable Index::WriteTerms(DocId id, DocId old, PreparedDocument& document) {
  if (id == old && document.keeps_all_terms()) co_return;
  std::vector<Occurrence> occurrences;
  if (document.keeps_all_terms() || !document.kept_texts.empty())
    for (Resumable copy = CopyKeptTerms(id, old, document, occurrences); copy.Next();) co_yield {};
  occurrences.reserve(occurrences.size() + document.tokens.size());
  for (Every every(kEntriesBetweenPauses); document.tokens.size() > 0;) {
    std::array<uint32_t, 64> buffer;
    const std::span<const uint32_t> hashes = document.tokens.PeekHashes(buffer);
    dictionary_.Prefetch(hashes);
    for (size_t i = 0; i < hashes.size(); ++i) {
      std::string_view term;
      const TokenQueue::Token token = document.tokens.Pop(term);
      occurrences.push_back({dictionary_.Add(term, token.hash, id), token.position, token.text_ordinal});
    }
    if (every.IsDue(hashes.size())) co_yield {};
  }
  if (!document.keeps_all_terms())
    for (Resumable sort = SortInSteps(occurrences, ByTermAndPosition()); sort.Next();) co_yield {};

  DocumentRecord& record = records_[id];
  for (size_t i = 0; i < record.occurrences.size(); ++i) {
    const TermId term = record.occurrences[i].term;
    if (i > 0 && term == record.occurrences[i - 1].term) continue;
    if (!std::ranges::binary_search(occurrences, term, {}, &Occurrence::term)) dictionary_.Remove(term, id);
  }
  occurrences_ += occurrences.size() - record.occurrences.size();
  record.occurrences = std::move(occurrences);

  record.max_frequency = 1;
  float frequency = 0;
  for (size_t i = 0; i < record.occurrences.size(); ++i) {
    const Occurrence occurrence = record.occurrences[i];
    if (i > 0 && occurrence.term != record.occurrences[i - 1].term) frequency = 0;
    if (occurrence.position != 0) frequency += text_weights_[occurrence.text_ordinal];  // tags have no position
    record.max_frequency = std::max(record.max_frequency, frequency);
    if ((i + 1) % (16 * kEntriesBetweenPauses) == 0) co_yield {};
  }
}

Resumable Index::CopyKeptTerms(DocId id, DocId old, const PreparedDocument& document, std::vector<Occurrence>& out) {
  std::array<std::optional<int32_t>, kTextFieldsMax> shifts;
  for (const PreparedDocument::KeptText& kept : document.kept_texts) shifts[kept.text_ordinal] = kept.shift;
  out.reserve(records_[old].occurrences.size() + document.tokens.size());
  Every every(kEntriesBetweenPauses);
  for (Occurrence occurrence : records_[old].occurrences) {
    if (every.IsDue()) co_yield {};
    const std::optional<int32_t> shift = shifts[occurrence.text_ordinal];
    if (!document.keeps_all_terms() && (occurrence.position == 0 || !shift)) continue;
    occurrence.position += shift.value_or(0);
    if (id != old) dictionary_.Add(occurrence.term, id);
    out.push_back(occurrence);
  }
}

Resumable Index::WriteValues(DocId id, const Analysis& analysis, bool with_vectors) {
  DocumentRecord& record = records_[id];
  Every every(kEntriesBetweenPauses);
  if (record.numbers != analysis.numbers) {
    for (const IndexedNumber& number : record.numbers) fields_[number.field].numbers.Erase({number.value, id});
    record.numbers = analysis.numbers;
    for (const IndexedNumber& number : record.numbers) {
      fields_[number.field].numbers.Insert({number.value, id});
      if (every.IsDue()) co_yield {};
    }
  }
  for (size_t field = 0; with_vectors && field < fields_.size(); ++field) {
    if (HasVectors(id, field, analysis)) continue;
    fields_[field].vectors->Retire(id);
    for (const Analysis::Vector& vector : analysis.vectors) {
      if (vector.field == field) fields_[field].vectors->Append(id, vector.bytes, vector.fingerprint);
      if (every.IsDue(8)) co_yield {};
    }
  }
}

void Index::HandOverVectors(DocId from, DocId to) {
  for (FieldIndex& field : fields_)
    if (field.vectors != nullptr) field.vectors->Relabel(from, to);
  records_[from].vectors_to = to;
  records_[to].vectors_from = from;
}

void Index::Publish(DocId id, DocId old, PreparedDocument& document) {
  DocumentRecord& record = records_[id];
  const float length = document.keeps_all_terms() ? records_[old].length : static_cast<float>(document.length);
  if (id != old) {
    if (old != kNoDocument) Retire(old);
    record.key = document.key;
    record.added = ++changes_;
    record.removed = UINT64_MAX;
    ids_.Insert(TableHash(record.key), id);
  }
  total_length_ += static_cast<double>(length) - std::exchange(record.length, length);
  record.score = static_cast<float>(document.analysis.score);
  record.sources = document.keeps_all_terms() ? document.previous : document.sources;
  if (document.analysis.payload.empty())
    payloads_.erase(id);
  else
    payloads_[id] = std::move(document.analysis.payload);
}

}  // namespace tessera::search
