// The first half of indexing a document: reading its fields and splitting its texts into terms. It does not use the
// index, so it can run on any thread. Texts that have not changed since the previous version are not split again.
#pragma once

#include <cstdint>
#include <list>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "server/base/resumable.h"
#include "server/search/engine/analysis.h"

namespace tessera::search {

// The origin of a document's terms. The index keeps it to recognise unchanged fields.
struct TermSources {
  struct LongText {
    uint64_t fingerprint = 0;
    size_t budget_bytes = 0;
    uint32_t start = 0, positions = 0, words = 0;
  };
  uint64_t fingerprint = 0;  // of all fields that give terms
  // Short fields are not listed: splitting them again costs less than the memory would.
  std::vector<LongText> long_texts;
};

// Terms with their positions, packed into blocks.
class TokenQueue {
 public:
  struct Token {
    uint32_t hash, bytes;  // of the term
    uint32_t position : 25;
    uint32_t text_ordinal : 7;
  };

  size_t size() const { return size_; }
  void Push(std::string_view term, uint32_t position, uint8_t text_ordinal);
  // Fills the start of `hashes` with those of some next tokens, and returns that part. The queue must not be empty.
  std::span<uint32_t> PeekHashes(std::span<uint32_t> hashes);
  // Takes one of those tokens. The term is valid until the next PeekHashes.
  Token Pop(std::string_view& term);

 private:
  std::list<std::string> blocks_;
  size_t size_ = 0, read_bytes_ = 0;
};

struct PreparedDocument {
  // Index::Begin sets these.
  std::string key;
  std::shared_ptr<const Schema> schema;
  uint64_t synonyms_version = 0;
  TermSources previous;

  // Sets the rest.
  Resumable Prepare(const Document& document, ByteBudget& budget);
  bool keeps_all_terms() const { return sources.fingerprint == previous.fingerprint; }

  std::string error;
  Analysis analysis;  // without its texts
  TermSources sources;
  // Unless it keeps all terms: the new ones, and the TEXT fields whose terms stay and only move to other positions.
  struct KeptText {
    uint8_t text_ordinal = 0;
    int32_t shift = 0;
  };
  TokenQueue tokens;
  std::vector<KeptText> kept_texts;
  double length = 0;  // the words, each counted with its field's weight
};

}  // namespace tessera::search
