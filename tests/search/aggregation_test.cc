#include <gtest/gtest.h>

#include "server/search/engine/aggregate/expression.h"
#include "server/search/engine/aggregate/pipeline.h"
#include "tests/search/test_index.h"

namespace tessera::search::aggregate {
namespace {

std::string Evaluated(std::string_view text) {
  ByteBudget budget;
  std::string error;
  const Expression::Names names = {.column = [](std::string_view name) { return std::optional<size_t>(name != "x"); }};
  const Value result = Expression::Parse(text, names, budget, error).Evaluate({Value::Number(4), {}}, budget, error);
  return error.empty() ? result.ToText() : "error";
}

// The input has the numbers 1 to 20 as the field n.
std::string Aggregated(std::string_view arguments) {
  const std::vector<std::string_view> words = SplitArguments(arguments);
  protocol::ArgReader args(words, 0);
  Steps steps;
  while (args.HasNext() && steps.ParseNext(args)) {
  }
  Pipeline::Source source;
  source.in_schema = source.is_sortable = [](std::string_view name) { return name == "n"; };
  Pipeline pipeline(steps, source);
  if (!args.ok() || !pipeline.error().empty()) return "error";
  for (int n = 1; n <= 20; ++n) {
    Row row(pipeline.width());
    for (const Pipeline::Input& input : pipeline.inputs()) row[input.column] = Value::Number(n);
    pipeline.Push(std::move(row));
  }
  while (pipeline.FinishSome()) {
  }
  std::string text;
  for (const Row& row : pipeline.output())
    for (const auto& field : pipeline.FieldsOf(row)) text.append(field.second->ToText()).append(" ");
  return text;
}

TEST(Aggregation, Expressions) {
  const std::pair<const char*, const char*> cases[] = {{"1 + @x * 2", "9"},
                                                       {"2 ^ 3 ^ 2", "512"},
                                                       {"10 - 3 - 2", "5"},
                                                       {"1 || 0 && 0", "1"},
                                                       {"'10' > 9", "1"},
                                                       {"'10' > '9'", "0"},
                                                       {"exists(@absent)", "0"},
                                                       {"case(1, 2, @absent)", "2"},
                                                       {"contains('aaaa', 'aa')", "3"},
                                                       {"substr('hello', -3, 2)", "ll"},
                                                       {"format('%s%%', @x)", "4%"},
                                                       {"timefmt(86400)", "1970-01-02T00:00:00Z"}};
  for (const auto& [text, expected] : cases) EXPECT_EQ(Evaluated(text), expected) << text;
  for (const char* text : {"1 +", "@absent", "'a' * 2", "unknown(1)", "strlen(1)", "abs()"})
    EXPECT_EQ(Evaluated(text), "error") << text;
}

TEST(Aggregation, Steps) {
  EXPECT_EQ(Aggregated("FILTER @n%2 SORTBY 2 @n DESC LIMIT 1 3"), "17 15 13 ");
  EXPECT_EQ(Aggregated("APPLY @n%3 AS g GROUPBY 1 @g REDUCE COUNT 0 REDUCE SUM 1 @n SORTBY 1 @g"),
            "0 6 63 1 7 70 2 7 77 ");
  EXPECT_EQ(Aggregated("GROUPBY 0 REDUCE AVG 1 @n REDUCE QUANTILE 2 @n 0.25 REDUCE FIRST_VALUE 4 @n BY @n DESC"),
            "10.5 5 20 ");
  EXPECT_EQ(Aggregated("GROUPBY 0 REDUCE COUNT 0 SORTBY 1 @n"), "error");
}

TEST(Aggregation, RowsSurviveEncodingAndTruncatedRowsAreRefused) {
  const Value list = Value::List({Value::Number(-1.5), Value::String("text"), Value::List({Value::Null()})});
  const std::string bytes = EncodeRow({list});
  EXPECT_EQ(CompareForSorting(DecodeRow(bytes).value().at(0), list), 0);
  for (size_t size = 1; size < bytes.size(); ++size) EXPECT_FALSE(DecodeRow(bytes.substr(0, size))) << size;
}

}  // namespace
}  // namespace tessera::search::aggregate
