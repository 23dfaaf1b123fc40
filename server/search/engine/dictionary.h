// The terms of an index, each with the documents that contain it.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "server/base/id_table.h"
#include "server/base/slice.h"
#include "server/search/engine/hashing.h"
#include "server/search/engine/hit.h"
#include "server/search/engine/sorted_blocks.h"

namespace tessera::search {

using TermId = uint32_t;

// All kinds of terms share one dictionary. The first byte of a term gives its kind.
inline std::string WordTerm(std::string_view word) { return std::string(1, 'w').append(word); }
inline std::string StemTerm(std::string_view stem) { return std::string(1, '+').append(stem); }
inline std::string PhoneticTerm(std::string_view key) { return std::string(1, '<').append(key); }
inline std::string SynonymTerm(std::string_view group) { return std::string(1, '~').append(group); }
inline std::string FieldTerm(char kind, uint16_t field) {
  return {kind, static_cast<char>(field >> 8), static_cast<char>(field)};
}
inline std::string TagTerm(uint16_t field, std::string_view tag) { return FieldTerm('t', field).append(tag); }
inline std::string MissingTerm(uint16_t field) { return FieldTerm('m', field); }

class Dictionary {
 public:
  std::optional<TermId> Find(std::string_view term) const { return Find(term, TableHash(term)); }
  const SortedBlocks<DocId>& Documents(TermId term) const { return terms_[term].documents; }
  // Visits the terms that start with `prefix` in order, from `prefix` + `from` on, until `visit` returns false.
  void ForEach(std::string_view prefix, std::string_view from,
               const std::function<bool(std::string_view rest, TermId)>& visit) const;

  // Adding a term mostly waits for memory. This loads what several terms need, all at the same time.
  void Prefetch(std::span<const uint32_t> hashes);
  // `hash` is TableHash(term).
  TermId Add(std::string_view term, uint32_t hash, DocId document);
  void Add(TermId term, DocId document);
  // A term disappears with its last document, and its id is used again.
  void Remove(TermId term, DocId document);

  size_t size() const { return ids_.size(); }
  size_t records() const { return records_; }  // pairs of a term and a document
  size_t MemoryBytes() const;                  // an estimate

 private:
  struct Term {
    std::string name;
    SortedBlocks<DocId> documents;
  };
  std::optional<TermId> Find(std::string_view term, uint32_t hash) const;

  // Both have all terms. Indexing needs the speed of the second.
  std::map<std::string_view, TermId> ids_;
  IdTable ids_by_hash_;
  std::deque<Term> terms_;
  std::vector<TermId> free_;
  std::vector<const Term*> prefetched_;  // reused
  size_t records_ = 0;
};

// Visits terms in order, in steps. The dictionary may change between the steps.
class TermScan {
 public:
  // The terms that consist of `kind`, `start` and any further text.
  explicit TermScan(std::string kind, std::string start = {})
      : kind_(std::move(kind)), start_(std::move(start)), next_(start_) {}

  // `visit` gets each term without `kind`, and returns false to end the scan. Returns true when the scan has ended.
  bool Step(const Dictionary& dictionary, Pacer pacer, const std::function<bool(std::string_view, TermId)>& visit);

 private:
  std::string kind_, start_, next_;
};

}  // namespace tessera::search
