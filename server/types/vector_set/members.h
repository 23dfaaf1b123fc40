// What a vector set keeps for each slot of its graph besides the vector, and the slots in the order of their names.
// Copies are O(1): both lists consist of chunks that copies share until they change.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "server/base/copy_on_write.h"
#include "server/vectors/links.h"

namespace tessera::vector_set {

using vectors::Slot;

struct Member {
  std::string name;
  CopyOnWrite<std::string> attributes;  // null if there are none
  float length = 1;                     // of the vector as it was given
  float range = 0;                      // int8: the value that 127 stands for
};

class Members {
 public:
  Slot size() const { return size_; }
  uint64_t with_attributes() const { return with_attributes_; }
  size_t MemoryBytes() const { return size_ * (sizeof(Member) + 2 * sizeof(Slot)) + text_bytes_; }

  const Member& operator[](Slot slot) const { return (*(*by_slot_)[slot / kChunk])[slot % kChunk]; }
  std::optional<Slot> Find(std::string_view name) const;
  // Visits the names from `first` on in order, until `visit` returns false.
  void VisitFrom(std::string_view first, const std::function<bool(std::string_view)>& visit) const;

  // The name must be new. The member gets the slot size().
  void Add(Member member);
  // The last member moves to `slot`, as in the graph.
  void Remove(Slot slot);
  // Empty text removes the attributes.
  void SetAttributes(Slot slot, std::string_view text);

 private:
  static constexpr size_t kChunk = 128, kSortedChunkMax = 1024;
  template <typename T>
  using Chunks = CopyOnWrite<std::vector<CopyOnWrite<std::vector<T>>>>;
  struct Position {
    size_t chunk;
    ptrdiff_t index;
  };

  // Where the name is or belongs in by_name_, which must not be empty.
  Position LowerBound(std::string_view name) const;
  Member& Edit(Slot slot) { return by_slot_.Edit()[slot / kChunk].Edit()[slot % kChunk]; }
  void Count(const Member& member, int sign);

  Chunks<Member> by_slot_;
  Chunks<Slot> by_name_;  // no chunk is empty
  Slot size_ = 0;
  uint64_t with_attributes_ = 0, text_bytes_ = 0;
};

}  // namespace tessera::vector_set
