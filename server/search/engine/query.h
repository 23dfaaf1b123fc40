// A parsed query. It refers to fields by their position in the schema, and owns all its strings.
#pragma once

#include <bitset>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include <atomic>
#include "server/base/byte_budget.h"
#include "server/search/engine/schema.h"
#include "server/search/engine/shape.h"

namespace tessera::search {

// A request keeps up to this many copies of its arguments and of its parsed query.
inline constexpr size_t kRequestCopies = 3;

inline constexpr int kEditsMax = 3;  // of a fuzzy term

using TextFields = std::bitset<kTextFieldsMax>;  // by Field::text_ordinal

struct NumberRange {
  double min = 0, max = 0;
  bool min_excluded = false, max_excluded = false;
};

struct Circle {
  double longitude = 0, latitude = 0, radius = 0;
  std::string unit;
  double meters = 0;
};

struct VectorClause {
  uint16_t field = 0;
  std::string blob, parameter;
  std::string given_options;  // as FT.EXPLAIN shows them
  uint64_t count = 0;         // KNN
  double radius = 0;          // VECTOR_RANGE
  uint32_t ef_runtime = 0;
  double epsilon = 0;
  enum class Policy : uint8_t { kAutomatic, kExact, kGraph } policy = Policy::kAutomatic;
  int distance = -1;  // position in Query::distance_names, or -1
};

struct QueryNode {
  enum class Kind : uint8_t {
    kNothing,
    kAll,
    // Words. Below a kTag node they stand for tags.
    kTerm,
    kPrefix,
    kSuffix,
    kInfix,
    kWildcard,
    kFuzzy,
    // With children.
    kPhrase,
    kAnd,
    kOr,
    kNot,
    kOptional,
    kTag,
    // Of one field.
    kNumeric,
    kGeo,
    kMissing,
    kShape,
    kVectorRange,
  };
  Kind kind = Kind::kNothing;
  std::string text;
  size_t offset = 0;  // of a word in the query string
  bool verbatim = false;
  std::optional<bool> phonetic;
  int edits = 0;  // kFuzzy
  TextFields text_fields = TextFields().set();
  uint16_t field = 0;
  double weight = 1;
  int slop = -1;  // kAnd; -1 allows any distance
  bool in_order = false;
  NumberRange range;
  Circle circle;
  ShapeRelation relation = ShapeRelation::kWithin;
  std::shared_ptr<const Shape> shape;
  VectorClause vector;
  std::vector<QueryNode> children;
};

enum class Scorer : uint8_t {
  kBm25Std,
  kBm25StdNorm,
  kBm25StdTanh,
  kBm25,
  kTfIdf,
  kTfIdfDocNorm,
  kDisMax,
  kDocScore,
  kHamming
};
std::optional<Scorer> ScorerNamed(std::string_view name);
std::string_view NameOf(Scorer scorer);

struct QueryProfile;

struct QueryOptions {
  int dialect = 1;
  std::map<std::string, std::string, std::less<>> parameters;
  bool verbatim = false, no_stop_words = false, in_order = false;
  int slop = -1;
  std::string language;  // empty: the index's
  std::optional<std::vector<std::string>> in_fields, in_keys;
  Scorer scorer = Scorer::kBm25Std;
  double tanh_factor = 4;
  std::string payload;  // for the HAMMING scorer
  size_t prefix_length_min = 2, expansions_max = 200;
  bool scores_filters = true;                         // whether tags and numbers add to the score
  bool explains_scores = false, lists_terms = false;  // see HitDetails
  // A run sets it if a pattern has more words than `expansions_max`. Copies of the query share it.
  std::shared_ptr<std::atomic<bool>> expansions_cut = std::make_shared<std::atomic<bool>>();
  // Of the whole request, from its arguments to its reply. Copies of the query share it.
  std::shared_ptr<ByteBudget> budget = std::make_shared<ByteBudget>();
  std::shared_ptr<QueryProfile> profile = {};  // only for FT.PROFILE
};

struct Query {
  QueryOptions options;
  QueryNode root;
  std::optional<VectorClause> knn;  // the nearest among the matches of `root`
  // The names under which vector clauses yield their distances.
  std::vector<std::string> distance_names;
};

// Reads `query.options`, and fills in the rest of `query`.
std::string ParseQuery(std::string_view text, const Schema& schema, Query& query);
// The FILTER and GEOFILTER arguments of FT.SEARCH: a field and 2 or 4 values. Call it after ParseQuery.
std::string AddRangeFilter(std::string_view field, Arguments values, const Schema& schema, Query& query);

}  // namespace tessera::search
