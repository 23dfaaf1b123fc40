// One node is sick for a whole run on virtual time, and twenty clients keep starting transactions that need it. All
// other requests must end in time meanwhile. simulation_test.cc checks safety. TESSERA_SEEDS chooses the runs.
#include <gtest/gtest.h>

#include <cstdlib>

#include "cluster/transactions/pause.h"
#include "tests/transactions/primary.h"

namespace tessera::cluster::transactions {
namespace {

enum class Sickness : uint8_t {
  kStutteringEntry,
  kStutteringShard,
  kPausedShard,
  kDeadReplicaOfDecider,
  kStalledEntry
};
// A run can leave one out, to show that the checks notice it.
enum class Rule : uint8_t { kNone, kTurnsGoFirst, kRoutes, kRefuseWhilePaused, kRefuseWhenOverdue, kRetreat };

// Slot N belongs to shard N % 3. The sick transactions use the slots 0 and 1. A stalled entry node has one
// transaction, on the slots 1 and 2, and stops after its first lock.
class SickRun {
 public:
  SickRun(uint64_t seed, Sickness sickness, Rule omitted) : random_(seed), sickness_(sickness), omitted_(omitted) {
    for (int shard = 0; shard < 3; ++shard) Tick(shards_.emplace_back(scheduler_, random_, Primary::Dataset()));
  }

  // Returns the first violation, or an empty string.
  std::string Run() {
    if (sickness_ == Sickness::kStalledEntry) Transact({1, 2}, kSick, [] {});
    for (uint64_t client = 0; client < 20 && sickness_ != Sickness::kStalledEntry; ++client)
      Repeat("", kRunMs, [=, this](const Task& done) { Transact({0, 1}, kSick + client % 2, done); });
    // A turn that waits for a prepared record is refused when that is overdue.
    const Millis turn_ms = kLeaseMs * 4 / 3 + 5 * kTickMs;
    Repeat("a command on the decider", kSickHoldMs + kLeaseMs / 8, [this](const Task& done) { TakeTurn({0}, done); });
    Repeat("a command on the prepared shard", turn_ms, [this](const Task& done) { TakeTurn({1}, done); });
    Repeat("a command on all keys", turn_ms, [this](const Task& done) { TakeTurn({1, 4}, done); });
    const Millis shared_ms = sickness_ == Sickness::kStalledEntry ? kLeaseMs / 8 : kLeaseMs;
    Repeat("a transaction on a shared slot", shared_ms, [this](const Task& done) { Transact({0, 2}, 1, done); });
    Repeat("a transaction on other slots", kLeaseMs / 8, [this](const Task& done) { Transact({4, 5}, 2, done); });
    Repeat("a pause of all shards", 2 * kLeaseMs, [this](const Task& done) { PauseAll(done); });
    while (scheduler_.HasTaskBefore(kRunMs)) scheduler_.RunOne();
    return violation_;
  }

 private:
  using Task = Primary::Task;
  using Result = Coordinator::Result;
  static constexpr Millis kLeaseMs = 11'250, kTickMs = 100, kRunMs = 60'000;
  static constexpr Millis kSickHoldMs = 2000;  // two stutters
  static constexpr uint64_t kSick = 10;        // the first of two routes

  struct Transaction {
    Id id;
    std::vector<Slot> slots;
    uint64_t route;
    Task done;
    Coordinator coordinator = {Coordinator::Kind::kWrites, 2};
    std::vector<Result> results = {};
  };

  struct Pauser {
    Task done;
    Pause pause{Pause::Kind::kRequired};
    Id id = {};  // of its locks since it has last resumed the shards
  };

  bool Has(Rule rule) const { return rule != omitted_; }
  Primary& OwnerOf(Slot slot) { return shards_[slot % 3]; }

  void Repeat(const std::string& name, Millis limit_ms, const std::function<void(const Task&)>& request) {
    const auto has_ended = std::make_shared<bool>();
    scheduler_.After(random_.Between(1, 500), [=, this] {
      scheduler_.After(limit_ms, [=, this] {
        if (!*has_ended && violation_.empty()) violation_ = name;
      });
      request([=, this] {
        *has_ended = true;
        Repeat(name, limit_ms, request);
      });
    });
  }

  bool IsStuck(Primary& node, const std::vector<Slot>& slots) const {
    return Has(Rule::kRefuseWhenOverdue) && std::ranges::any_of(node.participant.records(), [&](const auto& record) {
             return node.participant.IsOverdue(record.first) &&
                    std::ranges::find_first_of(slots, record.second->slots) != slots.end();
           });
  }

  void Tick(Primary& node) {
    node.participant.Tick(scheduler_.now(), kLeaseMs);
    node.participant.DropWaiting([&](const Locks::Request& request) { return IsStuck(node, request.slots); });
    for (const Participant::Question& question : node.participant.Recover()) {
      if (sickness_ == Sickness::kDeadReplicaOfDecider) break;
      Participant& asked = OwnerOf(question.anchor).participant;
      const auto reply = question.verb == Verb::kCommit ? asked.Commit(question.id, question.anchor, false)
                                                        : asked.Resolve(question.id, question.anchor);
      node.participant.OnAnswer(question, reply.has_value());
    }
    node.After(kTickMs, [this, &node] { Tick(node); });
  }

  void TakeTurn(const std::vector<Slot>& slots, const Task& done) {
    Primary& node = OwnerOf(slots[0]);
    if (IsStuck(node, slots)) return done();
    const Id id = std::to_string(++last_id_);
    node.Lock(id, {.slots = slots, .mode = Mode::kPause, .is_turn = Has(Rule::kTurnsGoFirst)}, [&node, id, done] {
      node.participant.Release(id);
      done();
    });
  }

  void PauseAll(const Task& done) {
    Pauser& pauser = pausers_.emplace_back(Pauser{done});
    Resume(pauser);
    Carry(pauser, pauser.pause.Begin({{"0", ""}, {"1", ""}, {"2", ""}}));
  }

  void Resume(Pauser& pauser) {
    for (Primary& node : shards_) node.participant.Release(pauser.id);
    pauser.id = std::to_string(++last_id_);
  }

  void Carry(Pauser& pauser, Pause::Step step) {
    const auto first = static_cast<Slot>(step.shard);
    const std::vector<Slot> slots = {first, static_cast<Slot>(first + 3)};
    Primary& node = OwnerOf(first);
    const bool ends = step.verb != Pause::Step::Verb::kPause || IsStuck(node, slots);
    if (step.resumes_first || ends) Resume(pauser);
    if (ends) return pauser.done();
    const auto answer = [this, &pauser, has_answered = std::make_shared<bool>()](Pause::Result result) {
      if (std::exchange(*has_answered, true)) return;
      scheduler_.After(1, [this, &pauser, result] { Carry(pauser, pauser.pause.Advance(result)); });
    };
    if (step.patience_ms != 0 && Has(Rule::kRetreat))
      scheduler_.After(step.patience_ms, [answer] { answer(Pause::Result::kBusy); });
    node.Lock(pauser.id, {.slots = slots, .mode = Mode::kPause}, [answer] { answer(Pause::Result::kPaused); });
  }

  void Transact(std::vector<Slot> slots, uint64_t route, const Task& done) {
    Advance(transactions_.emplace_back(Transaction{std::to_string(++last_id_), std::move(slots), route, done}));
  }

  void Advance(Transaction& transaction) {
    if (transaction.coordinator.is_complete()) OwnerOf(transaction.slots[0]).participant.Forget(transaction.id);
    if (transaction.coordinator.steps().empty()) return transaction.done();
    for (const Coordinator::Step& step : transaction.coordinator.steps()) {
      const bool stutters =
          sickness_ == Sickness::kStutteringEntry || (sickness_ == Sickness::kStutteringShard && step.shard == 1);
      const Millis delay_ms = transaction.route >= kSick && stutters ? random_.Between(500, 1000) : 1;
      scheduler_.After(delay_ms, [this, &transaction, step] { Serve(transaction, step); });
    }
  }

  void Serve(Transaction& transaction, Coordinator::Step step) {
    const Slot slot = transaction.slots[step.shard];
    Primary& node = OwnerOf(slot);
    const auto answer = [this, &transaction](bool yes) {
      transaction.results.push_back(yes ? Result::kYes : Result::kNo);
      if (transaction.results.size() < transaction.coordinator.steps().size()) return;
      transaction.coordinator.Advance(std::exchange(transaction.results, {}));
      Advance(transaction);
    };
    const bool is_sick = transaction.route >= kSick;
    if (is_sick && sickness_ == Sickness::kStalledEntry && step.shard == 1) return;
    if (is_sick && sickness_ == Sickness::kPausedShard && step.shard == 1) {
      if (step.locks && Has(Rule::kRefuseWhilePaused)) answer(false);
      return;
    }
    const Task run = [=, this, &node, &transaction] {
      const bool yes = RunStep(node.participant, transaction, step);
      const bool is_held = is_sick && sickness_ == Sickness::kDeadReplicaOfDecider && step.verb == Verb::kDecide;
      if (!is_held) answer(yes);
    };
    if (!step.locks) return run();
    if (IsStuck(node, {slot})) return answer(false);
    // After a decision that is not committed, the decider refuses further transactions.
    if (is_sick && step.shard == 0 && sickness_ == Sickness::kDeadReplicaOfDecider && std::exchange(has_begun_, true))
      return answer(false);
    const uint64_t route = Has(Rule::kRoutes) ? transaction.route : 0;
    node.Lock(transaction.id, {.slots = {slot}, .mode = Mode::kWrite, .route = route}, run);
  }

  static bool RunStep(Participant& participant, const Transaction& transaction, Coordinator::Step step) {
    const Id& id = transaction.id;
    const Slot slot = transaction.slots[step.shard], other = transaction.slots[1 - step.shard];
    const std::string work = EncodeSlots({&slot, 1});
    if (step.verb == Verb::kRelease) return participant.Release(id);
    if (step.verb == Verb::kCommit) return participant.Commit(id, slot, true).has_value();
    if (participant.HeldLock(id) == nullptr) return false;
    participant.Pin(id, slot);
    if (step.verb == Verb::kPrepare) return participant.Prepare(id, other, work);
    return step.verb == Verb::kRead || participant.Decide(id, {other}, work, false).has_value();
  }

  sim::Scheduler scheduler_;
  sim::Random random_;
  const Sickness sickness_;
  const Rule omitted_;
  std::deque<Primary> shards_;
  std::deque<Transaction> transactions_;
  std::deque<Pauser> pausers_;
  uint64_t last_id_ = 0;
  bool has_begun_ = false;
  std::string violation_;
};

TEST(Liveness, RequestsThatNeedNoSickNodeEndInTime) {
  const char* seeds = std::getenv("TESSERA_SEEDS");
  for (uint64_t seed = 1; seed <= (seeds != nullptr ? std::stoull(seeds) : 5); ++seed)
    EXPECT_EQ(SickRun(seed, static_cast<Sickness>(seed % 5), Rule::kNone).Run(), "") << "seed " << seed;
}

TEST(Liveness, FailsWithoutEachRule) {
  EXPECT_NE(SickRun(1, Sickness::kStutteringEntry, Rule::kRoutes).Run(), "");
  EXPECT_NE(SickRun(1, Sickness::kPausedShard, Rule::kRefuseWhilePaused).Run(), "");
  EXPECT_NE(SickRun(1, Sickness::kDeadReplicaOfDecider, Rule::kRefuseWhenOverdue).Run(), "");
  EXPECT_NE(SickRun(1, Sickness::kStutteringEntry, Rule::kTurnsGoFirst).Run(), "");
  EXPECT_EQ(SickRun(1, Sickness::kStalledEntry, Rule::kRetreat).Run(), "a transaction on a shared slot");
}

}  // namespace
}  // namespace tessera::cluster::transactions
