// Each rule finds one kind of difference between the layout and the cluster. The first rule that finds one decides.
// Rules that add copies come before those that move slots, and those before the rules that take copies away.
// A rule may return several steps, if each is for another shard or for a node without data.
#include "cluster/shape/steps.h"

#include <fmt/format.h>

#include <algorithm>
#include <functional>
#include <optional>
#include <set>
#include <tuple>

#include "cluster/base/invariant.h"
#include "cluster/shape/balance.h"
#include "cluster/shape/crowd.h"
#include "cluster/shape/guards.h"
#include "cluster/shape/moves.h"
#include "cluster/shape/survival.h"

namespace tessera::cluster::shape {
namespace {

using Kind = Step::Kind;
using Finding = std::optional<Plan>;

Plan AwaitSync(const Member& member) {
  return {State::kWorking, fmt::format("waiting for {} to synchronise with its primary", member.label)};
}

// A replica that has the data leaves its shard only when the others have it too.
Plan AfterOthersSync(const Shard& shard, const Member& leaver, Plan plan) {
  for (const Member* member : shard.staying)
    if (IsSynced(&leaver) && !IsSynced(member)) return AwaitSync(*member);
  if (IsSynced(&leaver) && !CanSpare(shard, leaver))
    return {State::kWorking, fmt::format("waiting for {} to have enough replicas in sync", shard.primary->label)};
  return plan;
}

Plan Replicate(const Member& node, const Shard& shard, std::string_view why = {}) {
  return StepFor(node, Kind::kReplicate,
                 fmt::format("making {} a replica of {}{}", node.label, shard.primary->label, why), shard.primary->id);
}

Plan Release(const Member& replica) {
  return StepFor(replica, Kind::kRelease, fmt::format("releasing the replica {}", replica.label));
}

Plan Forget(const Member& node, std::string_view action, const std::vector<NodeId>& ids) {
  Plan plan = StepFor(node, Kind::kForget, fmt::format("{} {}", action, ids.front().view()), ids.front());
  plan.steps.front().further.assign(ids.begin() + 1, ids.end());
  if (ids.size() > 1) plan.detail += fmt::format(" and {} others", ids.size() - 1);
  return plan;
}

// The change in cost if `replica` moves.
int64_t CostOfMove(const Member& replica, const Shard& from, const Shard& to) {
  return Closeness(replica, to.staying) - Closeness(replica, from.staying);
}

// As std::ranges::min_element, but it computes each rank once.
template <typename T>
auto LowestBy(std::vector<T>& items, const auto& rank_of) {
  std::vector<decltype(rank_of(items.front()))> ranks;
  for (const T& item : items) ranks.push_back(rank_of(item));
  return items.begin() + (std::ranges::min_element(ranks) - ranks.begin());
}

class Rules {
 public:
  Rules(const Observation& observation, const Shape& shape, const Layout& layout)
      : observation_(observation), shape_(shape), layout_(layout) {
    for (const Shard& shard : layout.shards) primaries_.push_back(shard.primary);
  }

  Plan Apply() const {
    for (const auto rule : {&Rules::ReleaseStrays,
                            &Rules::FreeNodeForNewShard,
                            &Rules::PlaceIdleNodes,
                            &Rules::ForgetDeadNodes,
                            &Rules::SpreadForgetting,
                            &Rules::SupplyEligibleReplica,
                            &Rules::EvenOutReplicas,
                            &Rules::RepairWithSpare,
                            &Rules::ReplaceLeavingPrimaries,
                            &Rules::ReleaseReplacedReplicas,
                            &Rules::AwaitReplicas,
                            &Rules::SpreadCopies,
                            &Rules::LendSpare,
                            &Rules::EvacuateGroups,
                            &Rules::MoveSlots,
                            &Rules::ReleaseDrainingReplica,
                            &Rules::AwaitMove,
                            &Rules::AwaitSuccessor,
                            &Rules::BalancePrimaries,
                            &Rules::GatherGroups,
                            &Rules::AwaitNodes,
                            &Rules::AwaitWrites,
                            &Rules::AwaitFailoverReadiness})
      if (Finding finding = (this->*rule)()) return std::move(*finding);
    return {State::kDone, FindWeakerReplica()};
  }

 private:
  static bool PrimaryLeaves(const Shard& shard) { return std::ranges::count(shard.leaving, shard.primary) != 0; }

  // Negative if the shard lacks staying replicas with sync-eligible. A leaving primary needs one more, as its
  // successor.
  int EligibleSurplus(const Shard& shard) const {
    const int wanted = EligibleReplicasWanted(*shard.primary->report, shape_);
    const auto eligible = static_cast<int>(std::ranges::count_if(StayingReplicas(shard), IsEligible));
    return eligible - wanted - (shard.primary->report->durability.synchronous() && PrimaryLeaves(shard) ? 1 : 0);
  }

  // The staying replicas that may go to another shard.
  Members MovableReplicas(const Shard& shard) const {
    Members replicas = StayingReplicas(shard);
    const bool has_surplus = EligibleSurplus(shard) > 0;
    std::erase_if(replicas, [&](const Member* replica) {
      return (IsEligible(replica) && !has_surplus) || (IsSynced(replica) && !HasEnoughReplicasWithout(shard, *replica));
    });
    return replicas;
  }

  Finding ReleaseStrays() const {
    Finding plan;
    for (const Member* stray : layout_.strays) AddStep(plan, Release(*stray));
    return plan;
  }

  Finding FreeNodeForNewShard() const {
    if (static_cast<int>(layout_.shards.size()) >= layout_.wanted_shards) return {};
    for (const Shard& shard : layout_.shards) {
      const Members movable = MovableReplicas(shard);
      if (shard.size() <= shape_.copies() || movable.empty()) continue;
      const Member* replica = std::ranges::max(movable, {}, [&](const Member* member) {
        return std::tuple(!IsSynced(member), Closeness(*member, shard.staying));
      });
      return AfterOthersSync(shard, *replica, Release(*replica));
    }
    return {};
  }

  // The shard that is hardest to serve chooses first, and takes the node that is hardest to place.
  Finding PlaceIdleNodes() const {
    Members idle = layout_.unplaced;
    Crowd idle_crowd(idle), competitors(idle);
    std::vector<Shard> incomplete;
    for (const Shard& shard : layout_.shards) {
      if (shard.size() >= shape_.copies()) continue;
      incomplete.push_back(shard);
      competitors.Add(*shard.primary);
    }
    Finding plan;
    while (!idle.empty() && !incomplete.empty()) {
      const auto shard = LowestBy(incomplete, [&](const Shard& candidate) {
        return std::tuple(candidate.size(), candidate.slots() == 0,
                          -idle_crowd.ClosenessOfOutsider(*candidate.primary));
      });
      const bool needs_eligible = EligibleSurplus(*shard) < 0;
      const auto node = LowestBy(idle, [&](const Member* member) {
        const bool weaker = !WeakerDurability(*member, *shard->primary).empty();
        return std::tuple(needs_eligible && !IsEligible(member), weaker, Closeness(*member, shard->staying),
                          -competitors.ClosenessOfMember(*member));
      });
      AddStep(plan, Replicate(**node, *shard));
      shard->staying.push_back(*node);
      idle_crowd.Remove(**node);
      competitors.Remove(**node);
      idle.erase(node);
      if (shard->size() < shape_.copies()) continue;
      competitors.Remove(*shard->primary);
      incomplete.erase(shard);
    }
    return plan;
  }

  // The shard may have too many replicas afterwards. EvenOutReplicas then moves one without sync-eligible away.
  Finding SupplyEligibleReplica() const {
    for (const Shard& to : layout_.shards) {
      if (EligibleSurplus(to) >= 0) continue;
      if (const auto idle = std::ranges::find_if(layout_.unplaced, IsEligible); idle != layout_.unplaced.end())
        return Replicate(**idle, to);
      // The largest shard gives first, because that completes an exchange.
      std::vector<const Shard*> donors;
      for (const Shard& from : layout_.shards)
        if (from.size() >= to.size() && EligibleSurplus(from) > 0) donors.push_back(&from);
      std::ranges::stable_sort(donors, std::greater(), &Shard::size);
      for (const Shard* donor : donors) {
        const Shard& from = *donor;
        Members able = MovableReplicas(from);
        std::erase_if(able, [](const Member* member) { return !IsEligible(member); });
        if (able.empty()) continue;
        const Member* replica =
            std::ranges::min(able, {}, [&](const Member* member) { return CostOfMove(*member, from, to); });
        return AfterOthersSync(from, *replica, Replicate(*replica, to, ", which needs one with sync-eligible"));
      }
    }
    return {};
  }

  // While shards are dissolved, the nodes that will complete the others are not free yet. A spare stands in for them.
  Finding RepairWithSpare() const {
    std::vector<const Shard*> owners;
    int copies_wanted = 0;
    for (const auto* shards : {&layout_.shards, &layout_.dissolved}) {
      for (const Shard& shard : *shards) {
        if (shard.slots() == 0) continue;
        owners.push_back(&shard);
        copies_wanted = std::clamp(shard.copies(), copies_wanted, shape_.copies());
      }
    }
    std::ranges::stable_sort(owners, {}, &Shard::copies);
    Members idle = layout_.spares;
    idle.insert(idle.end(), layout_.unplaced.begin(), layout_.unplaced.end());
    std::stable_partition(idle.begin(), idle.end(), IsEligible);
    if (idle.empty()) return {};
    for (const Shard* shard : owners)
      if (shard->copies() < copies_wanted || (!HasEnoughReplicas(*shard) && IsEligible(idle.front())))
        return Replicate(*idle.front(), *shard);
    return {};
  }

  // The shard's missing copy can come only from a shard that is being dissolved. Its dead replica must be forgotten
  // first, because an import waits for every replica that could be elected.
  bool MustImportToBeComplete(const Shard& shard) const {
    const bool gets_spare = !layout_.spares.empty() && shard.copies() < shape_.copies();
    return !layout_.dissolved.empty() && !gets_spare && shard.copies() > 1 &&
           std::ranges::all_of(shard.all(), IsSynced) && HasEnoughReplicas(shard);
  }

  // Every slot has a live owner here, or the planner would not have come this far. A dead node is not forgotten while
  // its shard lacks a copy, unless it keeps the shard from getting one.
  Finding ForgetDeadNodes() const {
    std::set<NodeId> incomplete;
    for (const auto* shards : {&layout_.shards, &layout_.dissolved})
      for (const Shard& shard : *shards)
        if (std::ranges::count_if(shard.staying, IsSynced) < shape_.copies()) incomplete.insert(shard.primary->shard);
    for (const Shard& shard : layout_.shards)
      if (MustImportToBeComplete(shard)) incomplete.erase(shard.primary->shard);
    std::vector<NodeId> dead;
    for (const Member& member : observation_.members)
      if (member.down && (member.replaced || !incomplete.contains(member.shard))) dead.push_back(member.id);
    if (dead.empty()) return {};
    const Member& observer = *std::ranges::find(observation_.members, observation_.observer, &Member::id);
    return Forget(observer, "forgetting the dead node", dead);
  }

  // A member that was down when the others forgot a node still has to forget it.
  Finding SpreadForgetting() const {
    const std::set<NodeId> ids = IdsOf(observation_);
    Finding plan;
    for (const Member& member : observation_.members) {
      if (!member.report) continue;
      std::vector<NodeId> forgotten = member.report->unreachable;
      std::erase_if(forgotten, [&ids](const NodeId& id) { return ids.contains(id); });
      if (!forgotten.empty())
        AddStep(plan, Forget(member, fmt::format("making {} forget the node", member.label), forgotten));
    }
    return plan;
  }

  Finding EvenOutReplicas() const {
    Finding best;
    std::tuple<int, int64_t, bool> best_rank;
    for (const Shard& to : layout_.shards) {
      if (to.size() >= shape_.copies()) continue;
      for (const Shard& from : layout_.shards) {
        if (from.size() < to.size() + 2) continue;
        for (const Member* replica : MovableReplicas(from)) {
          const std::tuple rank(to.size() - from.size(), CostOfMove(*replica, from, to), IsSynced(replica));
          if (best && rank >= best_rank) continue;
          best = AfterOthersSync(from, *replica, Replicate(*replica, to));
          best_rank = rank;
        }
      }
    }
    return best;
  }

  Finding ReplaceLeavingPrimaries() const {
    Finding plan;
    for (const Shard& shard : layout_.shards) {
      Members able = shard.staying;
      if (!PrimaryLeaves(shard) || CountSteps(plan) == kEpochsAtOnce) continue;
      std::erase_if(able, [&](const Member* member) {
        return !member->report->electable || !FailoverRefusal(shard, *member).empty();
      });
      if (able.empty()) continue;
      const Member* successor = std::ranges::min(
          able, {}, [&](const Member* member) { return Closeness(*member, primaries_, shard.primary); });
      AddStep(plan, FailOver(*successor, shard, "because it leaves its shard"));
    }
    return plan;
  }

  Finding ReleaseReplacedReplicas() const {
    Finding plan;
    for (const Shard& shard : layout_.shards) {
      if (std::ranges::count_if(shard.staying, IsSynced) < shape_.copies()) continue;
      if (HasStandIn(shard) && IsConfined(shard.staying, layout_.staying) && FindExchange(shard)) continue;
      for (const Member* member : shard.leaving) {
        const bool missed = IsEligible(member) && !member->report->draining && EligibleSurplus(shard) < 0;
        if (member == shard.primary || missed || !CanSpare(shard, *member)) continue;
        AddStep(plan, Release(*member));
        break;
      }
    }
    return plan;
  }

  Finding AwaitReplicas() const {
    for (const Shard& shard : layout_.shards)
      for (const Member* member : shard.staying)
        if (!IsSynced(member)) return AwaitSync(*member);
    return {};
  }

  // The lowest change in cost that moving `replica` can bring. If the shards are of one size, that includes the move in
  // the other direction, which EvenOutReplicas then makes.
  int64_t CostOfExchange(const Member& replica, const Shard& from, const Shard& to) const {
    if (from.size() > to.size()) return CostOfMove(replica, from, to);
    if (from.size() < to.size()) return 0;
    const auto cost_with = [&](const Member* other) {
      return Closeness(replica, to.staying, other) - Closeness(replica, from.staying) +
             Closeness(*other, from.staying, &replica) - Closeness(*other, to.staying);
    };
    if (std::ranges::none_of(to.staying, [&](const Member* other) { return cost_with(other) < 0; })) return 0;
    // If no other replica may leave, EvenOutReplicas would send this one back, again and again.
    Shard grown = to;
    grown.staying.push_back(&replica);
    int64_t lowest = 0;
    for (const Member* other : MovableReplicas(grown))
      if (other != &replica) lowest = std::min(lowest, cost_with(other));
    return lowest;
  }

  // A replica that the shape has no place for, and that can confirm writes during an exchange.
  static bool HasStandIn(const Shard& shard) {
    const auto stands_in = [](const Member* member) { return IsEligible(member) && !member->report->draining; };
    return !PrimaryLeaves(shard) && std::ranges::any_of(shard.leaving, stands_in);
  }

  // During an exchange `from` has one replica fewer, which must not stop its writes. That costs nothing if it has no
  // slots, or a stand-in.
  Finding FindExchange(const Shard& from) const {
    const bool is_free = from.slots() == 0 || HasStandIn(from);
    if ((any_down_ && !is_free) || !layout_.dissolved.empty()) return {};
    const Members movable = MovableReplicas(from);
    for (const Member* replica : StayingReplicas(from)) {
      const bool is_movable = std::ranges::count(movable, replica) != 0;
      if (!is_movable && !(is_free && HasEnoughReplicasWithout(from, *replica))) continue;
      const bool is_close = Closeness(*replica, from.staying) != 0;
      if (!is_close && !(is_free && from.slots() == 0)) continue;
      for (const Shard& to : layout_.shards) {
        // SupplyEligibleReplica must find another replica to send back.
        const bool gives_back = to.size() == from.size() && std::ranges::all_of(to.staying, IsEligible);
        if (to.primary != from.primary && ((is_movable && is_close) || gives_back) &&
            CostOfExchange(*replica, from, to) < 0)
          return AfterOthersSync(from, *replica, Replicate(*replica, to, ", to spread the copies"));
      }
    }
    return {};
  }

  Finding SpreadCopies() const {
    for (const Shard& from : layout_.shards)
      if (Finding exchange = FindExchange(from)) return exchange;
    return {};
  }

  Finding LendSpare() const {
    for (const Shard& shard : layout_.shards) {
      if (!shard.leaving.empty() || shard.size() < shape_.copies() || !IsConfined(shard.staying, layout_.staying))
        continue;
      const auto spare = std::ranges::find_if(layout_.known_spares, [&](const Member* member) {
        return IsEligible(member) && WeakerDurability(*member, *shard.primary).empty() &&
               HasRoomInPlaceOf(*member, *shard.primary);
      });
      if (spare != layout_.known_spares.end() && FindExchange({shard.primary, shard.staying, {*spare}}))
        return Replicate(**spare, shard, ", while its shard exchanges a replica");
    }
    return {};
  }

  Finding GatherGroups() const { return NextGathering(observation_, shape_, layout_); }

  // The other slots of a dissolved shard are divided by number, which could split a group.
  Finding EvacuateGroups() const { return layout_.dissolved.empty() ? Finding() : GatherGroups(); }

  Finding MoveSlots() const {
    Finding move = NextMove(observation_, shape_, layout_);
    return move && move->state == State::kWaiting ? Finding() : move;
  }

  // Runs when no replacement is about to join the shard.
  Finding ReleaseDrainingReplica() const {
    if (!layout_.dissolved.empty()) return {};
    for (const Shard& shard : layout_.shards)
      for (const Member* member : shard.leaving)
        if (member != shard.primary && member->report->draining && shard.size() > shard.primary->report->min_replicas &&
            CanSpare(shard, *member))
          return Release(*member);
    return {};
  }

  Finding AwaitMove() const { return NextMove(observation_, shape_, layout_); }

  Finding AwaitSuccessor() const {
    for (const Shard& shard : layout_.shards) {
      if (shard.leaving.empty()) continue;
      const std::string& label = (PrimaryLeaves(shard) ? shard.primary : shard.leaving.front())->label;
      const auto eligible = std::ranges::count_if(StayingReplicas(shard), IsEligible) - (PrimaryLeaves(shard) ? 1 : 0);
      const Report& primary = *shard.primary->report;
      if (shard.size() <= primary.min_replicas ||
          (primary.durability.synchronous() && eligible < primary.durability.min_sync_replicas))
        return Plan{State::kWaiting,
                    fmt::format("without {}, its shard would have too few nodes to accept writes", label)};
      const auto is_refused = [&](const Member* member) { return !FailoverRefusal(shard, *member).empty(); };
      // With synchronous replication, only a member of the in-sync set can take over.
      Members candidates = shard.staying;
      const auto is_in_sync = [](const Member* member) { return member->report->in_sync; };
      if (primary.durability.synchronous() && std::ranges::any_of(candidates, is_in_sync))
        std::erase_if(candidates, std::not_fn(is_in_sync));
      if (PrimaryLeaves(shard) && std::ranges::all_of(candidates, is_refused))
        return Plan{State::kWaiting, fmt::format("no replica may take over from {}: {}", label,
                                                 FailoverRefusal(shard, *candidates.front()))};
      return Plan{State::kWorking, fmt::format("waiting for a replica that can take over from {}", label)};
    }
    return {};
  }

  Finding BalancePrimaries() const { return any_down_ ? Finding() : NextBalancing(layout_); }

  Finding AwaitNodes() const {
    const int staying = static_cast<int>(layout_.staying.size());
    if (staying >= shape_.nodes()) return {};
    return Plan{State::kWaiting,
                fmt::format("the shape needs {} nodes, and {} are available", shape_.nodes(), staying)};
  }

  Finding AwaitWrites() const {
    for (const Shard& shard : layout_.shards) {
      const std::string& label = shard.primary->label;
      if (!HasEnoughReplicas(shard))
        return Plan{State::kWaiting, fmt::format("{} refuses writes, because too few of its replicas have "
                                                 "sync-eligible yes",
                                                 label)};
      if (!shard.primary->report->accepts_writes)
        return Plan{State::kWorking, fmt::format("waiting for {} to have enough replicas in sync", label)};
      if (!shard.primary->report->serves)
        return Plan{State::kWorking, fmt::format("waiting for {} to serve its slots", label)};
    }
    return {};
  }

  // After `done`, an operator may stop any node, or a whole zone.
  Finding AwaitFailoverReadiness() const {
    for (const Shard& shard : layout_.shards) {
      const Members replicas = StayingReplicas(shard);
      if (shard.primary->report->durability.synchronous() && std::ranges::any_of(replicas, CanConfirm) &&
          std::ranges::none_of(replicas, [](const Member* member) { return member->report->in_sync; }))
        return Plan{State::kWorking, fmt::format("waiting for {} to have a replica in sync", shard.primary->label)};
    }
    if (observation_.voters_change) return Plan{State::kWorking, "waiting for the voters to change"};
    return {};
  }

  // The plan cannot keep such a replica from being elected, so it only warns.
  std::string FindWeakerReplica() const {
    for (const Shard& shard : layout_.shards)
      for (const Member* replica : StayingReplicas(shard))
        if (const std::string weakness = WeakerDurability(*replica, *shard.primary);
            !weakness.empty() && IsEligible(replica))
          return "a failover would weaken the durability: " + weakness;
    return {};
  }

  const Observation& observation_;
  const Shape& shape_;
  const Layout& layout_;
  const bool any_down_ = std::ranges::any_of(observation_.members, &Member::down);
  Members primaries_;
};

}  // namespace

Plan StepFor(const Member& member, Step::Kind kind, std::string detail, const NodeId& other, int slots) {
  return {State::kWorking, std::move(detail), {Step{kind, member.id, other, slots, member.report->time_ms}}};
}

void AddStep(std::optional<Plan>& plan, Plan next) {
  if (!plan || (plan->steps.empty() && !next.steps.empty())) {
    plan = std::move(next);
  } else if (!next.steps.empty()) {
    // A report allows one step.
    CLUSTER_INVARIANT(next.steps.size() == 1 && std::ranges::count(plan->steps, next.steps[0].node, &Step::node) == 0);
    plan->steps.push_back(std::move(next.steps.front()));
    plan->further_details.push_back(std::move(next.detail));
  }
}

Plan NextStep(const Observation& observation, const Shape& shape, const Layout& layout) {
  return Rules(observation, shape, layout).Apply();
}

Plan FailOver(const Member& replica, const Shard& shard, std::string_view why) {
  return StepFor(replica, Kind::kFailOver,
                 fmt::format("failing over from {} to {}, {}", shard.primary->label, replica.label, why));
}

}  // namespace tessera::cluster::shape
