// Runs a plan: one attempt after the other, each with the steps that its coordinator asks for.
#include <fmt/format.h>

#include <algorithm>
#include <numeric>
#include <utility>

#include "cluster/base/slot.h"
#include "cluster/transactions/participant.h"
#include "protocol/request_writer.h"
#include "server/clients/clients.h"
#include "server/config/config.h"
#include "server/config/options.h"
#include "server/execution/dispatcher.h"
#include "server/execution/server_state.h"
#include "server/proxy/cross_slot/copies.h"
#include "server/proxy/cross_slot/cross_slot.h"
#include "server/proxy/cross_slot/operation.h"
#include "server/records/slowlog.h"

namespace tessera::proxy::cross_slot {
namespace {

using cluster::transactions::Coordinator;
using cluster::transactions::EncodeSlots;
using cluster::transactions::Verb;
using Outcome = Coordinator::Outcome;
using Result = Coordinator::Result;

// XREADGROUP CLAIM also returns entries because time has passed.
constexpr int64_t kClaimEveryMs = 100;
constexpr size_t kLoggedKeysMax = 8;
// Of a request, without its anchors and its work. Spare capacity of a large request would count as data.
constexpr size_t kStepBytesMax = 160;

constexpr std::string_view kOutcomeUnknown =
    "UNCOMMITTED A shard did not confirm the command. The outcome is unknown: it is applied on all shards or on none";
constexpr std::string_view kRepliesLost = "APPLIED The command is applied on all shards, but the reply of one was lost";

class Driver final : public Operation {
 public:
  // `finish` is empty for a single command.
  Driver(const Request& request, std::vector<QueuedCommand> commands, std::function<void(std::string_view)> finish)
      : Operation(request), finish_(std::move(finish)) {
    memory_.CountIn(services_.clients.buffer_bytes());
    SetPlan(std::move(commands));
  }

 private:
  bool is_exec() const { return finish_ != nullptr; }
  bool is_watching() { return is_exec() && client_.watch(); }
  int databases() const { return services_.keyspace.database_count(); }

  void SetPlan(std::vector<QueuedCommand> commands) {
    plan_.emplace(proxy_.rules(), client_.session().db, databases(), services_.options.debug.cross_slot_small_bytes,
                  std::move(commands));
    CountMemory();
  }

  // As a client's buffers, it does not cause eviction.
  void CountMemory() {
    size_t bytes = plan_->bytes + plan_->other_key_bytes + received_bytes_;
    for (const auto& [question, reply] : plan_->previews) bytes += question.second.size();
    for (const Shard& shard : shards_.all()) bytes += shard.work.capacity();
    memory_.Set(bytes);
  }

  // ---- one attempt

  void Attempt() override {
    if (began_us_ == 0) began_us_ = proxy_.loop().now().mono_us;
    if (plan_->has_script && services_.server_state.is_loading())
      return Retry("LOADING this node is loading its functions");
    if (const Error error = AssignShards()) return Retry(error.text());
    // A client that may block does not overtake those that have waited.
    for (Shard& shard : shards_.all())
      if (!is_exec() && plan_->commands[0].row->has(kBlocking) && !deadline_us_)
        AppendItem(shard.conditions, transactions::Item::kYields, 0, {""});
    shards_.SetFirstWork(*plan_, databases());
    if (const Error error = SizeRefusal()) return Fail(error.text());
    kind_ = plan_->may_need_other_keys || (plan_->uses_copies && plan_->writes) ? Coordinator::Kind::kComputed
            : plan_->writes                                                     ? Coordinator::Kind::kWrites
                                                                                : Coordinator::Kind::kReads;
    coordinator_.emplace(kind_, shards_.all().size());
    id_ = proxy_.NextTransactionId();
    refusal_.clear();
    trial_ = {};
    now_ms_ = time_us_ = trial_us_ = 0;
    received_bytes_ = copied_bytes_ = 0;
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
    if (!is_watching()) return shards_.Assign(links, slots, asked_);
    // The watches are in the sessions on these nodes.
    for (const auto& [slot, place] : client_.watch()->slots) {
      if (client_.watch()->broken ||
          (!place.asking && (links.OwnerOf(slot) != place.node.get() || asked_.contains(slot))))
        return std::string(transactions::kWatchBroken);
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

  // Prepared work is one argument in the replication stream.
  Error SizeRefusal() {
    constexpr size_t kRecordBytesMax = 128 << 10;  // without the work
    for (const Shard& shard : shards_.all())
      if (std::cmp_greater(shard.work.size() + kRecordBytesMax, services_.config.proto_max_bulk_len))
        return "ERR The part of this command for one shard exceeds proto-max-bulk-len";
    return {};
  }

  void Continue() {
    if (coordinator_->steps().empty()) return OnOutcome();
    std::vector<Part> parts;
    for (const Coordinator::Step& step : coordinator_->steps()) parts.push_back(PartOf(step));
    CountMemory();
    Send(std::move(parts), [this](std::span<Part> answered) {
      std::vector<Result> results;
      for (const Coordinator::Step& step : coordinator_->steps())
        results.push_back(ResultOf(step, answered[results.size()]));
      coordinator_->Advance(results);
      Continue();
    });
  }

  // commands/cluster/cluster_transactions.cc describes the requests.
  Part PartOf(const Coordinator::Step& step) {
    Shard& shard = shards_.all()[step.shard];
    const std::string_view verb = transactions::kVerbNames[static_cast<size_t>(step.verb)];
    Part part = BeginStep(shard);
    part.writes = step.verb == Verb::kDecide || step.verb == Verb::kCommit || step.verb == Verb::kResolve;
    if (step.locks)
      AppendDirective(part.request, Directive::kLock, {id_, plan_->writes ? "w" : "r", EncodeSlots(shard.slots)});
    if (step.verb == Verb::kRelease) {
      protocol::AppendCommand({"CLUSTER", "TXN", verb, id_}, &part.request);
    } else if (step.verb == Verb::kCommit || step.verb == Verb::kResolve) {
      part.slot = shard.anchor;  // so that it follows a failover
      part.node = nullptr;
      protocol::AppendCommand({"CLUSTER", "TXN", verb, id_, std::to_string(shard.anchor)}, &part.request);
    } else {
      const bool has_effects = kind_ == Coordinator::Kind::kComputed && step.verb != Verb::kRead;
      const bool only_locks = kind_ == Coordinator::Kind::kWrites && step.verb == Verb::kRead;
      std::string work = only_locks ? "" : std::exchange(shard.work, {});
      if (!has_effects) work.insert(0, shard.conditions);
      const std::string anchors = AnchorsFor(step.verb);
      part.request.reserve(part.request.size() + anchors.size() + work.size() + kStepBytesMax);
      protocol::AppendCommand({"CLUSTER", "TXN", verb, id_, std::to_string(has_effects ? now_ms_ : 0), anchors, work},
                              &part.request);
    }
    return part;
  }

  std::string AnchorsFor(Verb verb) {
    if (verb != Verb::kPrepare && verb != Verb::kDecide) return {};
    const std::span<const size_t> writers = coordinator_->writers();
    std::vector<cluster::Slot> anchors;
    for (const size_t writer : verb == Verb::kPrepare ? writers.first(1) : writers.subspan(1))
      anchors.push_back(shards_.all()[writer].anchor);
    return EncodeSlots(anchors);
  }

  Result ResultOf(const Coordinator::Step& step, const Part& part) {
    Shard& shard = shards_.all()[step.shard];
    const bool is_by_anchor = part.slot >= 0;
    received_bytes_ += part.reply.size();
    if (protocol::IsRawError(part.reply)) {
      if (refusal_.empty()) refusal_ = protocol::RawText(part.reply);
      return is_by_anchor || part.reply.starts_with("-UNCOMMITTED") ? Result::kLost : Result::kNo;
    }
    if (is_by_anchor) {
      shard.Deliver(protocol::RawText(part.reply));
      return protocol::IsRawNull(part.reply) ? Result::kNo : Result::kYes;
    }
    if (step.verb == Verb::kRelease) return protocol::RawInteger(part.reply) == 1 ? Result::kYes : Result::kNo;
    const Words reply = protocol::RawElements(part.reply);
    if (reply.size() != 3) return Result::kLost;
    shard.anchor =
        static_cast<cluster::Slot>(static_cast<uint64_t>(protocol::RawInteger(reply[0])) % cluster::kSlotCount);
    if (step.verb <= Verb::kReadLast) now_ms_ = std::max(now_ms_, protocol::RawInteger(reply[1]));
    shard.Deliver(protocol::RawText(reply[2]));
    return Result::kYes;
  }

  void OnOutcome() {
    const Outcome outcome = coordinator_->outcome();
    if (outcome == Outcome::kNeedsWriters) return RunOnCopies([this] { OnEffects(); });
    const std::vector<size_t>& writers = coordinator_->writers();
    if (!refusal_.empty()) client_.queue().SendToAll(Directive::kAbandon);
    if (coordinator_->is_complete()) client_.queue().SendTo(*shards_.all()[writers[0]].node, Directive::kForget);
    if (outcome == Outcome::kUnknown) return Fail(kOutcomeUnknown);
    if (trial_.error) return Retry(std::exchange(trial_.error, {}).text());
    if (outcome != Outcome::kCommitted) return Retry(refusal_.empty() ? "CLUSTERDOWN it has lost its locks" : refusal_);
    if (kind_ != Coordinator::Kind::kReads || !plan_->uses_copies) return Conclude();
    RunOnCopies([this] { trial_.error ? Fail(trial_.error.text()) : Conclude(); });
  }

  void Retry(const std::string& error) {
    if (HasStoppedWaiting()) return EndWaiting();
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

  void RunOnCopies(std::function<void()> then) {
    CountMemory();
    size_t bytes = 0;
    for (const auto& [key, copy] : plan_->copies) bytes += copy.reply.size();
    for (const auto& [question, reply] : plan_->previews) bytes += question.second.size() + reply.size();
    services_.stats.cross_slot_copied_bytes += bytes - std::min(bytes, std::exchange(copied_bytes_, bytes));
    if (std::cmp_less_equal(bytes, services_.config.proxy_max_transfer))
      return RunAside([this] { RunTrial(); }, std::move(then));
    trial_ = {.error = std::string(transactions::kTooLarge)};
    then();
  }

  // The shards drop the locks of a slow one, so it would be tried again and again. Only CPU time counts: after a
  // stall of this node, another attempt will succeed.
  void RunTrial() {
    const int64_t begin_us = ThreadUs();
    if (time_us_ == 0) time_us_ = UnixUs();
    trial_ = proxy_.copies().Run(*plan_, client_.session(), now_ms_, time_us_);
    trial_us_ += ThreadUs() - begin_us;
    if (trial_us_ / 1000 >= transactions::LockLeaseMs(services_.config.cluster_node_timeout) && !trial_.error)
      trial_ = {.error =
                    "ERR The command was not executed: with keys of several slots it must end well within "
                    "cluster-node-timeout"};
  }

  void OnEffects() {
    if (trial_.is_incomplete && !trial_.error) return FetchMissing();
    std::vector<size_t> writers;
    if (!trial_.error && trial_.conditions_hold && plan_->writes) {
      writers = shards_.SetEffects(*plan_);
      trial_.error = SizeRefusal();
    }
    coordinator_->SetWriters(trial_.error ? std::vector<size_t>() : std::move(writers));
    Continue();
  }

  // Under the same locks, so that the commands come to the same point again.
  void FetchMissing() {
    const std::vector<size_t> asked = shards_.SetMissingWork(*plan_, now_ms_);
    std::vector<Part> parts;
    for (const size_t shard : asked) parts.push_back(PartOf({shard, Verb::kRead}));
    trial_ = {};
    Send(std::move(parts), [this, asked, now_ms = now_ms_](std::span<Part> answered) {
      for (size_t i = 0; i < asked.size(); ++i) ResultOf({asked[i], Verb::kRead}, answered[i]);
      now_ms_ = now_ms;
      trial_.error = refusal_;
      trial_.error ? OnEffects() : OnOutcome();
    });
  }

  // ---- the reply

  void Conclude() {
    if (!trial_.conditions_hold) return Finish(plan_->commands[0].reply);
    if (std::ranges::any_of(shards_.all(), [](const Shard& shard) { return !shard.awaited.empty(); }))
      return Fail(kRepliesLost);
    protocol::OutputBuffer& out = proxy_.spare_output();
    protocol::ReplyWriter writer(&out, client_.session().reply.version());
    std::span<const Command> commands = plan_->commands;
    if (!commands.empty() && commands[0].row->has(kEndsTransaction)) commands = commands.subspan(1);
    if (is_exec()) writer.Array(std::ssize(commands));
    for (const Command& command : commands) Plan::WriteReply(command, out, writer);
    std::string reply;
    MoveOutput(out, out.size(), reply);
    trial_.wait && !is_exec() && protocol::IsRawNull(reply) ? Block(*std::exchange(trial_.wait, std::nullopt))
                                                            : Finish(reply);
  }

  void Fail(std::string_view error) override {
    if (error == transactions::kWatchBroken) return Finish(NullArray());
    const std::string_view code = error.substr(0, error.find(' '));
    const bool aborts = is_exec() && !IsAmong(code, "CLUSTERDOWN CROSSSLOT UNCOMMITTED APPLIED");
    if (aborts && code == "ERR") error.remove_prefix(code.size() + 1);
    Finish(fmt::format("-{}{}\r\n", aborts ? "EXECABORT Transaction discarded because of: " : "", error));
  }

  std::string_view NullArray() { return protocol::RawNullArray(client_.session().reply.version()); }

  void Finish(std::string_view reply) {
    Stats& stats = services_.stats;
    ++stats.cross_slot_commands;
    stats.cross_shard_commands += shards_.all().size() > 1;
    for (const Command& command : plan_->commands) {
      if (!command.pieces.empty() || command.reply.empty()) continue;
      ++stats.Of(*command.row).calls;
      if (!protocol::IsRawError(command.reply)) continue;
      ++stats.Of(*command.row).failed_calls;
      const std::string_view error = protocol::RawText(command.reply);
      services_.dispatcher.CountError(error.substr(0, error.find(' ')), command.is_script());
    }
    LogIfSlow();
    is_exec() ? finish_(reply) : client_.session().out.Append(reply);
  }

  void LogIfSlow() {
    const config::Config& config = services_.config;
    const Now& now = proxy_.loop().now();
    const int64_t duration_us = began_us_ == 0 ? 0 : std::max(now.mono_us, services_.dispatcher.last_us()) - began_us_;
    if (config.slowlog_log_slower_than < 0 || duration_us < config.slowlog_log_slower_than) return;
    const std::string note = fmt::format("(slots: {}, shards: {})", plan_->slots.size(), shards_.all().size());
    Words words = {is_exec() ? "EXEC" : plan_->commands[0].argv[0], note};
    for (const Command& command : plan_->commands)
      ForEachKey(*command.row, command.argv, command.db, databases(), [&](int, size_t index) {
        if (words.size() < 2 + kLoggedKeysMax) words.push_back(command.argv[index]);
      });
    const Session& session = client_.session();
    services_.slowlog.Add(SlowLog::Kind::kSlow, words, now.unix_ms / 1000, duration_us, session.peer, session.name, {},
                          config.slowlog_max_len);
  }

  // ---- blocking: the shards only report that another attempt may succeed, so no element is taken in vain

  bool HasStoppedWaiting() {
    return deadline_us_ && (client_.queue().unblocked() || (*deadline_us_ != 0 && MonotonicUs() >= *deadline_us_));
  }

  void EndWaiting() {
    client_.queue().unblocked() == WakeReason::kUnblockError ? Fail("UNBLOCKED client unblocked via CLIENT UNBLOCK")
                                                             : Finish(NullArray());
  }

  void Block(Wait wait) {
    if (!deadline_us_) deadline_us_ = wait.deadline_us;
    began_us_ = 0;
    if (HasStoppedWaiting()) return EndWaiting();
    if (!wait.argv.empty()) SetPlan({{plan_->commands[0].row, std::move(wait.argv)}});
    int64_t wait_ms = *deadline_us_ == 0 ? 0 : std::max<int64_t>(*deadline_us_ - MonotonicUs(), 0) / 1000 + 1;
    if (wait.type == store::Type::kStream && HasStreamOption(plan_->commands[0].argv, "CLAIM"))
      wait_ms = wait_ms == 0 ? kClaimEveryMs : std::min(wait_ms, kClaimEveryMs);
    const std::string timeout = std::to_string(wait_ms), type = std::to_string(static_cast<int>(wait.type)),
                      size = std::to_string(wait.size_min);
    const std::optional<std::string_view> name = ConsumerGroupOf(*plan_->commands[0].row, plan_->commands[0].argv);
    const std::string group = name ? fmt::format(">{}", *name) : "";
    std::map<const Shard*, Words> requests;
    for (const auto& [key, last_id] : wait.keys) {
      Words& request = requests[&shards_.Of(cluster::SlotOf(key))];
      if (request.empty()) request = {"CLUSTER", "TXN", "WAIT", timeout, type, size, group};
      request.insert(request.end(), {key, last_id});
    }
    std::vector<Part> parts;
    for (const auto& [shard, request] : requests)
      protocol::AppendCommand(request,
                              &parts.emplace_back(Part{.kind = Part::Kind::kWait, .node = shard->node}).request);
    Send(std::move(parts), [this](std::span<Part> answered) {
      asked_.clear();
      ResetTimeout();
      if (!HasStoppedWaiting()) return Attempt();
      const auto has_claim = [](const Part& part) { return protocol::RawInteger(part.reply) == 1; };
      if (std::ranges::any_of(answered, has_claim)) client_.queue().SendToAll(Directive::kAbandon);
      EndWaiting();
    });
  }

  const std::function<void(std::string_view)> finish_;
  std::optional<Plan> plan_;
  protocol::ByteShare memory_;
  std::map<int, Node> asked_;
  int undeclared_keys_ = 0;
  int64_t began_us_ = 0;                // without the time that it was blocked
  std::optional<int64_t> deadline_us_;  // once it has blocked; 0: never

  // ---- of the attempt
  Coordinator::Kind kind_ = {};
  std::optional<Coordinator> coordinator_;
  std::string id_;
  std::string refusal_;  // the first error of a step
  int64_t now_ms_ = 0;   // the latest time at which a copy was made
  int64_t time_us_ = 0;  // of the first run on the copies
  Copies::Result trial_;
  int64_t trial_us_ = 0;
  size_t received_bytes_ = 0, copied_bytes_ = 0;
};

QueuedCommand Queued(const Request& request) { return {&request.row, {request.argv.begin(), request.argv.end()}}; }

}  // namespace

void RunCommand(const Request& request) {
  std::vector<QueuedCommand> commands;
  commands.push_back(Queued(request));
  std::make_shared<Driver>(request, std::move(commands), nullptr)->Start();
}

void RunTransaction(const Request& exec, std::vector<QueuedCommand> commands,
                    std::function<void(std::string_view reply)> finish) {
  if (exec.argv.size() > 1) commands.insert(commands.begin(), Queued(exec));
  std::make_shared<Driver>(exec, std::move(commands), std::move(finish))->Start();
}

}  // namespace tessera::proxy::cross_slot
