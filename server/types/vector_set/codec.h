// A vector set as a value of the keyspace, and Redis's RDB format for it. u is unsigned, s a string.
//
//   set     u dimensions, u members, u quantisation + 256 * M, u flags (1 projection, 2 attributes),
//           [u input dimensions, s matrix], members
//   member  s name, [s attributes], s vector, u count of the numbers that follow,
//           u id, u level + (layout << 24), a layer for each of 0..level, u the floats length and range
//   layer   u links, u capacity, u id of each link, and in layout 1: u the farthest link
//
// Layout 0 is written, because it needs no distances; Redis then computes them. The ids count up from the graph's entry
// and end at the number of additions. A loaded set therefore equals the saved one, and changes in the same way.
#pragma once

#include <memory>
#include <utility>

#include "server/types/typed_value.h"
#include "server/types/vector_set/type.h"
#include "server/types/vector_set/vector_set.h"

namespace tessera::vector_set {

class Value final : public TypedValue<Value, kType> {
 public:
  explicit Value(VectorSet contents) : set(std::move(contents)) {}

  uint64_t size() const override { return set.members.size(); }
  size_t MemoryBytes() const override { return sizeof(*this) + set.MemoryBytes(); }
  size_t FreeEffort() const override { return size(); }
  SaveSteps Save() const override;

  VectorSet set;
};

std::unique_ptr<ModuleValue> Load(ModulePayload& payload, int version);

}  // namespace tessera::vector_set
