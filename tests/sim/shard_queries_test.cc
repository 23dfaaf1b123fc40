// Queries over all shards (cluster/coverage/coverage.h) while slots move key by key and atomically.
#include <gtest/gtest.h>

#include <algorithm>
#include <memory>
#include <set>

#include "cluster/coverage/coverage.h"
#include "tests/sim/scenario.h"

namespace tessera::sim {
namespace {

namespace coverage = cluster::coverage;
using ScopeKind = coverage::Scope::Kind;

struct QueryCounts {
  int complete = 0, repeated = 0, with_imports = 0;
  int needed_imports = 0;  // step 1 alone would have missed a key
};

// One attempt of a query, as server/cluster/shards/query.cc runs it. Requests, replies and the work on a shard all take
// time.
class SimulatedQuery : public std::enable_shared_from_this<SimulatedQuery> {
 public:
  SimulatedQuery(World& world, Random& random, QueryCounts& counts, int asked)
      : world_(world), random_(random), counts_(counts), attempt_(world.core(asked)) {
    for (int n = 0; n < world.size(); ++n)
      if (world.core(n).me().is(cluster::kPrimary)) expected_.merge(KeysAt(n, ~SlotSet()));
  }

  void Start() {
    pending_ = attempt_.owners().size();
    for (const NodeId& owner : attempt_.owners()) Ask(world_.IndexOf(owner), {ScopeKind::kStable});
  }

 private:
  void Later(std::function<void()> step) {
    const Millis delay = random_.Below(random_.Chance(0.05) ? 300 : 10);
    world_.scheduler().After(delay, [self = shared_from_this(), step = std::move(step)] { step(); });
  }

  std::set<uint64_t> KeysAt(int node, const SlotSet& slots) const {
    std::set<uint64_t> keys;
    for (const auto& [slot, values] : world_.server(node).data)
      if (slots[slot]) keys.insert(values.all().begin(), values.all().end());
    return keys;
  }

  // A task in slices finds only the keys that stay for all of its time. A new key may be found or not.
  void Ask(int node, const coverage::Scope& scope) {
    Later([this, node, scope] {
      const coverage::Part part(world_.core(node), scope);
      const std::set<uint64_t> keys = KeysAt(node, part.claim().slots);
      Later([this, node, scope, part, keys, begun_at = world_.server(node).log.size()] {
        valid_ &= part.IsValid();
        const std::set<uint64_t> left = KeysThatLeft(node, begun_at);
        for (const uint64_t key : keys)
          if (!left.contains(key))
            scope.kind == ScopeKind::kStable ? (void)stable_.insert(key) : (void)moving_.insert(key);
        if (scope.kind != ScopeKind::kImporting) attempt_.Add(part.claim());
        if (scope.kind == ScopeKind::kStable) return Ask(node, {ScopeKind::kMigrating});
        if (--pending_ == 0) scope.kind == ScopeKind::kMigrating ? AskTargets() : Conclude();
      });
    });
  }

  // They may have come back since.
  std::set<uint64_t> KeysThatLeft(int node, size_t since) const {
    const std::vector<LogEntry>& log = world_.server(node).log;
    std::set<Slot> dropped;
    for (size_t i = since; i < log.size(); ++i)
      if (log[i].op == LogEntry::Op::kDropSlot) dropped.insert(log[i].slot);
    std::set<uint64_t> keys;
    for (size_t i = 0; i < since && !dropped.empty(); ++i)
      if (log[i].op == LogEntry::Op::kWrite && dropped.contains(log[i].slot)) keys.insert(log[i].value);
    return keys;
  }

  void AskTargets() {
    valid_ &= attempt_.IsExact();
    if (!valid_ || attempt_.imports().empty()) return Conclude();
    needed_imports_ = !std::ranges::all_of(expected_, [this](uint64_t key) { return TimesFound(key) == 1; });
    pending_ = attempt_.imports().size();
    for (const coverage::Request& request : attempt_.imports()) Ask(world_.IndexOf(request.node), request.scope);
  }

  size_t TimesFound(uint64_t key) const { return stable_.count(key) + moving_.count(key); }

  void Conclude() {
    if (!valid_) return (void)++counts_.repeated;
    ++counts_.complete;
    counts_.with_imports += attempt_.imports().empty() ? 0 : 1;
    counts_.needed_imports += needed_imports_ ? 1 : 0;
    for (const uint64_t key : expected_)
      if (TimesFound(key) != 1)
        return world_.Violate("a query found the key " + std::to_string(key) + " " + std::to_string(TimesFound(key)) +
                              " times");
  }

  World& world_;
  Random& random_;
  QueryCounts& counts_;
  coverage::Attempt attempt_;
  std::set<uint64_t> expected_, moving_;
  std::multiset<uint64_t> stable_;
  size_t pending_ = 0;
  bool valid_ = true, needed_imports_ = false;
};

// The target may be a spare. The same few slots move again and again, so that they also come back.
void MoveSomeSlot(World& world, Random& random) {
  const Slot slot = world.tracked_slots()[random.Below(2)];
  std::vector<int> owners, others;
  for (int n = 0; n < world.size(); ++n) {
    const Core& core = world.core(n);
    if (core.InTransit().any() || !core.Marks().empty() || world.server(n).held.test(slot)) return;
    if (core.me().is(cluster::kPrimary)) (core.me().slots.test(slot) ? owners : others).push_back(n);
  }
  if (owners.size() != 1) return;
  const int target = others[random.Below(std::ssize(others))];
  if (random.Chance(0.7))
    world.Reshard({slot}, owners[0], target, /*steps_max=*/1000);
  else
    world.MigrateAtomically(SlotSet().set(slot), owners[0], target);
}

TEST(ShardQueries, SLOW_FindEachKeyOnceWhileSlotsMove) {
  QueryCounts counts;
  std::map<std::string, uint64_t> moves;
  for (uint64_t seed = 1; seed <= 12; ++seed) {
    Random random(seed);
    WorldConfig config = {.seed = seed, .primaries = 3, .replicas = 3, .spares = 1, .write_every_ms = 100};
    config.options.node_timeout_ms = kTimeout;
    config.options.allow_replica_migration = false;
    config.reshard_step_ms = random.Between(5, 60);
    World world(config);
    world.CreateCluster();
    world.Run(5 * kTimeout);
    for (int step = 0; step < 600 && !world.violated(); ++step) {
      if (!world.ReshardRunning()) MoveSomeSlot(world, random);
      const int asked = static_cast<int>(random.Below(world.size()));
      if (world.core(asked).ok()) std::make_shared<SimulatedQuery>(world, random, counts, asked)->Start();
      world.Run(random.Between(1, 40));
    }
    ASSERT_EQ(world.violation(), "") << "seed " << seed;
    for (const auto& [what, count] : world.counters()) moves[what] += count;
  }
  EXPECT_GT(moves["slots migrated with keys"], 30u);
  EXPECT_GT(moves["atomic slot migrations finished"], 10u);
  EXPECT_GT(counts.complete, 3000);
  EXPECT_GT(counts.repeated, 100);
  EXPECT_GT(counts.needed_imports, 20);
}

using ShardParts = Scenario;

TEST_F(ShardParts, SparesAndReplicasAnswerForNoSlot) {
  World& w = Cluster(/*primaries=*/3, /*replicas=*/3, /*spares=*/1);
  EXPECT_EQ(coverage::Attempt(w.core(6)).owners().size(), 3u);
  for (int n = 0; n < w.size(); ++n) {
    EXPECT_EQ(coverage::Part(w.core(n), {}).claim().slots.any(), n < 3) << n;
    EXPECT_FALSE(coverage::HasAllKeys(w.core(n), /*in_sync=*/true)) << n;
  }
}

TEST_F(ShardParts, OnlyTheNodesOfASingleShardThatAreInSyncHaveAllKeys) {
  World& w = Cluster(/*primaries=*/1, /*replicas=*/1, /*spares=*/1);
  EXPECT_TRUE(coverage::HasAllKeys(w.core(0), /*in_sync=*/false));
  EXPECT_TRUE(coverage::HasAllKeys(w.core(1), /*in_sync=*/true));
  EXPECT_FALSE(coverage::HasAllKeys(w.core(1), /*in_sync=*/false));
  EXPECT_FALSE(coverage::HasAllKeys(w.core(2), /*in_sync=*/true));
}

TEST_F(ShardParts, ARestartedPrimaryAnswersForNoSlotWhileItsReplicaMayHaveMore) {
  World& w = Cluster();
  w.Pause(3);
  w.Crash(0, World::Death::kProcess);
  w.LoseData(0);
  w.Restart(0);
  w.Run(kTimeout / 2);
  ASSERT_TRUE(OwnsSlots(0));
  EXPECT_TRUE(coverage::Part(w.core(0), {}).claim().slots.none());
}

}  // namespace
}  // namespace tessera::sim
