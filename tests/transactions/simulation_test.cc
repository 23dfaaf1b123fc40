// Transactions across shards on virtual time, with the real Coordinator, Participant and Locks. Commands of one slot,
// backups and slot migrations run beside them. TESSERA_SEED and TESSERA_SEEDS choose the runs.
//
// Every fourth seed has no faults. No lock may then expire and no step may time out, which shows that there is neither
// a deadlock nor starvation.
#include <gtest/gtest.h>

#include <cstdlib>
#include <numeric>

#include "tests/transactions/primary.h"

namespace tessera::cluster::transactions {
namespace {

using Kind = Coordinator::Kind;
using Outcome = Coordinator::Outcome;
using Result = Coordinator::Result;
using Task = Primary::Task;

// The duties of the server. A run can leave one out, to show that the checks notice it.
enum class Duty : uint8_t {
  kNone,
  kWaitForReplicas,
  kWaitForReadKeys,
  kAskAfterReplicas,
  kPause,
  kLockInOrder,
  kHoldBackCommands,
  kDrain,
  kFence,
  kExtendOnlyHeldLocks,
  kRecover
};

class Simulation {
 public:
  explicit Simulation(uint64_t seed, Duty omitted = Duty::kNone)
      : random_(seed),
        omitted_(omitted),
        has_faults_(seed % 4 != 0),
        lease_ms_(has_faults_ ? random_.Between(20, 150) : 600),
        loss_(has_faults_ ? 0.02 * static_cast<double>(random_.Below(4)) : 0),
        shards_(2 + Pick(3)) {
    for (size_t shard = 0; shard < shards_.size(); ++shard) Promote(shard, {});
    for (Slot slot = 0; slot < kSlots; ++slot) owners_.push_back(slot % shards_.size());
  }

  // Returns the first violation, or an empty string.
  std::string Run() {
    for (int64_t clients = random_.Between(2, 5); clients > 0; --clients) BeginTransaction();
    Repeat(60, [this] { RunCommand(); });
    Repeat(200, [this] { Migrate(); });
    Repeat(800, [this] { BackUp("backup:" + std::to_string(scheduler_.now()), {}); });
    if (has_faults_) Repeat(random_.Between(100, 800), [this] { FailOver(Pick(shards_.size())); });
    while (scheduler_.HasTaskBefore(kWorkMs + kRecoveryMs)) scheduler_.RunOne();
    if (open_ != 0) Fail("a transaction has not ended");
    for (const auto& shard : shards_)
      if (shard.back().participant.size() != 0 || !shard.back().replicated.records.empty())
        Fail("a lock or a record is left");
    Values last;
    for (Slot slot = 0; slot < kSlots; ++slot) last[slot] = shards_[owners_[slot]].back().replicated.values[slot];
    Fail(ViolationIn(attempts_, last));
    for (const Values& backup : backups_)
      if (HasPartOfAnAttempt(attempts_, backup)) Fail("a backup has a part of a transaction");
    return violation_;
  }
  const std::deque<Attempt>& attempts() const { return attempts_; }

 private:
  static constexpr Slot kSlots = 7;
  static constexpr Millis kWorkMs = 1500, kRecoveryMs = 2500, kTickMs = 20;

  struct Part {
    size_t shard;
    std::vector<Slot> slots = {};
    Slot anchor = 0;
  };
  struct Transaction {
    Id id;
    Slot number;
    Kind kind;
    Mode mode;
    std::deque<Part> parts;
    Coordinator coordinator;
    std::vector<Result> results = {};
  };
  struct Answer {
    Result result = Result::kNo;
    Slot anchor = 0;
    Values reads = {};
    std::optional<std::string> reply = {};
    bool awaits_replicas = true;
  };
  using OnAnswer = std::function<void(const Answer&)>;

  size_t Pick(size_t count) { return random_.Next() % count; }
  bool Does(Duty duty) const { return duty != omitted_; }
  bool IsWorking() const { return scheduler_.now() < kWorkMs; }
  bool Happens(double chance) { return has_faults_ && IsWorking() && random_.Chance(chance); }
  void Fail(const std::string& violation) {
    if (violation_.empty()) violation_ = violation;
  }
  void Repeat(Millis longest, const Task& task) {
    scheduler_.After(random_.Between(1, longest), [=, this] {
      if (!IsWorking()) return;
      task();
      Repeat(longest, task);
    });
  }

  // ---- the network

  void Send(Task arrive) {
    if (!Happens(loss_)) scheduler_.After(random_.Between(1, Happens(loss_) ? 3 * lease_ms_ : 4), std::move(arrive));
  }

  // `done` runs once. The request may still arrive after it was reported as lost.
  void Call(size_t shard, const std::function<void(Primary&, const OnAnswer&)>& serve, const OnAnswer& done) {
    const auto pending = std::make_shared<OnAnswer>(done);
    const auto finish = [pending](const Answer& answer) {
      if (*pending) std::exchange(*pending, nullptr)(answer);
    };
    const bool link_is_cut = Happens(loss_);
    scheduler_.After(link_is_cut ? random_.Below(8) : lease_ms_ * 4 / 3, [finish] { finish({Result::kLost}); });
    Primary* node = Happens(0.1) ? &shards_[shard][Pick(shards_[shard].size())] : &shards_[shard].back();
    Send([=, this] {
      if (node->role == Primary::Role::kDown) return finish({Result::kLost});
      serve(*node, [=, this](const Answer& answer) {
        const Task send = [=, this] { Send([=] { finish(answer); }); };
        Does(Duty::kWaitForReplicas) && answer.awaits_replicas ? node->WhenReplicated(send) : send();
      });
    });
  }

  // ---- the shards

  void Promote(size_t shard, const Primary::Dataset& dataset) {
    Tick(shards_[shard].emplace_back(scheduler_, random_, dataset));
  }

  // A restart from the AOF looks the same. The unconfirmed changes may or may not survive.
  void FailOver(size_t shard) {
    Primary& old = shards_[shard].back();
    if (Happens(0.2)) return old.participant.DropLocks();  // it hands over its role, and gets it back
    old.role = Happens(0.5) ? Primary::Role::kDown : Primary::Role::kReplacedUnnoticed;
    old.After(500, [&old] { old.role = Primary::Role::kDown; });
    Promote(shard, Happens(0.5) ? old.data : old.replicated);
  }

  void Tick(Primary& node) {
    node.participant.Tick(scheduler_.now(), lease_ms_);
    for (const Participant::Question& question : node.participant.Recover()) {
      if (!Does(Duty::kRecover)) break;
      const Task ask = [this, &node, question] {
        Ask(question, /*by_coordinator=*/false, [&node, question](const Answer& answer) {
          if (answer.result != Result::kLost) node.participant.OnAnswer(question, answer.result == Result::kYes);
        });
      };
      Does(Duty::kAskAfterReplicas) ? node.WhenReplicated(ask) : ask();
    }
    node.After(kTickMs, [this, &node] { Tick(node); });
  }

  void Ask(const Participant::Question& question, bool by_coordinator, const OnAnswer& done) {
    const size_t shard = owners_[question.anchor];
    const auto serve = [=, this](Primary& node, const OnAnswer& answer) {
      if (owners_[question.anchor] != shard) return answer({Result::kLost});
      const auto reply = question.verb == Verb::kCommit
                             ? node.participant.Commit(question.id, question.anchor, by_coordinator)
                             : node.participant.Resolve(question.id, question.anchor);
      if (!reply && !node.participant.HasRecord(question.id) && Does(Duty::kFence)) node.Erase(question.id);
      answer({.result = reply ? Result::kYes : Result::kNo, .reply = reply});
    };
    Call(shard, serve, done);
  }

  void Migrate() {
    const auto slot = static_cast<Slot>(Pick(kSlots));
    const size_t from = owners_[slot], to = Pick(shards_.size());
    Primary* source = &shards_[from].back();
    const Id id = "drain:" + std::to_string(scheduler_.now());
    const Task hand_over = [=, this] {
      if (!source->participant.Release(id) || source->role != Primary::Role::kServing || owners_[slot] != from) return;
      Primary& target = shards_[to].back();
      target.data.values[slot] = target.replicated.values[slot] = source->data.values[slot];
      owners_[slot] = to;
    };
    source->Lock(id, {{slot}, Does(Duty::kDrain) ? Mode::kDrain : Mode::kPause},
                 [=] { source->WhenReplicated(hand_over); });
  }

  static std::string WorkOf(Slot number, const std::vector<Slot>& slots) {
    return EncodeSlots({&number, 1}) + EncodeSlots(slots);
  }

  Answer RunStep(Primary& node, const Transaction& transaction, const Part& part, Verb verb) {
    Participant& participant = node.participant;
    const Id& id = transaction.id;
    // A replaced primary has lost its lease, so it serves no reads.
    if (node.role != Primary::Role::kServing && verb != Verb::kPrepare && verb != Verb::kDecide) return {};
    const bool only_reads = transaction.mode == Mode::kRead;
    if (verb == Verb::kRelease)
      return {.result = participant.Release(id) ? Result::kYes : Result::kNo, .awaits_replicas = !only_reads};
    if (participant.HeldLock(id) == nullptr || Happens(0.02)) return {};
    if (std::ranges::any_of(part.slots, [&](Slot slot) { return owners_[slot] != part.shard; })) return {};
    Answer answer = {Result::kYes};
    if (transaction.mode == Mode::kWrite) answer.anchor = participant.Pin(id, part.slots[0]);
    std::vector<Slot> anchors;
    for (const size_t writer : transaction.coordinator.writers()) anchors.push_back(transaction.parts[writer].anchor);
    const std::string work = WorkOf(transaction.number, part.slots);
    if (verb == Verb::kPrepare) return participant.Prepare(id, anchors[0], work) ? answer : Answer();
    if (verb == Verb::kDecide) {
      answer.reply =
          participant.Decide(id, {anchors.begin() + 1, anchors.end()}, work, transaction.kind == Kind::kComputed);
      return answer.reply ? answer : Answer();
    }
    for (const Slot slot : part.slots) answer.reads[slot] = node.data.values[slot];
    const auto is_settled = [&](Slot slot) { return node.data.values[slot] == node.replicated.values[slot]; };
    // Otherwise a failover would rarely follow such a read in time.
    if (only_reads && !std::ranges::all_of(part.slots, is_settled) && Happens(0.2))
      node.After(0, [this, shard = part.shard] { FailOver(shard); });
    answer.awaits_replicas =
        !only_reads || (Does(Duty::kWaitForReadKeys) && !std::ranges::all_of(part.slots, is_settled));
    if (verb == Verb::kReadLast) participant.Release(id);
    return answer;
  }

  // ---- the clients

  Slot NewAttempt() {
    attempts_.push_back({.began = scheduler_.now()});
    return static_cast<Slot>(attempts_.size() - 1);
  }
  void EndAttempt(Slot number, Outcome outcome) {
    attempts_[number].outcome = outcome;
    attempts_[number].ended = scheduler_.now();
  }

  // A command of one slot takes a lock only if it has to wait.
  void RunCommand() {
    const Slot number = NewAttempt(), slot = static_cast<Slot>(Pick(kSlots));
    const bool writes = random_.Chance(0.5);
    Primary* node = &shards_[owners_[slot]].back();
    const auto must_wait = [=, this] {
      const Locks& locks = node->participant.locks();
      return Does(Duty::kHoldBackCommands) &&
             (locks.IsHeld(Mode::kWrite, slot) || (writes && locks.IsHeld(Mode::kRead, slot)));
    };
    const Task run = [=, this] {
      if (!must_wait() && node == &shards_[owners_[slot]].back()) {
        attempts_[number].reads[slot] = node->data.values[slot];
        if (writes) node->Apply(WorkOf(number, attempts_[number].writes = {slot}));
        node->WhenReplicated([=, this] { EndAttempt(number, Outcome::kCommitted); });
      }
      node->participant.Release(std::to_string(number));
    };
    must_wait() ? node->Lock(std::to_string(number), {.slots = {slot}, .mode = Mode::kPause, .is_turn = true}, run)
                : run();
  }

  // It pauses the shards in their order, and is valid if all pauses last until it has its copy.
  void BackUp(const Id& id, std::vector<Primary*> paused) {
    if (paused.size() < shards_.size()) {
      std::vector<Slot> slots(kSlots);
      std::iota(slots.begin(), slots.end(), 0);
      Primary* node = paused.emplace_back(&shards_[paused.size()].back());
      node->After(lease_ms_, [=] { node->participant.Abandon(id); });  // the tool gives up
      return node->Lock(id, {slots, Does(Duty::kPause) ? Mode::kPause : Mode::kPin},
                        [=, this] { Send([=, this] { BackUp(id, paused); }); });
    }
    Values copy;
    for (Slot slot = 0; slot < kSlots; ++slot) copy[slot] = paused[owners_[slot]]->data.values[slot];
    const auto has_lapsed = [&](Primary* node) {
      return !node->participant.Release(id) || node->role != Primary::Role::kServing;
    };
    if (std::ranges::count_if(paused, has_lapsed) == 0) backups_.push_back(copy);
  }

  void BeginTransaction() {
    if (!IsWorking()) return;
    const auto kind = static_cast<Kind>(Pick(3));
    const size_t certain = Pick(kSlots);
    std::deque<Part> parts;
    for (size_t shard = 0; shard < shards_.size(); ++shard) parts.push_back({shard});
    for (Slot slot = 0; slot < kSlots; ++slot)
      if (slot == certain || random_.Chance(0.3)) parts[owners_[slot]].slots.push_back(slot);
    std::erase_if(parts, [](const Part& part) { return part.slots.empty(); });
    if (!Does(Duty::kLockInOrder)) std::swap(parts[0], parts[Pick(parts.size())]);
    const Slot number = NewAttempt();
    transactions_.push_back({std::to_string(number),
                             number,
                             kind,
                             kind == Kind::kReads ? Mode::kRead : Mode::kWrite,
                             parts,
                             {kind, parts.size()}});
    ++open_;
    Advance(transactions_.back());
  }

  void Advance(Transaction& transaction) {
    Coordinator& coordinator = transaction.coordinator;
    if (coordinator.steps().empty() && coordinator.outcome() == Outcome::kNeedsWriters) {
      if (random_.Chance(0.4)) return UseUndeclaredSlot(transaction, static_cast<Slot>(Pick(kSlots)));
      std::vector<size_t> writers(transaction.parts.size());
      std::iota(writers.begin(), writers.end(), 0);
      std::erase_if(writers, [this](size_t) { return random_.Chance(0.3); });
      coordinator.SetWriters(writers);
    }
    if (coordinator.steps().empty()) return End(transaction, coordinator.outcome());
    if (Happens(0.02)) return End(transaction, Outcome::kUnknown);  // the coordinator crashes
    const Millis stall_ms = Happens(0.02) ? random_.Below(3 * lease_ms_) : 0;
    for (const Coordinator::Step& step : coordinator.steps())
      scheduler_.After(stall_ms, [this, &transaction, step] { SendStep(transaction, step); });
  }

  // As a script does. If the slot is not free, the attempt ends without a write.
  void UseUndeclaredSlot(Transaction& transaction, Slot slot) {
    if (attempts_[transaction.number].reads.contains(slot)) return Advance(transaction);
    const auto known = std::ranges::find(transaction.parts, owners_[slot], &Part::shard);
    const bool is_new = known == transaction.parts.end();
    Part& part = is_new ? transaction.parts.emplace_back(Part{owners_[slot]}) : *known;
    part.slots.push_back(slot);
    transaction.coordinator.SetShardCount(transaction.parts.size());
    const auto serve = [=, this, &transaction, &part](Primary& node, const OnAnswer& answer) {
      Participant& participant = node.participant;
      const bool locks_anew = is_new || (!Does(Duty::kExtendOnlyHeldLocks) && !participant.Knows(transaction.id));
      const bool is_granted = locks_anew ? participant.TryLock(transaction.id, {{slot}, transaction.mode})
                                         : participant.TryExtend(transaction.id, {slot});
      answer(is_granted ? RunStep(node, transaction, part, Verb::kRead) : Answer());
    };
    Call(part.shard, serve, [this, &transaction, &part](const Answer& answer) {
      part.anchor = answer.anchor;
      attempts_[transaction.number].reads.insert(answer.reads.begin(), answer.reads.end());
      if (answer.result != Result::kYes) transaction.coordinator.SetWriters({});
      Advance(transaction);
    });
  }

  void SendStep(Transaction& transaction, Coordinator::Step step) {
    Part& part = transaction.parts[step.shard];
    const auto done = [this, &transaction, &part, step](const Answer& answer) {
      if (!has_faults_ && scheduler_.now() - attempts_[transaction.number].began >= lease_ms_)
        Fail("a transaction has waited too long");
      if (answer.reply && answer.reply != WorkOf(transaction.number, part.slots))
        Fail("a reply is that of another shard");
      if (step.locks) part.anchor = answer.anchor;
      attempts_[transaction.number].reads.insert(answer.reads.begin(), answer.reads.end());
      transaction.results.push_back(answer.result);
      if (transaction.results.size() < transaction.coordinator.steps().size()) return;
      transaction.coordinator.Advance(std::exchange(transaction.results, {}));
      Advance(transaction);
    };
    if (step.verb == Verb::kCommit || step.verb == Verb::kResolve)
      return Ask({transaction.id, part.anchor, step.verb}, /*by_coordinator=*/true, done);
    const auto serve = [this, &transaction, &part, step](Primary& node, const OnAnswer& answer) {
      const Task run = [this, &node, &transaction, &part, step, answer] {
        answer(RunStep(node, transaction, part, step.verb));
      };
      const Locks::Request lock = {.slots = part.slots, .mode = transaction.mode, .route = Pick(3)};
      step.locks ? node.Lock(transaction.id, lock, run) : run();
      if (Happens(0.2)) node.After(random_.Below(2 * lease_ms_), [&] { node.participant.Renew(transaction.id); });
      // The shard notices that the coordinator's link is cut.
      if (Happens(0.05)) node.After(random_.Below(10), [&] { node.participant.Abandon(transaction.id); });
    };
    Call(part.shard, serve, done);
  }

  void End(const Transaction& transaction, Outcome outcome) {
    const std::vector<size_t>& writers = transaction.coordinator.writers();
    for (const size_t writer : writers)
      for (const Slot slot : transaction.parts[writer].slots) attempts_[transaction.number].writes.push_back(slot);
    EndAttempt(transaction.number, outcome);
    if (transaction.coordinator.is_complete())
      Send([this, id = transaction.id, shard = transaction.parts[writers[0]].shard] {
        shards_[shard].back().participant.Forget(id);
      });
    --open_;
    scheduler_.After(1, [this] { BeginTransaction(); });
  }

  sim::Scheduler scheduler_;
  sim::Random random_;
  const Duty omitted_;
  const bool has_faults_;
  const Millis lease_ms_;
  const double loss_;
  std::vector<std::deque<Primary>> shards_;  // the current primary is the last
  std::vector<size_t> owners_;               // by slot
  std::deque<Transaction> transactions_;
  std::deque<Attempt> attempts_;
  std::vector<Values> backups_;
  int open_ = 0;
  std::string violation_;
};

uint64_t NumberFromEnvironment(const char* name, uint64_t otherwise) {
  const char* text = std::getenv(name);
  return text != nullptr ? std::stoull(text) : otherwise;
}

TEST(Simulation, TransactionsAreAtomicIsolatedAndEnd) {
  const uint64_t first = NumberFromEnvironment("TESSERA_SEED", 1), count = NumberFromEnvironment("TESSERA_SEEDS", 100);
  std::map<Outcome, uint64_t> outcomes;
  for (uint64_t seed = first; seed < first + count; ++seed) {
    Simulation simulation(seed);
    EXPECT_EQ(simulation.Run(), "") << "TESSERA_SEED=" << seed;
    for (const Attempt& attempt : simulation.attempts()) outcomes[attempt.outcome] += attempt.writes.size() > 1;
  }
  if (count < 100) return;
  EXPECT_GT(outcomes[Outcome::kCommitted], 10 * count);
  for (const Outcome outcome : {Outcome::kRefused, Outcome::kAborted, Outcome::kUnknown})
    EXPECT_GT(outcomes[outcome], 0U);
}

TEST(Simulation, SLOW_FailsWithoutEachDutyOfTheServer) {
  constexpr uint64_t kSeedsMax = 2000;
  for (const Duty duty :
       {Duty::kWaitForReplicas, Duty::kWaitForReadKeys, Duty::kAskAfterReplicas, Duty::kPause, Duty::kLockInOrder,
        Duty::kHoldBackCommands, Duty::kDrain, Duty::kFence, Duty::kExtendOnlyHeldLocks, Duty::kRecover}) {
    uint64_t seed = 1;
    while (seed < kSeedsMax && Simulation(seed, duty).Run().empty()) ++seed;
    EXPECT_LT(seed, kSeedsMax) << "duty " << static_cast<int>(duty);
  }
}

}  // namespace
}  // namespace tessera::cluster::transactions
