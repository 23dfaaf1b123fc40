#include "server/search/engine/scoring.h"

#include <algorithm>
#include <bit>
#include <cmath>

#include <fmt/format.h>
#include <utility>
#include "protocol/args.h"

namespace tessera::search {
namespace {

// How far apart the words of an intersection or a union are; at least 1.
double Spread(const Plan& plan, DocId id, const DocumentRecord& record) {
  if (plan.kind != Plan::Kind::kAnd && plan.kind != Plan::Kind::kOr) return 1;
  double squares = 0;
  std::vector<uint32_t> previous;
  for (const Plan& child : plan.children) {
    std::vector<uint32_t> positions = child.Positions(id, record);
    if (positions.empty()) continue;
    uint32_t gap = previous.empty() ? 0 : UINT32_MAX;
    for (size_t a = 0, b = 0; a < previous.size() && b < positions.size(); previous[a] < positions[b] ? ++a : ++b)
      gap = std::min(gap, std::max(previous[a], positions[b]) - std::min(previous[a], positions[b]));
    squares += static_cast<double>(gap) * gap;
    previous = std::move(positions);
  }
  return std::max(1.0, std::floor(std::sqrt(squares)));
}

double HammingScore(std::string_view a, std::string_view b) {
  if (a.empty() || a.size() != b.size()) return 0;
  double bits = 0;
  for (size_t i = 0; i < a.size(); ++i) bits += std::popcount(static_cast<unsigned char>(a[i] ^ b[i]));
  return 1 / (1 + bits);
}

constexpr std::string_view kScorerNames[] = {"BM25STD",       "BM25STD.NORM", "BM25STD.TANH", "BM25",   "TFIDF",
                                             "TFIDF.DOCNORM", "DISMAX",       "DOCSCORE",     "HAMMING"};

template <typename... Values>
void Explain(std::vector<aggregate::Value>* lines, std::vector<aggregate::Value> parts, std::string_view format,
             const Values&... values) {
  if (lines != nullptr)
    lines->push_back(ExplanationOf(fmt::vformat(format, fmt::make_format_args(values...)), std::move(parts)));
}

void ListMatchedTerms(const Plan& plan, DocId id, const DocumentRecord& record, std::vector<aggregate::Value>& terms) {
  constexpr size_t kTermsMax = 100;
  if (plan.kind == Plan::Kind::kNot || terms.size() == kTermsMax || !plan.Matches(id, record)) return;
  plan.ForEachTermIn(record, [&terms](const PlanTerm& term, std::span<const Occurrence> occurrences) {
    const auto counts = [&term](const Occurrence& occurrence) { return term.fields[occurrence.text_ordinal]; };
    if (!term.text.empty() && std::ranges::any_of(occurrences, counts))
      terms.push_back(aggregate::Value::String(term.text));
    return terms.size() < kTermsMax;
  });
  for (const Plan& child : plan.children) ListMatchedTerms(child, id, record, terms);
}

}  // namespace

std::optional<Scorer> ScorerNamed(std::string_view name) {
  for (size_t i = 0; i < std::size(kScorerNames); ++i)
    if (protocol::EqualsIgnoreCase(name, kScorerNames[i])) return static_cast<Scorer>(i);
  return std::nullopt;
}

std::string_view NameOf(Scorer scorer) { return kScorerNames[static_cast<size_t>(scorer)]; }

aggregate::Value ExplanationOf(std::string line, std::vector<aggregate::Value> parts) {
  using aggregate::Value;
  if (parts.empty()) return Value::String(std::move(line));
  return Value::List({Value::String(std::move(line)), Value::List(std::move(parts))});
}

void Normalize(Hit& hit, double highest_score) {
  const double plain = hit.score;
  if (highest_score > 0) hit.score /= highest_score;
  if (hit.details == nullptr || hit.details->explanation.items == nullptr) return;
  const std::string line = fmt::format("Final BM25STD.NORM: {:.2f} = Original Score: {:.2f} / Max Score: {:.2f}",
                                       hit.score, plain, highest_score);
  hit.details = std::make_shared<HitDetails>(
      HitDetails{ExplanationOf(line, *hit.details->explanation.items->back().items), hit.details->terms});
}

Scoring::Scoring(const Index& index, const Query& query)
    : index_(index),
      options_(query.options),
      average_length_(index.average_length()),
      counts_frequencies_(!index.schema().no_frequencies),
      knn_(query.knn.has_value()) {
  for (const Field& field : index.schema().fields)
    if (field.type == FieldType::kText) weights_.push_back(field.weight);
}

double Scoring::Score(const Plan& plan, DocId id, const DocumentRecord& record) const {
  return Total(plan, id, record, nullptr);
}

std::shared_ptr<const HitDetails> Scoring::DetailsOf(const Plan& plan, DocId id, const DocumentRecord& record) const {
  using aggregate::Value;
  if (!options_.explains_scores && !options_.lists_terms) return nullptr;
  const ByteBudget::Scope scope(*options_.budget);
  Lines lines, terms;
  if (options_.explains_scores) Total(plan, id, record, &lines);
  if (options_.lists_terms) ListMatchedTerms(plan, id, record, terms);
  return std::make_shared<HitDetails>(
      HitDetails{lines.empty() ? Value() : lines[0], terms.empty() ? Value::Null() : Value::List(std::move(terms))});
}

double Scoring::Total(const Plan& plan, DocId id, const DocumentRecord& record, Lines* lines) const {
  const Scorer scorer = options_.scorer;
  if (scorer == Scorer::kHamming) {
    const double score = HammingScore(options_.payload, index_.PayloadOf(id));
    Explain(lines, {},
            score == 0 ? "Payloads provided to scorer vary in length"
                       : "String length is {}. Bit count is {:.0f}. Result is (1 / count + 1) = {:.2f}",
            options_.payload.size(), 1 / score - 1, score);
    return score;
  }
  if (scorer == Scorer::kDocScore || (knn_ && plan.kind == Plan::Kind::kAll)) {
    Explain(lines, {}, "Document's score is {:.2f}", record.score);
    return record.score;
  }
  if (scorer == Scorer::kDisMax) return Sum(plan, id, record, lines);

  Lines parts;
  const double sum = Sum(plan, id, record, lines != nullptr ? &parts : nullptr), score = sum * record.score;
  if (is_standard_bm25()) {
    Explain(lines, std::move(parts), "Final BM25 : words BM25 {:.2f} * document score {:.2f}", sum, record.score);
    if (scorer != Scorer::kBm25StdTanh) return score;
    if (lines != nullptr)
      Explain(lines, std::exchange(*lines, {}),
              "Final Normalized BM25 : tanh(stretch factor 1/{:g} * Final BM25 {:.2f})", options_.tanh_factor, score);
    return std::tanh(score / options_.tanh_factor);
  }
  const double spread = Spread(plan, id, record);
  if (scorer == Scorer::kBm25) {
    Explain(lines, std::move(parts), "Final BM25 : words BM25 {:.2f} * document score {:.2f} / slop {:g}", sum,
            record.score, spread);
    return score / spread;
  }
  const double norm = scorer == Scorer::kTfIdf ? record.max_frequency : std::max(record.length, 1.0F);
  Explain(lines, std::move(parts), "Final TFIDF : words TFIDF {:.2f} * document score {:.2f} / norm {:g} / slop {:g}",
          sum, record.score, norm, spread);
  return score / norm / spread;
}

// A tag counts as a word that occurs once. BM25STD has no value for it in an index without words.
bool Scoring::HasScoredTerms(const Plan& plan) const {
  return plan.kind == Plan::Kind::kWords || (plan.node->kind == QueryNode::Kind::kTag && options_.scores_filters &&
                                             !knn_ && (average_length_ > 0 || !is_standard_bm25()));
}

double Scoring::Sum(const Plan& plan, DocId id, const DocumentRecord& record, Lines* lines) const {
  using Kind = Plan::Kind;
  if (!HasScoredTerms(plan) && (plan.children.empty() || plan.kind == Kind::kNot))
    return ScoreOfCondition(plan, record, lines);
  const double weight = plan.node->weight;
  const bool takes_best = options_.scorer == Scorer::kDisMax && plan.kind != Kind::kAnd;
  const bool single = plan.terms.size() == 1;  // it is explained without a line for the sum
  Lines parts;
  Lines* const part_lines = lines == nullptr || single ? lines : &parts;
  double sum = 0;
  const auto add = [&sum, takes_best](double score) { sum = takes_best ? std::max(sum, score) : sum + score; };
  plan.ForEachTermIn(record, [&](const PlanTerm& term, std::span<const Occurrence> occurrences) {
    double frequency = plan.kind == Kind::kTags ? 1 : 0;
    for (const Occurrence& occurrence : occurrences)
      if (plan.kind == Kind::kWords && term.fields[occurrence.text_ordinal])
        frequency += weights_[occurrence.text_ordinal];
    if (frequency > 0)
      add(ScoreOfTerm(term, single ? weight : 1, counts_frequencies_ ? frequency : 1, record, part_lines));
    return true;
  });
  if (single) return sum;
  for (const Plan& child : plan.children) {
    // Absent words add nothing by themselves, so only an explanation has to check for them.
    const bool harmless = lines == nullptr && (child.kind == Kind::kWords || child.kind == Kind::kOr);
    if (plan.kind == Kind::kAnd || harmless || child.Matches(id, record)) add(Sum(child, id, record, part_lines));
  }
  Explain(lines, std::move(parts),
          options_.scorer == Scorer::kDisMax ? "{2:.2f} = Weight {0:.2f} * children DISMAX {1:.2f}"
          : is_tf_idf()                      ? "(Weight {:.2f} * total children TFIDF {:.2f})"
                                             : "(Weight {:.2f} * children BM25 {:.2f})",
          weight, sum, weight * sum);
  return weight * sum;
}

// The query * counts as a word that occurs once in each document. For the older scorers, so does a range.
double Scoring::ScoreOfCondition(const Plan& plan, const DocumentRecord& record, Lines* lines) const {
  const bool is_range = plan.kind == Plan::Kind::kNumeric || plan.kind == Plan::Kind::kGeo;
  if (knn_ || (plan.kind != Plan::Kind::kAll && (!is_range || is_standard_bm25() || !options_.scores_filters))) {
    Explain(lines, {}, "Irrelevant token -> score is 0");
    return 0;
  }
  const double weight = plan.node->weight;
  if (!is_tf_idf()) return ScoreOfTerm({.rarity = 1, .bm25_rarity = 1, .text = "*"}, weight, 1, record, lines);
  Explain(lines, {}, "(TFIDF {0:.2f} = Weight {0:.2f} * Frequency 1)", weight);
  return weight;
}

double Scoring::ScoreOfTerm(const PlanTerm& term, double weight, double frequency, const DocumentRecord& record,
                            Lines* lines) const {
  constexpr double kSaturation = 1.2F;   // k1; Redis's scores have it in single precision
  constexpr double kLengthShare = 0.75;  // b
  constexpr size_t kLineBytes = 384;
  if (lines != nullptr && !options_.budget->Take(kLineBytes + term.text.size())) return 0;
  double score = weight * frequency;
  if (is_standard_bm25()) {
    const double length = average_length_ > 0 ? kLengthShare * record.length / average_length_ : kLengthShare;
    score = weight * term.bm25_rarity * frequency * (kSaturation + 1) /
            (frequency + kSaturation * (1 - kLengthShare + length));
    Explain(lines, {},
            "{0}: ({1:.2f} = Weight {2:.2f} * IDF {3:.2f} * (F {4:.2f} * (k1 1.2 + 1)) / (F {4:.2f} + k1 1.2 * "
            "(1 - b 0.75 + b 0.75 * Doc Len {5:g} / Average Doc Len {6:.2f})))",
            term.text, score, weight, term.bm25_rarity, frequency, record.length, average_length_);
  } else if (is_tf_idf()) {
    score *= term.rarity;
    Explain(lines, {}, "(TFIDF {:.2f} = Weight {:.2f} * TF {:g} * IDF {:.2f})", score, weight, frequency, term.rarity);
  } else if (options_.scorer == Scorer::kBm25) {
    score = score * term.rarity / (frequency + kSaturation * (0.5 + 0.5 * average_length_));
    Explain(lines, {},
            "({0:.2f} = Weight {1:.2f} * IDF {2:.2f} * F {3:g} / (F {3:g} + k1 1.2 * (1 - b 0.5 + b 0.5 * "
            "Average Len {4:.2f})))",
            score, weight, term.rarity, frequency, average_length_);
  } else {
    Explain(lines, {}, "DISMAX {:.2f} = Weight {:.2f} * Frequency {:g}", score, weight, frequency);
  }
  return score;
}

}  // namespace tessera::search
