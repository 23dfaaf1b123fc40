// The documents of one index. Each is stored twice: in lists by term and by number, where a query finds its candidates,
// and as a record of its own, against which the query checks and scores them.
//
// A query holds a View. A document that is replaced or removed is only retired: it stays as it was until the older
// views have ended, so each query sees the index at one instant. FreeRetired then does the expensive part of the
// removal.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <unordered_map>
#include <utility>
#include <vector>

#include "server/search/engine/analysis.h"
#include "server/search/engine/dictionary.h"
#include "server/search/engine/document.h"
#include "server/search/engine/schema.h"
#include "server/search/engine/sorted_blocks.h"
#include "server/search/engine/text.h"

namespace tessera::vectors {
class Index;
}

namespace tessera::search {

inline constexpr int64_t kNeverStale = INT64_MAX;

struct Occurrence {
  TermId term;
  uint32_t position : 25;
  uint32_t text_ordinal : 7;
};

struct DocumentRecord {
  // The record is current from `added` until before `removed`. Both count changes of the index. A free record has 0.
  uint64_t added = 0, removed = 0;
  std::vector<Occurrence> occurrences;  // by term, then by position
  std::vector<IndexedNumber> numbers;
  std::string key;
  float score = 1, length = 0, max_frequency = 1;
  int64_t stale_after_ms = kNeverStale;

  bool current() const { return removed == UINT64_MAX; }
};

class Index {
 public:
  using Numbers = SortedBlocks<std::pair<double, DocId>>;

  explicit Index(Schema schema);
  Index(const Index&) = delete;
  ~Index();

  const Schema& schema() const { return *schema_; }
  // For users that outlast the next call of Extend.
  const std::shared_ptr<const Schema>& shared_schema() const { return schema_; }
  // `schema` has the same fields, and may have more after them. Documents have to be put again to fill those.
  void Extend(Schema schema);

  // Adds or replaces a document. After an error, the index has no document with this key. `stale_after_ms` is when the
  // key or one of its fields expires.
  std::string Put(std::string_view key, const Document& document, ByteBudget& budget,
                  int64_t stale_after_ms = kNeverStale);
  void Remove(std::string_view key);
  // Frees one retired document that no view sees. Returns false if there is none.
  bool FreeRetired();
  // Returns false if there is no such document.
  bool SetStaleAfter(std::string_view key, int64_t stale_after_ms);
  // The key of a document that has to be put again or removed by now.
  std::optional<std::string> FirstStale(int64_t now_ms) const;

  size_t size() const { return ids_.size(); }
  std::optional<DocId> Find(std::string_view key) const;
  std::vector<std::string> Keys() const;
  // How many documents have the term and are not retired. It may stop counting at `enough`.
  size_t CountCurrent(TermId term, size_t enough = SIZE_MAX) const;

  class View {
   public:
    explicit View(Index& index);
    View(const View&) = delete;
    ~View();
    bool Sees(const DocumentRecord& record) const { return record.added <= instant_ && instant_ < record.removed; }

   private:
    Index& index_;
    uint64_t instant_;
  };

  // For queries.
  DocId id_limit() const { return static_cast<DocId>(records_.size()); }
  const DocumentRecord& record(DocId id) const { return records_[id]; }
  std::string_view PayloadOf(DocId id) const;
  const Dictionary& dictionary() const { return dictionary_; }
  const Numbers& numbers(uint16_t field) const { return fields_[field].numbers; }
  const vectors::Index& vectors(uint16_t field) const { return *fields_[field].vectors; }
  double average_length() const { return ids_.empty() ? 0 : total_length_ / static_cast<double>(ids_.size()); }
  Stemmers& stemmers() const { return stemmers_; }

  // The sizes are estimates.
  struct Statistics {
    uint64_t last_sequence = 0;
    size_t occurrences = 0, numbers = 0;
    size_t list_bytes = 0, occurrence_bytes = 0, record_bytes = 0, key_bytes = 0, vector_bytes = 0;
    size_t total_bytes() const { return list_bytes + occurrence_bytes + record_bytes + key_bytes + vector_bytes; }
  };
  Statistics statistics() const;

 private:
  struct FieldIndex {
    Numbers numbers;
    std::unique_ptr<vectors::Index> vectors;
  };

  DocId NewId();
  void AddTerms(DocId id, const Analysis& analysis);
  void SetVectors(DocId id, const std::vector<Analysis::Vector>& wanted);
  void SetStaleAfter(DocId id, int64_t stale_after_ms);
  // Takes a document out of the current state. Views still see it.
  void Retire(DocId id);
  void ClearLists(DocId id);

  std::shared_ptr<const Schema> schema_;
  mutable Stemmers stemmers_;
  std::deque<DocumentRecord> records_;
  std::vector<DocId> free_ids_;
  std::unordered_map<std::string_view, DocId> ids_;  // of the current documents
  std::unordered_map<DocId, std::string> payloads_;
  Dictionary dictionary_;
  std::deque<FieldIndex> fields_;
  SortedBlocks<std::pair<int64_t, DocId>> stale_;
  uint64_t changes_ = 0, documents_put_ = 0;
  std::multiset<uint64_t> views_;
  std::deque<DocId> retired_;  // oldest first
  double total_length_ = 0;
  size_t occurrences_ = 0;
};

}  // namespace tessera::search
