// A set of named vectors that are compared by their cosine. As in Redis, a vector is scaled to length 1 and then
// quantised; its length is kept beside it. Copies are O(1).
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "server/types/vector_set/members.h"
#include "server/types/vector_set/projection.h"
#include "server/vectors/graph.h"

namespace tessera::vector_set {

enum class Quantisation : uint8_t { kNone, kInt8, kBits };  // numbered as in RDB files

inline constexpr uint32_t kMinM = 4, kMaxM = 4096;
inline constexpr uint64_t kMaxAdditions = INT64_MAX;  // only a payload can get there

// From 0 for opposite vectors to 1 for equal ones.
double Similarity(double distance);
// The bytes must be a whole number of floats.
std::vector<float> FloatsOf(std::string_view bytes);

struct VectorSet {
  VectorSet(size_t dimensions, Quantisation kind, uint32_t links, Projection reduction);

  size_t dimensions() const { return graph.space().dimensions(); }
  size_t MemoryBytes() const { return graph.MemoryBytes() + members.MemoryBytes() + projection.bytes().size(); }

  // These take vectors of dimensions() numbers, after any projection.
  // Returns the member's slot. A member that exists gets the new vector and keeps its attributes.
  Slot Put(std::string_view name, std::span<const float> vector, uint32_t ef);
  vectors::Found Find(std::span<const float> vector, const vectors::Search& search) const;
  void Remove(Slot slot);
  // The vector as it was given, as far as the quantisation allows.
  std::vector<float> VectorAt(Slot slot) const;
  // `bytes` is a quantised vector.
  vectors::Point ToPoint(std::string_view bytes, const Member& member) const;

  Quantisation quantisation;
  uint32_t m;
  uint64_t additions = 0;  // so far, including replaced vectors; seeds the next node's level
  Projection projection;
  vectors::Graph graph;
  Members members;

 private:
  // Also sets the member's length and range.
  vectors::Point Quantise(std::span<const float> vector, Member& member) const;
};

}  // namespace tessera::vector_set
