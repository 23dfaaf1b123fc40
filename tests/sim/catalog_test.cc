// The rules of the shared catalogue (cluster/catalog/) on virtual time. Each node runs the real Ledger and Repair.
// The faults are lost and late messages, partitions, wrong clocks, lagging replicas, failovers, restarts from older
// files or from none, and new nodes that bring entries of their own.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <deque>
#include <memory>
#include <set>

#include "cluster/catalog/repair.h"
#include "tests/sim/scheduler.h"

namespace tessera::sim {
namespace {

namespace catalog = cluster::catalog;
using catalog::Version;

uint64_t HashOfItem(std::string_view bytes) { return std::hash<std::string_view>()(bytes) | 1; }

struct CatalogChange {
  std::string name;
  Version version;
  uint64_t hash;  // stands for the contents; 0 removes the entry
};

struct CatalogFiles {
  std::vector<std::string> records;
  std::string horizon;
};

struct CatalogNode {
  CatalogFiles Save() const {
    CatalogFiles saved = {.horizon = ledger.EncodeHorizon()};
    for (const auto& [name, record] : ledger.records()) saved.records.push_back(ledger.EncodeRecord(name));
    return saved;
  }
  void Load(const CatalogFiles& saved) {
    ledger = catalog::Ledger(HashOfItem);
    for (const std::string& item : saved.records) ledger.LoadRecord(item);
    ledger.LoadHorizon(saved.horizon);
    stream.clear();
  }

  cluster::NodeId id;
  catalog::Ledger ledger{HashOfItem};
  std::unique_ptr<catalog::Repair> repair = std::make_unique<catalog::Repair>(ledger);
  int primary = -1;  // of a replica
  bool up = true, cut_off = false, lags = false, needs_full_sync = false;
  int incarnation = 0;
  Millis clock_ms = 1'000'000;
  CatalogFiles files;
  std::deque<CatalogChange> stream;  // from its primary, not applied yet
};

// Node 0 is a primary that never loses its state. It is the witness of what the cluster has known.
class CatalogWorld {
 public:
  CatalogWorld(uint64_t seed, int primaries, int replicas) : random_(seed) {
    for (int n = 0; n < primaries + replicas; ++n) Join(n < primaries ? -1 : n % primaries);
  }

  CatalogNode& node(int n) { return nodes_[static_cast<size_t>(n)]; }
  int size() const { return static_cast<int>(nodes_.size()); }
  int requests() const { return requests_; }
  int discards() const { return discards_; }

  int Join(int primary) {
    CatalogNode& added = nodes_.emplace_back();
    added.id = cluster::NodeId(fmt::format("{:040x}", random_.Next()));
    added.primary = primary;
    added.needs_full_sync = primary >= 0;
    TickLoop(size() - 1);
    return size() - 1;
  }

  void Run(Millis duration) {
    const Millis end = scheduler_.now() + duration;
    while (scheduler_.HasTaskBefore(end)) scheduler_.RunOne();
    scheduler_.AdvanceTo(end);
  }

  // A client's command. It sends the change to the other primaries, unless it is inside MULTI.
  void Change(int n, const std::string& name, bool removes, bool sends = true) {
    const Version version = NextVersion(n);
    const CatalogChange change = {name, version, removes ? 0 : ++changes_};
    if (removes) changes_before_removal_[{name, version}] = changes_;
    Store(n, change, /*own=*/true);
    for (int to = 0; to < size() && sends; ++to)
      if (to != n && node(to).primary < 0) Deliver(n, to, [this, to, change] { return Apply(to, {change}); });
  }

  void Restart(int n) {
    CatalogNode& self = node(n);
    self.up = true;
    ++self.incarnation;
    self.Load(self.files);
    self.repair = std::make_unique<catalog::Repair>(self.ledger);
    ResynchroniseShard(n);
  }

  void RandomEvent() {
    const int n = static_cast<int>(random_.Below(size()));
    CatalogNode& self = node(n);
    const int64_t event = random_.Below(24);
    if (event < 10 && self.up && self.primary < 0) {
      const std::string name = fmt::format("entry {}", random_.Below(8));
      const catalog::Record* record = self.ledger.Find(name);
      Change(n, name, record != nullptr && !record->removed() && random_.Chance(0.7), random_.Chance(0.7));
    } else if (event < 13) {
      if (self.up) self.files = self.Save();
    } else if (event < 15 && n != 0) {
      if (random_.Chance(0.2)) self.files = {};
      self.up = false;
      scheduler_.After(random_.Below(3000), [this, n] { Restart(n); });
    } else if (event == 15) {
      Temporarily(self.cut_off);
    } else if (event == 16) {
      Temporarily(self.lags);
    } else if (event == 17) {
      self.clock_ms = 1'000'000 + random_.Between(-60'000, 60'000);
    } else if (event == 18 && self.up && self.primary > 0) {
      for (const int old = self.primary; CatalogNode& other : nodes_)
        if (other.primary == old || &other == &node(old)) other.primary = n;
      self.primary = -1;
      ResynchroniseShard(n);
    } else if (event == 19) {
      loss_ = random_.Chance(0.5) ? 0 : 0.2;
    }
  }

  void Heal() { loss_ = 0; }
  Random& random() { return random_; }

  // Empty if all nodes have the same entries, have forgotten all removals, and have lost and revived nothing.
  std::string Violation() {
    const catalog::Ledger& witness = node(0).ledger;
    for (int n = 0; n < size(); ++n) {
      if (node(n).ledger.digest() != witness.digest()) return fmt::format("node {} differs", n);
      if (node(n).ledger.has_removals()) return fmt::format("node {} keeps a removal", n);
    }
    for (const auto& [name, latest] : witnessed_) {
      const catalog::Record* record = witness.Find(name);
      if (latest.hash != 0 && (record == nullptr || record->hash != latest.hash)) return name + " is lost";
      if (latest.hash == 0 && record != nullptr && record->hash <= changes_before_removal_[{name, latest.version}])
        return name + " has come back";
    }
    return {};
  }

 private:
  Version NextVersion(int n) { return node(n).ledger.NextVersion(node(n).clock_ms + scheduler_.now(), node(n).id); }

  void Temporarily(bool& fault) {
    fault = true;
    scheduler_.After(random_.Below(5000), [&fault] { fault = false; });
  }

  void ResynchroniseShard(int n) {
    for (CatalogNode& other : nodes_)
      other.needs_full_sync |= other.primary == n || (&other == &node(n) && other.primary >= 0);
  }

  void Store(int n, const CatalogChange& change, bool own = false) {
    if (change.version == catalog::kNoVersion)
      node(n).ledger.Discard(change.name);
    else
      node(n).ledger.Put(change.name, {change.version, change.hash, own});
    for (CatalogNode& replica : nodes_)
      if (replica.primary == n) replica.stream.push_back(change);
    if (n == 0 && change.version > witnessed_[change.name].version) witnessed_[change.name] = change;
  }

  bool Apply(int n, const std::vector<CatalogChange>& changes) {
    if (node(n).primary >= 0) return false;
    for (const CatalogChange& change : changes)
      if (node(n).ledger.IsNewer(change.name, change.version)) Store(n, change);
    return true;
  }

  bool Passes(int from, int to) {
    return node(from).up && node(to).up && !node(from).cut_off && !node(to).cut_off && !random_.Chance(loss_);
  }
  Millis Delay() { return random_.Below(random_.Chance(0.05) ? 1000 : 10); }

  // `handle` runs on the receiver. `done` runs on the sender unless that has restarted, and gets whether it succeeded.
  void Deliver(int from, int to, const std::function<bool()>& handle, const std::function<void(bool)>& done = nullptr) {
    ++requests_;
    scheduler_.After(Delay(), [this, from, to, handle, done, incarnation = node(from).incarnation] {
      const bool handled = Passes(from, to) && handle();
      scheduler_.After(Delay(), [this, from, to, done, incarnation, handled] {
        if (done && node(from).up && node(from).incarnation == incarnation) done(handled && Passes(to, from));
      });
    });
  }

  void TickLoop(int n) {
    scheduler_.After(random_.Between(90, 110), [this, n] {
      if (node(n).up) Tick(n);
      TickLoop(n);
    });
  }

  void Tick(int n) {
    CatalogNode& self = node(n);
    catalog::Membership membership = {.self = self.id};
    if (self.primary >= 0) {
      membership.primary = node(self.primary).id;
      Replicate(n);
    }
    for (const CatalogNode& other : nodes_)
      if (&other != &self) membership.others.push_back({other.id, other.primary < 0, other.up});
    for (const cluster::NodeId& peer : self.repair->Tick(scheduler_.now(), membership))
      Compare(n, static_cast<int>(std::ranges::find(nodes_, peer, &CatalogNode::id) - nodes_.begin()));
  }

  void Replicate(int n) {
    CatalogNode& self = node(n);
    if (self.lags || !Passes(self.primary, n)) return;
    if (std::exchange(self.needs_full_sync, false)) self.Load(node(self.primary).Save());
    for (const CatalogChange& change : std::exchange(self.stream, {})) Store(n, change);
  }

  void Compare(int n, int peer) {
    const auto report = std::make_shared<catalog::Report>();
    const auto answer = [this, n, peer, report, digest = node(n).ledger.digest()] {
      *report = catalog::ReportOn(node(peer).ledger, digest);
      node(peer).repair->OnAsked(node(n).id, report->agrees);
      return report->agrees || node(peer).primary < 0;
    };
    Deliver(n, peer, answer, [this, n, peer, report](bool ok) {
      ok ? OnReport(n, peer, *report) : node(n).repair->OnFailure(scheduler_.now(), node(peer).id);
    });
  }

  void OnReport(int n, int peer, const catalog::Report& report) {
    const catalog::Repair::Actions actions = node(n).repair->OnReport(scheduler_.now(), node(peer).id, report);
    for (const std::string& name : actions.discard) {
      if (node(n).primary < 0) Store(n, {name, catalog::kNoVersion, 0});
      ++discards_;
    }
    for (const std::string& name : actions.renew)
      Store(n, {name, NextVersion(n), node(n).ledger.Find(name)->hash}, /*own=*/true);
    std::vector<CatalogChange> changes;
    for (const std::string& name : actions.send)
      changes.push_back({name, node(n).ledger.Find(name)->version, node(n).ledger.Find(name)->hash});
    if (changes.empty()) return;
    const auto done = [this, n, id = node(peer).id](bool ok) {
      ok ? node(n).repair->OnSent(scheduler_.now(), id) : node(n).repair->OnFailure(scheduler_.now(), id);
    };
    Deliver(n, peer, [this, peer, changes] { return Apply(peer, changes); }, done);
  }

  Random random_;
  Scheduler scheduler_;
  std::deque<CatalogNode> nodes_;
  double loss_ = 0;
  uint64_t changes_ = 0;
  int requests_ = 0, discards_ = 0;
  std::map<std::string, CatalogChange> witnessed_;  // the highest version that node 0 has stored
  std::map<std::pair<std::string, Version>, uint64_t> changes_before_removal_;
};

TEST(SharedCatalog, SLOW_ConvergesAndForgetsUnderFaults) {
  const char* const wanted = std::getenv("TESSERA_CATALOG_SEEDS");
  const uint64_t seeds = wanted != nullptr ? std::stoull(wanted) : 100;
  int discards = 0;
  for (uint64_t seed = 1; seed <= seeds; ++seed) {
    CatalogWorld world(seed, 1 + static_cast<int>(seed % 4), 1 + static_cast<int>(seed / 4 % 3));
    for (int event = 0; event < 120; ++event) {
      world.RandomEvent();
      if (world.size() < 8 && world.random().Chance(0.01)) {
        const int joined = world.Join(world.random().Chance(0.5) ? 0 : -1);
        if (world.node(joined).primary < 0) world.Change(joined, fmt::format("of node {}", joined), false, false);
      }
      world.Run(world.random().Below(world.random().Chance(0.1) ? 5000 : 300));
    }
    world.Heal();
    world.Run(30'000);
    EXPECT_EQ(world.Violation(), "") << "seed " << seed;
    discards += world.discards();
  }
  EXPECT_GT(discards, 20);
}

TEST(SharedCatalog, ARemovalIsKeptWhileAReplicaLacksIt) {
  CatalogWorld world(1, /*primaries=*/2, /*replicas=*/1);
  world.Change(0, "a", /*removes=*/false);
  world.Run(2000);
  world.node(2).lags = true;
  world.Change(1, "a", /*removes=*/true);
  world.Run(20'000);
  EXPECT_TRUE(world.node(0).ledger.has_removals());
  EXPECT_TRUE(world.node(1).ledger.has_removals());
  world.node(2).lags = false;
  world.Run(5000);
  EXPECT_EQ(world.Violation(), "");
}

TEST(SharedCatalog, AClusterThatHasSharedNothingSendsNoRequests) {
  CatalogWorld world(1, /*primaries=*/2, /*replicas=*/1);
  world.Run(20'000);
  EXPECT_EQ(world.requests(), 0);
}

TEST(SharedCatalog, ANodeWithoutEntriesGetsTheHorizonAgain) {
  for (const bool loses_files : {false, true}) {
    CatalogWorld world(1, /*primaries=*/2, /*replicas=*/0);
    world.Change(0, "a", /*removes=*/false);
    world.Run(2000);
    for (const int n : {0, 1}) world.node(n).files = n == 0 && loses_files ? CatalogFiles() : world.node(n).Save();
    world.Change(0, "a", /*removes=*/true);
    for (const int n : {0, 1}) {
      world.Run(5000);
      world.Restart(n);
    }
    world.Run(5000);
    for (const int n : {0, 1}) EXPECT_EQ(world.node(n).ledger.Find("a"), nullptr) << loses_files;
  }
}

TEST(SharedCatalog, OldFilesDoNotReviveAForgottenEntryButANewNodeKeepsItsOwn) {
  CatalogWorld world(1, /*primaries=*/2, /*replicas=*/0);
  world.Change(0, "a", /*removes=*/false);
  world.Run(2000);
  world.node(1).files = world.node(1).Save();
  world.Change(0, "a", /*removes=*/true);
  world.Run(5000);
  ASSERT_TRUE(world.node(0).ledger.records().empty());

  world.Restart(1);
  const int joined = world.Join(-1);
  world.node(joined).ledger.Put("b", {.version = catalog::kInheritedVersion, .hash = 7});
  world.Run(10'000);
  EXPECT_EQ(world.Violation(), "");
  EXPECT_EQ(world.node(1).ledger.Find("a"), nullptr);
  EXPECT_NE(world.node(1).ledger.Find("b"), nullptr);
}

TEST(SharedCatalog, ANodeThatHasLostNothingKeepsANewEntryBelowTheHorizon) {
  const cluster::NodeId self(std::string(40, 'a')), peer(std::string(40, 'b'));
  const catalog::Membership membership = {.self = self, .others = {{peer, true, true}}};
  for (const bool has_agreed : {true, false}) {
    catalog::Ledger ledger(HashOfItem);
    catalog::Repair repair(ledger);
    ledger.Put("removed", {.version = 9});
    repair.Tick(0, membership);
    if (has_agreed) repair.OnReport(1, peer, {.agrees = true, .horizon = catalog::Horizon()});
    ledger.Put("from a slow clock", {.version = 5, .hash = 1});
    const auto actions = repair.OnReport(2, peer, {.horizon = catalog::Horizon{9, {self, peer}}});
    EXPECT_EQ(actions.renew.size(), has_agreed ? 1u : 0u);
    EXPECT_EQ(actions.discard.size(), has_agreed ? 0u : 1u);
  }
}

TEST(SharedCatalog, AnImpossibleVersionDoesNotAffectOtherEntries) {
  catalog::Ledger ledger(HashOfItem);
  const cluster::NodeId self(std::string(40, 'a'));
  const Version before = ledger.NextVersion(1000, self);
  ledger.Put("a", {.version = INT64_MAX, .hash = 1});
  EXPECT_EQ(ledger.NextVersion(1000, self), before);
}

}  // namespace
}  // namespace tessera::sim
