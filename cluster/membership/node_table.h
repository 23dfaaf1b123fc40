// The nodes that this node knows, itself included, and which of them vote. A const table gives out only const nodes.
// The address of a node stays the same until it is removed.
#pragma once

#include <map>
#include <random>
#include <span>
#include <string_view>
#include <utility>
#include <vector>

#include "cluster/base/voters.h"
#include "cluster/membership/node.h"
#include "cluster/membership/quorum.h"

namespace tessera::cluster {

NodeId RandomNodeId(std::mt19937_64& random);

class NodeTable {
 public:
  NodeTable() = default;
  NodeTable(const NodeTable&) = delete;

  // False only while nodes.conf is being parsed.
  bool has_me() const { return me_ != nullptr; }
  const NodeView& me() const { return *me_; }
  NodeView& me() { return *me_; }

  // In the order of the IDs. A span is invalid after Add, Remove or Rename.
  NodeSpan all() const { return index_; }
  std::span<NodeView* const> all() { return index_; }
  const std::map<NodeId, NodeView>& by_id() const { return nodes_; }
  size_t size() const { return nodes_.size(); }

  // These return null if there is no such node.
  const NodeView* Find(const NodeId& id) const { return buckets_[BucketOf(id)]; }
  NodeView* Find(const NodeId& id) { return Edit(std::as_const(*this).Find(id)); }
  NodeView* FindByText(std::string_view id) { return NodeId::IsValid(id) ? Find(NodeId(id)) : nullptr; }
  const NodeView* PrimaryOf(const NodeView& node) const { return node.primary.empty() ? nullptr : Find(node.primary); }
  NodeView* PrimaryOf(const NodeView& node) { return node.primary.empty() ? nullptr : Find(node.primary); }
  // Another node of the same shard that has replaced `primary`.
  const NodeView* SuccessorOf(const NodeView& primary) const;

  // The writable form of one of this table's nodes.
  NodeView* Edit(const NodeView* node) { return const_cast<NodeView*>(node); }
  NodeView& Add(const NodeId& id);  // the ID must be new
  void SetMe(NodeView& node) { me_ = &node; }
  // The node's replicas lose their primary, and its failure reports are dropped.
  void Remove(const NodeView& node);
  void Rename(const NodeView& node, const NodeId& id);

  const Voters& voters() const { return voters_; }
  void SetVoters(const Voters& voters);
  Quorum quorum() const { return Quorum(voters_.counts_primaries() ? index_ : listed_, voters_); }

 private:
  static constexpr size_t kBucketsPerNode = 4;  // at least

  // The bucket that has this node, or the empty one in which it belongs.
  size_t BucketOf(const NodeId& id) const;
  void RebuildIndex();

  std::map<NodeId, NodeView> nodes_;
  std::vector<NodeView*> index_;   // faster to walk than the map, which happens many times a second
  std::vector<NodeView*> listed_;  // those in a list of voters
  // A hash table with linear probing. Every entry of gossip needs a search.
  std::vector<NodeView*> buckets_ = std::vector<NodeView*>(kBucketsPerNode);
  NodeView* me_ = nullptr;
  Voters voters_;
};

}  // namespace tessera::cluster
