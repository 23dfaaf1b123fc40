// Selective queries on the search library: parsing, planning and visiting every match. Each query matches about 100
// documents, whatever the size of the index. The argument is the number of documents.
#include <benchmark/benchmark.h>

#include <memory>
#include <random>

#include "server/search/engine/query_run.h"

using namespace tessera::search;

namespace {

constexpr uint64_t kMatches = 100;

struct Product final : Document {
  std::vector<FieldValue> Values(std::string_view path) const override {
    return {{.text = path == "shop" ? shop : path == "color" ? color : path == "price" ? price : name}};
  }
  std::optional<std::string> Load(std::string_view /*path*/, int /*dialect*/) const override { return std::nullopt; }
  void LoadAll(int /*dialect*/, NamedValues& /*out*/) const override {}

  std::string shop, color, price, name;
};

// Keeps the index of the latest size, because building it takes much longer than the queries.
Index& IndexOfSize(uint64_t size) {
  static std::unique_ptr<Index> index;
  if (index != nullptr && index->size() == size) return *index;
  constexpr std::string_view kArguments[] = {"products", "SCHEMA", "shop",    "TAG",  "color",
                                             "TAG",      "price",  "NUMERIC", "name", "TEXT"};
  Schema schema;
  ParseSchema(kArguments, schema);
  index = std::make_unique<Index>(std::move(schema));
  std::mt19937_64 random(1);
  Product product;
  for (uint64_t i = 0; i < size; ++i) {
    product.shop = std::to_string(random() % (size / kMatches));
    product.color = std::to_string(random() % 4);
    product.price = std::to_string(random() % size);
    product.name = "box " + std::to_string(random() % (size / kMatches));
    tessera::ByteBudget unlimited;
    index->Put("product:" + std::to_string(i), product, unlimited);
  }
  return *index;
}

void Run(benchmark::State& state, std::string (*text_of)(uint64_t group)) {
  const auto size = static_cast<uint64_t>(state.range(0));
  Index& index = IndexOfSize(size);
  std::mt19937_64 random(2);
  double hits = 0;
  while (state.KeepRunning()) {
    Query query{.options = {.dialect = 2}};
    ParseQuery(text_of(random() % (size / kMatches)), index.schema(), query);
    QueryRun(index, query, {}).Step([&hits](const Hit&) { ++hits; }, [] { return false; });
  }
  state.counters["hits"] = benchmark::Counter(hits, benchmark::Counter::kAvgIterations);
}

std::string Tag(uint64_t group) { return "@shop:{" + std::to_string(group) + "}"; }
std::string Range(uint64_t group) {
  return "@price:[" + std::to_string(group * kMatches) + " (" + std::to_string((group + 1) * kMatches) + "]";
}
std::string RangeAndCommonTag(uint64_t group) { return "@color:{1} " + Range(group); }
std::string RareAndCommonWord(uint64_t group) { return "box " + std::to_string(group); }

}  // namespace

int main(int argc, char** argv) {
  for (const int64_t size : {100'000, 1'000'000}) {
    benchmark::RegisterBenchmark("Tag", Run, Tag)->Arg(size)->Unit(benchmark::kMicrosecond);
    benchmark::RegisterBenchmark("Range", Run, Range)->Arg(size)->Unit(benchmark::kMicrosecond);
    benchmark::RegisterBenchmark("RangeAndCommonTag", Run, RangeAndCommonTag)->Arg(size)->Unit(benchmark::kMicrosecond);
    benchmark::RegisterBenchmark("RareAndCommonWord", Run, RareAndCommonWord)->Arg(size)->Unit(benchmark::kMicrosecond);
  }
  benchmark::Initialize(&argc, argv);
  benchmark::RunSpecifiedBenchmarks();
}
