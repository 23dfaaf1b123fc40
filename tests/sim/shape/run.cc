#include "tests/sim/shape/run.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstdlib>

#include "cluster/membership/quorum.h"
#include "tests/sim/shape/fleet.h"
#include "tests/sim/shape/judge.h"

namespace tessera::sim {
namespace {

constexpr int kHostsMax = 10, kShardsDrawnMax = 4;
constexpr int kIntruder = kHostsMax;  // has another join secret
constexpr Millis kConvergenceMs = 150'000;
constexpr Millis kFailoverBackOffMs = 45'000;

class ShapeRun {
 public:
  ShapeRun(uint64_t seed, bool trace) : fleet_(seed, kHostsMax + 1), random_(fleet_.random()) {
    FleetConfig& config = fleet_.config;
    config.trace = trace;
    config.options.node_timeout_ms = timeout_ms_;
    config.options.has_seeds = true;
    config.options.replica_validity_factor = 0;
    config.options.all_vote = random_.Chance(0.3);
    config.options.spreads_voters = !config.options.all_vote && random_.Chance(0.85);
    config.announces_names = random_.Chance(0.7);
    config.has_secret = random_.Chance(0.5);
    shape_ = RandomShape();
    const int64_t zones = std::min<int64_t>(random_.Below(6), 3), machines = random_.Between(1, kHostsMax);
    const bool in_turn = random_.Chance(0.5);
    for (int node = 0; node <= kHostsMax; ++node) {
      Host& host = fleet_.hosts[node];
      const int64_t machine = in_turn ? node % machines : random_.Below(machines);
      host.name = fmt::format("node-{}", node + 5);
      host.machine = fmt::format("machine-{}", machine);
      if (zones > 0) host.zone = fmt::format("zone-{}", machine % zones);
      host.configured = shape_;
      host.knows_secret = node != kIntruder;
    }
    config.replaces_lost_shards = config.announces_names && random_.Chance(0.2);
    DrawDurability();
    if (seed % 2 == 0) DrawGroups();
    description_ = fmt::format("declared shape {} x {}, {} zones, target-sync-replicas {}, min-sync-replicas {}{}{}",
                               shape_.shards, shape_.copies(), zones, in_sync_.target, in_sync_.min,
                               config.options.all_vote         ? ", all vote"
                               : config.options.spreads_voters ? ""
                                                               : ", the primaries vote",
                               config.has_secret ? ", join secret" : "");
  }

  const std::string& description() const { return description_; }

  Fleet& Run() {
    StartAtRandom();
    fleet_.config.death_at_step = random_.Chance(0.5) ? 0.04 : 0;
    fleet_.config.late_step = random_.Chance(0.3) ? 0.05 : 0;
    // Half of the runs have their faults while the cluster forms.
    if (random_.Chance(0.5))
      fleet_.RunUntil(10 * timeout_ms_, [this] { return DifferenceFromShape(fleet_, shape_).empty(); });
    for (int64_t events = random_.Below(8); events > 0; --events) {
      RandomEvent();
      fleet_.Run(random_.Below(timeout_ms_));
    }
    // Some partitions last long enough for both sides to act.
    if (random_.Chance(0.15)) {
      Partition(5 * timeout_ms_);
      fleet_.Run(5 * timeout_ms_);
    }
    Heal();
    Converge();
    if (!reshaped_ && fleet_.slots_moved != 0) fleet_.Violate("slots have moved without a change of shape");
    if (!reshaped_ && fleet_.grouped_slots_moved > 3 * fleet_.groups.size())
      fleet_.Violate("slots have moved back and forth");
    host(0).used_together.clear();
    if (fleet_.violation.empty()) LosePlaceInPeace(random_.Chance(0.7) ? &Host::zone : &Host::machine);
    if (fleet_.violation.empty() && random_.Chance(0.1)) StartStranger();
    if (fleet_.violation.empty() && random_.Chance(0.3)) ChangeShapeInPeace();
    return fleet_;
  }

 private:
  shape::Shape RandomShape() {
    const int replicas = static_cast<int>(random_.Chance(0.6) ? 1 : random_.Below(3));
    return {static_cast<int>(random_.Between(1, replicas == 2 ? 3 : kShardsDrawnMax)), replicas};
  }

  // In some runs the hosts differ, as when an option was set by CONFIG SET or a machine is smaller.
  void DrawDurability() {
    if (random_.Chance(0.5))
      in_sync_ = {.target = random_.Chance(0.7) ? -1 : 1, .min = static_cast<int>(random_.Between(0, shape_.replicas))};
    const double ineligible = random_.Chance(0.3) ? 0.3 : 0, asynchronous = random_.Chance(0.2) ? 0.3 : 0;
    const double limited = random_.Chance(0.25) ? 0.6 : 0;
    for (Host& each : fleet_.hosts) {
      if (!random_.Chance(asynchronous)) each.in_sync = in_sync_;
      each.sync_eligible = in_sync_.target == 0 || !random_.Chance(ineligible);
      if (random_.Chance(limited)) each.capacity_slots = random_.Chance(0.5) ? 6000 : 9000;
    }
  }

  // If the hosts differ, the plan may have to leave a group split.
  void DrawGroups() {
    const auto differs = [this](const Host& each) {
      return each.capacity_slots != 0 || each.in_sync.target != in_sync_.target;
    };
    if (std::ranges::any_of(fleet_.hosts, differs)) return;
    ++fleet_.counters["runs with groups of slots"];
    constexpr int kGroups = 4;
    for (int group = 0; group < kGroups; ++group) {
      std::vector<cluster::Slot> slots;
      for (int first = 0; first < cluster::kSlotCount; first += 4096)
        slots.push_back(static_cast<cluster::Slot>(first + random_.Below(4096 / kGroups) * kGroups + group));
      host(0).used_together.push_back({slots, 100});
      fleet_.groups.push_back({slots});
    }
  }

  // The operator changes only what the plan is waiting for, and only if there is no other way.
  void CorrectOptions() {
    const auto waits_for = [this](std::string_view text) {
      for (int node = 0; node < size_; ++node) {
        if (!Runs(node)) continue;
        const shape::Status status = host(node).agent->CurrentStatus(fleet_.Describe(node));
        if (status.state != "working" && status.detail.find(text) != std::string::npos) return true;
      }
      return false;
    };
    const bool lacks_memory = waits_for("maxmemory"), lacks_sync = waits_for("target-sync-replicas");
    const bool lowers_min = in_sync_.min > shape_.replicas && waits_for("min-sync-replicas");
    const auto eligible = std::ranges::count_if(
        fleet_.hosts, [](const Host& each) { return each.core != nullptr && each.knows_secret && each.sync_eligible; });
    const int eligible_wanted = shape_.shards * (1 + std::min(shape_.replicas, std::max(in_sync_.min, 1)));
    // If all eligible nodes are primaries, no shard can take the slots of another and so free one of them.
    const bool any_writes = std::ranges::any_of(fleet_.hosts, [](const Host& each) {
      return each.core != nullptr && each.core->me().slot_count > 0 && each.core->in_sync().may_write;
    });
    // Neither can a shard whose memory is full.
    const bool any_limited =
        std::ranges::any_of(fleet_.hosts, [](const Host& each) { return each.capacity_slots != 0; });
    // Nor can a shard with an eligible node that has synchronous replication off. The plan names only one obstacle.
    const bool any_asynchronous = std::ranges::any_of(fleet_.hosts, [](const Host& each) {
      return each.core != nullptr && each.knows_secret && each.sync_eligible && each.in_sync.target == 0;
    });
    const bool may_lack_target = !any_writes || any_limited || any_asynchronous;
    const bool lacks_eligible =
        in_sync_.target != 0 &&
        (eligible < eligible_wanted ? waits_for("") : may_lack_target && waits_for("sync-eligible"));
    if (lowers_min) in_sync_.min = shape_.replicas;
    if (!lacks_memory && !lacks_sync && !lowers_min && !lacks_eligible) return;
    ++fleet_.counters["operator: changes of options"];
    fleet_.Trace(0, "the operator changes options");
    reshaped_ = true;
    for (int node = 0; node <= kHostsMax; ++node) {
      if (lacks_memory) host(node).capacity_slots = 0;
      if (lacks_sync || lowers_min) host(node).in_sync = in_sync_;
      host(node).sync_eligible |= lacks_eligible;
      fleet_.ApplyOptions(node);
    }
  }

  Host& host(int node) { return fleet_.hosts[node]; }
  bool Runs(int node) { return host(node).core != nullptr; }
  int AnyNode() { return static_cast<int>(random_.Below(size_)); }

  void StartLater(int node, Millis delay) {
    fleet_.scheduler().After(delay, [this, node] {
      if ((node < size_ || node == kIntruder) && node != retired_ && !healed_) fleet_.Start(node, random_.Chance(0.4));
    });
  }

  // Some runs have enough nodes for two clusters.
  void StartAtRandom() {
    size_ =
        std::min(kHostsMax, shape_.nodes() + static_cast<int>(random_.Chance(0.7) ? random_.Below(2) : shape_.nodes()));
    const Millis span = random_.Chance(0.5) ? 50 : 2 * timeout_ms_;
    for (int node = 0; node < size_; ++node) StartLater(node, random_.Below(span));
    if (fleet_.config.has_secret && random_.Chance(0.3)) StartLater(kIntruder, random_.Below(span));
    if (random_.Chance(0.3)) Partition(random_.Below(4 * timeout_ms_));
  }

  void Partition(Millis duration) {
    ++fleet_.counters["partitions"];
    fleet_.disturbed_ms = std::max(fleet_.disturbed_ms, fleet_.now() + duration);
    const uint64_t sides = random_.Next();
    const bool one_way = random_.Chance(0.2);
    fleet_.Trace(0, fmt::format("partition {:010b}{}", sides & 1023, one_way ? ", one way" : ""));
    for (int a = 0; a < kHostsMax; ++a)
      for (int b = 0; b < kHostsMax; ++b)
        if ((sides >> a & 1) > (sides >> b & 1) || (!one_way && (sides >> a & 1) < (sides >> b & 1)))
          fleet_.network().Block(a, b);
    fleet_.scheduler().After(duration, [this] { fleet_.network().UnblockAll(); });
  }

  void Restart(int node, bool loses_volume) {
    fleet_.Kill(node, random_.Chance(0.3));
    ++fleet_.counters[loses_volume ? "lost volumes" : "restarts"];
    if (loses_volume) fleet_.LoseVolume(node);
    StartLater(node, random_.Below(3 * timeout_ms_));
  }

  // A replica goes for good. A spare or a new node with another name has to take its place.
  void Retire(int node) {
    if (node == 0 || !Runs(node) || host(node).linked_to < 0 || !std::exchange(may_lose_volume_, false)) return;
    ++fleet_.counters["replicas lost for good"];
    fleet_.Kill(node, random_.Chance(0.3));
    fleet_.LoseVolume(node);
    host(node).exists = false;
    retired_ = node;
    AddNodesFor(shape_);
  }

  void AddNodesFor(shape::Shape shape) {
    for (; size_ < shape.nodes() + (retired_ < 0 ? 0 : 1); ++size_) StartLater(size_, random_.Below(timeout_ms_));
  }

  // On the first host, which keeps its volume: a change that no disk remembers is no change.
  void ChangeShape(bool by_file) {
    if (!Runs(0)) return;
    const shape::Shape shape = RandomShape();
    // The file of a node that has not joined yet has no effect.
    if (by_file && host(0).agent->declaration().version == shape::kUnsharedVersion) return;
    if (shape == shape_ || (by_file && shape == host(0).configured)) return;
    fleet_.Trace(0,
                 fmt::format("declares {} x {} {}", shape.shards, shape.copies(), by_file ? "by file" : "by command"));
    ++fleet_.counters[by_file ? "changes of shape by file" : "changes of shape by command"];
    shape_ = shape;
    reshaped_ = true;
    if (by_file) {
      fleet_.Kill(0, /*power_lost=*/false);
      host(0).configured = shape;
      fleet_.Start(0, random_.Chance(0.5));
    } else {
      host(0).agent->Declare(shape, fleet_.now());
      fleet_.FollowAgent(0);
    }
    AddNodesFor(shape);
  }

  void Drain(int node) {
    if (!Runs(node)) return;
    const auto drain = [&] { return Runs(node) && host(node).agent->Drain(fleet_.Describe(node)).empty(); };
    if (!drain()) {
      fleet_.FollowAgent(node);
      fleet_.RunUntil(timeout_ms_, [&] { return !Runs(node) || !host(node).agent->AwaitsReports(); });
      if (!drain()) return;
    }
    fleet_.Trace(node, "drains");
    ++fleet_.counters["drains"];
    reshaped_ = true;
    fleet_.FollowAgent(node);
  }

  void RandomEvent() {
    const int node = AnyNode();
    switch (random_.Below(12)) {
      case 0:
        return Partition(random_.Below(4 * timeout_ms_));
      case 1:
      case 2:
        return Restart(node, /*loses_volume=*/false);
      case 3:
        return Restart(node, /*loses_volume=*/node != 0 && std::exchange(may_lose_volume_, false));
      case 4:
      case 5:
        return ChangeShape(random_.Chance(0.5));
      case 6:
        return Drain(node);
      case 7:
        return Retire(node);
      case 8:
        return fleet_.LoadFunctions();
      case 9:
        // The checks of steps apply in calm times only.
        return fleet_.Run(5 * timeout_ms_);
      case 10:
        for (int each = 0; each < size_; ++each)
          if (host(each).zone == host(node).zone) Restart(each, /*loses_volume=*/false);
        return;
      default:
        for (int each = 0; each < size_; ++each)
          if (random_.Chance(0.7)) Restart(each, /*loses_volume=*/false);
    }
  }

  void Heal() {
    fleet_.Trace(0, "the faults end");
    healed_ = true;
    fleet_.config.death_at_step = fleet_.config.late_step = 0;
    fleet_.network().UnblockAll();
    for (int node = 0; node < size_; ++node) {
      if (node == retired_) continue;
      fleet_.Start(node, /*new_address=*/false);
      host(node).agent->CancelDrain();
    }
    if (Runs(kIntruder))
      fleet_.Operate(kIntruder, [this](cluster::Core& core, cluster::Effects& effects) {
        static_cast<void>(core.Meet(fleet_.now(), host(0).ip, kFleetPort, kFleetBusPort, effects));
      });
  }

  // Only a lost volume may need an operator, and only in the ways that the manual names.
  void HelpAfterLostVolume() {
    for (int node = 0; node < size_; ++node) {
      if (!Runs(node)) continue;
      const cluster::Core& core = *host(node).core;
      for (const auto& [id, lost] : core.nodes()) {
        if (!shape::IsDown(lost) || fleet_.HostOf(id) >= 0) continue;
        const bool slots_lack_owner = core.Figures().slots_assigned < cluster::kSlotCount;
        const bool lacks_majority = core.Figures().reachable_voters <= core.Figures().voters / 2;
        // A restarted primary that waits for a replica forgets it by itself only if a new node has its name.
        const bool awaited = core.ComparesWithReplicas() && lost.shard_id == core.me().shard_id &&
                             (!fleet_.config.announces_names || retired_ >= 0);
        if (lost.slot_count > 0 || slots_lack_owner || lacks_majority || awaited)
          return Help(node, NodeId(id), lacks_majority);
      }
    }
  }

  // It is not if it died just after it had taken its first slots.
  bool IsKnownOwner(const NodeId& id) {
    return std::ranges::all_of(fleet_.hosts, [&](const Host& each) {
      if (each.core == nullptr || !each.knows_secret) return true;
      const cluster::NodeView* seen = each.core->Find(id.view());
      return seen != nullptr && seen->slot_count > 0;
    });
  }

  void Help(int witness, const NodeId& lost, bool lacks_majority) {
    SlotSet slots;
    for (int node = 0; node < size_; ++node)
      if (const cluster::NodeView* seen = Runs(node) ? host(node).core->Find(lost.view()) : nullptr)
        slots |= seen->slots;
    const Millis now = fleet_.now();
    const auto take_over = [&](int node) {
      ++fleet_.counters["operator: TAKEOVER"];
      fleet_.Operate(node, [&](auto& core, auto& effects) {
        static_cast<void>(core.Failover(now, cluster::FailoverMode::kTakeover, effects));
      });
    };
    for (int node = 0; node < size_; ++node) {
      if (!Runs(node) || host(node).core->me().primary != lost || slots.none() ||
          (slots & ~host(node).volume.data).any())
        continue;
      if (host(node).core->me().copy.state == cluster::CopyState::kForeign) continue;
      if (lacks_majority || !IsKnownOwner(lost)) take_over(node);
      return;
    }
    for (int node = 0; node < size_ && lacks_majority && host(witness).core->voters().listed(); ++node)
      if (Runs(node) && host(node).core->me().is(cluster::kPrimary)) return take_over(node);
    ++fleet_
          .counters[slots.any() ? "operator: FORGET of a lost only copy" : "operator: FORGET before the cluster forms"];
    fleet_.Trace(witness, "the operator gives up " + lost.str());
    fleet_.GiveUp(slots);
    reshaped_ = true;
    for (int node = 0; node < size_; ++node) {
      if (!Runs(node)) continue;
      fleet_.Operate(node, [&](cluster::Core& core, cluster::Effects& effects) {
        if (core.me().primary == lost) static_cast<void>(core.ReplicateNobody(now, effects));
        static_cast<void>(core.Forget(now, lost.view(), effects));
      });
    }
  }

  void Converge() {
    const auto converged = [this] { return DifferenceFromShape(fleet_, shape_).empty(); };
    const Millis end = fleet_.now() + kConvergenceMs;
    while (fleet_.violation.empty() && !fleet_.RunUntil(6 * timeout_ms_, converged)) {
      HelpAfterLostVolume();
      CorrectOptions();
      if (fleet_.now() < end) continue;
      std::string text = "no convergence: " + DifferenceFromShape(fleet_, shape_);
      for (int node = 0; node < size_; ++node) {
        if (!Runs(node)) continue;
        text += fmt::format("\n    n{}: {}", node, host(node).agent->CurrentStatus(fleet_.Describe(node)).detail);
        fleet_.Trace(node, "\n" + host(node).core->StateText());
      }
      fleet_.Violate(text);
    }
    if (!fleet_.violation.empty()) return;
    // After a failover that failed, the plan is done until it tries again.
    fleet_.RunUntil(kFailoverBackOffMs, [&] { return converged() && FlawOfPlacement(fleet_).empty(); });
    if (const std::string flaw = FlawOfPlacement(fleet_); !flaw.empty()) fleet_.Violate(flaw);
    if (Runs(kIntruder) && host(0).core->Find(host(kIntruder).volume.id.view()) != nullptr)
      fleet_.Violate("a node without the secret has joined");
  }

  // A zone or a machine stays away until the others serve all slots. In half of the runs the cluster is growing.
  void LosePlaceInPeace(std::string Host::* place) {
    if (!CouldSurvive(fleet_, place) || !FlawOfSurvival(fleet_, place).empty()) return;
    // A synchronous shard elects no replica that does not confirm its writes.
    if (in_sync_.target > 0 && in_sync_.target < shape_.replicas) return;
    for (int node = 0; node < size_ && in_sync_.target != 0; ++node)
      if (!host(node).sync_eligible || host(node).in_sync.target == 0) return;
    const shape::Shape grown = {shape_.shards + 1, shape_.replicas};
    const int size = std::max(size_, grown.nodes() + (retired_ < 0 ? 0 : 1));
    const auto is_usual = [this](const Host& each) {
      return each.sync_eligible && each.capacity_slots == 0 && each.in_sync.target == in_sync_.target;
    };
    // If all nodes vote, a place can have half of the voters while the new nodes join.
    if (size <= kHostsMax && grown.shards <= kShardsDrawnMax && std::ranges::all_of(fleet_.hosts, is_usual) &&
        !fleet_.config.options.all_vote && FitsIntoPlaces(grown, size, place) && random_.Chance(0.5)) {
      ++fleet_.counters["zones or hosts lost during a growth"];
      while (size_ < size) fleet_.Start(size_++, /*new_address=*/true);
      host(0).agent->Declare(shape_ = grown, fleet_.now());
      fleet_.FollowAgent(0);
      fleet_.Run(random_.Below(4 * timeout_ms_));
    }
    const std::string lost = host(AnyNode()).*place;
    ++fleet_.counters["zones or hosts lost"];
    fleet_.Trace(0, lost + " is lost");
    const bool power_lost = random_.Chance(0.5);
    for (int node = 0; node < size_; ++node)
      if (host(node).*place == lost) fleet_.Kill(node, power_lost);
    fleet_.Run(2 * timeout_ms_);
    if (!fleet_.RunUntil(10 * timeout_ms_, [this] { return ServesAllSlots(fleet_); }))
      return fleet_.Violate("the cluster does not survive the loss of " + lost);
    fleet_.Run(random_.Below(4 * timeout_ms_));
    Heal();
    Converge();
  }

  // Whether no place has so many of the first `size` hosts that a shard must have all its copies there.
  bool FitsIntoPlaces(shape::Shape shape, int size, std::string Host::* place) {
    std::map<std::string, int> nodes;
    for (int node = 0; node < size; ++node)
      if (node != retired_ && ++nodes[host(node).*place] > shape.shards * shape.replicas) return false;
    return true;
  }

  // A node of another deployment has the same seeds, and a name that comes first.
  void StartStranger() {
    if (fleet_.config.has_secret || !fleet_.config.announces_names || size_ == kHostsMax) return;
    if (!std::ranges::all_of(fleet_.hosts, &Host::sync_eligible)) return;
    ++fleet_.counters["strangers"];
    const int node = size_++;
    host(node).name = "another-1";
    host(node).is_stranger = true;
    fleet_.Start(node, /*new_address=*/true);
    Converge();
    const cluster::NodeView& me = host(node).core->me();
    if (me.is(cluster::kReplica) || me.slot_count > 0) fleet_.Violate("a node with a new name has displaced a member");
  }

  // Without faults, no more slots move than the new number of shards requires. Then the spares stop.
  void ChangeShapeInPeace() {
    const int shards_before = shape_.shards;
    const uint64_t moved_before = fleet_.slots_moved, grouped_before = fleet_.grouped_slots_moved;
    healed_ = false;
    if (random_.Chance(0.5)) fleet_.LoadFunctions();
    const uint64_t corrections = fleet_.counters["operator: changes of options"];
    // The cluster would otherwise grow in several rounds, as the new nodes arrive.
    host(0).agent->Pause(true, fleet_.now());
    ChangeShape(/*by_file=*/false);
    fleet_.Run(2 * timeout_ms_);
    host(0).agent->Pause(false, fleet_.now());
    Converge();
    const int most = std::max(shards_before, shape_.shards);
    const int needed = cluster::kSlotCount * std::abs(shape_.shards - shards_before) / most;
    const uint64_t moved = fleet_.slots_moved - moved_before;
    const int allowed = needed + (needed == 0 ? 0 : cluster::kSlotCount / 100);
    if (moved > static_cast<uint64_t>(allowed) && corrections == fleet_.counters["operator: changes of options"])
      fleet_.Violate(fmt::format("{} slots have moved where {} were enough", moved, needed));
    if (shape_.shards >= shards_before && fleet_.grouped_slots_moved != grouped_before)
      fleet_.Violate("growth has moved a group");
    fleet_.counters["slots moved in peace"] += moved;
    fleet_.counters["slots that had to move in peace"] += static_cast<uint64_t>(needed);
    if (!fleet_.violation.empty()) return;
    for (int node = 1; node < size_; ++node) {
      if (!Runs(node)) continue;
      const cluster::NodeView& me = host(node).core->me();
      if (me.is(cluster::kReplica) || me.slot_count > 0 || Votes(me)) continue;
      ++fleet_.counters["spares stopped"];
      fleet_.Kill(node, /*power_lost=*/false);
      host(node).exists = false;
    }
    Converge();
  }

  Fleet fleet_;
  Random& random_;
  const Millis timeout_ms_ = 2000;
  shape::Shape shape_;
  cluster::InSyncOptions in_sync_;
  std::string description_;
  int retired_ = -1;
  int size_ = 0;  // the hosts below this index are meant to run
  bool reshaped_ = false, healed_ = false;
  bool may_lose_volume_ = true;
};

}  // namespace

LifeResult RunWithDeclaredShape(uint64_t seed, bool trace) {
  ShapeRun run(seed, trace);
  const Fleet& fleet = run.Run();
  return {
      .violation = fleet.violation, .shape = run.description(), .lived_ms = fleet.now(), .counters = fleet.counters};
}

}  // namespace tessera::sim
