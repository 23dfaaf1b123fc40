#include "server/search/engine/dictionary.h"

#include <cassert>

namespace tessera::search {

std::optional<TermId> Dictionary::Find(std::string_view term) const {
  const auto found = ids_.find(term);
  return found == ids_.end() ? std::nullopt : std::optional(found->second);
}

void Dictionary::ForEach(std::string_view prefix, std::string_view from,
                         const std::function<bool(std::string_view, TermId)>& visit) const {
  for (auto term = ids_.lower_bound(std::string(prefix).append(from));
       term != ids_.end() && term->first.starts_with(prefix); ++term)
    if (!visit(std::string_view(term->first).substr(prefix.size()), term->second)) return;
}

TermId Dictionary::Add(std::string_view term, DocId document) {
  auto found = ids_.lower_bound(term);
  if (found == ids_.end() || found->first != term) {
    if (free_.empty()) {
      free_.push_back(static_cast<TermId>(terms_.size()));
      terms_.emplace_back();
    }
    found = ids_.emplace_hint(found, term, free_.back());
    free_.pop_back();
    terms_[found->second].name = found;
  }
  SortedBlocks<DocId>& documents = terms_[found->second].documents;
  records_ -= documents.size();
  documents.Insert(document);
  records_ += documents.size();
  return found->second;
}

void Dictionary::Remove(TermId term, DocId document) {
  assert(term < terms_.size() && !terms_[term].documents.empty());
  Term& entry = terms_[term];
  entry.documents.Erase(document);
  --records_;
  if (!entry.documents.empty()) return;
  ids_.erase(entry.name);
  entry = {};
  free_.push_back(term);
}

size_t Dictionary::MemoryBytes() const {
  constexpr size_t kNodeAndBlockBytes = 112;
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
