// The promise of CLUSTER APPLY on virtual time. Each node runs the real settings::Agent, with a file, a clock that
// drifts, and a node table of its own. The voters change as failovers and reshards change them: without any agreement.
//
// A disk may be full, slow or hung. A save that is under way at a crash may or may not reach the file.
//
// Every change appends its number to one entry, so a node's state shows its whole history.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <deque>
#include <memory>
#include <set>

#include "cluster/settings/agent.h"
#include "tests/sim/scheduler.h"

namespace tessera::sim {
namespace {

namespace settings = cluster::settings;
using cluster::NodeId;

constexpr Millis kSettingsTimeoutMs = 1000, kHungMs = 1'000'000'000;

class SettingsWorld {
 public:
  struct Node final : settings::Host {
    struct Peer {
      Millis heard_ms = 0;  // 0: not since the start
      settings::Stamp stamp;
      bool pending = false;
    };

    struct Write {
      settings::Saved contents;
      std::vector<std::function<void(const Error&)>> waiters;
    };

    Node(SettingsWorld& world, int number) : world(world), number(number) {}
    settings::Members CurrentMembers() override { return world.MembersSeenBy(*this); }
    std::string NameOf(const NodeId& node) override { return node.str(); }
    void Save(const settings::Saved& saved, std::function<void(const Error&)> done) override {
      world.Save(*this, saved, std::move(done));
    }
    Error Check(const settings::State& /*state*/, const settings::Change& change) override {
      return change.bodies.contains(fmt::format("invalid on {}", number)) ? "ERR invalid" : "";
    }
    Error Apply(const settings::State& state) override {
      world.OnApplied(*this, state);
      return {};
    }
    void Send(const settings::Request& request, std::function<void(settings::Answer)> done) override {
      world.Send(*this, request, std::move(done));
    }
    bool Has(int change) const { return history.find(fmt::format("<{}>", change)) != std::string::npos; }

    SettingsWorld& world;
    const int number;
    NodeId id;
    std::unique_ptr<settings::Agent> agent;  // null while it is down
    settings::Saved file;
    std::optional<Write> writing, next_write;
    Millis save_ms = 2;    // how long a save takes
    Millis answer_ms = 0;  // how long a request waits for the node
    int unanswered = 0;    // requests to it
    std::string history;
    std::map<int, Peer> peers;
    cluster::VoterList voters;
    uint64_t voters_epoch = 0;
    int side = 0, incarnation = 0;
    bool disk_full = false, gone = false, was_ready = false;
    Millis started_ms = 0, clock_ms = 0;
    std::vector<int> owed;  // the changes that were acknowledged before its start
  };

  SettingsWorld(uint64_t seed, int nodes, int voters) : random_(seed) {
    for (int n = 0; n < nodes; ++n) Add();
    cluster::VoterList list;
    for (int n = 0; n < voters; ++n) list.push_back(node(n).id);
    std::ranges::sort(list);
    for (Node& one : nodes_) {
      one.voters = list;
      for (const Node& other : nodes_)
        if (&other != &one) one.peers[other.number];
      Start(one);
    }
  }

  Node& node(int n) { return nodes_[static_cast<size_t>(n)]; }
  Random& random() { return random_; }
  const std::string& violation() const { return violation_; }
  std::map<std::string, int>& counts() { return counts_; }

  void Run(Millis duration) {
    const Millis end = scheduler_.now() + duration;
    while (scheduler_.HasTaskBefore(end)) scheduler_.RunOne();
    scheduler_.AdvanceTo(end);
  }

  // `invalid_on` is a node that refuses the change, or -1.
  std::shared_ptr<std::optional<Error>> Apply(Node& at, int invalid_on = -1) {
    const int change = ++changes_;
    const auto build = [change, invalid_on](const settings::State& state, settings::Change& out) {
      out.bodies["history"] = HistoryOf(state) + fmt::format("<{}>", change);
      if (invalid_on >= 0) out.bodies[fmt::format("invalid on {}", invalid_on)] = "x";
      return Error();
    };
    auto result = std::make_shared<std::optional<Error>>();
    at.agent->Propose(build, [this, &at, change, result, faults = faults_, calm = IsCalm()](const Error& error) {
      *result = error;
      ++counts_[error ? error.text().substr(0, error.text().find(' ')) : "OK"];
      if (!error) return OnAcknowledged(at, change, calm && faults == faults_);
      if (!error.text().starts_with("UNCOMMITTED") && !error.text().starts_with("ERR the change is decided"))
        refused_.push_back(change);
    });
    return result;
  }

  void Start(Node& self) {
    if (self.agent || self.gone) return;
    ++self.incarnation;
    for (auto& [number, peer] : self.peers) peer = {};
    self.started_ms = scheduler_.now();
    self.clock_ms = random_.Between(1, 1'000'000);
    self.was_ready = false;
    self.owed = acknowledged_;
    self.history = HistoryOf(self.file.state);
    self.agent = std::make_unique<settings::Agent>(self, self.file, random_.Next());
    Tick(self, self.incarnation);
  }

  void Kill(Node& self) {
    NoteFault();
    self.agent.reset();
    if (self.writing && !self.disk_full && random_.Chance(0.5)) self.file = self.writing->contents;
    self.writing = self.next_write = std::nullopt;
    ++self.incarnation;
  }

  // As a failover does. The new voter and a majority of the old ones must reach each other.
  bool ReplaceVoter(Node& by, const NodeId& old) {
    const auto supports = [&](const NodeId& id) { return Reach(by, ById(id)) && ById(id).voters_epoch == epoch_; };
    if (by.voters_epoch != epoch_ || !settings::IsMajority(by.voters, supports)) return false;
    if (std::ranges::count(by.voters, by.id) != 0) return false;
    NoteFault();
    std::erase(by.voters, old);
    by.voters.insert(std::ranges::upper_bound(by.voters, by.id), by.id);
    by.voters_epoch = ++epoch_;
    return true;
  }

  // The node never returns. The others forget it at different times.
  void LoseVolume(Node& self) {
    Kill(self);
    self.gone = true;
    // A change is excused if no remaining node has it on disk, even as a pending one.
    std::erase_if(acknowledged_, [this](int change) {
      const bool kept =
          std::ranges::any_of(nodes_, [change](const Node& n) { return !n.gone && IsIn(n.file, change); });
      counts_["lost with all its copies"] += kept ? 0 : 1;
      return !kept;
    });
    for (Node& other : nodes_)
      scheduler_.After(random_.Between(2000, 6000), [&other, &self] { other.peers.erase(self.number); });
  }

  void Join(Node& at) {
    NoteFault();
    Node& added = Add();
    added.side = at.side;
    added.peers[at.number];
    at.peers[added.number];
    Start(added);
  }

  void RandomEvent() {
    Node& self = node(static_cast<int>(random_.Below(std::ssize(nodes_))));
    const int64_t event = random_.Below(44);
    if (self.gone) return;
    if (event < 16 && self.agent) {
      Apply(self, random_.Chance(0.1) ? static_cast<int>(random_.Below(std::ssize(nodes_))) : -1);
    } else if (event >= 16 && event < 21) {
      Kill(self);
      scheduler_.After(random_.Below(6000), [this, &self] { Start(self); });
    } else if (event >= 21 && event < 25) {
      NoteFault();
      const bool splits = random_.Chance(0.5);
      for (Node& one : nodes_) one.side = splits && random_.Chance(0.4) ? 1 : 0;
    } else if (event >= 25 && event < 33 && self.agent && !self.voters.empty()) {
      // A reshard adds a voter.
      const bool adds = self.voters.size() < 5 && random_.Chance(0.1);
      counts_["changes of the voters"] += ReplaceVoter(
          self, adds ? NodeId() : self.voters[static_cast<size_t>(random_.Below(std::ssize(self.voters)))]);
    } else if (event == 33 && Remaining() > 3 && nodes_.size() < 10) {
      LoseVolume(self);
    } else if (event == 34 && self.agent && nodes_.size() < 10) {
      Join(self);
    } else if (event == 35) {
      NoteFault();
      self.disk_full = true;
      scheduler_.After(random_.Below(3000), [this, &self] { NoteFault(), self.disk_full = false; });
    } else if (event == 36) {
      NoteFault();
      loss_ = random_.Chance(0.5) ? 0 : 0.2;
    } else if (event == 37 && random_.Chance(0.2)) {
      for (Node& one : nodes_) {
        Kill(one);
        scheduler_.After(random_.Below(2000), [this, &one] { Start(one); });
      }
    } else if (event >= 40 && event < 43) {
      NoteFault();
      self.save_ms = event == 40 ? kHungMs : random_.Between(50, 900);
      ++counts_["slow and hung disks"];
      scheduler_.After(random_.Below(8000), [this, &self] { NoteFault(), self.save_ms = 2; });
    } else if (event == 43) {
      NoteFault();
      self.answer_ms = random_.Between(100, 2 * kSettingsTimeoutMs);
      scheduler_.After(random_.Below(5000), [this, &self] { NoteFault(), self.answer_ms = 0; });
    }
  }

  // Ends all faults. An operator introduces all nodes, and gives the votes of lost nodes to others.
  void HealAndCheck() {
    loss_ = 0;
    NoteFault();
    cluster::VoterList voters;
    for (Node& one : nodes_) {
      one.side = 0;
      for (const Node& other : nodes_)
        if (!other.gone && &other != &one) one.peers[other.number];
      if (!one.gone && voters.size() < 3) voters.push_back(one.id);
    }
    std::ranges::sort(voters);
    Node& first = ById(voters.front());
    first.voters = voters;
    first.voters_epoch = ++epoch_;
    Run(20'000);
    const auto last = Apply(first);
    Run(5000);
    if (*last != Error()) Violate("no change works after the faults: " + last->value_or(Error("no reply")).text());
    for (const Node& one : nodes_) {
      if (one.gone) continue;
      if (!one.was_ready || one.history != first.history) Violate(fmt::format("node {} has not caught up", one.number));
    }
    for (const int change : acknowledged_)
      if (!first.Has(change)) Violate(fmt::format("change {} is lost", change));
    for (const int change : refused_)
      if (ever_applied_.contains(change)) Violate(fmt::format("change {} was refused, but has been applied", change));
    counts_["new eras"] += static_cast<int>(first.agent->state().stamp.era);
  }

 private:
  static std::string HistoryOf(const settings::State& state) {
    const auto found = state.entries.find("history");
    return found == state.entries.end() ? "" : found->second.body;
  }

  static bool IsIn(settings::Saved file, int change) {
    if (file.vote.accepted) file.state.Apply(*file.vote.accepted);
    return HistoryOf(file.state).find(fmt::format("<{}>", change)) != std::string::npos;
  }

  Node& Add() {
    Node& added = nodes_.emplace_back(*this, static_cast<int>(nodes_.size()));
    added.id = NodeId(fmt::format("{:016x}{:024x}", random_.Next(), added.number));
    return added;
  }
  Node& ById(const NodeId& id) { return node(std::stoi(id.str().substr(NodeId::kLength - 2), nullptr, 16)); }
  int64_t Remaining() const { return std::ranges::count(nodes_, false, &Node::gone); }
  static bool Reach(const Node& a, const Node& b) { return a.agent && b.agent && a.side == b.side; }
  void NoteFault() {
    ++faults_;
    last_fault_ms_ = scheduler_.now();
  }
  // Disks do not matter.
  bool IsCalm() const {
    const bool all_answer = std::ranges::count(nodes_, 0, &Node::answer_ms) == std::ssize(nodes_);
    return loss_ == 0 && all_answer && scheduler_.now() - last_fault_ms_ > 2 * kSettingsTimeoutMs;
  }
  void Violate(const std::string& text) {
    if (violation_.empty()) violation_ = fmt::format("at {} ms: {}", scheduler_.now(), text);
  }

  settings::Members MembersSeenBy(const Node& self) {
    settings::Members members = {.self = self.id, .others = {}, .voters = self.voters};
    members.others.reserve(self.peers.size());
    for (const auto& [number, peer] : self.peers)
      members.others.push_back(
          {.id = node(number).id,
           .reachable = scheduler_.now() - std::max(peer.heard_ms, self.started_ms) < kSettingsTimeoutMs,
           .has_reported = peer.heard_ms != 0,
           .stamp = peer.stamp,
           .pending = peer.pending});
    return members;
  }

  void OnApplied(Node& self, const settings::State& state) {
    const std::string history = HistoryOf(state);
    for (const int change : acknowledged_)
      if (self.Has(change) && history.find(fmt::format("<{}>", change)) == std::string::npos)
        Violate(fmt::format("node {} has undone change {}", self.number, change));
    self.history = history;
    std::set<int> changes;
    for (size_t at = 0; (at = history.find('<', at)) != std::string::npos;)
      if (!changes.insert(std::stoi(history.substr(++at, 6))).second) Violate("a change is applied twice: " + history);
    ever_applied_.merge(changes);
  }

  void OnAcknowledged(const Node& at, int change, bool calm) {
    for (const int earlier : acknowledged_) {
      // Two acknowledgements may arrive in the other order, so either history may be the longer one.
      const auto has_both = [&](const Node& n) { return n.Has(earlier) && n.Has(change); };
      if (std::ranges::none_of(nodes_, has_both))
        Violate(fmt::format("changes {} and {} are in different histories", earlier, change));
    }
    acknowledged_.push_back(change);
    const auto has_stored = [&](const NodeId& id) { return IsIn(ById(id).file, change); };
    if (calm && !settings::IsMajority(at.voters, has_stored))
      Violate(fmt::format("change {} is acknowledged without a majority", change));
    for (const Node& other : nodes_)
      if (calm && Reach(at, other) && other.started_ms < scheduler_.now() - 2 * kSettingsTimeoutMs &&
          at.peers.contains(other.number) && !other.Has(change))
        Violate(fmt::format("node {} lacks change {} after the reply", other.number, change));
  }

  void Tick(Node& self, int incarnation) {
    if (self.incarnation != incarnation) return;
    for (auto& [number, peer] : self.peers) {
      Node& other = node(number);
      const bool is_due = peer.heard_ms != 0 && scheduler_.now() - peer.heard_ms > kSettingsTimeoutMs / 2;
      if (!Reach(self, other) || (random_.Chance(0.3) && !is_due)) continue;
      peer = {scheduler_.now() + 1, other.agent->state().stamp, other.agent->pending()};
      if (other.voters_epoch > self.voters_epoch || self.voters.empty()) {
        self.voters = other.voters;
        self.voters_epoch = other.voters_epoch;
      }
      for (const auto& [known, state] : other.peers)
        if (known != self.number && !node(known).gone) self.peers[known];
      other.peers[self.number];
    }
    self.clock_ms += random_.Between(50, 200);
    self.agent->Tick(self.clock_ms);
    CheckIfNewlyReady(self);
    scheduler_.After(100, [this, &self, incarnation] { Tick(self, incarnation); });
  }

  void CheckIfNewlyReady(Node& self) {
    if (!self.agent || !self.agent->caught_up() || std::exchange(self.was_ready, true)) return;
    const settings::Members members = MembersSeenBy(self);
    const auto is_up = [&](const NodeId& id) {
      return id == self.id || (members.Find(id) && members.Find(id)->has_reported && members.Find(id)->reachable);
    };
    const bool excused = !members.IsQuorum(self.agent->state(), is_up);
    for (const int change : self.owed) {
      if (self.Has(change) || std::ranges::count(acknowledged_, change) == 0) continue;
      ++counts_["ready without most keepers, and behind"];
      if (!excused) Violate(fmt::format("node {} is ready without change {}", self.number, change));
    }
  }

  Millis Delay() { return 1 + random_.Below(random_.Chance(0.03) ? 2 * kSettingsTimeoutMs * (loss_ > 0) + 1 : 10); }

  // As FileWorker does it: one write at a time, and newer contents replace those that wait.
  void Save(Node& self, const settings::Saved& saved, std::function<void(const Error&)> done) {
    if (!self.next_write) self.next_write.emplace();
    self.next_write->contents = saved;
    self.next_write->waiters.push_back(std::move(done));
    if (!self.writing) StartWrite(self);
  }

  void StartWrite(Node& self) {
    self.writing = std::exchange(self.next_write, std::nullopt);
    if (self.writing) ContinueWrite(self, scheduler_.now());
  }

  void ContinueWrite(Node& self, Millis start_ms) {
    scheduler_.After(std::clamp<Millis>(self.save_ms, 1, 50), [this, &self, start_ms, incarnation = self.incarnation] {
      if (self.incarnation != incarnation) return;
      const Millis elapsed_ms = scheduler_.now() - start_ms;
      if (elapsed_ms < self.save_ms) {
        ContinueWrite(self, start_ms);
        if (elapsed_ms < kSettingsTimeoutMs) return;
        for (std::optional<Node::Write>* write : {&self.writing, &self.next_write})
          if (*write)
            for (const auto& waiter : std::exchange((*write)->waiters, {})) waiter("ERR the disk hangs");
        return;
      }
      const Node::Write ended = std::move(*self.writing);
      if (!self.disk_full) self.file = ended.contents;
      StartWrite(self);
      for (const auto& waiter : ended.waiters) waiter(self.disk_full ? "ERR the disk is full" : "");
    });
  }

  void CheckVoteIsOnDisk(const Node& voter, const settings::Response& response) {
    const settings::Saved& file = voter.file;
    if (response.vote == settings::Vote() || file.state.stamp > response.stamp) return;
    if (file.state.stamp < response.stamp || file.vote.promised < response.vote.promised ||
        file.vote.accepted_in < response.vote.accepted_in)
      Violate(fmt::format("node {} has sent a vote that is not on its disk", voter.number));
  }

  void Send(Node& from, const settings::Request& request, std::function<void(settings::Answer)> done) {
    Node& to = ById(request.receiver);
    const bool is_own = &from == &to;
    ++to.unanswered;
    const auto finish = [&from, &to, done = std::move(done), answered = std::make_shared<bool>(),
                         incarnation = from.incarnation](const std::optional<settings::Response>& response) {
      if (std::exchange(*answered, true)) return;
      --to.unanswered;
      if (from.incarnation == incarnation) done({to.id, response});
    };
    const auto transmit = [this, &from, &to, is_own](Millis extra_ms, const std::function<void()>& arrive) {
      scheduler_.After(is_own ? 0 : Delay() + extra_ms, [this, &from, &to, is_own, arrive] {
        if (is_own || (from.side == to.side && !random_.Chance(loss_))) arrive();
      });
    };
    if (!is_own) scheduler_.After((request.asks_for_vote() ? 4 : 2) * kSettingsTimeoutMs, [finish] { finish({}); });
    transmit(to.answer_ms, [this, &to, request, finish, transmit, is_own, incarnation = to.incarnation] {
      if (!to.agent || (is_own && to.incarnation != incarnation)) return transmit(0, [finish] { finish({}); });
      to.agent->Serve(request, [this, &to, finish, transmit](const settings::Response& response) {
        CheckVoteIsOnDisk(to, response);
        transmit(0, [finish, response] { finish(response); });
      });
      CheckIfNewlyReady(to);
    });
  }

  Random random_;
  Scheduler scheduler_;
  std::deque<Node> nodes_;
  double loss_ = 0;
  uint64_t epoch_ = 0, faults_ = 0;
  Millis last_fault_ms_ = 0;
  int changes_ = 0;
  std::vector<int> acknowledged_, refused_;
  std::set<int> ever_applied_;
  std::map<std::string, int> counts_;
  std::string violation_;
};

// The proposers outbid each other unless their delays grow with the time of a round.
TEST(SharedSettings, ProposersWithEquallySlowDisksAllSucceed) {
  for (uint64_t seed = 1; seed <= 30; ++seed) {
    SettingsWorld world(seed, 5, 5);
    world.Run(2000);
    const auto save_ms = static_cast<Millis>(150 + seed * 10);
    for (int n = 0; n < 5; ++n) world.node(n).save_ms = save_ms;
    const auto results = {world.Apply(world.node(0)), world.Apply(world.node(1)), world.Apply(world.node(2))};
    world.Run(30'000);
    for (const auto& result : results) EXPECT_EQ(result->value_or(Error("no reply")).text(), "") << seed;
    EXPECT_EQ(world.violation(), "");
  }
}

TEST(SharedSettings, SLOW_KeepThePromiseUnderFaults) {
  const char* const wanted = std::getenv("TESSERA_SETTINGS_SEEDS");
  const uint64_t seeds = wanted != nullptr ? std::stoull(wanted) : 100;
  std::map<std::string, int> counts;
  for (uint64_t seed = 1; seed <= seeds; ++seed) {
    const int nodes = 3 + static_cast<int>(seed % 4);
    SettingsWorld world(seed, nodes, seed % 5 == 0 ? nodes : 3);
    for (int event = 0; event < 80; ++event) {
      world.Run(world.random().Below(world.random().Chance(0.1) ? 5000 : world.random().Chance(0.5) ? 400 : 20));
      world.RandomEvent();
    }
    world.HealAndCheck();
    EXPECT_EQ(world.violation(), "") << "seed " << seed;
    for (const auto& [what, count] : world.counts()) counts[what] += count;
  }
  for (const char* what :
       {"OK", "CLUSTERDOWN", "UNCOMMITTED", "ERR", "changes of the voters", "new eras", "slow and hung disks"})
    EXPECT_GT(counts[what], 0) << what;
  if (wanted != nullptr)
    for (const auto& [what, count] : counts) fmt::print("{:>8}  {}\n", count, what);
}

TEST(SharedSettings, AMajorityOfNewVotersCannotUndoAChangeThatItHasMissed) {
  SettingsWorld world(1, /*nodes=*/5, /*voters=*/3);
  world.Run(1000);
  world.Apply(world.node(0));
  world.Run(2000);
  for (const int n : {2, 3, 4}) world.node(n).side = 1;
  const auto revocation = world.Apply(world.node(0));
  world.Run(3000);
  ASSERT_EQ(*revocation, Error());

  world.Kill(world.node(0));
  world.node(1).side = 1;
  ASSERT_TRUE(world.ReplaceVoter(world.node(3), world.node(0).id));
  world.Kill(world.node(1));
  world.Run(3000);
  const auto later = world.Apply(world.node(3));
  world.Run(3000);
  EXPECT_TRUE(later->value_or(Error()).text().starts_with("CLUSTERDOWN"));
  for (const int n : {0, 1}) world.Start(world.node(n));
  world.HealAndCheck();
  EXPECT_EQ(world.violation(), "");
}

TEST(SharedSettings, AMinorityOfSickDisksDoesNotDelayAChange) {
  for (const Millis save_ms : {Millis{0}, Millis{900}, kHungMs}) {
    SettingsWorld world(1, /*nodes=*/5, /*voters=*/3);
    world.Run(1000);
    for (const int sick : {0, 4}) {
      world.node(sick).disk_full = save_ms == 0;
      world.node(sick).save_ms = save_ms;
    }
    for (int change = 1; change <= 30; ++change) {
      const auto result = world.Apply(world.node(change % 5));
      world.Run(400);
      ASSERT_EQ(*result, Error()) << "change " << change << " with saves of " << save_ms << " ms";
      for (int n = 0; n < 5; ++n) EXPECT_TRUE(world.node(n).Has(change));
    }
    world.Kill(world.node(4));
    for (const int sick : {0, 4}) world.node(sick).disk_full = false, world.node(sick).save_ms = 2;
    world.Start(world.node(4));
    world.HealAndCheck();
    EXPECT_EQ(world.violation(), "");
    for (int n = 0; n < 5; ++n) EXPECT_EQ(world.node(n).file.state, world.node(1).agent->state());
  }
}

TEST(SharedSettings, ANodeThatDoesNotAnswerDelaysOneChangeAndGetsFewRequests) {
  SettingsWorld world(1, /*nodes=*/4, /*voters=*/3);
  world.Run(1000);
  world.node(2).answer_ms = kHungMs;
  const auto first = world.Apply(world.node(0));
  world.Run(1400);
  ASSERT_EQ(*first, Error());
  for (int change = 0; change < 100; ++change) {
    const auto result = world.Apply(world.node(0));
    world.Run(150);
    ASSERT_EQ(*result, Error()) << change;
    ASSERT_LE(world.node(2).unanswered, 20);
  }
  world.node(2).answer_ms = 0;
  world.HealAndCheck();
  EXPECT_EQ(world.violation(), "");
}

TEST(SharedSettings, AMajorityOfSlowDisksDecidesAndOneOfHungDisksSaysSo) {
  SettingsWorld world(1, /*nodes=*/3, /*voters=*/3);
  world.Run(1000);
  for (const int n : {0, 1, 2}) world.node(n).save_ms = 900;
  const auto slow = world.Apply(world.node(0));
  world.Run(4000);
  ASSERT_EQ(*slow, Error());
  world.Run(10'000);
  for (const int n : {1, 2}) world.node(n).save_ms = kHungMs;
  const auto hung = world.Apply(world.node(0));
  world.Run(kSettingsTimeoutMs + 200);
  EXPECT_TRUE(hung->value_or(Error()).text().ends_with("refuses: ERR the disk hangs"));
  for (const int n : {0, 1, 2}) world.node(n).save_ms = 2;
  world.HealAndCheck();
  EXPECT_EQ(world.violation(), "");
}

TEST(SharedSettings, AChangeThatOneNodeRefusesAppliesNowhere) {
  SettingsWorld world(1, /*nodes=*/4, /*voters=*/3);
  world.Run(1000);
  const auto result = world.Apply(world.node(0), /*invalid_on=*/3);
  world.Run(5000);
  EXPECT_EQ(*result, Error("ERR node " + world.node(3).id.str() + " refuses: ERR invalid"));
  for (int n = 0; n < 4; ++n) EXPECT_EQ(world.node(n).history, "");
}

TEST(SharedSettings, ANodeThatTakesPartInAChangeBeforeItsNextTickHasCaughtUp) {
  SettingsWorld world(1, /*nodes=*/3, /*voters=*/3);
  world.Run(1000);
  settings::Agent agent(world.node(0), {}, /*seed=*/1);
  const auto ignore = [](const settings::Response&) {};
  agent.Serve({.kind = settings::Request::Kind::kPrepare, .base = {.version = 1}}, ignore);
  EXPECT_FALSE(agent.caught_up()) << "the proposer has a newer state";
  agent.Serve({.kind = settings::Request::Kind::kPrepare}, ignore);
  EXPECT_TRUE(agent.caught_up());
}

TEST(SharedSettings, OnlyALimitedNumberOfChangesMayWait) {
  SettingsWorld world(1, /*nodes=*/3, /*voters=*/3);
  world.Run(1000);
  for (int i = 0; i < 1024; ++i) ASSERT_FALSE(world.Apply(world.node(0))->has_value()) << i;
  EXPECT_EQ(*world.Apply(world.node(0)), Error("TRYAGAIN Too many changes are waiting on this node"));
}

TEST(SharedSettings, ANodeOfAnotherClusterReplacesNothing) {
  SettingsWorld world(1, /*nodes=*/4, /*voters=*/3);
  SettingsWorld::Node& visitor = world.node(3);
  world.Kill(visitor);
  for (uint64_t id = 1; id <= 9; ++id) visitor.file.state.Apply({.id = ~id, .keepers = {visitor.id}, .bodies = {}});
  world.Run(2000);
  world.Apply(world.node(0));
  world.Run(2000);
  world.Start(visitor);
  world.Run(10'000);
  for (int n = 0; n < 3; ++n) EXPECT_EQ(world.node(n).history, "<1>");
  EXPECT_TRUE(visitor.agent->IsForeign());
  EXPECT_FALSE(visitor.agent->caught_up());
  visitor.agent->Reset();
  world.HealAndCheck();
  EXPECT_EQ(world.violation(), "");
}

TEST(SharedSettings, FilesAndMessagesAreReadBackUnlessTheyAreDamaged) {
  const NodeId id(std::string(NodeId::kLength, 'a'));
  const settings::Change change = {
      .id = 7, .forced = true, .keepers = {id}, .bodies = {{"a", "b"}, {"c", std::nullopt}}};
  settings::Saved saved = {
      .state = {}, .vote = {{2, id}, {1, id}, change}, .former_logins = {"x", ""}, .last_applied = {{"F", "7"}}};
  saved.state.Apply(change);
  const auto check = [](const auto& value) {
    std::remove_cvref_t<decltype(value)> read;
    const std::string bytes = Encode(value);
    ASSERT_TRUE(Decode(bytes, read));
    EXPECT_EQ(read, value);
    for (size_t i = 0; i < bytes.size(); ++i) {
      std::string damaged = bytes;
      damaged[i] ^= 1;
      EXPECT_FALSE(Decode(damaged, read) || Decode(bytes.substr(0, i), read)) << i;
    }
  };
  check(saved);
  check(settings::Request{settings::Request::Kind::kAccept, id, saved.state.stamp, {3, id}, change, saved.state});
  check(settings::Response{saved.state.stamp, saved.vote, 5, saved.state, "ERR no", {"a"}});
}

}  // namespace
}  // namespace tessera::sim
