#include "cluster/voting/choice.h"

#include <algorithm>
#include <vector>

#include "cluster/bus/message.h"
#include "cluster/voting/departure.h"
#include "cluster/voting/spread.h"

namespace tessera::cluster {
namespace {

class Choice {
 public:
  Choice(const ClusterView& view, Millis adopted_ms) : view_(view), adopted_ms_(adopted_ms) {
    for (const NodeView* node : view.nodes.all()) {
      if (InHandshake(*node)) continue;
      (IsAbsent(*node) ? absent_ : present_).push_back(node);
    }
  }

  std::optional<VoterList> Make() const {
    if (!view_.voters().listed() && !MayBeginToList()) return std::nullopt;
    if (!AllKnownHave(kListsVoters)) return VoterList();
    if (std::ranges::any_of(present_, [this](const NodeView* node) { return Has(*node, kWantsAllVoters); }))
      return AllMembers();
    return SpreadMembers();
  }

 private:
  bool Has(const NodeView& node, Ability ability) const { return (view_.AbilitiesOf(node) & ability) != 0; }

  // Abilities and placements are not saved, so a restarted node lacks them until the other node has answered.
  static bool IsKnown(const NodeView& node) { return node.is(kMyself) || node.placement || node.answered_ms != 0; }

  bool AllKnownHave(Ability ability) const {
    return std::ranges::all_of(present_, [&](const NodeView* node) { return !IsKnown(*node) || Has(*node, ability); });
  }

  bool IsAbsent(const NodeView& node) const {
    const Millis since_ms = std::max({node.created_ms, node.fail_since_ms, node.data_received_ms, node.vouched_ms});
    return Failed(node) && view_.now - since_ms > kAbsentTimeouts * view_.options.node_timeout_ms;
  }

  // Nodes may disagree on who the primaries are, so no majority of those can decide on the first list. All nodes that
  // are present decide (electorate.cc). They must be most of the nodes and include every primary, so that no other
  // part of the cluster can decide too.
  bool MayBeginToList() const {
    const auto is_reachable = [](const NodeView* node) { return IsReachable(*node); };
    const auto serves_slots = [](const NodeView* node) { return ServesSlots(*node); };
    return view_.assigned.all() && present_.size() > absent_.size() && std::ranges::all_of(present_, is_reachable) &&
           std::ranges::none_of(absent_, serves_slots);
  }

  // `node` is present.
  bool IsMember(const NodeView& node) const {
    if (Has(node, kAbstains)) return false;
    return stops_take_majority_ ? Stays(view_, node) : node.in_voter_list || !IsStopping(view_, node);
  }

  // It may have joined a moment ago.
  bool MayBeNew(const NodeId& id) const {
    return view_.nodes.Find(id) == nullptr && !view_.IsForgotten(id) && view_.now - adopted_ms_ < kForgetMs &&
           !stops_take_majority_;
  }

  std::optional<VoterList> AllMembers() const {
    if (!view_.voters().listed() && !AllKnownHave(kWantsAllVoters)) return std::nullopt;
    VoterList list;
    for (const NodeView* node : present_)
      if (IsMember(*node) && (node->in_voter_list || IsReachable(*node))) list.push_back(node->id);
    std::ranges::copy_if(view_.voters().list, std::back_inserter(list),
                         [this](const NodeId& id) { return MayBeNew(id); });
    // Otherwise the primaries would vote, and one or two of them cannot be replaced when the absent node returns.
    for (const NodeView* node : absent_)
      if (node->in_voter_list && list.size() < kClusterVotersMin && !stops_take_majority_) list.push_back(node->id);
    return list.size() >= kClusterVotersMin ? list : VoterList();
  }

  bool MustDropVoter() const {
    const auto keeps_place = [this](const NodeId& id) {
      const NodeView* node = view_.nodes.Find(id);
      return node == nullptr ? MayBeNew(id) : !IsAbsent(*node) && IsMember(*node);
    };
    return !std::ranges::all_of(view_.voters().list, keeps_place);
  }

  // Another node might come to another list, and the two would change it back and forth.
  bool IsUncertain() const {
    const bool has_unknown_node = std::ranges::any_of(present_, [](const NodeView* node) { return !IsKnown(*node); });
    const bool may_list_new_node =
        std::ranges::any_of(view_.voters().list, [this](const NodeId& id) { return MayBeNew(id); });
    return !view_.assigned.all() || has_unknown_node || may_list_new_node;
  }

  std::optional<VoterList> SpreadMembers() const {
    const bool listed = view_.voters().listed();
    const auto objects = [listed](const NodeView* node) {
      const bool is_new = listed && !ServesSlots(*node) && !IsReplica(*node);  // it may not have the shape yet
      return IsKnown(*node) && !node->placement && !is_new;
    };
    if (!view_.me().placement || std::ranges::any_of(present_, objects)) return VoterList();
    if (IsUncertain() && !MustDropVoter()) return std::nullopt;
    std::vector<PossibleVoter> members;
    for (const NodeView* node : present_) {
      // Outdated gossip can make a dead node seem present for a while. It must not get its vote back by that.
      if (!IsMember(*node) || !(node->in_voter_list || (node->placement && !Failed(*node)))) continue;
      members.push_back({.id = node->id,
                         .place = node->placement.value_or(Placement()),
                         .serves_slots = ServesSlots(*node),
                         .is_listed = node->in_voter_list,
                         .is_reachable = IsReachable(*node)});
    }
    const auto shards =
        std::ranges::count_if(view_.nodes.all(), [](const NodeView* node) { return ServesSlots(*node); });
    const auto is_away = [this](const NodeView* node) { return Failed(*node) || IsStopping(view_, *node); };
    const bool is_outage = listed && std::ranges::any_of(view_.nodes.all(), is_away);
    return SpreadVoters(std::move(members), static_cast<size_t>(shards), is_outage);
  }

  const ClusterView& view_;
  const Millis adopted_ms_;
  const bool stops_take_majority_ = StopsTakeMajority(view_);
  std::vector<const NodeView*> present_, absent_;
};

}  // namespace

std::optional<VoterList> ChooseVoters(const ClusterView& view, Millis adopted_ms) {
  return Choice(view, adopted_ms).Make();
}

}  // namespace tessera::cluster
