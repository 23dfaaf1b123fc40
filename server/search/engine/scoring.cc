#include "server/search/engine/scoring.h"

#include <algorithm>
#include <bit>
#include <cmath>

#include "protocol/args.h"

namespace tessera::search {
namespace {

// How far apart the words of an intersection are; at least 1.
double Spread(const Plan& plan, DocId id, const DocumentRecord& record) {
  if (plan.kind != Plan::Kind::kAnd) return 1;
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

}  // namespace

std::optional<Scorer> ScorerNamed(std::string_view name) {
  constexpr std::string_view kNames[] = {"BM25STD",       "BM25STD.NORM", "BM25STD.TANH", "BM25",   "TFIDF",
                                         "TFIDF.DOCNORM", "DISMAX",       "DOCSCORE",     "HAMMING"};
  for (size_t i = 0; i < std::size(kNames); ++i)
    if (protocol::EqualsIgnoreCase(name, kNames[i])) return static_cast<Scorer>(i);
  return std::nullopt;
}

Scoring::Scoring(const Index& index, const QueryOptions& options)
    : index_(index),
      options_(options),
      average_length_(index.average_length()),
      counts_frequencies_(!index.schema().no_frequencies) {
  for (const Field& field : index.schema().fields)
    if (field.type == FieldType::kText) weights_.push_back(field.weight);
}

double Scoring::Score(const Plan& plan, DocId id, const DocumentRecord& record) const {
  if (options_.scorer == Scorer::kDocScore) return record.score;
  if (options_.scorer == Scorer::kHamming) return HammingScore(options_.payload, index_.PayloadOf(id));
  // For TF-IDF, the query * is one term that occurs once in each document.
  const bool all = plan.kind == Plan::Kind::kAll;
  if (all && options_.scorer != Scorer::kTfIdf && options_.scorer != Scorer::kTfIdfDocNorm) return record.score;
  const double sum = all ? 1 : Sum(plan, id, record);
  if (sum == 0) return 0;
  switch (options_.scorer) {
    case Scorer::kBm25StdTanh:
      return std::tanh(sum * record.score / options_.tanh_factor);
    case Scorer::kBm25:
      return sum * record.score / Spread(plan, id, record);
    case Scorer::kTfIdf:
      return sum * record.score / record.max_frequency / Spread(plan, id, record);
    case Scorer::kTfIdfDocNorm:
      return sum * record.score / std::max(record.length, 1.0F) / Spread(plan, id, record);
    case Scorer::kDisMax:
      return sum;
    default:
      return sum * record.score;
  }
}

double Scoring::Sum(const Plan& plan, DocId id, const DocumentRecord& record) const {
  using Kind = Plan::Kind;
  const bool takes_best = options_.scorer == Scorer::kDisMax && plan.kind != Kind::kAnd;
  double sum = 0;
  const auto add = [&sum, takes_best](double score) { sum = takes_best ? std::max(sum, score) : sum + score; };
  if (plan.kind == Kind::kWords) {
    plan.ForEachTermIn(record, [&](const PlanTerm& term, std::span<const Occurrence> occurrences) {
      double frequency = 0;
      for (const Occurrence& occurrence : occurrences)
        if (term.fields[occurrence.text_ordinal]) frequency += weights_[occurrence.text_ordinal];
      if (frequency > 0) add(ScoreOfTerm(term, counts_frequencies_ ? frequency : 1, record));
      return true;
    });
  } else if (plan.kind != Kind::kNot) {
    // Words that are absent add nothing by themselves. An intersection may be present in part.
    for (const Plan& child : plan.children)
      if (plan.kind == Kind::kAnd || child.kind != Kind::kAnd || child.Matches(id, record)) add(Sum(child, id, record));
  }
  return sum * plan.node->weight;
}

double Scoring::ScoreOfTerm(const PlanTerm& term, double frequency, const DocumentRecord& record) const {
  constexpr double kSaturation = 1.2F;   // k1; Redis's scores have it in single precision
  constexpr double kLengthShare = 0.75;  // b
  switch (options_.scorer) {
    case Scorer::kTfIdf:
    case Scorer::kTfIdfDocNorm:
      return frequency * term.rarity;
    case Scorer::kDisMax:
      return frequency;
    case Scorer::kBm25:
      return term.rarity * frequency / (frequency + kSaturation * (0.5 + 0.5 * average_length_));
    default: {
      const double length = average_length_ > 0 ? record.length / average_length_ : 1;
      return term.bm25_rarity * frequency * (kSaturation + 1) /
             (frequency + kSaturation * (1 - kLengthShare + kLengthShare * length));
    }
  }
}

}  // namespace tessera::search
