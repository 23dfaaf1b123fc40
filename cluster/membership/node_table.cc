#include "cluster/membership/node_table.h"

#include <algorithm>

#include "cluster/base/invariant.h"

namespace tessera::cluster {
namespace {

// Prefixes have the order of their IDs.
uint64_t PrefixOf(const NodeId& id) {
  uint64_t prefix = 0;
  for (const unsigned char digit : id.view().substr(0, sizeof prefix)) prefix = prefix << 8 | digit;
  return prefix;
}

}  // namespace

NodeId RandomNodeId(std::mt19937_64& random) {
  char text[NodeId::kLength];
  for (size_t i = 0; i < NodeId::kLength; i += 8) {
    uint64_t r = random();
    for (size_t j = 0; j < 8; ++j, r >>= 4) text[i + j] = "0123456789abcdef"[r & 15];
  }
  return NodeId({text, sizeof text});
}

const NodeView* NodeTable::Find(const NodeId& id) const {
  const uint64_t prefix = PrefixOf(id);
  auto at = static_cast<size_t>(std::ranges::lower_bound(prefixes_, prefix) - prefixes_.begin());
  for (; at < prefixes_.size() && prefixes_[at] == prefix; ++at)
    if (index_[at]->id == id) return index_[at];
  return nullptr;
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
  const auto at = std::ranges::lower_bound(index_, id, {}, &NodeView::id) - index_.begin();
  index_.insert(index_.begin() + at, &node);
  prefixes_.insert(prefixes_.begin() + at, PrefixOf(id));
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
}

void NodeTable::RebuildIndex() {
  index_.clear();
  prefixes_.clear();
  for (auto& [id, node] : nodes_) {
    index_.push_back(&node);
    prefixes_.push_back(PrefixOf(id));
  }
}

}  // namespace tessera::cluster
