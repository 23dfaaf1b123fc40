// The steps and expressions of FT.AGGREGATE, an argument per line: they are refused, fail on a row, or give rows that
// survive the encoding for other nodes. The input is also decoded as such a row.
#include <cmath>
#include <cstdlib>
#include <string>
#include <string_view>
#include <vector>

#include "server/search/engine/aggregate/pipeline.h"
#include "tests/fuzz/fuzz.h"

namespace aggregate = tessera::search::aggregate;
using aggregate::Value;

std::vector<std::string> FuzzCorpus() {
  return {
      "APPLY\n(@a + 2) * -@b ^ 2 % 3 / +inf >= 1e3 || !(@c != 'x\\'y') && $p == NULL\nAS\nd",
      "APPLY\nformat(\"%s%%%s\", upper(@a), substr(lower(to_str(@b)), -3, 2))\nAS\na\nFILTER\ncontains(@a, '1')",
      "APPLY\ncase(exists(@a), timefmt(@a, '%Y %j'), parsetime('2020', '%Y'))\nAPPLY\nmonth(@b) < year(@b)",
      "APPLY\ngeodistance('1,2', @a, @b) + sqrt(abs(log(@c))) + hour(@a)\nSORTBY\n3\n@a\nDESC\n@b\nMAX\n3",
      "LOAD\n4\n@a\nAS\nx\nb\nAPPLY\nsplit(to_str(@x), ',.', ' ')\nAS\ns\nGROUPBY\n2\n@s\n@b\nREDUCE\nTOLIST\n1\n@s",
      "GROUPBY\n1\n@a\nREDUCE\nQUANTILE\n2\n@b\n0.5\nREDUCE\nSTDDEV\n1\nb\nREDUCE\nRANDOM_SAMPLE\n2\n@c\n2",
      "LOAD\n*\nGROUPBY\n0\nREDUCE\nFIRST_VALUE\n4\n@a\nBY\n@b\nDESC\nAS\nf\nREDUCE\nCOUNT\n0\nGROUPBY\n1\n@f",
      "LOAD\n*\nLIMIT\n0\n2\nSORTBY\n1\n@c\nAPPLY\nstartswith('ab', 'a') + strlen('abc') + to_number(@c)",
      "GROUPBY\n0\nREDUCE\nCOLLECT\n11\nFIELDS\n1\n@a\nDISTINCT\nSORTBY\n2\n@b\nDESC\nLIMIT\n1\n2",
      "LOAD\n*\nAPPLY\nmatched_terms(2)\nGROUPBY\n1\n@a\nREDUCE\nCOLLECT\n2\nFIELDS\n*\nAS\nr\nSORTBY\n1\n@r",
      aggregate::EncodeRow({Value::Number(1), Value::List({Value::String("a"), Value::Null()}), Value()}),
  };
}

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::string_view input(reinterpret_cast<const char*>(data), size);
  if (const auto row = aggregate::DecodeRow(input); row && aggregate::EncodeRow(*row) != input) std::abort();

  std::vector<std::string_view> words;
  for (size_t at = 0; at <= size; at += words.back().size() + 1)
    words.push_back(input.substr(at, input.find('\n', at) - at));
  tessera::protocol::ArgReader args(words, 0);
  aggregate::Steps steps;
  while (args.HasNext() && steps.ParseNext(args)) {
  }
  if (!args.ok()) return 0;
  aggregate::Pipeline::Source source;
  source.in_schema = source.is_sortable = [](std::string_view name) { return name.size() == 1; };
  source.parameter = [](std::string_view name) { return std::optional(name); };
  source.budget = std::make_shared<tessera::ByteBudget>(1 << 20);
  aggregate::Pipeline pipeline(steps, source);

  const Value values[] = {Value::Number(3),  Value::Number(-0.5), Value::Number(1e300),     Value::String("12"),
                          Value::String(""), Value::Number(NAN),  Value::String("a, b,,c"), Value::Null(),
                          Value(),           Value::Number(1.7e9)};
  for (size_t i = 0; i < std::size(values); ++i) {
    aggregate::Row row(pipeline.width());
    for (const auto& from : pipeline.inputs()) row[from.column] = values[(size + i + from.column) % std::size(values)];
    if (const auto all = pipeline.all_fields_column())
      row[*all] = Value::List({Value::String("a"), Value::String("1")});
    pipeline.Push(std::move(row));
  }
  while (pipeline.FinishSome()) {
  }
  for (const aggregate::Row& row : pipeline.output()) {
    if (pipeline.FieldsOf(row).size() > row.size()) std::abort();
    const std::string bytes = aggregate::EncodeRow(row);
    if (const auto again = aggregate::DecodeRow(bytes); again && aggregate::EncodeRow(*again) != bytes) std::abort();
  }
  return 0;
}
