#include "server/search/aggregation/hybrid_request.h"

#include <fmt/format.h>

#include <algorithm>
#include <cmath>
#include <utility>

namespace tessera::search {
namespace {

using protocol::ArgReader;

class HybridParser {
 public:
  HybridParser(Arguments arguments, const Schema& schema, const config::Config& config, HybridRequest& request)
      : arguments_(arguments), args_(arguments, 0), schema_(schema), config_(config), request_(request) {}

  std::string Parse() {
    ParseText();
    ParseVector();
    while (args_.HasNext()) ParseOption();
    if (!args_.ok()) return args_.error();
    request_.text.query.options.dialect = std::max(2, request_.text.query.options.dialect);
    request_.vector = request_.text;
    request_.vector.scores = false;
    request_.vector.query.options.explains_scores = request_.text.query.options.scores_filters = false;
    request_.neighbours = request_.radius ? request_.window : std::min(request_.neighbours, request_.window);
    if (std::string error = ParseQuery(text_, schema_, request_.text.query); !error.empty()) return error;
    if (request_.text.query.knn) return "Vector expressions are not allowed in FT.HYBRID SEARCH";
    return BuildVectorQuery();
  }

 private:
  static void Unknown(ArgReader& args, std::string_view clause) {
    args.Fail(fmt::format("Unknown argument `{}` in {}", args.Peek(), clause));
  }

  // A count and that many arguments.
  ArgReader TakeClause(std::string_view clause) {
    const auto left = static_cast<int64_t>(args_.Remaining()) - 1;
    const auto count =
        static_cast<size_t>(args_.NextIntBetween(0, left, fmt::format("Invalid argument count of {}", clause)));
    const ArgReader reader(args_.ok() ? arguments_.subspan(args_.index(), count) : Arguments(), 0);
    args_.Skip(count);
    return reader;
  }

  static uint64_t TakePositive(ArgReader& args, std::string_view name) {
    return static_cast<uint64_t>(args.NextIntBetween(1, INT32_MAX, fmt::format("Invalid {} value", name)));
  }

  static double TakeAmount(ArgReader& args, std::string_view name) {
    const std::string error = fmt::format("Invalid {} value", name);
    const double amount = args.NextDouble(error);
    if (amount < 0 || !std::isfinite(amount)) args.Fail(error);
    return amount;
  }

  void ParseText() {
    if (protocol::ParseInt64(args_.Peek()) && !args_.Check("2"))
      args_.Fail("FT.HYBRID currently supports only two subqueries");
    if (!args_.Check("SEARCH", 1)) args_.Fail("SEARCH keyword is required");
    text_ = args_.Next();
    while (args_.HasNext() && !args_.Check("VSIM", 2)) {
      if (args_.Check("YIELD_SCORE_AS"))
        request_.text_score_name = args_.Next();
      else if (!ReadQueryArgument(args_, request_.text))
        Unknown(args_, "SEARCH");
    }
    if (!args_.HasNext()) args_.Fail("VSIM keyword is required");
  }

  void ParseVector() {
    field_ = args_.Next();
    blob_ = args_.Next();
    for (;;) {
      if (args_.Check("KNN"))
        ParseMethod(TakeClause("KNN"), false);
      else if (args_.Check("RANGE"))
        ParseMethod(TakeClause("RANGE"), true);
      else if (!filter_ && args_.Check("FILTER"))
        ParseFilter();
      else if (args_.Check("YIELD_SCORE_AS"))
        request_.vector_score_name = args_.Next();
      else if (!ParsePolicy(args_))
        return;
    }
  }

  void ParseMethod(ArgReader args, bool range) {
    while (args.HasNext()) {
      if (!range && args.Check("K"))
        request_.neighbours = TakePositive(args, "K");
      else if (!range && args.Check("EF_RUNTIME"))
        attributes_ += fmt::format("$EF_RUNTIME: {}; ", TakePositive(args, "EF_RUNTIME"));
      else if (!range && args.Check("SHARD_K_RATIO"))
        TakeAmount(args, "SHARD_K_RATIO");  // permits shards to send fewer than K, which they never do
      else if (range && args.Check("RADIUS"))
        request_.radius = TakeAmount(args, "RADIUS");
      else if (range && args.Check("EPSILON"))
        attributes_ += fmt::format("$EPSILON: {:f}; ", request_.epsilon.emplace(TakeAmount(args, "EPSILON")));
      else if (args.Check("YIELD_SCORE_AS"))
        request_.vector_score_name = args.Next();
      else
        Unknown(args, range ? "RANGE" : "KNN");
    }
    if (range && !request_.radius) args.Fail("Missing required argument RADIUS");
    args_.Fail(args.error());
  }

  void ParseFilter() {
    if (!protocol::ParseUint64(args_.Peek())) {
      filter_ = args_.Next();
      return;
    }
    ArgReader args = TakeClause("FILTER");
    filter_ = args.Next();
    while (args.HasNext())
      if (!ParsePolicy(args)) Unknown(args, "FILTER");
    args_.Fail(args.error());
  }

  bool ParsePolicy(ArgReader& args) {
    if (args.Check("BATCH_SIZE")) return TakePositive(args, "BATCH_SIZE") != 0;
    if (!args.Check("POLICY")) return false;
    if (args.Check("ADHOC") || args.Check("ADHOC_BF"))
      policy_ = VectorClause::Policy::kExact;
    else if (args.Check("BATCHES"))
      policy_ = VectorClause::Policy::kGraph;
    else
      Unknown(args, "POLICY");
    return true;
  }

  void ParseCombine() {
    constexpr int64_t kWindowMax = 100'000;  // the rankings are sorted in one piece
    request_.linear = args_.Check("LINEAR");
    if (!request_.linear && !args_.Check("RRF")) Unknown(args_, "COMBINE");
    ArgReader args = TakeClause("COMBINE");
    while (args.HasNext()) {
      if (args.Check("WINDOW"))
        request_.window = static_cast<uint64_t>(
            args.NextIntBetween(1, kWindowMax, fmt::format("WINDOW must be between 1 and {}", kWindowMax)));
      else if (!request_.linear && args.Check("CONSTANT"))
        request_.constant = TakeAmount(args, "CONSTANT");
      else if (request_.linear && args.Check("ALPHA"))
        request_.alpha = args.NextDouble("Invalid ALPHA value");
      else if (request_.linear && args.Check("BETA"))
        request_.beta = args.NextDouble("Invalid BETA value");
      else if (args.Check("YIELD_SCORE_AS"))
        request_.combined_score_name = args.Next();
      else
        Unknown(args, "COMBINE");
    }
    args_.Fail(args.error());
    if (args_.Check("YIELD_SCORE_AS")) request_.combined_score_name = args_.Next();
  }

  void ParseOption() {
    if (args_.Check("COMBINE")) {
      ParseCombine();
    } else if (args_.Check("WITHCURSOR")) {
      request_.cursor = CursorOptions();
      request_.cursor->Parse(args_, CursorLimitsOf(config_));
    } else if (args_.Check("EXPLAINSCORE")) {
      request_.text.query.options.explains_scores = true;
    } else if (args_.Check("NOSORT")) {
      // Any order will do, and so does that of the scores.
    } else if (!request_.steps.ParseNext(args_) && !ReadQueryArgument(args_, request_.text)) {
      Unknown(args_, "FT.HYBRID");
    }
  }

  // The query parser checks the vector and its attributes. The filter is parsed on its own and joined as a tree.
  std::string BuildVectorQuery() {
    const Field* field = field_.starts_with('@') ? schema_.Find(field_.substr(1)) : nullptr;
    if (field == nullptr || field->type != FieldType::kVector)
      return fmt::format("Expected a VECTOR field: `{}`", field_);
    request_.metric = field->vector.metric;
    Query& query = request_.vector.query;
    const auto named =
        blob_.starts_with('$') ? query.options.parameters.find(blob_.substr(1)) : query.options.parameters.end();
    query.options.parameters["__vector"] = named == query.options.parameters.end() ? std::string(blob_) : named->second;

    Query filter;
    filter.options = query.options;
    if (std::string error = ParseQuery(filter_.value_or("*"), schema_, filter); !error.empty()) return error;
    if (filter.knn || !filter.distance_names.empty())
      return "Vector expressions are not allowed in FT.HYBRID VSIM FILTER";

    std::string name;
    for (const char c : field->name) {
      if (std::ispunct(static_cast<unsigned char>(c)) != 0 ? c != '_' : c == ' ') name += '\\';
      name += c;
    }
    const std::string clause = request_.radius ? fmt::format("@{}:[VECTOR_RANGE {} $__vector]", name, *request_.radius)
                                               : fmt::format("*=>[KNN {} @{} $__vector]", request_.neighbours, name);
    const std::string text = clause + "=>{" + attributes_ + "$YIELD_DISTANCE_AS: __distance}";
    if (std::string error = ParseQuery(text, schema_, query); !error.empty()) return error;
    if (query.knn) {
      query.knn->policy = policy_;
      query.root = std::move(filter.root);
    } else if (filter_) {
      QueryNode both;
      both.kind = QueryNode::Kind::kAnd;
      both.children = {std::move(query.root), std::move(filter.root)};
      query.root = std::move(both);
    }
    return {};
  }

  Arguments arguments_;
  ArgReader args_;
  const Schema& schema_;
  const config::Config& config_;
  HybridRequest& request_;
  std::string_view text_, field_, blob_;
  std::optional<std::string_view> filter_;
  std::string attributes_;
  VectorClause::Policy policy_ = VectorClause::Policy::kAutomatic;
};

}  // namespace

std::string ParseHybrid(Arguments arguments, const Schema& schema, const CommandContext& ctx, HybridRequest& request) {
  request.text = DefaultQueryRequest(ctx);
  return HybridParser(arguments, schema, ctx.config, request).Parse();
}

}  // namespace tessera::search
