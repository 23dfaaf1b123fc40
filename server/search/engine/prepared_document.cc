#include "server/search/engine/prepared_document.h"

#include <algorithm>
#include <cstring>
#include <span>

#include "server/search/engine/dictionary.h"
#include "server/search/engine/hashing.h"

namespace tessera::search {
namespace {

struct FieldTexts {
  const Field* field = nullptr;
  std::span<const Analysis::Text> values;
  uint64_t fingerprint = 0;

  // An empty value has no position of its own, so its term could not be told from those of other fields.
  bool IsLongText() const {
    constexpr size_t kLongBytes = 256;
    size_t bytes = 0;
    for (const Analysis::Text& value : values) {
      if (value.text.empty()) return false;
      bytes += value.text.size();
    }
    return field->type == FieldType::kText && bytes >= kLongBytes;
  }
};

std::vector<FieldTexts> GroupByField(std::span<const Analysis::Text> texts, const Schema& schema, uint64_t seed) {
  std::vector<FieldTexts> groups;
  while (!texts.empty()) {
    const uint16_t field = texts.front().field;
    uint64_t fingerprint = Fingerprint(schema.fields[field].name, seed);
    size_t count = 0;
    for (; count < texts.size() && texts[count].field == field; ++count)
      fingerprint = Fingerprint(texts[count].text, fingerprint);
    groups.push_back({&schema.fields[field], texts.first(count), fingerprint});
    texts = texts.subspan(count);
  }
  return groups;
}

class TermSplitter {
 public:
  TermSplitter(PreparedDocument& out, ByteBudget& budget) : out_(out), schema_(*out.schema), budget_(budget) {}

  Resumable Split(const FieldTexts& texts) {
    if (texts.field->type == FieldType::kTag) return SplitTags(texts);
    return Keep(texts) ? Resumable() : SplitWords(texts);
  }

 private:
  void Add(std::string_view term, uint32_t position, uint8_t text_ordinal) {
    if (budget_.Take(kBudgetBytesPerTerm + term.size())) out_.tokens.Push(term, position, text_ordinal);
  }

  bool Keep(const FieldTexts& texts) {
    const auto old =
        std::ranges::find(out_.previous.long_texts, texts.fingerprint, &TermSources::LongText::fingerprint);
    if (old == out_.previous.long_texts.end() || position_ + old->positions >= kPositionMax) return false;
    budget_.Take(old->budget_bytes);  // the limit must not depend on the document's history
    out_.kept_texts.push_back({texts.field->text_ordinal, static_cast<int32_t>(position_ - old->start)});
    out_.sources.long_texts.emplace_back(*old).start = position_;
    out_.length += old->words * texts.field->weight;
    position_ += old->positions;
    return true;
  }

  Resumable SplitWords(const FieldTexts& texts) {
    const Field& field = *texts.field;
    const std::string& language = out_.analysis.language;
    const uint32_t gap = std::clamp(schema_.word_rules.gap_between_values, 1U, kPositionMax), start = position_;
    const size_t held = budget_.held();
    const TermVisitor add = [&](std::string_view term) { Add(term, position_, field.text_ordinal); };
    uint32_t count = 0;
    for (const Analysis::Text& value : texts.values) {
      if (&value != texts.values.data()) position_ = std::min(position_ + gap - 1, kPositionMax);
      if (value.text.empty() && field.index_empty) add(WordTerm(""));
      for (Tokenizer words(value.text, language); !budget_.exceeded() && words.Next();) {
        if (every_.IsDue()) co_yield {};
        if (schema_.IsStopWord(words.word())) continue;
        position_ = std::min(position_ + 1, kPositionMax);
        ++count;
        VisitTermsOfWord(words.word(), field, schema_, language, add);
      }
    }
    out_.length += count * field.weight;
    if (texts.IsLongText() && position_ < kPositionMax)
      out_.sources.long_texts.push_back({texts.fingerprint, budget_.held() - held, start, position_ - start, count});
  }

  Resumable SplitTags(const FieldTexts& texts) {
    const Field& field = *texts.field;
    for (const Analysis::Text& value : texts.values) {
      const std::string_view text = value.text;
      for (size_t begin = 0, end = 0; begin <= text.size() && !budget_.exceeded(); begin = end + 1) {
        end = field.separator == 0 ? text.size() : std::min(text.find(field.separator, begin), text.size());
        const std::string_view tag = TrimSpaces(text.substr(begin, end - begin));
        if (!tag.empty() || field.index_empty)
          Add(TagTerm(value.field, field.case_sensitive ? std::string(tag) : FoldCase(tag)), 0, 0);
        if (every_.IsDue()) co_yield {};
      }
    }
  }

  PreparedDocument& out_;
  const Schema& schema_;
  ByteBudget& budget_;
  uint32_t position_ = 0;
  Every every_{256};
};

}  // namespace

void TokenQueue::Push(std::string_view term, uint32_t position, uint8_t text_ordinal) {
  constexpr size_t kBlockBytes = 8191;
  const Token token = {TableHash(term), static_cast<uint32_t>(term.size()), position, text_ordinal};
  if (blocks_.empty() || blocks_.back().size() + sizeof token + term.size() > kBlockBytes)
    blocks_.emplace_back().reserve(kBlockBytes);
  blocks_.back().append(reinterpret_cast<const char*>(&token), sizeof token).append(term);
  ++size_;
}

std::span<uint32_t> TokenQueue::PeekHashes(std::span<uint32_t> hashes) {
  if (read_bytes_ == blocks_.front().size()) {
    blocks_.pop_front();
    read_bytes_ = 0;
  }
  size_t count = 0;
  Token token;
  for (size_t at = read_bytes_; at < blocks_.front().size() && count < hashes.size();
       at += sizeof token + token.bytes) {
    std::memcpy(&token, blocks_.front().data() + at, sizeof token);
    hashes[count++] = token.hash;
  }
  return hashes.first(count);
}

TokenQueue::Token TokenQueue::Pop(std::string_view& term) {
  const char* at = blocks_.front().data() + read_bytes_;
  Token token;
  std::memcpy(&token, at, sizeof token);
  term = {at + sizeof token, token.bytes};
  read_bytes_ += sizeof token + token.bytes;
  --size_;
  return token;
}

Resumable PreparedDocument::Prepare(const Document& document, ByteBudget& budget) {
  error = Analyze(document, *schema, budget, analysis);
  const std::vector<Analysis::Text> texts = std::move(analysis.texts);
  if (!error.empty()) co_return;
  // With the key and the position, equal vectors have different fingerprints.
  for (size_t i = 0, first_of_field = 0; i < analysis.vectors.size(); ++i) {
    Analysis::Vector& vector = analysis.vectors[i];
    if (vector.field != analysis.vectors[first_of_field].field) first_of_field = i;
    vector.fingerprint = Fingerprint(vector.bytes, Fingerprint(key, i - first_of_field));
  }

  const uint64_t seed = Fingerprint(analysis.language, SecretSeed() + synonyms_version);
  const std::vector<FieldTexts> fields = GroupByField(texts, *schema, seed);
  sources.fingerprint = seed;
  for (const FieldTexts& field : fields) sources.fingerprint += field.fingerprint;
  for (const std::string& term : analysis.terms) sources.fingerprint += Fingerprint(term, seed);
  if (keeps_all_terms()) co_return;

  for (const std::string& term : analysis.terms) tokens.Push(term, 0, 0);
  TermSplitter splitter(*this, budget);
  for (const FieldTexts& field : fields) {
    for (Resumable split = splitter.Split(field); split.Next();) co_yield {};
    if (!budget.exceeded()) continue;
    error = TooExpensiveError(*field.field);
    co_return;
  }
}

}  // namespace tessera::search
