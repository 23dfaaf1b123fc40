// Each rule finds one kind of difference between the layout and the cluster. The first rule that finds one decides.
// Rules that add copies come before those that move slots, and those before the rules that take copies away.
#include "cluster/shape/steps.h"

#include <fmt/core.h>

#include <algorithm>
#include <functional>
#include <numeric>
#include <optional>
#include <tuple>

namespace tessera::cluster::shape {
namespace {

using Kind = Step::Kind;
using Finding = std::optional<Plan>;

// Limits of one migration. The bytes are estimated from the source's average.
constexpr int kSlotsAtOnce = 256;
constexpr uint64_t kBytesAtOnce = 64 << 20;
// No slot moves while every shard is within this fraction of its share.
constexpr int kBalanceTolerance = 100;

bool IsSynced(const Member* member) { return member->report->synced; }

Members StayingReplicas(const Shard& shard) {
  Members replicas = shard.staying;
  std::erase(replicas, shard.primary);
  return replicas;
}

Plan AwaitSync(const Member& member) {
  return {State::kWorking, fmt::format("waiting for {} to synchronise with its primary", member.label)};
}

// A replica that has the data leaves its shard only when the others have it too.
Plan AfterOthersSync(const Shard& shard, const Member& leaver, Plan plan) {
  for (const Member* member : shard.staying)
    if (IsSynced(&leaver) && !IsSynced(member)) return AwaitSync(*member);
  return plan;
}

Plan Replicate(const Member& node, const Shard& shard, std::string_view why = {}) {
  return StepFor(node, Kind::kReplicate,
                 fmt::format("making {} a replica of {}{}", node.label, shard.primary->label, why), shard.primary->id);
}

Plan Release(const Member& replica) {
  return StepFor(replica, Kind::kRelease, fmt::format("releasing the replica {}", replica.label));
}

Plan FailOver(const Member& replica, const Shard& shard, std::string_view why) {
  return StepFor(replica, Kind::kFailOver,
                 fmt::format("failing over from {} to {}, {}", shard.primary->label, replica.label, why));
}

// The change in cost if `replica` moves.
int64_t CostOfMove(const Member& replica, const Shard& from, const Shard& to) {
  return Closeness(replica, to.staying) - Closeness(replica, from.staying);
}

class Rules {
 public:
  Rules(const Observation& observation, const Shape& shape, const Layout& layout)
      : observation_(observation), shape_(shape), layout_(layout) {
    for (const Shard& shard : layout.shards) primaries_.push_back(shard.primary);
  }

  Plan Apply() const {
    for (const auto rule :
         {&Rules::ReleaseStray, &Rules::FreeNodeForNewShard, &Rules::PlaceIdleNode, &Rules::ForgetDeadNode,
          &Rules::EvenOutReplicas, &Rules::ReplaceLeavingPrimary, &Rules::ReleaseReplacedReplica, &Rules::AwaitReplicas,
          &Rules::SpreadCopies, &Rules::MoveSlots, &Rules::ReleaseLeavingReplica, &Rules::AwaitSuccessor,
          &Rules::BalancePrimaries, &Rules::AwaitNodes})
      if (Finding finding = (this->*rule)()) return std::move(*finding);
    return {State::kDone};
  }

 private:
  bool AnyDown() const { return std::ranges::any_of(observation_.members, &Member::down); }
  static bool PrimaryLeaves(const Shard& shard) { return std::ranges::count(shard.leaving, shard.primary) != 0; }

  Finding ReleaseStray() const { return layout_.strays.empty() ? Finding() : Release(*layout_.strays.front()); }

  Finding FreeNodeForNewShard() const {
    if (static_cast<int>(layout_.shards.size()) >= layout_.wanted_shards) return {};
    for (const Shard& shard : layout_.shards) {
      if (shard.size() <= shape_.copies()) continue;
      const Member* replica = std::ranges::max(StayingReplicas(shard), {}, [&](const Member* member) {
        return std::tuple(!IsSynced(member), Closeness(*member, shard.staying));
      });
      return AfterOthersSync(shard, *replica, Release(*replica));
    }
    return {};
  }

  Finding PlaceIdleNode() const {
    const Members& idle = layout_.unplaced;
    if (idle.empty() || layout_.shards.empty()) return {};
    // The shard that is hardest to serve chooses first, and takes the node that is hardest to place.
    const Shard& shard = *std::ranges::min_element(layout_.shards, {}, [&](const Shard& candidate) {
      return std::tuple(candidate.size(), candidate.slots() == 0, -Closeness(*candidate.primary, idle));
    });
    if (shard.size() >= shape_.copies()) return {};
    Members competitors = idle;
    for (const Shard& other : layout_.shards)
      if (other.size() < shape_.copies()) competitors.push_back(other.primary);
    const Member* node = std::ranges::min(idle, {}, [&](const Member* member) {
      return std::tuple(Closeness(*member, shard.staying), -Closeness(*member, competitors));
    });
    return Replicate(*node, shard);
  }

  // Every slot has a live owner here, or the planner would not have come this far. A dead node is not forgotten while
  // its shard lacks a copy.
  Finding ForgetDeadNode() const {
    const std::vector<Member>& members = observation_.members;
    const Member& observer = *std::ranges::find(members, observation_.observer, &Member::id);
    for (const Member& member : members) {
      const auto misses_it = [&](const Shard& shard) {
        return shard.primary->shard == member.shard && std::ranges::count_if(shard.staying, IsSynced) < shape_.copies();
      };
      if (member.down && (member.replaced || std::ranges::none_of(layout_.shards, misses_it)))
        return StepFor(observer, Kind::kForget, fmt::format("forgetting the dead node {}", member.id.view()),
                       member.id);
    }
    // A member that was down when the others forgot a node still has to forget it.
    for (const Member& member : members) {
      if (!member.report) continue;
      for (const NodeId& id : member.report->unreachable)
        if (std::ranges::count(members, id, &Member::id) == 0)
          return StepFor(member, Kind::kForget, fmt::format("making {} forget the node {}", member.label, id.view()),
                         id);
    }
    return {};
  }

  Finding EvenOutReplicas() const {
    Finding best;
    std::tuple<int, int64_t, bool> best_rank;
    for (const Shard& to : layout_.shards) {
      if (to.size() >= shape_.copies()) continue;
      for (const Shard& from : layout_.shards) {
        if (from.size() < to.size() + 2) continue;
        for (const Member* replica : StayingReplicas(from)) {
          const std::tuple rank(to.size() - from.size(), CostOfMove(*replica, from, to), IsSynced(replica));
          if (best && rank >= best_rank) continue;
          best = AfterOthersSync(from, *replica, Replicate(*replica, to));
          best_rank = rank;
        }
      }
    }
    return best;
  }

  Finding ReplaceLeavingPrimary() const {
    for (const Shard& shard : layout_.shards) {
      Members able = shard.staying;
      std::erase_if(able, [](const Member* member) { return !member->report->electable; });
      if (!PrimaryLeaves(shard) || able.empty()) continue;
      const Member* successor = std::ranges::min(
          able, {}, [&](const Member* member) { return Closeness(*member, primaries_, shard.primary); });
      return FailOver(*successor, shard, "because it leaves its shard");
    }
    return {};
  }

  Finding ReleaseReplicaIf(const std::function<bool(const Shard&)>& can_spare) const {
    for (const Shard& shard : layout_.shards)
      for (const Member* member : shard.leaving)
        if (member != shard.primary && can_spare(shard)) return Release(*member);
    return {};
  }

  Finding ReleaseReplacedReplica() const {
    return ReleaseReplicaIf([this](const Shard& shard) {
      return std::ranges::count_if(shard.staying, IsSynced) >= 1 + std::max(shape_.replicas, MinReplicas(shard));
    });
  }

  Finding AwaitReplicas() const {
    for (const Shard& shard : layout_.shards)
      for (const Member* member : shard.staying)
        if (!IsSynced(member)) return AwaitSync(*member);
    return {};
  }

  static int MinReplicas(const Shard& shard) { return shard.primary->report->min_replicas; }

  // The lowest change in cost that moving `replica` can bring. If the shards are of one size, that includes the move in
  // the other direction, which EvenOutReplicas then makes.
  static int64_t CostOfExchange(const Member& replica, const Shard& from, const Shard& to) {
    if (from.size() > to.size()) return CostOfMove(replica, from, to);
    int64_t lowest = 0;
    for (const Member* other : to.staying) {
      if (other == to.primary || from.size() < to.size()) continue;
      lowest = std::min(lowest, Closeness(replica, to.staying, other) - Closeness(replica, from.staying) +
                                    Closeness(*other, from.staying, &replica) - Closeness(*other, to.staying));
    }
    return lowest;
  }

  // During an exchange one shard has one replica fewer, which must not stop its writes.
  Finding SpreadCopies() const {
    if (AnyDown() || !layout_.dissolved.empty()) return {};
    for (const Shard& from : layout_.shards) {
      if (from.slots() > 0 && from.size() - 2 < MinReplicas(from)) continue;
      for (const Member* replica : StayingReplicas(from)) {
        if (Closeness(*replica, from.staying) == 0) continue;
        for (const Shard& to : layout_.shards)
          if (&to != &from && CostOfExchange(*replica, from, to) < 0)
            return Replicate(*replica, to, ", to spread the copies");
      }
    }
    return {};
  }

  // By how many slots each shard exceeds its share. The shards with the most slots keep the remainder.
  std::vector<int> Surpluses() const {
    const std::vector<Shard>& shards = layout_.shards;
    std::vector<size_t> order(shards.size());
    std::iota(order.begin(), order.end(), 0);
    std::ranges::stable_sort(order, {}, [&](size_t i) { return -shards[i].slots(); });
    std::vector<int> surpluses(shards.size());
    for (size_t rank = 0; rank < order.size(); ++rank) {
      const size_t share = kSlotCount / shards.size() + (rank < kSlotCount % shards.size() ? 1 : 0);
      surpluses[order[rank]] = shards[order[rank]].slots() - static_cast<int>(share);
    }
    return surpluses;
  }

  Finding MoveSlots() const {
    const std::vector<Shard>& shards = layout_.shards;
    const std::vector<int> surpluses = Surpluses();
    const auto needy = std::ranges::find_if(surpluses, [](int surplus) { return surplus < 0; });
    if (needy == surpluses.end()) return {};
    const Shard& to = shards[static_cast<size_t>(needy - surpluses.begin())];

    int unowned = kSlotCount;
    for (const Member& member : observation_.members) unowned -= member.slots;
    if (unowned > 0) {
      const int count = std::min(unowned, -*needy);
      return StepFor(*to.primary, Kind::kClaim, fmt::format("assigning {} slots to {}", count, to.primary->label), {},
                     count);
    }
    if (!layout_.dissolved.empty())
      return Migrate(layout_.dissolved.front(), to, std::min(layout_.dissolved.front().slots(), -*needy));
    const int tolerance = std::max(1, kSlotCount / static_cast<int>(shards.size()) / kBalanceTolerance);
    if (std::ranges::all_of(surpluses, [tolerance](int surplus) { return std::abs(surplus) <= tolerance; })) return {};
    const auto rich = std::ranges::find_if(surpluses, [](int surplus) { return surplus > 0; });
    return Migrate(shards[static_cast<size_t>(rich - surpluses.begin())], to, std::min(*rich, -*needy));
  }

  static Plan Migrate(const Shard& from, const Shard& to, int wanted) {
    if (!to.primary->report->accepts_writes)
      return {State::kWorking, fmt::format("waiting for {} to have enough replicas in sync", to.primary->label)};
    const uint64_t slot_bytes = from.primary->report->data_bytes / static_cast<uint64_t>(from.slots()) + 1;
    const int most = static_cast<int>(std::clamp<uint64_t>(kBytesAtOnce / slot_bytes, 1, kSlotsAtOnce));
    // Batches of equal size leave no remainder that is small enough to be tolerated.
    const int batches = (wanted + most - 1) / most;
    const int count = wanted / batches;
    const uint64_t needed = to.primary->report->data_bytes + slot_bytes * static_cast<uint64_t>(count);
    for (const Member* member : to.staying)
      if (member->report->capacity_bytes != 0 && needed > member->report->capacity_bytes)
        return {State::kWaiting, fmt::format("{} needs a higher maxmemory to take more slots", member->label)};
    return StepFor(*from.primary, Kind::kMigrate,
                   fmt::format("moving {} slots from {} to {}", count, from.primary->label, to.primary->label),
                   to.primary->id, count);
  }

  // Runs when no replacement is about to join the shard.
  Finding ReleaseLeavingReplica() const {
    return ReleaseReplicaIf([](const Shard& shard) { return shard.size() > MinReplicas(shard); });
  }

  Finding AwaitSuccessor() const {
    for (const Shard& shard : layout_.shards) {
      if (shard.leaving.empty()) continue;
      const std::string& label = shard.leaving.front()->label;
      if (shard.size() > MinReplicas(shard))
        return Plan{State::kWorking, fmt::format("waiting for a replica that can take over from {}", label)};
      return Plan{State::kWaiting,
                  fmt::format("without {}, its shard would have too few nodes to accept writes", label)};
    }
    return {};
  }

  // The change in cost among `primaries` if `replica` takes over.
  static int64_t CostOfFailover(const Member& replica, const Shard& shard, const Members& primaries) {
    return Closeness(replica, primaries, shard.primary) - Closeness(*shard.primary, primaries);
  }

  static Plan FailOverWhenSettled(const Member& replica, const Shard& shard) {
    if (replica.report->settled) return FailOver(replica, shard, "to balance the primaries");
    return {State::kWorking, fmt::format("waiting for {} to settle before it takes over", replica.label)};
  }

  // A failover that does not lower the cost is still made if it does so together with a second failover.
  Finding BalancePrimaries() const {
    if (AnyDown()) return {};
    std::vector<std::tuple<const Shard*, const Member*, int64_t>> candidates;
    for (const Shard& shard : layout_.shards) {
      for (const Member* replica : StayingReplicas(shard)) {
        const Report &own = *replica->report, &primary = *shard.primary->report;
        if (own.electable && own.volunteers && (own.zone != primary.zone || own.host != primary.host))
          candidates.emplace_back(&shard, replica, CostOfFailover(*replica, shard, primaries_));
      }
    }
    std::ranges::stable_sort(candidates, {}, [](const auto& candidate) { return std::get<int64_t>(candidate); });
    for (const auto& [shard, replica, cost] : candidates) {
      if (cost < 0) return FailOverWhenSettled(*replica, *shard);
      const Members added = {replica}, removed = {shard->primary};
      for (const auto& [next_shard, next, next_cost] : candidates)
        if (next_shard != shard &&
            cost + next_cost + CostOfFailover(*next, *next_shard, added) < CostOfFailover(*next, *next_shard, removed))
          return FailOverWhenSettled(*replica, *shard);
    }
    return {};
  }

  Finding AwaitNodes() const {
    const int staying = static_cast<int>(layout_.staying.size());
    if (staying >= shape_.nodes()) return {};
    return Plan{State::kWaiting,
                fmt::format("the shape needs {} nodes, and {} are available", shape_.nodes(), staying)};
  }

  const Observation& observation_;
  const Shape& shape_;
  const Layout& layout_;
  Members primaries_;
};

}  // namespace

Plan StepFor(const Member& member, Step::Kind kind, std::string detail, const NodeId& other, int slots) {
  return {State::kWorking, std::move(detail), {kind, member.id, other, slots, member.report->time_ms}};
}

Plan NextStep(const Observation& observation, const Shape& shape, const Layout& layout) {
  return Rules(observation, shape, layout).Apply();
}

}  // namespace tessera::cluster::shape
