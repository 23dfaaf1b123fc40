// Builds an element tree leaf by leaf.
#include "server/store/element_tree.h"

namespace tessera::store {

// No node of the tree may be shared.
void ElementTree::AppendLeaf(PackedBytes elements, uint32_t count, uint64_t key) {
  Leaf* leaf = NewLeaf(elements);
  leaf->count = count;
  if (root_ == nullptr) {
    root_ = leaf;
    return;
  }
  Path path;
  DescendToLast(path, root_);
  Adjust(path, path.depth, count, static_cast<int64_t>(BytesOf(leaf)));
  AddSibling(path, path.depth - 1, leaf, key, /*after=*/true);
}

void ElementTree::Appender::Add(uint64_t key, PackedBytes element) {
  const bool by_hash = tree_.layout().order == Order::kHash;
  // A lookup by hash reads a whole leaf, so these leaves get no longer than those that grow by splitting.
  const uint32_t spare = by_hash ? count_ / 2 : 0;
  const bool may_begin_leaf = !by_hash || key != last_key_;
  if (may_begin_leaf && tree_.TooLarge(leaf_.size() + element.size(), count_ + 1 + spare)) Flush();
  if (count_++ == 0) first_key_ = key;
  last_key_ = key;
  leaf_.append(element);
}

void ElementTree::Appender::Flush() {
  if (count_ != 0) tree_.AppendLeaf(leaf_, std::exchange(count_, 0), first_key_);
  leaf_.clear();
}

}  // namespace tessera::store
