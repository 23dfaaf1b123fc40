#include "server/search/engine/vector_options.h"

#include <fmt/format.h>

#include <algorithm>

#include "protocol/ascii.h"
#include "server/search/engine/counted.h"

namespace tessera::search {
namespace {

constexpr uint32_t kSearchWidthMax = 1 << 20;

void ReadVectorAttribute(protocol::ArgReader& args, VectorOptions& options) {
  const std::string_view given = args.Next();
  const std::string name = protocol::UpperAscii(given);
  const std::string clause = fmt::format("vector similarity {} index `{}`", options.algorithm(), name);
  const auto number = [&](int64_t min, int64_t max) {
    return static_cast<uint32_t>(ReadCount(args, clause, min, max));
  };
  const auto choice = [&](std::initializer_list<std::string_view> words) -> std::string_view {
    for (const std::string_view word : words)
      if (args.Check(word)) return word;
    args.Fail(BadArguments(clause, args.HasNext() ? "Unknown argument" : kNoArgument));
    return {};
  };
  const bool vamana = options.vamana_degree != 0, hnsw = options.hnsw && !vamana;
  if (name == "TYPE") {
    options.element_type = choice({"FLOAT32", "FLOAT64", "FLOAT16", "BFLOAT16", "INT8", "UINT8"});
  } else if (name == "DISTANCE_METRIC") {
    options.metric = choice({"L2", "IP", "COSINE"});
  } else if (name == "DIM") {
    options.dimensions = number(1, vectors::Space::kMaxDimensions);
  } else if (!vamana && (name == "INITIAL_CAP" || name == "BLOCK_SIZE")) {
    number(0, INT64_MAX);  // hints for an allocator that grows in other steps
  } else if (hnsw && name == "M") {
    options.m = number(1, 4096);
  } else if (hnsw && name == "RERANK") {
    choice({"TRUE", "FALSE"});  // concerns Redis's indexes on disk
  } else if (vamana && name == "GRAPH_MAX_DEGREE") {
    options.vamana_degree = number(1, 8192);
    options.m = (options.vamana_degree + 1) / 2;
  } else if (vamana && name == "REDUCE") {
    options.reduced_dimensions = number(1, vectors::Space::kMaxDimensions);
  } else if (options.hnsw && name == (vamana ? "CONSTRUCTION_WINDOW_SIZE" : "EF_CONSTRUCTION")) {
    options.ef_construction = number(1, kSearchWidthMax);
  } else if (options.hnsw && name == (vamana ? "SEARCH_WINDOW_SIZE" : "EF_RUNTIME")) {
    options.ef_runtime = number(1, kSearchWidthMax);
  } else if (options.hnsw && name == "EPSILON") {
    options.epsilon = args.NextDouble(BadArguments(clause, kWrongArgumentType));
    if (options.epsilon <= 0) args.Fail(BadArguments(clause, kOutOfBounds));
  } else if (options.hnsw && name == "COMPRESSION") {
    options.compression =
        vamana ? choice({"LVQ8", "LVQ4", "LVQ4x4", "LVQ4x8", "LeanVec4x8", "LeanVec8x8"}) : choice({"SQ8"});
  } else if (options.hnsw && name == "TRAINING_THRESHOLD") {
    options.training_threshold = number(0, UINT32_MAX);
    if (vamana && *options.training_threshold < 1024)
      args.Fail("Invalid TRAINING_THRESHOLD: cannot be lower than DEFAULT_BLOCK_SIZE (1024)");
  } else {
    args.Fail(fmt::format("Bad arguments for algorithm {}: {}", options.algorithm(), given));
  }
}

std::string CheckVectorOptions(const VectorOptions& options) {
  const std::string& type = options.element_type;
  if ((options.vamana_degree != 0 || !options.compression.empty()) && !type.empty() && type != "FLOAT32" &&
      type != "FLOAT16")
    return "Not supported data type is given. Expected: FLOAT16, FLOAT32";
  if (type.empty() || options.dimensions == 0 || options.metric.empty())
    return fmt::format("Missing mandatory parameter: cannot create {} index without specifying {} argument",
                       options.algorithm(),
                       type.empty()              ? "TYPE"
                       : options.dimensions == 0 ? "DIM"
                                                 : "DISTANCE_METRIC");
  if (options.training_threshold && options.compression.empty())
    return "TRAINING_THRESHOLD is irrelevant when compression was not requested";
  if (options.reduced_dimensions && !options.compression.starts_with("LeanVec"))
    return "REDUCE is irrelevant when compression is not of type LeanVec";
  return {};
}

bool IsQuantized(const VectorOptions& options) {
  return !options.compression.empty() && options.element_type == "FLOAT32";
}

}  // namespace

size_t VectorOptions::bytes() const { return InputSpaceOf(*this).vector_bytes(); }

void ReadVectorOptions(protocol::ArgReader& args, VectorOptions& options) {
  if (args.Check("SVS-VAMANA")) options.vamana_degree = 2 * options.m;
  options.hnsw = options.vamana_degree != 0 || args.Check("HNSW");
  if (!options.hnsw && !args.Check("FLAT"))
    return args.Fail(BadArguments("vector similarity algorithm", args.HasNext() ? "Unknown argument" : kNoArgument));
  const uint64_t count = ReadCount(args, "vector similarity number of parameters");
  if (count % 2 != 0)
    args.Fail(
        fmt::format("Bad number of arguments for vector similarity index: got {} but expected even number", count));
  uint64_t read = 0;
  for (; read < count && args.HasNext(); read += 2) ReadVectorAttribute(args, options);
  if (read < count) args.Fail(fmt::format("Expected {} parameters but got {}", count, read));
  args.Fail(CheckVectorOptions(options));
}

void AppendVectorArguments(const VectorOptions& options, std::vector<std::string>& out) {
  out.insert(out.end(), {std::string(options.algorithm()), ""});
  const size_t first = out.size();
  const auto add = [&out](const char* name, const std::string& value) { out.insert(out.end(), {name, value}); };
  add("TYPE", options.element_type);
  add("DIM", std::to_string(options.dimensions));
  add("DISTANCE_METRIC", options.metric);
  if (options.hnsw) {
    const bool vamana = options.vamana_degree != 0;
    add(vamana ? "GRAPH_MAX_DEGREE" : "M", std::to_string(vamana ? options.vamana_degree : options.m));
    add(vamana ? "CONSTRUCTION_WINDOW_SIZE" : "EF_CONSTRUCTION", std::to_string(options.ef_construction));
    add(vamana ? "SEARCH_WINDOW_SIZE" : "EF_RUNTIME", std::to_string(options.ef_runtime));
    add("EPSILON", protocol::DoubleText(options.epsilon));
  }
  if (!options.compression.empty()) add("COMPRESSION", options.compression);
  if (options.training_threshold) add("TRAINING_THRESHOLD", std::to_string(*options.training_threshold));
  if (options.reduced_dimensions) add("REDUCE", std::to_string(*options.reduced_dimensions));
  out[first - 1] = std::to_string(out.size() - first);
}

vectors::Space InputSpaceOf(const VectorOptions& options) {
  using vectors::Element;
  using vectors::Metric;
  const std::string& type = options.element_type;
  const Element element = type == "FLOAT64"    ? Element::kFloat64
                          : type == "FLOAT16"  ? Element::kFloat16
                          : type == "BFLOAT16" ? Element::kBfloat16
                          : type == "INT8"     ? Element::kInt8
                          : type == "UINT8"    ? Element::kUint8
                                               : Element::kFloat32;
  const Metric metric = options.metric == "L2"   ? Metric::kL2
                        : options.metric == "IP" ? Metric::kInnerProduct
                                                 : Metric::kCosine;
  return {element, metric, options.dimensions};
}

// The cosine ignores a vector's length, so each vector can use the whole range of a byte. The other metrics need the
// range of a float.
vectors::Space SpaceOf(const VectorOptions& options) {
  const vectors::Space input = InputSpaceOf(options);
  if (!IsQuantized(options)) return input;
  const bool cosine = input.metric() == vectors::Metric::kCosine;
  return {cosine ? vectors::Element::kInt8 : vectors::Element::kBfloat16, input.metric(), input.dimensions()};
}

std::string Quantize(std::string vector, const VectorOptions& options) {
  if (!IsQuantized(options)) return vector;
  std::vector<double> numbers(options.dimensions);
  double largest = 0;
  for (size_t i = 0; i < numbers.size(); ++i) {
    float number = 0;
    std::memcpy(&number, &vector[i * sizeof number], sizeof number);
    numbers[i] = number;
    largest = std::max(largest, std::abs(numbers[i]));
  }
  const vectors::Space space = SpaceOf(options);
  if (space.element() == vectors::Element::kInt8)
    for (double& number : numbers) number = std::isnormal(number) ? std::round(number / largest * INT8_MAX) : 0;
  return space.FromNumbers(numbers);
}

}  // namespace tessera::search
