#include "server/search/aggregation/hybrid_explanation.h"

#include <fmt/format.h>

#include "server/search/engine/scoring.h"

namespace tessera::search {
namespace {

// The lines about one of the two rankings.
struct Branch {
  std::string summand, headline;
  std::vector<aggregate::Value> parts;
};

Branch BranchOf(const HybridRequest& request, std::string_view name, RankedScore ranked, double weight) {
  const std::string start = fmt::format("{} {} = ", name, request.linear ? "contribution" : "rank");
  if (ranked.rank == 0) return {fmt::format("0 [{}: no match]", name), start + "<no match>"};
  if (!request.linear)
    return {fmt::format("1 / (constant {:.2f} + rank {})", request.constant, ranked.rank),
            start + std::to_string(ranked.rank)};
  const std::string product = fmt::format("{:.4f} * {:.4f}", weight, ranked.score);
  return {product,
          fmt::format("{}{} = {:.4f}", start, product, weight * ranked.score),
          {ExplanationOf(fmt::format("normalized {} score = {:.4f}", name, ranked.score))}};
}

}  // namespace

aggregate::Value ExplainHybridScore(const HybridRequest& request, double combined, RankedScore text, RankedScore vector,
                                    const aggregate::Value& text_explanation) {
  Branch words = BranchOf(request, "text", text, request.alpha);
  if (text.rank != 0) {
    words.parts.push_back(text_explanation);
    words.parts = {
        ExplanationOf(fmt::format("Text scorer: {}", NameOf(request.text.query.options.scorer)), words.parts)};
  }

  Branch near = BranchOf(request, "vector", vector, request.beta);
  near.parts.push_back(ExplanationOf(near.headline));
  std::string mode = "KNN";
  if (request.radius) {
    mode = fmt::format("RANGE: radius={:.4f}", *request.radius);
    if (request.epsilon) mode += fmt::format(", epsilon={}", *request.epsilon);
    near.parts.insert(near.parts.begin(), ExplanationOf(fmt::format("matched within radius = {}", vector.rank != 0)));
  }

  const std::string method =
      request.linear
          ? fmt::format("LINEAR: alpha={:.4f}, beta={:.4f}, window={}", request.alpha, request.beta, request.window)
          : fmt::format("RRF: window={}, constant={:.2f}", request.window, request.constant);
  const aggregate::Value both = ExplanationOf(
      "Hybrid score (" + method + ")",
      {ExplanationOf(words.headline, words.parts), ExplanationOf("vector branch (" + mode + ")", near.parts)});
  return aggregate::Value::List(
      {aggregate::Value::String(protocol::DoubleText(combined)),
       ExplanationOf(fmt::format("final score: {} + {} = {:.17g}", words.summand, near.summand, combined), {both})});
}

}  // namespace tessera::search
