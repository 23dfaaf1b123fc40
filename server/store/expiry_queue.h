// Names in the order in which they expire: the fields of a hash, the members of a set, or the keys that have such
// elements. Names of the same time are ordered by their packed bytes.
#pragma once

#include <cstdint>
#include <string>
#include <utility>

#include "server/store/element_tree.h"

namespace tessera::store {

class ExpiryQueue {
 public:
  ExpiryQueue() : tree_(ElementTree::Use::kExpiryQueue, 0) { tree_.SetLimited(); }
  ExpiryQueue Clone() const { return ExpiryQueue(tree_.Clone()); }
  // Its elements are a time and a name.
  ElementTree& tree() { return tree_; }
  const ElementTree& tree() const { return tree_; }

  bool empty() const { return tree_.empty(); }
  // In Unix milliseconds, or kNoExpiry if the queue is empty.
  int64_t FirstMs() const { return empty() ? kNoExpiry : UnpackInteger(tree_.Begin().element()); }
  // Valid until the next change.
  PackedBytes FirstName() const { return PackedAt(SkipPacked(tree_.Begin().element())); }
  uint64_t CountBefore(int64_t unix_ms) const;

  // Replaces the name's entry for `from_ms`, if there is one. Either time may be kNoExpiry.
  void Move(PackedBytes name, int64_t from_ms, int64_t to_ms);
  // The same for a name that is not packed.
  void MoveText(std::string_view name, int64_t from_ms, int64_t to_ms);
  // Removes the first entry, and returns its name as text.
  std::string Pop();

 private:
  explicit ExpiryQueue(ElementTree tree) : tree_(std::move(tree)) {}

  ElementTree tree_;
};

}  // namespace tessera::store
