#include "server/search/engine/dictionary.h"

#include <cassert>

namespace tessera::search {

std::optional<TermId> Dictionary::Find(std::string_view term, uint32_t hash) const {
  return ids_by_hash_.Find(hash, [&](TermId id) { return terms_[id].name == term; });
}

void Dictionary::ForEach(std::string_view prefix, std::string_view from,
                         const std::function<bool(std::string_view, TermId)>& visit) const {
  for (auto term = ids_.lower_bound(std::string(prefix).append(from));
       term != ids_.end() && term->first.starts_with(prefix); ++term)
    if (!visit(term->first.substr(prefix.size()), term->second)) return;
}

void Dictionary::Prefetch(std::span<const uint32_t> hashes) {
  prefetched_.clear();
  for (const uint32_t hash : hashes) ids_by_hash_.Prefetch(hash);
  for (const uint32_t hash : hashes)
    if (const auto id = ids_by_hash_.Find(hash, [](TermId) { return true; }))
      __builtin_prefetch(prefetched_.emplace_back(&terms_[*id]));
  for (const Term* term : prefetched_) term->documents.PrefetchLastBlock();
  for (const Term* term : prefetched_) term->documents.PrefetchLastValue();
}

TermId Dictionary::Add(std::string_view term, uint32_t hash, DocId document) {
  std::optional<TermId> id = Find(term, hash);
  if (!id) {
    if (free_.empty()) {
      free_.push_back(static_cast<TermId>(terms_.size()));
      terms_.emplace_back();
    }
    id = free_.back();
    free_.pop_back();
    terms_[*id].name = std::string(term);
    ids_.emplace(terms_[*id].name, *id);
    ids_by_hash_.Insert(hash, *id);
  }
  Add(*id, document);
  return *id;
}

void Dictionary::Add(TermId term, DocId document) {
  SortedBlocks<DocId>& documents = terms_[term].documents;
  records_ -= documents.size();
  documents.Insert(document);
  records_ += documents.size();
}

void Dictionary::Remove(TermId term, DocId document) {
  assert(term < terms_.size() && !terms_[term].documents.empty());
  Term& entry = terms_[term];
  entry.documents.Erase(document);
  --records_;
  if (!entry.documents.empty()) return;
  ids_.erase(entry.name);
  ids_by_hash_.Erase(TableHash(entry.name), term);
  std::string().swap(entry.name);
  entry = {};
  free_.push_back(term);
}

size_t Dictionary::MemoryBytes() const {
  constexpr size_t kNodeAndBlockBytes = 120;
  return terms_.size() * sizeof(Term) + ids_.size() * kNodeAndBlockBytes + records_ * sizeof(DocId);
}

bool TermScan::Step(const Dictionary& dictionary, Pacer pacer,
                    const std::function<bool(std::string_view, TermId)>& visit) {
  bool paused = false;
  dictionary.ForEach(kind_, next_, [&](std::string_view rest, TermId term) {
    if (!rest.starts_with(start_) || !visit(rest, term)) return false;
    paused = pacer.ShouldPause();
    if (paused) next_.assign(rest).push_back('\0');  // the first string after this one
    return !paused;
  });
  return !paused;
}

}  // namespace tessera::search
