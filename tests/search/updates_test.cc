// Changes of documents: an updated index must answer like a new one, and a running query must not notice them.
#include <random>

#include "server/vectors/index.h"
#include "tests/search/test_index.h"

namespace tessera::search {
namespace {

constexpr std::string_view kUpdatedSchema =
    "i SCHEMA a TEXT INDEXEMPTY b TEXT WEIGHT 2 g TAG n NUMERIC v VECTOR HNSW 6 TYPE INT8 DIM 1 DISTANCE_METRIC L2";

std::string RandomWords(std::mt19937& random, size_t count) {
  std::string text;
  while (count-- > 0) text += "word" + std::to_string(random() % 12) + " ";
  return text;
}

void ChangeOneField(std::mt19937& random, TestIndex::Fields& fields) {
  constexpr std::string_view kNames[] = {"a", "b", "g", "n", "v", "other"};
  constexpr size_t kLengths[] = {0, 1, 3, 50, 60};
  const size_t field = random() % std::size(kNames);
  fields[kNames[field]] = field < 2 ? RandomWords(random, kLengths[random() % 5]) : std::to_string(random() % 10);
  if (random() % 8 == 0) fields.erase(kNames[field]);
}

TEST(Updates, AgreeWithANewIndexAndLeaveRunningQueriesAlone) {
  constexpr std::string_view kQueries[] = {
      "word1",    "\"word2 word3\"",  "@b:word4 -@g:{1|2}",      "@a:\"\"",
      "@n:[3 7]", "*=>[KNN 9 @v $q]", "@n:[0 5]=>[KNN 9 @v $q]", "@v:[VECTOR_RANGE 3200 $q]"};
  std::mt19937 random(1);
  TestIndex test(kUpdatedSchema);
  std::map<std::string, TestIndex::Fields> model;
  const auto change = [&] {
    const std::string key = std::to_string(random() % 5);
    ChangeOneField(random, model[key]);
    EXPECT_EQ(test.Put(key, model[key]), "");
  };
  for (size_t step = 0; step < 400; ++step) {
    change();
    while (test.index.FreeRetired()) continue;
    TestIndex fresh(kUpdatedSchema);
    for (const auto& [key, fields] : model) fresh.Put(key, fields);
    ASSERT_EQ(test.index.dictionary().records(), fresh.index.dictionary().records());
    const std::string_view text = kQueries[step % std::size(kQueries)];
    for (const Scorer scorer : {Scorer::kBm25Std, Scorer::kTfIdf})
      ASSERT_EQ(test.Run(text, scorer), fresh.Run(text, scorer)) << text;

    const Query query = test.Parse(text, Scorer::kDocScore);
    QueryRun run(test.index, query, {});
    for (int i = 0; i < 3; ++i) change();
    ASSERT_EQ(TestIndex::Finish(run), fresh.Run(text, Scorer::kDocScore)) << text;
  }
}

TEST(Updates, SplitOnlyChangedTextsAndKeepUnchangedVectors) {
  std::mt19937 random(2);
  TestIndex test(kUpdatedSchema);
  TestIndex::Fields fields = {{"a", "x"}, {"b", RandomWords(random, 100)}, {"v", "m"}};
  test.Put("k", fields);
  fields["n"] = "1";
  EXPECT_EQ(test.Prepare("k", fields).tokens.size(), 0u);
  fields["a"] = "y z";
  PreparedDocument prepared = test.Prepare("k", fields);
  EXPECT_EQ(prepared.tokens.size(), 2u);
  const Index::View view(test.index);
  test.index.Store(prepared, kNeverStale).RunToEnd();
  EXPECT_EQ(test.index.vectors(4).size(), 1u);
  EXPECT_EQ(test.index.vectors(4).unlinked(), 0u);
}

TEST(Updates, ALargeDocumentAppearsAtOnceAfterManyPauses) {
  std::mt19937 random(3);
  TestIndex test(kUpdatedSchema);
  test.Put("k", {{"a", "old"}});
  PreparedDocument prepared = test.Prepare("k", {{"a", "first " + RandomWords(random, 9000) + "very last"}});
  size_t pauses = 0;
  for (Resumable storing = test.index.Store(prepared, kNeverStale); storing.Next(); ++pauses)
    ASSERT_EQ(test.Keys("old") + "," + test.Keys("first"), "k,");
  EXPECT_GT(pauses, 30u);
  EXPECT_EQ(test.Keys("old") + "," + test.Keys("first \"very last\""), ",k");
}

TEST(IdTable, FindsItsIdsWhileItGrowsAndShrinks) {
  constexpr uint32_t kIds = 20000;
  const auto hash = [](uint32_t id) { return id / 3 * 2654435761U; };
  IdTable table;
  for (uint32_t id = 0; id < kIds; ++id) table.Insert(hash(id), id);
  const size_t full_bytes = table.MemoryBytes();
  for (uint32_t id = 0; id < kIds; ++id)
    if (id % 20 != 0) table.Erase(hash(id), id);
  for (uint32_t id = 0; id < kIds; ++id)
    ASSERT_EQ(table.Find(hash(id), [id](uint32_t other) { return other == id; }).has_value(), id % 20 == 0);
  EXPECT_LT(table.MemoryBytes(), full_bytes / 2);
}

}  // namespace
}  // namespace tessera::search
