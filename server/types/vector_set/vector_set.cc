#include "server/types/vector_set/vector_set.h"

#include <algorithm>
#include <cmath>
#include <cstring>
#include <utility>

#include "server/store/check.h"

namespace tessera::vector_set {
namespace {

vectors::Space SpaceOf(size_t dimensions, Quantisation quantisation) {
  using vectors::Element, vectors::Metric;
  if (quantisation == Quantisation::kNone) return {Element::kFloat32, Metric::kInnerProduct, dimensions};
  return {quantisation == Quantisation::kInt8 ? Element::kInt8 : Element::kBit, Metric::kCosine, dimensions};
}

}  // namespace

// A vector with an infinite element has no direction, and counts as unrelated to all others.
double Similarity(double distance) { return std::isinf(distance) ? 0.5 : 1 - std::clamp(distance, 0.0, 2.0) / 2; }

std::vector<float> FloatsOf(std::string_view bytes) {
  STORE_CHECK(bytes.size() % sizeof(float) == 0);
  std::vector<float> floats(bytes.size() / sizeof(float));
  bytes.copy(reinterpret_cast<char*>(floats.data()), bytes.size());
  return floats;
}

VectorSet::VectorSet(size_t dimensions, Quantisation kind, uint32_t links, Projection reduction)
    : quantisation(kind),
      m(links),
      projection(std::move(reduction)),
      graph(SpaceOf(dimensions, kind), vectors::GraphOptions{.m = links}) {}

vectors::Point VectorSet::ToPoint(std::string_view bytes, const Member& member) const {
  return graph.space().ToPoint(bytes, member.range / 127);
}

vectors::Point VectorSet::Quantise(std::span<const float> vector, Member& member) const {
  float square = 0, largest = 0;
  for (const float value : vector) {
    square += value * value;
    largest = std::max(largest, std::abs(value));
  }
  member.length = square == 0 ? 1 : std::sqrt(square);
  member.range = quantisation == Quantisation::kInt8 ? largest / member.length : 0;
  const float factor = quantisation == Quantisation::kInt8 && member.range != 0 ? 127 / member.range : 1;
  std::vector<double> numbers(vector.size());
  for (size_t i = 0; i < vector.size(); ++i) numbers[i] = vector[i] / member.length * factor;
  return ToPoint(graph.space().FromNumbers(numbers), member);
}

Slot VectorSet::Put(std::string_view name, std::span<const float> vector, uint32_t ef) {
  Member member{.name = std::string(name)};
  if (const std::optional<Slot> old = members.Find(name)) {
    member.attributes = members[*old].attributes;
    Remove(*old);
  }
  additions = std::min(additions + 1, kMaxAdditions);
  graph.Add(Quantise(vector, member), additions, ef);
  members.Add(std::move(member));
  return members.size() - 1;
}

void VectorSet::Remove(Slot slot) {
  graph.Remove(slot);
  members.Remove(slot);
}

vectors::Found VectorSet::Find(std::span<const float> vector, const vectors::Search& search) const {
  Member query;
  return graph.Find(Quantise(vector, query), search);
}

std::vector<float> VectorSet::VectorAt(Slot slot) const {
  STORE_CHECK(slot < members.size() && members.size() == graph.size());
  const std::string bytes = graph.VectorAt(slot);
  const Member& member = members[slot];
  std::vector<float> vector = quantisation == Quantisation::kNone ? FloatsOf(bytes) : std::vector<float>(dimensions());
  for (size_t i = 0; i < vector.size(); ++i) {
    if (quantisation == Quantisation::kInt8)
      vector[i] = static_cast<float>(static_cast<int8_t>(bytes[i])) * member.range / 127;
    if (quantisation == Quantisation::kBits) {
      vector[i] = (bytes[i / 8] >> i % 8 & 1) != 0 ? 1 : -1;
    } else {
      vector[i] *= member.length;
    }
  }
  return vector;
}

}  // namespace tessera::vector_set
