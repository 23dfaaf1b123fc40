#include <gtest/gtest.h>

#include <bitset>
#include <cmath>
#include <random>

#include "server/search/engine/highlight.h"
#include "tests/search/test_index.h"

namespace tessera::search {
namespace {

class Queries : public testing::Test {
 protected:
  void SetUp() override {
    test_.Put("a", {{"t", "red fox runs"}, {"g", "X, y z"}, {"n", "1"}, {"p", "0,0"}});
    test_.Put("b", {{"t", "the fox is red red"}, {"u", "running"}, {"g", "x"}, {"n", "2"}, {"p", "1,0"}});
    test_.Put("c", {{"t", "blue old whale"}, {"n", "-3"}, {"p", "179.9,0"}});
  }

  TestIndex test_{"i SCHEMA t TEXT u TEXT g TAG INDEXMISSING n NUMERIC p GEO"};
};

TEST_F(Queries, EachOperatorSelectsItsDocuments) {
  const std::pair<const char*, const char*> cases[] = {{"*", "abc"},
                                                       {"RED fox", "ab"},
                                                       {"\"red fox\"", "a"},
                                                       {"run", "ab"},
                                                       {"@u:run", "b"},
                                                       {"-fox", "c"},
                                                       {"red old|blue", "c"},
                                                       {"red ~whale", "ab"},
                                                       {"wh*", "c"},
                                                       {"*ox", "ab"},
                                                       {"%blur%", "c"},
                                                       {"w'?l*e'", "c"},
                                                       {"@g:{x}", "ab"},
                                                       {"@g:{y z}", "a"},
                                                       {"ismissing(@g)", "c"},
                                                       {"@n:[(1 +inf]", "b"},
                                                       {"@n!=1", "bc"},
                                                       {"@n<1", "c"},
                                                       {"@p:[0 0 111 km]", "a"},
                                                       {"@p:[0 0 112 km]", "ab"},
                                                       {"@p:[-179.9 0 30 km]", "c"},
                                                       {"(blue whale)=>{$slop:0}", ""},
                                                       {"(blue whale)=>{$slop:1}", "c"},
                                                       {"(fox red)=>{$inorder:true}", "b"}};
  for (const auto& [query, keys] : cases) EXPECT_EQ(test_.Keys(query), keys) << query;
}

TEST_F(Queries, ParserRefusesBadQueries) {
  const std::string deep = std::string(300, '(') + "x" + std::string(300, ')');
  for (const char* text :
       {"(red", "red)", "@z:red", "@n:{x}", "@n:[1 x]", "@p:[0 0 1 au]", "x=>{$y:1}", deep.c_str()}) {
    Query query{.options = {.dialect = 2}};
    EXPECT_NE(ParseQuery(text, test_.index.schema(), query), "") << text;
  }
}

TEST_F(Queries, ScoresFollowBm25) {
  const double rarity = std::log(1 + (3 - 2 + 0.5) / (2 + 0.5)), average_length = 10.0 / 3;
  const auto bm25 = [&](double frequency, double length) {
    return rarity * frequency * 2.2 / (frequency + 1.2 * (0.25 + 0.75 * length / average_length));
  };
  EXPECT_NEAR(test_.Run("red").at("a"), bm25(1, 3), 1e-5);
  EXPECT_NEAR(test_.Run("red").at("b"), bm25(2, 4), 1e-5);
  EXPECT_NEAR(test_.Run("red=>{$weight:3}").at("a"), 3 * bm25(1, 3), 1e-5);
  EXPECT_EQ(test_.Run("red", Scorer::kBm25StdNorm).at("b"), 1);
}

TEST_F(Queries, RunSeesTheIndexAsItWasAtItsStart) {
  const Query query = test_.Parse("fox");
  {
    QueryRun run(test_.index, query, {});
    test_.index.Remove("a");
    test_.Put("c", {{"t", "fox"}});
    EXPECT_FALSE(test_.index.FreeRetired());
    const TestIndex::Scores scores = TestIndex::Finish(run);
    EXPECT_TRUE(scores.size() == 2 && scores.contains("a") && scores.contains("b"));
  }
  EXPECT_EQ(test_.Keys("fox"), "bc");
}

TEST_F(Queries, InvalidValueRemovesTheDocument) {
  EXPECT_NE(test_.Put("a", {{"t", "fox"}, {"n", "one"}}), "");
  EXPECT_EQ(test_.Keys("fox"), "b");
}

TEST_F(Queries, HighlighterMarksStemsButNotNegatedWords) {
  const Query query = test_.Parse("run -fox");
  const HighlightOptions options;
  std::string marked;
  Highlighter(query, test_.index)
      .Apply("Fox, Runs!", test_.index.schema().fields[0], &options, nullptr, marked)
      .RunToEnd();
  EXPECT_EQ(marked, "Fox, <b>Runs</b>!");
}

// A document is a number from which its word, tag and numeric value follow.
struct ModelQuery {
  std::string text;
  std::bitset<60> matches;
};

ModelQuery RandomQuery(std::mt19937& random, int depth) {
  const auto kind = random() % (depth > 0 ? 7 : 3), n = random() % 60;
  if (kind >= 3) {
    const ModelQuery a = RandomQuery(random, depth - 1), b = RandomQuery(random, depth - 1);
    if (kind == 3) return {"(-" + a.text + ")", ~a.matches};
    if (kind == 4) return {"(" + a.text + " " + b.text + ")", a.matches & b.matches};
    return {"(" + a.text + "|" + b.text + ")", a.matches | b.matches};
  }
  const std::string texts[] = {"w" + std::to_string(n % 4), "@g:{g" + std::to_string(n % 5) + "}",
                               "@n:[(" + std::to_string(n) + " " + std::to_string(n + 9) + "]"};
  ModelQuery query{texts[kind]};
  for (size_t i = 0; i < 60; ++i)
    query.matches[i] = kind == 0 ? i % 4 == n % 4 : kind == 1 ? i % 5 == n % 5 : i > n && i <= n + 9;
  return query;
}

TEST(Index, RandomQueriesAgreeWithAModelWhileDocumentsChange) {
  std::mt19937 random(1);
  TestIndex test("i SCHEMA t TEXT g TAG n NUMERIC");
  std::map<std::string, size_t> model;
  for (int step = 0; step < 600; ++step) {
    const std::string key = std::to_string(random() % 80) + ",";
    const size_t n = model[key] = random() % 60;
    test.Put(key, {{"t", "w" + std::to_string(n % 4)}, {"g", "g" + std::to_string(n % 5)}, {"n", std::to_string(n)}});
    if (step % 4 == 0) {
      test.index.Remove(key);
      model.erase(key);
    }
    const ModelQuery query = RandomQuery(random, 3);
    std::string expected;
    for (const auto& [name, number] : model)
      if (query.matches[number]) expected += name;
    ASSERT_EQ(test.Keys(query.text), expected) << query.text;
  }
  for (const auto& entry : model) test.index.Remove(entry.first);
  while (test.index.FreeRetired()) {
  }
  EXPECT_EQ(test.index.dictionary().records(), 0u);
  EXPECT_EQ(test.index.statistics().numbers, 0u);
}

TEST(Index, NearestVectorsRespectTheFilter) {
  for (const std::string algorithm : {"FLAT", "HNSW"}) {
    TestIndex test("i SCHEMA n NUMERIC v VECTOR " + algorithm + " 6 TYPE INT8 DIM 1 DISTANCE_METRIC L2");
    for (char c = 'a'; c <= 'z'; ++c) test.Put({&c, 1}, {{"n", std::to_string(c % 2)}, {"v", std::string(1, c)}});
    const std::pair<const char*, const char*> cases[] = {
        {"*=>[KNN 3 @v $q]", "lmn"}, {"@n:[1 1]=>[KNN 3 @v $q]", "kmo"}, {"@v:[VECTOR_RANGE 4 $q]", "klmno"}};
    for (const auto& [text, keys] : cases) EXPECT_EQ(test.Keys(text), keys) << algorithm << text;
  }
}

TEST(Index, AddedSynonymsAreFoundWithoutDecoding) {
  Schema schema = TestIndex("i SCHEMA t TEXT").index.schema();
  schema.synonyms["tea"] = {"drink"};
  const std::string before = EncodeSchema(schema);
  EXPECT_TRUE(before.ends_with("21:7:synonym3:tea5:drink"));
  schema.synonyms = {{"chai", {"drink"}}, {"tea", {"drink", "meal"}}};
  const std::string after = EncodeSchema(schema);
  const std::vector<Synonym> added = AddedSynonyms(before, after);
  ASSERT_EQ(added.size(), 2u);
  EXPECT_EQ(added[0].term, "chai");
  EXPECT_EQ(added[1].group, "meal");
  EXPECT_TRUE(AddedSynonyms(before, after + "9:").empty());
  schema.aliases = {"other"};
  EXPECT_TRUE(AddedSynonyms(before, EncodeSchema(schema)).empty());
  schema.aliases.clear();
  schema.synonyms.erase("tea");
  EXPECT_TRUE(AddedSynonyms(before, EncodeSchema(schema)).empty());
}

TEST(Index, SchemaSurvivesEncoding) {
  const TestIndex test("i PREFIX 1 p: STOPWORDS 1 no SCHEMA t AS title TEXT WEIGHT 2 g TAG SEPARATOR ;");
  Schema schema;
  ASSERT_EQ(DecodeSchema(EncodeSchema(test.index.schema()), schema), "");
  EXPECT_TRUE(schema.Covers("p:1") && !schema.Covers("q:1"));
  EXPECT_TRUE(schema.IsStopWord("no") && !schema.IsStopWord("the"));
  ASSERT_EQ(schema.fields.size(), 2u);
  EXPECT_EQ(schema.fields[0].name, "title");
  EXPECT_EQ(schema.fields[0].weight, 2);
  EXPECT_EQ(schema.fields[1].separator, ';');
}

}  // namespace
}  // namespace tessera::search
