// An index of hashes that tests fill and query with plain strings.
#pragma once

#include <gtest/gtest.h>

#include <map>

#include "server/search/engine/query_run.h"

namespace tessera::search {

inline std::vector<std::string_view> SplitArguments(std::string_view text) {
  std::vector<std::string_view> words;
  for (size_t at = 0; at < text.size(); at += words.back().size() + 1)
    words.push_back(text.substr(at, text.find(' ', at) - at));
  return words;
}

class TestIndex {
 public:
  using Fields = std::map<std::string_view, std::string>;
  using Scores = std::map<std::string, double>;

  // `definition` has the arguments of FT.CREATE.
  explicit TestIndex(std::string_view definition) : index(SchemaOf(definition)) {}

  std::string Put(std::string_view key, const Fields& fields) {
    ByteBudget budget;
    return index.Put(key, Hash(fields), budget);
  }

  PreparedDocument Prepare(std::string_view key, const Fields& fields) const {
    ByteBudget budget;
    PreparedDocument prepared = index.Begin(key);
    prepared.Prepare(Hash(fields), budget).RunToEnd();
    return prepared;
  }

  // The parameter $q is the vector with the one element 'm'.
  Query Parse(std::string_view text, Scorer scorer = Scorer::kBm25Std) const {
    Query query{.options = {.dialect = 2, .parameters = {{"q", "m"}}, .scorer = scorer}};
    EXPECT_EQ(ParseQuery(text, index.schema(), query), "") << text;
    return query;
  }

  // Pauses as often as the run allows.
  static Scores Finish(QueryRun& run) {
    Scores scores;
    const auto add = [&](const Hit& hit) { EXPECT_TRUE(scores.emplace(hit.key, hit.score).second); };
    while (!run.Step(add, [] { return true; })) {
    }
    return scores;
  }

  Scores Run(std::string_view text, Scorer scorer = Scorer::kBm25Std) {
    const Query query = Parse(text, scorer);
    QueryRun run(index, query, {});
    return Finish(run);
  }

  // The matching keys in order, without separators.
  std::string Keys(std::string_view text) {
    std::string keys;
    for (const auto& hit : Run(text)) keys += hit.first;
    return keys;
  }

  Index index;

 private:
  struct Hash final : Document {
    explicit Hash(const Fields& all) : fields(all) {}
    std::vector<FieldValue> Values(std::string_view path) const override {
      if (!fields.contains(path)) return {};
      return {{.text = fields.at(path)}};
    }
    std::optional<std::string> Load(std::string_view /*path*/, int /*dialect*/) const override { return {}; }
    void LoadAll(int /*dialect*/, NamedValues& /*out*/) const override {}

    const Fields& fields;
  };

  static Schema SchemaOf(std::string_view definition) {
    Schema schema;
    EXPECT_EQ(ParseSchema(SplitArguments(definition), schema), "");
    return schema;
  }
};

}  // namespace tessera::search
