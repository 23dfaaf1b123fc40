// The attributes of a VECTOR field, and the form in which its vectors are stored.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "protocol/args.h"
#include "server/vectors/space.h"

namespace tessera::search {

struct VectorOptions {
  bool hnsw = false;
  std::string element_type;  // in upper case, such as FLOAT32
  std::string metric;        // L2, IP or COSINE
  uint32_t dimensions = 0;
  uint32_t m = 16, ef_construction = 200, ef_runtime = 10;
  double epsilon = 0.01;
  // Not 0 for SVS-VAMANA. An HNSW graph whose lowest layer has this degree serves it.
  uint32_t vamana_degree = 0;
  std::string compression;  // Redis's name of the method, or empty
  // Only for FT.INFO. The quantisation here needs no training, and keeps all dimensions.
  std::optional<uint32_t> training_threshold, reduced_dimensions;

  std::string_view algorithm() const { return vamana_degree != 0 ? "SVS-VAMANA" : hnsw ? "HNSW" : "FLAT"; }
  size_t bytes() const;  // of one vector, as clients send it
};

// Reads what follows VECTOR in a schema.
void ReadVectorOptions(protocol::ArgReader& args, VectorOptions& options);
void AppendVectorArguments(const VectorOptions& options, std::vector<std::string>& out);

// Of the vectors in documents and queries, and of those in the index. They differ with COMPRESSION.
vectors::Space InputSpaceOf(const VectorOptions& options);
vectors::Space SpaceOf(const VectorOptions& options);
// Converts a vector from the first to the second.
std::string Quantize(std::string vector, const VectorOptions& options);

}  // namespace tessera::search
