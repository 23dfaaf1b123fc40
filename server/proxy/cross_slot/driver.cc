// Runs a plan: one attempt after the other, each with the steps that its coordinator asks for.
//
//   kBetweenAttempts --> kStepping <--> kOnCopies
//          ^                 |              |
//          +-----------------+--------------+   a refusal that can pass
//          +-- kBlocked <----+--------------+   a blocking command has found nothing
//
// kFinished can follow any of them.
#include <fmt/format.h>

#include <algorithm>
#include <cassert>
#include <numeric>
#include <utility>

#include "cluster/base/slot.h"
#include "protocol/error_kind.h"
#include "protocol/resp_parser.h"
#include "server/clients/clients.h"
#include "server/cluster/shards/shards.h"
#include "server/config/config.h"
#include "server/config/options.h"
#include "server/execution/command_accounting.h"
#include "server/execution/draws.h"
#include "server/execution/server_state.h"
#include "server/proxy/cross_slot/accounting.h"
#include "server/proxy/cross_slot/copies.h"
#include "server/proxy/cross_slot/cross_slot.h"
#include "server/proxy/cross_slot/key_waits.h"
#include "server/proxy/cross_slot/long_reply.h"
#include "server/proxy/cross_slot/operation.h"
#include "server/proxy/cross_slot/steps.h"
#include "server/proxy/cross_slot/wake_order.h"
#include "server/proxy/forwarding.h"
#include "server/search/cluster/flushes.h"

namespace tessera::proxy::cross_slot {
namespace {

using Outcome = Coordinator::Outcome;
using Result = Coordinator::Result;

constexpr int kConflictsMax = 3;
constexpr size_t kLongLoopKeys = 256;

constexpr std::string_view kOutcomeUnknown =
    "UNCOMMITTED A shard did not confirm the command. The outcome is unknown: it is applied on all shards or on none";
constexpr std::string_view kRepliesLost = "APPLIED The command is applied on all shards, but the reply of one was lost";

// A shard that has only a guessed key may refuse, or be down. Other errors can be the script's own, such as a kill.
bool MayBeDueToGuess(std::string_view error) {
  return WithoutGenericCode(error) == error || error == transactions::kTooLarge;
}

class Driver final : public Operation {
 public:
  // `finish` is empty for a single command.
  Driver(Client& client, Part prototype, std::vector<QueuedCommand> commands,
         std::function<void(std::string_view)> finish)
      : Operation(client, std::move(prototype)), finish_(std::move(finish)) {
    memory_.CountIn(services_.clients.buffer_bytes());
    SetPlan(std::move(commands));
    plan_->draws = std::exchange(client.session().draws, nullptr);
    if (plan_->has_script && plan_->draws == nullptr) {
      const auto draw = [this] { return services_.keyspace.RandomBelow(UINT64_MAX); };
      plan_->draws = std::make_shared<Draws>(Draws{.seed = draw(), .first_lua_state = draw()});
    }
  }

 private:
  enum class State : uint8_t { kBetweenAttempts, kStepping, kOnCopies, kBlocked, kFinished };

  void Enter(State next, [[maybe_unused]] std::initializer_list<State> from) {
    assert(std::ranges::count(from, state_) != 0);
    state_ = next;
  }

  Coordinator& coordinator() { return steps_->coordinator(); }
  bool is_exec() const { return finish_ != nullptr; }
  bool is_watching() { return is_exec() && client_.watch(); }
  int databases() const { return services_.keyspace.database_count(); }

  void SetPlan(std::vector<QueuedCommand> commands) {
    plan_.emplace(proxy_.rules(), proxy_.hash_prefixes(), client_.session().db, databases(),
                  services_.options.debug.cross_slot_small_bytes, std::move(commands));
    for (Command& command : plan_->commands)
      if (command.is_script() && client_.session().tracking == nullptr)
        command.guesses = proxy_.script_history().GuessesFor(command.argv);
    CountMemory();
  }

  // As a client's buffers, it does not cause eviction.
  void CountMemory() {
    size_t bytes = plan_->bytes + plan_->other_key_bytes + (steps_ ? steps_->received_bytes() : 0);
    // Thousands of workers may wait at once, so the fixed parts matter too.
    constexpr size_t kSmallBlocksPerShardBytes = 384;
    bytes += sizeof(*this) + plan_->commands.size() * sizeof(Command);
    for (const Shard& shard : shards_.all()) bytes += sizeof shard + kSmallBlocksPerShardBytes + shard.work.capacity();
    memory_.Set(bytes);
  }

  // ---- one attempt

  void Attempt() override {
    Enter(State::kStepping, {State::kBetweenAttempts});
    if (began_us_ == 0) began_us_ = proxy_.loop().now().mono_us;
    if (plan_->has_script && services_.server_state.is_loading())
      return Retry("LOADING this node is loading its functions");
    if (plan_->UsesCopiesAfterSwap())
      return Fail("ERR A transaction on proxy-port cannot run a script or combine keys of several slots after SWAPDB");
    if (const Error error = AssignShards()) return Retry(error.text());
    // A client that may block does not overtake those that have waited.
    const bool is_new_and_may_block = !is_exec() && plan_->commands[0].row->has(kBlocking) && !deadline_us_;
    if (is_new_and_may_block)
      for (Shard& shard : shards_.all()) AppendItem(shard.conditions, transactions::Item::kYields, 0, {""});
    shards_.SetFirstWork(*plan_, databases());
    if (const Error error = SizeRefusal()) return Fail(error.text());
    steps_.emplace(proxy_, client_.session(), *plan_, shards_);
    trial_ = {};
    trial_us_ = 0;
    round_trips_ = 0;
    Continue();
  }

  Error AssignShards() {
    OutboundLinks& links = proxy_.links();
    links.Refresh();
    std::vector<cluster::Slot> slots = plan_->slots;
    if (plan_->uses_all_slots) {
      slots.resize(cluster::kSlotCount);
      std::iota(slots.begin(), slots.end(), 0);
    }
    if (slots.empty() && !is_watching()) return AssignAnyShard();
    if (!is_watching()) return shards_.Assign(links, slots, asked_);
    // The watches are in the sessions on these nodes.
    for (const auto& [slot, place] : client_.watch()->slots) {
      const bool has_moved = !place.asking && (links.OwnerOf(slot) != place.node.get() || asked_.contains(slot));
      if (client_.watch()->broken || has_moved) return std::string(transactions::kWatchBroken);
      slots.push_back(static_cast<cluster::Slot>(slot));
      if (place.asking) asked_[slot] = place.node;
    }
    SortUnique(slots);
    if (Error error = shards_.Assign(links, slots, asked_)) return error;
    std::set<Shard*> watching;
    for (const auto& [slot, place] : client_.watch()->slots) watching.insert(&shards_.Of(slot));
    for (Shard* shard : watching) AppendItem(shard->conditions, transactions::Item::kWatched, 0, {""});
    return {};
  }

  // A script without declared keys needs a shard for its time and its messages, but no lock yet.
  Error AssignAnyShard() {
    const auto slot = static_cast<cluster::Slot>(proxy_.links().AnySlot(client_.session().id));
    if (Error error = shards_.Assign(proxy_.links(), {&slot, 1}, {})) return error;
    shards_.all()[0].slots.clear();
    return {};
  }

  // Prepared work is one argument in the replication stream.
  Error SizeRefusal() {
    constexpr size_t kRecordBytesMax = 128 << 10;  // without the work
    for (const Shard& shard : shards_.all())
      if (std::cmp_greater(shard.work.size() + kRecordBytesMax, services_.config.proto_max_bulk_len))
        return "ERR The part of this command for one shard exceeds proto-max-bulk-len";
    return {};
  }

  void Continue() {
    Enter(State::kStepping, {State::kStepping, State::kOnCopies});
    if (coordinator().steps().empty()) return OnOutcome();
    if (SendSliceOfRead()) return;
    if (steps_->HasCommonTime() && coordinator().steps()[0].verb == Verb::kDecide)
      shards_.AlignLaterTimes(1, steps_->ElapsedMs());
    std::vector<Part> parts;
    for (const Coordinator::Step& step : coordinator().steps()) parts.push_back(PartOf(step));
    CountMemory();
    Send(std::move(parts), [this](std::span<Part> answered) {
      assert(answered.size() == coordinator().steps().size());
      std::vector<Result> results;
      for (const Coordinator::Step& step : coordinator().steps())
        results.push_back(steps_->ResultOf(step, answered[results.size()]));
      const Coordinator::Step& first = coordinator().steps()[0];
      if (first.shard == 0 && first.locks && results[0] == Result::kYes) CountWaitForFirstLock();
      coordinator().Advance(results);
      Continue();
    });
  }

  // A long wait counts towards proxy-timeout, because another attempt would join the end of the same queue.
  void CountWaitForFirstLock() {
    const int64_t waited_ms = steps_->ElapsedMs();
    if (waited_ms >= transactions::LockLeaseMs(services_.config.cluster_node_timeout))
      StartTimeoutAt(proxy_.loop().now().mono_ms() - waited_ms);
  }

  // A read of many keys takes several requests under one lock, so that no node stalls or buffers all values twice. The
  // last slice goes with the coordinator's step. A single command has one piece for each slot, so no slot is divided.
  bool SendSliceOfRead() {
    const Coordinator::Step step = coordinator().steps()[0];
    if (steps_->kind() != Coordinator::Kind::kReads || plan_->uses_copies || plan_->commands.size() != 1 || !step.locks)
      return false;
    Shard::Rest rest = shards_.all()[step.shard].CutWork();
    if (rest.work.empty()) return false;
    CountMemory();
    const Coordinator::Step slice = {step.shard, Verb::kRead, true};
    Send({PartOf(slice)}, [this, slice, rest = std::move(rest)](std::span<Part> answered) {
      Shard& shard = shards_.all()[slice.shard];
      if (steps_->ResultOf(slice, answered[0]) == Result::kYes && shard.awaited.empty()) {
        shard.work = rest.work;
        shard.awaited = rest.awaited;
      } else {
        coordinator().Advance(std::vector{Result::kNo});
      }
      Continue();
    });
    return true;
  }

  Part PartOf(const Coordinator::Step& step) { return steps_->PartOf(step, BeginStep(shards_.all()[step.shard])); }

  void OnOutcome() {
    assert(coordinator().steps().empty());
    const Outcome outcome = coordinator().outcome();
    if (outcome == Outcome::kNeedsWriters) return RunOnCopies();
    const std::vector<size_t>& writers = coordinator().writers();
    if (!steps_->refusal().empty()) client_.queue().SendToAll(Directive::kAbandon);
    if (coordinator().is_complete()) client_.queue().SendTo(*shards_.all()[writers[0]].node, Directive::kForget);
    if (outcome == Outcome::kUnknown) return Fail(kOutcomeUnknown);
    if (trial_.error) return Retry(std::exchange(trial_.error, {}).text());
    if (outcome != Outcome::kCommitted)
      return Retry(steps_->refusal().empty() ? "CLUSTERDOWN it has lost its locks" : steps_->refusal());
    if (HasFlushedIndexes()) return DropIndexes();
    if (steps_->kind() != Coordinator::Kind::kReads || !plan_->uses_copies) return Conclude();
    RunOnCopies();
  }

  bool HasFlushedIndexes() const {
    return trial_.has_flushed_indexes || std::ranges::any_of(plan_->commands, [this](const Command& command) {
             return trial_.conditions_hold && command.row->is_forwarded_as(Forwarding::kFlush) &&
                    (command.db == 0 || command.row->databases == NamedDatabases::kEvery);
           });
  }

  // A shard keeps the definitions until it knows that all others are flushed too.
  void DropIndexes() {
    const shards::Command command = {"FT._VERSIONS", "-", std::string(search::kEndFlushRequest)};
    services_.shards.SendDetached({shards::Request{shards_.all()[0].node->id, {command}}},
                                  [resume = Suspend([this] { Conclude(); })](const auto& /*responses*/) { resume(); });
  }

  bool HasDoneLittleWork() const {
    constexpr int64_t kFewRoundTrips = 32;
    constexpr int64_t kShortRunUs = 100'000;
    constexpr size_t kFewBytes = 1 << 20;
    return round_trips_ <= kFewRoundTrips && trial_us_ <= kShortRunUs && steps_->received_bytes() <= kFewBytes;
  }

  void Retry(const std::string& error) {
    Enter(State::kBetweenAttempts, {State::kStepping, State::kOnCopies});
    if (HasStoppedWaiting()) return EndWaiting();
    // Smaller batches would not help such a script. Its client may send it again.
    if (error == transactions::kKeepsOthersWaiting && HasDoneLittleWork())
      return Fail(std::string(kNotExecuted).append("the script has waited too long for a shard"));
    const size_t loop_keys = plan_->ForgetKeysOfLoops();
    // A long loop would meet further locks.
    if (error == transactions::kLockedByOther && loop_keys >= kLongLoopKeys) {
      plan_->uses_all_slots = true;
    } else if (loop_keys != 0 && error != kPlanHasChanged && error != transactions::kShardIsPaused &&
               MayBeDueToGuess(error)) {
      // Most refusals pass, and a loop without batches would hold its locks for long.
      plan_->looks_ahead = error != transactions::kTooLarge && ++refused_loops_ < kRefusedLoopsMax;
    }
    if (std::exchange(has_guessed_, false)) {
      plan_->StopGuessing();
      if (MayBeDueToGuess(error)) return RetryOrFail(kPlanHasChanged);
    }
    // The script runs again, so that it gets this error from its command, and can catch it.
    if (IsErrorOf(error, ErrorKind::kOutOfMemory) && plan_->has_script && !is_exec() &&
        !std::exchange(plan_->is_full, true))
      return RetryOrFail(kPlanHasChanged);
    // The next attempt waits for the slots that this one has found. With all slots, it cannot fail in this way.
    if (error == transactions::kLockedByOther && ++conflicts_ >= kConflictsMax) plan_->uses_all_slots = true;
    // ASK slot node
    OutboundLink* target =
        RefusalIn(error) == Refusal::kAsk ? proxy_.links().Find(error.substr(error.rfind(' ') + 1)) : nullptr;
    if (target != nullptr)
      asked_[std::atoi(&error[error.find(' ')])] = target->shared_from_this();
    else
      asked_.clear();
    // A migration that was cancelled leaves the watch on the wrong node.
    if (is_watching() && RefusalIn(error) == Refusal::kUnavailable)
      for (const auto& [slot, place] : client_.watch()->slots) client_.watch()->broken |= place.asking;
    RetryOrFail(error);
  }

  // ---- commands on copies

  void RunOnCopies() {
    Enter(State::kOnCopies, {State::kStepping});
    for (const auto& [key, copy] : plan_->copies) services_.stats.cross_slot_copied_bytes += copy.reply.size();
    shards_.AlignTimes(steps_->ElapsedMs());
    copies_ = proxy_.copies().Take(services_, shared_from_this(), client_.lifetime());
    if (copies_ == nullptr) {
      trial_.error = "TRYAGAIN Too many commands wait for other shards";
      return OnEndOfRun();
    }
    copies_->Begin(*plan_, shards_, client_.session(), steps_->id(), UnixUs());
    ContinueOnCopies({});
  }

  void ContinueOnCopies(const Error& failure) {
    assert(state_ == State::kOnCopies && copies_ != nullptr);
    CountMemory();
    const auto run = [this, failure] {
      const int64_t begin_us = ThreadUs();
      if (std::optional<Copies::Result> result = copies_->Continue(failure)) {
        trial_ = *std::move(result);
        proxy_.copies().Return(*std::exchange(copies_, nullptr));
      }
      trial_us_ += ThreadUs() - begin_us;
    };
    RunAside(run, [this] {
      if (copies_ == nullptr) return OnEndOfRun();
      AskShards();
    });
  }

  // The shards drop the locks of a slow run, so it would be tried again and again. Only CPU time counts: after a
  // stall of this node, another attempt will succeed.
  Error DurationRefusal() const {
    if (trial_us_ / 1000 < transactions::LockLeaseMs(services_.config.cluster_node_timeout)) return {};
    return "ERR The command was not executed: with keys of several shards it must end well within cluster-node-timeout";
  }

  void AskShards() {
    ++round_trips_;
    if (const Error error = DurationRefusal()) return ContinueOnCopies(error);
    if (copies_->questions()[0].is_query) return SendQuery(copies_->questions()[0]);
    for (const Question& question : copies_->questions()) {
      has_guessed_ |= question.is_guess;
      if (question.slot >= 0 && !question.is_guess)
        InsertSorted(plan_->slots, static_cast<cluster::Slot>(question.slot));
    }
    const size_t known = shards_.all().size();
    proxy_.links().Refresh();
    if (const Error error = shards_.SetQuestions(proxy_.links(), copies_->questions(), asked_))
      return ContinueOnCopies(error);
    coordinator().SetShardCount(shards_.all().size());
    has_added_shards_ |= shards_.all().size() != known;

    const int64_t renewal_due_ms =
        proxy_.loop().now().mono_ms() - transactions::LockLeaseMs(services_.config.cluster_node_timeout) / 3;
    std::vector<size_t> asked;
    std::vector<Part> parts;
    for (size_t i = 0; i < shards_.all().size(); ++i) {
      if (shards_.all()[i].work.empty() && shards_.all()[i].renewed_ms > renewal_due_ms) continue;
      asked.push_back(i);
      parts.push_back(PartOf({i, Verb::kRead}));
      parts.back().request.insert(0, steps_->ExtendLock(shards_.all()[i]));
    }
    Send(std::move(parts), [this, asked, known](std::span<Part> answered) {
      for (size_t i = 0; i < asked.size(); ++i) steps_->ResultOf({asked[i], Verb::kRead}, answered[i]);
      shards_.AlignLaterTimes(known, steps_->ElapsedMs());
      for (const Question& question : copies_->questions())
        services_.stats.cross_slot_copied_bytes += question.items.size() + question.reply.size();
      ContinueOnCopies(steps_->refusal());
    });
  }

  void SendQuery(Question& question) {
    Part part = BeginStep(shards_.Of(question.slot));
    part.request += question.items;
    Send({std::move(part)}, [this, &question](std::span<Part> answered) {
      const std::string error(protocol::IsRawError(answered[0].reply) ? protocol::RawText(answered[0].reply) : "");
      if (!error.empty() && RefusalIn(error) != Refusal::kNone) return ContinueOnCopies(error);
      question.reply = std::move(answered[0].reply);
      ContinueOnCopies({});
    });
  }

  void OnEndOfRun() {
    assert(state_ == State::kOnCopies && copies_ == nullptr);
    if (!trial_.error) trial_.error = DurationRefusal();
    if (steps_->kind() == Coordinator::Kind::kReads)
      return trial_.error ? Retry(std::exchange(trial_.error, {}).text()) : Conclude();
    assert(coordinator().outcome() == Outcome::kNeedsWriters);
    std::vector<size_t> writers;
    if (!trial_.error && trial_.conditions_hold && plan_->writes) {
      writers = shards_.SetEffects(*plan_);
      trial_.error = SizeRefusal();
    }
    if (!trial_.error && plan_->has_script) shards_.SetUsedKeys(*plan_);
    // The effects of a command such as SMOVE need memory, but maxmemory does not refuse the command itself.
    steps_->set_may_exceed_memory(!is_exec() &&
                                  !trial_.first_write_needs_memory.value_or(plan_->commands[0].row->has(kDenyOom)));
    coordinator().SetWriters(trial_.error ? std::vector<size_t>() : std::move(writers));
    Continue();
  }

  // ---- the reply

  void Conclude() {
    assert(coordinator().outcome() == Outcome::kCommitted);
    if (!trial_.conditions_hold) return Finish(plan_->commands[0].reply);
    if (std::ranges::any_of(shards_.all(), [](const Shard& shard) { return !shard.awaited.empty(); }))
      return Fail(kRepliesLost);
    const bool is_final = !is_exec() && !trial_.wait;
    if (is_final && LongReply::Suits(plan_->commands[0]))
      return WriteInSlices(std::make_shared<LongReply>(plan_->commands[0]));
    protocol::OutputBuffer& out = is_final ? client_.session().out : proxy_.spare_output();
    protocol::ReplyWriter writer(&out, client_.session().reply.version());
    std::span<const Command> commands = plan_->commands;
    if (!commands.empty() && commands[0].row->has(kEndsTransaction)) commands = commands.subspan(1);
    if (is_exec()) writer.Array(std::ssize(commands));
    for (const Command& command : commands) Plan::WriteReply(command, out, writer);
    if (is_final) return Finish({});
    std::string reply;
    reply.reserve(out.size());
    MoveOutput(out, out.size(), reply);
    if (trial_.wait && !is_exec() && protocol::IsRawNull(reply)) {
      Block(*std::exchange(trial_.wait, std::nullopt));
    } else {
      Finish(reply);
    }
  }

  void WriteInSlices(const std::shared_ptr<LongReply>& reply) {
    client_.HoldPushes();
    if (!reply->WriteSlice(client_.session())) return RunAside([] {}, [this, reply] { WriteInSlices(reply); });
    client_.queue().CallWhenEmpty([&client = client_] { client.ReleasePushes(); });
    Finish({});
  }

  void Fail(std::string_view error) override {
    const bool is_conflict = error == transactions::kWatchBroken;
    const bool has_command = !is_exec() && plan_ && !plan_->commands.empty();
    const CommandRow* row = has_command ? plan_->commands.front().row : client_.session().last_command;
    RecordClientError(client_.services(), client_.session(), {is_conflict ? kWatchFailure : CodeForStatus(error), row});
    if (is_conflict) return Finish(NullArray());
    using enum ErrorKind;
    const bool keeps_its_code = !is_exec() || IsErrorOf(error, kClusterDown, kCrossSlot, kUncommitted, kApplied);
    if (keeps_its_code) return Finish(fmt::format("-{}\r\n", error));
    Finish(fmt::format("-EXECABORT Transaction discarded because of: {}\r\n", WithoutGenericCode(error)));
  }

  std::string_view NullArray() { return protocol::RawNullArray(client_.session().reply.version()); }

  void Finish(std::string_view reply) {
    assert(state_ != State::kFinished);
    state_ = State::kFinished;
    CountCommands(client_, *plan_, shards_.all().size(), is_exec());
    LogIfSlow(client_, is_exec() ? "EXEC" : plan_->commands[0].argv[0], *plan_, shards_.all().size(), began_us_);
    proxy_.CountSlotsUsedTogether(plan_->slots);
    for (const Command& command : plan_->commands)
      if (command.is_script()) proxy_.script_history().Note(command.argv, has_added_shards_ || plan_->uses_all_slots);
    if (is_exec()) {
      finish_(reply);
    } else {
      client_.session().out.Append(reply);
    }
  }

  // ---- blocking

  bool HasStoppedWaiting() {
    return deadline_us_ && (client_.queue().unblocked() || (*deadline_us_ != 0 && MonotonicUs() >= *deadline_us_));
  }

  void EndWaiting() {
    if (client_.queue().unblocked() == WakeReason::kUnblockError) {
      Fail("UNBLOCKED client unblocked via CLIENT UNBLOCK");
    } else {
      Finish(NullArray());
    }
  }

  void Block(Wait wait) {
    Enter(State::kBlocked, {State::kStepping, State::kOnCopies});
    if (!deadline_us_) deadline_us_ = wait.deadline_us;
    began_us_ = 0;
    if (HasStoppedWaiting()) return EndWaiting();
    if (in_clients_order_) SetPlan({*std::exchange(in_clients_order_, std::nullopt)});
    if (!wait.argv.empty()) SetPlan({{plan_->commands[0].row, std::move(wait.argv)}});
    CountMemory();
    Send(WaitsForKeys(plan_->prefixes, plan_->commands[0], wait, *deadline_us_, shards_),
         [this](std::span<Part> answered) {
           Enter(State::kBetweenAttempts, {State::kBlocked});
           asked_.clear();
           ResetTimeout();
           if (const std::optional<std::string_view> key = FirstPushedKey(answered)) TryFirst(*key);
           if (!HasStoppedWaiting()) return Attempt();
           const auto has_claim = [](const Part& part) { return part.reply == kYes || part.reply.starts_with("*2"); };
           if (std::ranges::any_of(answered, has_claim)) client_.queue().SendToAll(Directive::kAbandon);
           EndWaiting();
         });
  }

  void TryFirst(std::string_view key) {
    const Command& command = plan_->commands[0];
    in_clients_order_ = {command.row, {command.argv.begin(), command.argv.end()}};
    SetPlan({WithKeyFirst(*in_clients_order_, key)});
  }

  const std::function<void(std::string_view)> finish_;
  std::optional<Plan> plan_;
  protocol::ByteShare memory_;
  std::map<int, Node> asked_;
  State state_ = State::kBetweenAttempts;
  int64_t began_us_ = 0;                           // without the time that it was blocked
  std::optional<int64_t> deadline_us_;             // once it has blocked; 0: never
  std::optional<QueuedCommand> in_clients_order_;  // after TryFirst
  static constexpr int kRefusedLoopsMax = 3;
  int conflicts_ = 0, refused_loops_ = 0;
  bool has_added_shards_ = false, has_guessed_ = false;

  // ---- of the attempt
  std::optional<Steps> steps_;
  Copies* copies_ = nullptr;  // during their run
  Copies::Result trial_;
  int64_t trial_us_ = 0;
  int64_t round_trips_ = 0;  // during the run on copies
};

QueuedCommand Queued(const Request& request) { return {&request.row, {request.argv.begin(), request.argv.end()}}; }

}  // namespace

void RunCommand(const Request& request) {
  std::vector<QueuedCommand> commands;
  commands.push_back(Queued(request));
  std::make_shared<Driver>(request.client, BeginPart(request, -1), std::move(commands), nullptr)->Start();
}

void RunTransaction(const Request& exec, std::vector<QueuedCommand> commands,
                    std::function<void(std::string_view reply)> finish) {
  if (exec.argv.size() > 1) commands.insert(commands.begin(), Queued(exec));
  std::make_shared<Driver>(exec.client, BeginPart(exec, -1), std::move(commands), std::move(finish))->Start();
}

void Repeat(Client& client, const Part& refused, std::function<void(std::string_view reply)> finish) {
  client.session().draws = refused.draws;
  Part prototype = {.muted = refused.muted};
  std::vector<QueuedCommand> commands;
  const auto add = [&](Argv argv) {
    commands.push_back({FindExecutable(client.services().commands, argv), {argv.begin(), argv.end()}});
  };
  protocol::RequestParser parser({.max_bulk = INT64_MAX});
  Words words;
  for (std::string_view rest = refused.request; !rest.empty();) {
    rest.remove_prefix(parser.Parse(rest, words).consumed);
    if (!words[0].empty()) break;
    const auto directive = static_cast<Directive>(words[1][0]);
    if (directive == Directive::kQueue && words.size() > 2) add(Argv(words).subspan(2));
    if (directive == Directive::kCaching) AppendDirective(prototype.request, directive);
  }
  add(words);
  if (commands.back().row->has(kEndsTransaction)) {
    std::rotate(commands.begin(), commands.end() - 1, commands.end());
    if (words.size() == 1) commands.erase(commands.begin());  // it has no conditions
    if (finish == nullptr) finish = [&client](std::string_view reply) { client.session().out.Append(reply); };
  }
  std::make_shared<Driver>(client, std::move(prototype), std::move(commands), std::move(finish))->Start();
}

}  // namespace tessera::proxy::cross_slot
