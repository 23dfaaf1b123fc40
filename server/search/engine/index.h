// The documents of one index. Each is stored twice: in lists by term and by number, where a query finds its candidates,
// and as a record of its own, against which the query checks and scores them.
//
// A query holds a View. A document that is replaced or removed is only retired: it stays as it was until the older
// views have ended, so each query sees the index at one instant. FreeRetired then does the expensive part of the
// removal.
//
// Several threads may call the const functions at once, while no thread changes the index. Views begin and end on the
// thread that makes the changes.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "server/search/engine/analysis.h"
#include "server/search/engine/dictionary.h"
#include "server/search/engine/document.h"
#include "server/search/engine/prepared_document.h"
#include "server/search/engine/schema.h"
#include "server/search/engine/sorted_blocks.h"
#include "server/search/engine/text.h"

namespace tessera::vectors {
class Index;
}

namespace tessera::search {

inline constexpr int64_t kNeverStale = INT64_MAX;
inline constexpr DocId kNoDocument = UINT32_MAX;

struct Occurrence {
  TermId term;
  uint32_t position : 25;
  uint32_t text_ordinal : 7;
};

struct DocumentRecord {
  // The record is current from `added` until before `removed`. Both count changes of the index. A free record has 0.
  uint64_t added = 0, removed = 0;
  uint64_t sequence = 0;                // of the document's last write
  std::vector<Occurrence> occurrences;  // by term, then by position
  std::vector<IndexedNumber> numbers;
  std::string key;
  float score = 1, length = 0, max_frequency = 1;
  // Unchanged vectors keep their place in the graph, and pass from one version of a document to the next.
  DocId vectors_from = kNoDocument, vectors_to = kNoDocument;
  int64_t stale_after_ms = kNeverStale;
  TermSources sources;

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
  std::shared_ptr<const Schema> shared_schema() const { return schema_; }
  // `schema` has the same fields, and may have more after them. Documents have to be put again to fill those, and to
  // get new synonyms. With `hides_synonyms`, queries ignore the new synonyms until ShowSynonyms is called.
  void Extend(Schema schema, bool hides_synonyms = false);
  // The same for one synonym, without a copy of the others. Returns false if the word is in the group already.
  bool AddSynonym(const std::string& word, const std::string& group, bool hides_synonyms);
  void ShowSynonyms() { hidden_synonyms_.clear(); }
  bool Hides(const std::string& word, const std::string& group) const {
    return hidden_synonyms_.contains({word, group});
  }

  // A document is added or replaced in three steps: Begin, PreparedDocument::Prepare and Store. No document may be
  // stored or removed in between, or while Store pauses. Queries see the old version until Store ends. After an error,
  // the index has no document with this key. `stale_after_ms` is when the key or one of its fields expires.
  PreparedDocument Begin(std::string_view key) const;
  Resumable Store(PreparedDocument& document, int64_t stale_after_ms);
  // All three at once, and then the work on the graphs. Returns the error.
  std::string Put(std::string_view key, const Document& document, ByteBudget& budget);
  void Remove(std::string_view key);
  // Frees one retired document that no view sees, or a part of a large one. Returns false if there is none.
  bool FreeRetired();
  bool CanFreeRetired() const;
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
    uint64_t instant() const { return instant_; }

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
  vectors::Index& vectors(uint16_t field) { return *fields_[field].vectors; }
  uint64_t instant() const { return changes_; }
  // The label of a document's vectors now.
  uint64_t LabelOf(DocId id) const;
  // The version at the instant `viewed` of the document whose vectors had this label at the later instant `labelled`.
  DocId DocumentOf(uint64_t label, uint64_t labelled, uint64_t viewed) const;
  double average_length() const { return size() == 0 ? 0 : total_length_ / static_cast<double>(ids_.size()); }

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
  bool HasValues(DocId id, const PreparedDocument& document) const;
  bool HasVectors(DocId id, size_t field, const Analysis& analysis) const;
  // `id` is either `old` or a free record.
  Resumable WriteTerms(DocId id, DocId old, PreparedDocument& document);
  Resumable CopyKeptTerms(DocId id, DocId old, const PreparedDocument& document, std::vector<Occurrence>& out);
  Resumable WriteValues(DocId id, const Analysis& analysis, bool with_vectors);
  void HandOverVectors(DocId from, DocId to);
  void Publish(DocId id, DocId old, PreparedDocument& document);
  void SetStaleAfter(DocId id, int64_t stale_after_ms);
  // Takes a document out of the current state. Views still see it.
  void Retire(DocId id);
  // Returns false if entries remain.
  bool ClearSomeLists(DocId id);

  std::shared_ptr<Schema> schema_;
  std::vector<float> text_weights_;  // by Field::text_ordinal
  uint64_t synonyms_version_ = 0;
  std::set<std::pair<std::string, std::string>> hidden_synonyms_;
  std::deque<DocumentRecord> records_;
  std::vector<DocId> free_ids_;
  IdTable ids_;  // of the current documents, by key
  std::map<DocId, std::string> payloads_;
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
