// Query strings in every dialect. A query that parses can be explained, highlighted and run, and its hits are exactly
// the documents that match its plan, although the index changes between the steps of the run.
//
//   input = dialect:u8 query
#include <cstdlib>
#include <map>

#include "server/search/engine/explain.h"
#include "server/search/engine/highlight.h"
#include "server/search/engine/query_run.h"
#include "tests/fuzz/fuzz.h"

using namespace tessera::search;

namespace {

struct Fields final : Document {
  std::vector<FieldValue> Values(std::string_view path) const override {
    const auto found = values.find(path);
    if (found == values.end()) return {};
    return {{.text = found->second}};
  }
  std::optional<std::string> Load(std::string_view /*path*/, int /*dialect*/) const override { return std::nullopt; }
  void LoadAll(int /*dialect*/, NamedValues& /*out*/) const override {}

  std::map<std::string_view, std::string> values;
};

constexpr std::string_view kTexts[] = {"red foxes run", "the fox runs far", "", "Écosse red e\\-mail", "john far red"};
constexpr size_t kDocuments = 12;

Fields DocumentNumber(size_t i) {
  Fields document;
  document.values = {{"t", std::string(kTexts[i % 5])},
                     {"u", std::string(kTexts[i % 3])},
                     {"n", std::to_string(i)},
                     {"p", "1," + std::to_string(i)},
                     {"v", std::string(2, static_cast<char>(i))}};
  if (i % 4 != 0) document.values["g"] = i % 2 == 0 ? "red,a b" : "blue,";
  return document;
}

Schema MakeSchema() {
  constexpr std::string_view kArguments[] = {"idx",
                                             "SCHEMA",
                                             "t",
                                             "TEXT",
                                             "INDEXEMPTY",
                                             "u",
                                             "TEXT",
                                             "PHONETIC",
                                             "dm:en",
                                             "g",
                                             "TAG",
                                             "INDEXMISSING",
                                             "n",
                                             "NUMERIC",
                                             "p",
                                             "GEO",
                                             "v",
                                             "VECTOR",
                                             "HNSW",
                                             "6",
                                             "TYPE",
                                             "INT8",
                                             "DIM",
                                             "2",
                                             "DISTANCE_METRIC",
                                             "L2"};
  Schema schema, decoded;
  if (!ParseSchema(kArguments, schema).empty() || !DecodeSchema(EncodeSchema(schema), decoded).empty()) std::abort();
  return decoded;
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  if (size == 0) return 0;
  Index index(MakeSchema());
  Query query{.options = {.dialect = data[0] % 4 + 1, .parameters = {{"q", "ab"}, {"k", "3"}, {"w", "red"}}}};
  query.options.scorer = static_cast<Scorer>(data[0] / 4 % 9);
  query.options.explains_scores = query.options.lists_terms = size % 2 == 0;
  if (size % 3 == 0) query.options.language = kChinese;
  if (!ParseQuery({reinterpret_cast<const char*>(data) + 1, size - 1}, index.schema(), query).empty()) return 0;
  tessera::ByteBudget budget;
  for (size_t i = 0; i < kDocuments; ++i) index.Put(std::to_string(i), DocumentNumber(i), budget);
  if (ExplainQuery(query, index).empty()) std::abort();
  const HighlightOptions highlight;
  const SummaryOptions summary{.words = 2};
  std::string marked;
  Highlighter(query, index).Apply(kTexts[size % 5], index.schema().fields[0], &highlight, &summary, marked).RunToEnd();

  std::multiset<std::string> expected, found;
  Planner planner(query, index);
  planner.Step([] { return false; });
  for (DocId id = 0; id < index.id_limit(); ++id)
    if (planner.plan().Matches(id, index.record(id))) expected.insert(index.record(id).key);
  QueryRun run(index, query, {});
  const auto add = [&found](const Hit& hit) { found.emplace(hit.key); };
  for (size_t step = 0; step == 0 || !run.Step(add, [] { return true; }); ++step) {
    for (size_t i = step % 3; i < kDocuments && step < 8; i += 3) {
      index.Remove(std::to_string(i));
      Fields document = DocumentNumber(i + size % 7);
      document.values.erase("v");  // a larger graph would make vector ranges approximate
      index.Put(std::to_string(i + 1 + step), document, budget);
    }
  }
  if (query.knn ? found.size() != std::min<uint64_t>(query.knn->count, expected.size()) : found != expected)
    std::abort();
  return 0;
}

std::vector<std::string> FuzzCorpus() {
  std::vector<std::string> corpus;
  for (const char* query :
       {"*", "北京大学的圖書館 图书*", "\"fo\"* @n:[0..inf] @g:{$w $k a\\b}", "red fox | -far ~run",
        "@t|u:(fo* | *ed | *un*) \"fox runs\"", "%fix% | %%jhon%% | w'r?d*' | e\\-mail",
        "@g:{red | a b | bl* | \"x\" | $w | w'*e'}", "@n:[(1 +inf] -@n:[$k $k] @p:[1 2 500 km]",
        "@n>=3 @n!=5 | ismissing(@g) | @t:''", "(red far)=>{$slop:1; $inorder:true; $weight:2} jon=>{$phonetic:true}",
        "(@g:{red})=>[KNN $k @v $q EF_RUNTIME 5 AS d]", "*=>[KNN 2 @v $q]=>{$yield_distance_as:d}",
        "@v:[VECTOR_RANGE 17000 $q]=>{$epsilon:0.5; $yield_distance_as:r} | red"})
    for (const char* dialect : {"0", "1", "A"}) corpus.push_back(std::string(dialect) + query);
  return corpus;
}
