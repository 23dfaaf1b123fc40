#include "cluster/membership/node_table.h"

#include <algorithm>
#include <bit>

#include "cluster/base/invariant.h"

namespace tessera::cluster {

NodeId RandomNodeId(std::mt19937_64& random) {
  char text[NodeId::kLength];
  for (size_t i = 0; i < NodeId::kLength; i += 8) {
    uint64_t r = random();
    for (size_t j = 0; j < 8; ++j, r >>= 4) text[i + j] = "0123456789abcdef"[r & 15];
  }
  return NodeId({text, sizeof text});
}

size_t NodeTable::BucketOf(const NodeId& id) const {
  const size_t mask = buckets_.size() - 1;
  size_t at = std::hash<NodeId>()(id) & mask;
  while (buckets_[at] != nullptr && buckets_[at]->id != id) at = (at + 1) & mask;
  return at;
}

const NodeView* NodeTable::SuccessorOf(const NodeView& primary) const {
  const NodeView* successor = nullptr;
  for (const NodeView* node : index_)
    if (node != me_ && ServesSlots(*node) && node->shard_id == primary.shard_id &&
        node->config_epoch > (successor != nullptr ? *successor : primary).config_epoch)
      successor = node;
  return successor;
}

NodeView& NodeTable::Add(const NodeId& id) {
  const auto [entry, inserted] = nodes_.try_emplace(id);
  CLUSTER_INVARIANT(inserted);
  NodeView& node = entry->second;
  node.id = id;
  MarkVoter(node, voters_);
  const auto insert_into = [&node](std::vector<NodeView*>& index) {
    index.insert(std::ranges::lower_bound(index, node.id, {}, &NodeView::id), &node);
  };
  insert_into(index_);
  if (IsListedVoter(node)) insert_into(listed_);
  buckets_[BucketOf(id)] = &node;
  if (size() * kBucketsPerNode > buckets_.size()) RebuildIndex();
  return node;
}

void NodeTable::Remove(const NodeView& node) {
  CLUSTER_INVARIANT(&node != me_);
  const NodeId id = node.id;
  for (NodeView* other : index_) {
    other->failure_reports.Remove(id);
    if (other->primary == id) other->primary = {};
  }
  nodes_.erase(id);
  RebuildIndex();
}

void NodeTable::Rename(const NodeView& node, const NodeId& id) {
  for (NodeView* other : index_)
    if (other->primary == node.id) other->primary = id;
  auto handle = nodes_.extract(node.id);
  handle.key() = handle.mapped().id = id;
  MarkVoter(handle.mapped(), voters_);
  nodes_.insert(std::move(handle));
  RebuildIndex();
}

void NodeTable::SetVoters(const Voters& voters) {
  voters_ = voters;
  for (NodeView* node : index_) MarkVoter(*node, voters_);
  RebuildIndex();
}

void NodeTable::RebuildIndex() {
  index_.clear();
  listed_.clear();
  buckets_.assign(std::bit_ceil(size()) * kBucketsPerNode, nullptr);
  for (auto& [id, node] : nodes_) {
    index_.push_back(&node);
    if (IsListedVoter(node)) listed_.push_back(&node);
    buckets_[BucketOf(id)] = &node;
  }
}

}  // namespace tessera::cluster
