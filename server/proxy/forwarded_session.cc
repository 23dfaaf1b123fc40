#include "server/proxy/forwarded_session.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "protocol/error_kind.h"
#include "server/acl/users.h"
#include "server/clients/blocking.h"
#include "server/clients/client_limits.h"
#include "server/clients/clients.h"
#include "server/clients/waits.h"
#include "server/clients/watches.h"
#include "server/cluster/cluster_shell.h"
#include "server/cluster/routing/redirection.h"
#include "server/cluster/transactions/transaction_shell.h"
#include "server/config/config.h"
#include "server/config/options.h"
#include "server/config/wait_limit.h"
#include "server/execution/blocked_keys.h"
#include "server/execution/command_accounting.h"
#include "server/execution/commit_tracker.h"
#include "server/execution/dispatcher.h"
#include "server/execution/offload/offloads.h"
#include "server/proxy/forwarding.h"
#include "server/proxy/inbound_links.h"
#include "server/proxy/proxy.h"
#include "server/proxy/session_state.h"
#include "server/records/log.h"
#include "server/records/stats.h"
#include "server/replication/replication.h"
#include "server/requests/end_session.h"
#include "server/requests/input_loop.h"
#include "server/scripting/scripts.h"

namespace tessera::proxy {
namespace {

constexpr int64_t kRunUsMax = 2000;
constexpr size_t kInputBytesKept = 4096;

// Such a wait has had no effect yet, and CLIENT UNBLOCK can end it.
bool WaitsForOthers(const Session& session) { return RulesOf(session.blocked().kind).is_breakable; }

}  // namespace

ForwardedSession::ForwardedSession(InboundLinks& links, InboundLink& link)
    : links_(links), link_(link), services_(links.services()), session_(services_.clients.NextId()) {
  session_.link = this;
  session_.overhead.Add(sizeof *this);
  session_.forwarded_for = UINT64_MAX;  // until the state arrives
  session_.created_us = links.loop().now().mono_us;
  reader_.limits().max_bulk = INT64_MAX;  // the entry node has applied its limit
  services_.clients.Add(session_);
}

void ForwardedSession::OnData(std::string_view bytes) {
  // The arguments of a running script point into the input.
  (running_ ? input_while_running_ : input_).append(bytes);
  session_.input.Set(input_.capacity());
  Resume();
}

void ForwardedSession::Resume() {
  if (!ended_ && !std::exchange(scheduled_, true)) links_.Schedule(shared_from_this());
}

void ForwardedSession::ResumeNow() { links_.RunNow(shared_from_this()); }

void ForwardedSession::Throttle(bool on) {
  throttled_ = on;
  if (!on) Resume();
}

bool ForwardedSession::MayRun() const {
  return !ended_ && !output_full_ && !session_.is_blocked() && session_.out.size() < kWindowBytes &&
         (!throttled_ || !is_open()) && !links_.loop().stopped();
}

void ForwardedSession::Run(ReadBuffers& buffers) {
  scheduled_ = false;
  if (running_ || ended_) return;
  if (!is_open()) session_.out.Clear();
  running_ = true;
  buffers.bytes = std::string_view(input_).substr(input_used_);
  const uint64_t published = links_.receipts().published(), first_byte = session_.network_out + session_.out.size();
  if (MayRun()) input_used_ += ExecuteInput(buffers);
  if (links_.receipts().published() != published) AwaitReceipts(first_byte);
  running_ = false;
  if (input_used_ > input_.size() / 2) Consume(input_, std::exchange(input_used_, 0), kInputBytesKept);
  session_.input.Set(input_.capacity());
  if (!input_while_running_.empty()) OnData(std::exchange(input_while_running_, {}));
  if (OutputFull() && !ended_) {
    ++services_.stats.client_output_buffer_limit_disconnections;
    log::Warning("Closing forwarded client {}: {} bytes of replies exceed its limit", session_.peer,
                 session_.out.size());
    return End(Frame::kKill);
  }
  if (!session_.out.empty()) HasOutput();
  if (is_open() || scheduled_) return;
  // The client has gone. As on a direct connection, the requests that it has sent are executed unless they must wait.
  if (session_.offload != nullptr) services_.offloads.OnEndOfInput(session_, /*reads_replies=*/false);
  if (OutlastsClient()) return;
  if (session_.is_blocked() || session_.out.size() < kWindowBytes) return End(Frame::kClose);
  Resume();
}

size_t ForwardedSession::ExecuteInput(ReadBuffers& buffers) {
  Dispatcher& dispatcher = services_.dispatcher;
  dispatcher.CatchUp(links_.loop().now().mono_us);
  const int64_t until_us = dispatcher.last_us() + kRunUsMax;
  const auto parse = [&](size_t from) {
    reader_.ParseAhead(buffers.bytes, from, kRequestsAhead, buffers.requests);
    return true;
  };
  const auto execute = [this](Argv argv, ReadRun* run, bool) { return Execute(argv, run); };
  const auto may_continue = [&] {
    if (dispatcher.last_us() <= until_us) return MayRun();
    Resume();
    return false;
  };
  const InputResult result = RunInput(services_, session_, reader_, buffers, parse, execute, may_continue);
  if (result.is_malformed) End(Frame::kKill);
  return result.used;
}

bool ForwardedSession::AwaitsThisNode() const {
  if (session_.offload != nullptr || services_.clients.held().WaitsFor(session_, Obstacle::Reason::kLongCommand))
    return true;
  return services_.value_waits != nullptr && services_.value_waits->IsWaiting(session_);
}

// A blocking command would pop an element for nobody, and a step of a transaction needs its entry node.
bool ForwardedSession::OutlastsClient() const {
  return AwaitsThisNode() && !(conditions_ && conditions_->lock) && !session_.last_command->has(kBlocking);
}

bool ForwardedSession::Execute(Argv argv, ReadRun* run) {
  if (own_version_ != 0) session_.reply.set_version(std::exchange(own_version_, 0));
  if (argv[0].empty()) {
    if (argv.size() < 2 || argv[1].size() != 1 || !Obey(static_cast<Directive>(argv[1][0]), argv.subspan(2)))
      End(Frame::kKill);
    return true;
  }
  Dispatcher& dispatcher = services_.dispatcher;
  const int64_t wall_ms = dispatcher.UnixMs(links_.loop().now());
  session_.repeats_request = conditions_ && conditions_->repeated;
  session_.is_for_own_slots = conditions_ && !conditions_->slots.empty();
  session_.has_locked_all_keys = conditions_ && conditions_->query_version != 0;
  if (session_.has_locked_all_keys) {
    own_version_ = session_.reply.version();
    session_.reply.set_version(conditions_->query_version);
  }
  before_ = Before{session_.out.End(), session_.reply.error_count(), session_.commands};
  if (const std::string refusal = RefusalOf(argv); !refusal.empty()) {
    Refuse(refusal);
  } else if (conditions_ && !conditions_->answer.empty()) {
    session_.out.Append(conditions_->answer);
    SubmitReply(conditions_->answer.size(), 0);
  } else if (conditions_ && conditions_->share) {
    Share(argv, wall_ms);
  } else if (conditions_ && conditions_->may_delegate && RunAsDelegate(argv)) {
    before_.reset();
  } else if (conditions_ && conditions_->locking != Directive::kLock && !TryLock()) {
    Refuse(transactions::kLockedByOther);
  } else if ((conditions_ && conditions_->lock && !TakeLock()) ||
             (!Dispatch(argv, wall_ms, run) && !RefusePausedStep())) {
    before_.reset();
    return false;
  }
  InspectReply();
  if (conditions_ && conditions_->may_delegate && skipping_ && argv.size() > 2 &&
      RefusalIn(session_.reply.last_error_code()) == Refusal::kCrossShard)
    links_.proxy().script_history().Note(argv, /*has_needed_other_shards=*/true);
  conditions_.reset();
  session_.draws.reset();
  if (WaitsForOthers(session_)) ReportBlocked();
  return true;
}

bool ForwardedSession::RunAsDelegate(Argv argv) {
  const CommandRow* row = FindExecutable(services_.commands, argv);
  if (row == nullptr || !row->is_script() || services_.unit.under_way()) return false;
  // The entry node can wait for a failover, which this node may not live to see.
  if (!services_.cluster->core().ok() || !services_.cluster->transactions().Unavailability().empty()) return false;
  const Route route = services_.cluster->RouteOf(session_, *row, argv);
  const bool expects_other_shards = route.is_local() && links_.proxy().script_history().ExpectsOtherShards(argv);
  if (route.kind != Route::Kind::kCrossShard && !expects_other_shards) return false;

  session_.asking = false;
  Blocking::Suspend(session_, BlockKind::kProxy);
  if (delegate_ == nullptr) delegate_ = std::make_unique<Delegate>(links_.proxy(), session_);
  delegate_->Run(*row, argv, [this](std::string_view reply) {
    const std::string_view mark = protocol::IsRawError(reply) ? kFinalMark : "";
    Report(EncodePush({"delegated", "1"}));
    session_.out.Append(mark);
    session_.out.Append(reply);
    SubmitReply(mark.size() + reply.size(), 0);
    Blocking::EndSuspension(session_);
    Resume();
  });
  return true;
}

inline bool ForwardedSession::Dispatch(Argv argv, int64_t wall_ms, ReadRun* run) {
  if (session_.transaction.open && !session_.transaction.watched.empty()) [[unlikely]]
    return DispatchWatchedExec(argv, wall_ms);
  return services_.dispatcher.Execute(session_, argv, wall_ms, run) != Dispatcher::Outcome::kPostponed;
}

[[gnu::noinline]] bool ForwardedSession::DispatchWatchedExec(Argv argv, int64_t wall_ms) {
  const auto execute = [&] {
    return services_.dispatcher.Execute(session_, argv, wall_ms) != Dispatcher::Outcome::kPostponed;
  };
  const Transaction& transaction = session_.transaction;
  if (transaction.watch_broken || services_.watches.AnyExpired(session_, wall_ms)) return execute();

  // EXEC ends the watches, but its repetition across shards needs them.
  const std::vector<Transaction::WatchedKey> watched = transaction.watched;
  const uint64_t errors = session_.reply.error_count();
  if (!execute()) return false;
  if (ended_ || session_.reply.error_count() == errors ||
      RefusalIn(session_.reply.last_error_code()) != Refusal::kCrossShard)
    return true;
  const int selected = session_.db;
  for (const auto& [db, key] : watched) {
    session_.db = db;
    services_.watches.Watch(session_, key, wall_ms);
  }
  session_.db = selected;
  return true;
}

std::string ForwardedSession::RefusalOf(Argv argv) {
  if (skipping_) return std::string(kSkippedError);
  if (!has_user_) {
    if (services_.cluster->catching_up()) return "LOADING The node is catching up with the shared settings";
    auto user = services_.users.Find(user_);
    if (user == nullptr)
      return fmt::format("NOPERM User {} does not exist on node {}. Create it through proxy-port", user_,
                         services_.cluster->core().self().view());
    session_.user = std::move(user);
    has_user_ = true;
  }
  if (session_.db >= services_.keyspace.database_count()) return "ERR DB index is out of range";
  if (!conditions_) return {};
  if (conditions_->is_overdue) return OverdueError(Obstacle::Reason::kLock);
  // A script renews its locks for as long as it runs. It must end before the requests behind it become overdue.
  const int64_t patience_ms = WaitLimitMs(services_.config.cluster_node_timeout) * 2 / 3;
  if (conditions_->locking == Directive::kExtendLock &&
      services_.cluster->transactions().participant().KeepsWaiting(transaction_id_, patience_ms))
    return std::string(transactions::kKeepsOthersWaiting);
  if (conditions_->cached && argv.size() > 1 && !services_.scripts.Has(argv[1])) return "NOSCRIPT";
  return RefusalBySlots();
}

std::string ForwardedSession::RefusalBySlots() {
  services_.cluster->CheckLeaseIfDue();
  const cluster::Core& core = services_.cluster->core();
  if (const auto slot = conditions_->owner) {
    const cluster::NodeView* owner = core.OwnerOf(*slot);
    const Route route = {owner == nullptr ? Route::Kind::kSlotUnassigned : Route::Kind::kMoved, *slot, owner};
    if (owner != &core.me()) return ReplyFor(core, route, session_).text();
  }
  if (!conditions_->slots.empty() && conditions_->slots != DigestOfSlots(core.me().slots & ~core.Migrating()))
    return std::string(kOtherSlotsError);
  if (const auto& lock = conditions_->lock;
      lock && services_.cluster->transactions().turns().IsStuck(lock->slots, lock->mode))
    return services_.cluster->transactions().turns().StuckError();
  return {};
}

// A node that cannot serve takes no lock, and refuses the request.
bool ForwardedSession::TakeLock() {
  transactions::TransactionShell& shell = services_.cluster->transactions();
  if (!shell.Unavailability(conditions_->lock->mode).empty()) return true;
  // A write must not keep readers from its slots while it is paused.
  if (conditions_->lock->mode == transactions::Mode::kWrite &&
      services_.clients.writes_paused(links_.loop().now().mono_ms()))
    return true;
  if (conditions_->lock->mode == transactions::Mode::kWrite && conditions_->waits_since_ms == 0 &&
      shell.participant().HeldLock(transaction_id_) == nullptr) {
    if (const auto obstacle = services_.offloads.queue().ObstacleToLocking(session_, conditions_->lock->slots))
      return !services_.clients.held().Hold(session_, *obstacle, links_.loop().now().mono_us);
  }
  if (!shell.participant().Lock(transaction_id_, *conditions_->lock)) {
    Blocking::Suspend(session_, BlockKind::kProxy);
    if (conditions_->waits_since_ms == 0) conditions_->waits_since_ms = links_.loop().now().mono_ms();
    return false;
  }
  if (conditions_->lock->mode == transactions::Mode::kWrite) shell.FreeMemoryIn(*conditions_->lock);
  return true;
}

void ForwardedSession::LimitWaitForLock() {
  if (!conditions_ || conditions_->waits_since_ms == 0 || session_.blocked().kind != BlockKind::kProxy) return;
  const int64_t waited_ms = links_.loop().now().mono_ms() - conditions_->waits_since_ms;
  if (waited_ms < WaitLimitMs(services_.config.cluster_node_timeout)) return;
  conditions_->is_overdue = true;
  AbandonTransaction();
  Blocking::EndSuspension(session_);
  Resume();
}

// Otherwise the transaction would keep its slots on the other shards locked during the pause.
[[gnu::noinline]] bool ForwardedSession::RefusePausedStep() {
  const bool is_step = (conditions_ && conditions_->lock) ||
                       services_.cluster->transactions().participant().HeldLock(transaction_id_) != nullptr;
  if (!is_step || AwaitsThisNode()) return false;
  services_.clients.held().Forget(session_);
  Blocking::EndSuspension(session_);
  AbandonTransaction();
  Refuse(transactions::kShardIsPaused);
  return true;
}

bool ForwardedSession::TryLock() {
  transactions::TransactionShell& shell = services_.cluster->transactions();
  // A request that is postponed afterwards must not lock again.
  const bool extends = std::exchange(conditions_->locking, Directive::kLock) == Directive::kExtendLock;
  const auto lock = *std::exchange(conditions_->lock, std::nullopt);
  const bool writes = lock.mode == transactions::Mode::kWrite;
  if (!shell.Unavailability(lock.mode).empty()) return true;
  if (writes && services_.clients.writes_paused(links_.loop().now().mono_ms())) return false;
  if (writes && services_.offloads.queue().UsesSlots(lock.slots)) return false;
  transactions::Participant& participant = shell.participant();
  const bool is_granted =
      extends ? participant.TryExtend(transaction_id_, lock.slots) : participant.TryLock(transaction_id_, lock);
  if (is_granted && writes) shell.FreeMemoryIn(lock);
  return is_granted;
}

void ForwardedSession::AbandonTransaction() {
  services_.cluster->transactions().participant().Abandon(transaction_id_);
  services_.cluster->transactions().EndPause(session_);
}

// The watches stay, because a skipped EXEC is sent again.
void ForwardedSession::Refuse(std::string_view error) {
  services_.offloads.Forget(session_);
  Transaction& transaction = session_.transaction;
  transaction.commands.clear();
  transaction.bytes = 0;
  transaction.open = transaction.failed = session_.asking = false;
  if (session_.tracking != nullptr) session_.tracking->next_is_exception = false;
  const size_t before = session_.out.size();
  session_.reply.Error(error);
  SubmitReply(session_.out.size() - before, 0);
}

// The client needs the permission for its own command, but not for CLUSTER APPLY.
void ForwardedSession::Share(Argv argv, int64_t wall_ms) {
  const CommandTable::Result inner = services_.commands.Find(argv);
  if (inner.found != CommandTable::Found::kYes) return Refuse(UnknownCommandText(argv));
  if (const Error error = services_.dispatcher.gates().Refusal(session_, *inner.row, argv)) return Refuse(error.text());
  std::vector<std::string_view> apply = {"CLUSTER", "APPLY"};
  apply.insert(apply.end(), argv.begin(), argv.end());
  session_.last_command = services_.commands.FindInLog(apply).row;
  services_.dispatcher.CallNested({session_, session_, session_.reply}, *session_.last_command, apply, wall_ms);
}

size_t ForwardedSession::InspectReply() {
  const std::optional<Before> before = std::exchange(before_, std::nullopt);
  if (!before || session_.reply.error_count() == before->errors || ended_) return 0;
  const bool is_refusal = RefusalIn(session_.reply.last_error_code()) != Refusal::kNone;
  // The entry node also reads the text after UNBLOCKED, which a script can imitate.
  if (!is_refusal && !IsErrorOf(session_.reply.last_error_code(), ErrorKind::kUnblocked)) return 0;
  const bool has_run = session_.commands != before->commands && !services_.scripts.running().TakeWasRedirected();
  if (has_run && (session_.last_command->group == Group::kScripting || session_.last_command->has(kEndsTransaction))) {
    session_.out.InsertAt(before->output, kFinalMark);
    return kFinalMark.size();
  }
  skipping_ |= is_refusal;
  if (session_.draws == nullptr) return 0;
  const std::string push = EncodePush({"draws", EncodeDraws(*session_.draws)});
  session_.out.InsertAt(before->output, push);
  return push.size();
}

void ForwardedSession::ReportBlocked() {
  const int64_t deadline_us = session_.blocked().deadline_us;
  const int64_t left_ms = std::max<int64_t>(deadline_us - services_.dispatcher.last_us(), 0) / 1000 + 1;
  const std::string timeout = std::to_string(deadline_us == 0 ? 0 : left_ms);
  std::vector<std::string_view> words = {"blocked", timeout};
  for (const std::string& argument : services_.blocked_keys.ArgumentsOf(session_)) words.emplace_back(argument);
  Report(EncodePush(words));
}

void ForwardedSession::Report(std::string_view push) {
  session_.out.Append(push);
  SubmitReply(push.size(), 0);
}

bool ForwardedSession::Obey(Directive directive, Argv arguments) {
  const std::string_view first = arguments.empty() ? std::string_view() : arguments[0];
  const auto conditions = [this]() -> Conditions& {
    return conditions_ ? *conditions_ : conditions_.emplace(Conditions());
  };
  switch (directive) {
    case Directive::kState:
      has_user_ = false;
      session_.user = acl::User::Unjudged();  // deleting the former user must not end the session
      if (!ApplyState(services_, arguments, session_, user_)) return false;
      // Invalidations depend on the user, and begin before the first request.
      if (session_.tracking != nullptr) session_.user = services_.users.FindOrPowerless(user_);
      break;
    case Directive::kResume:
      skipping_ = false;
      break;
    case Directive::kQueue:
      Queue(arguments);
      break;
    case Directive::kUnwatch:
      services_.watches.Unwatch(session_);
      break;
    case Directive::kScript:
      services_.scripts.Remember(first);
      break;
    case Directive::kFieldset:
      if (arguments.empty() || session_.fieldsets == nullptr) session_.fieldsets = std::make_unique<Fieldsets>();
      if (!arguments.empty())
        session_.fieldsets->by_name[std::string(first)].assign(arguments.begin() + 1, arguments.end());
      break;
    case Directive::kWroteAll:
      session_.written_offset = services_.replication.data_offset();
      break;
    case Directive::kReportOffset:
      Report(EncodePush({"offset", std::to_string(session_.written_offset)}));
      break;
    case Directive::kWroteUpTo:
      if (NumberIn(first) > INT64_MAX) return false;
      session_.written_offset = static_cast<int64_t>(NumberIn(first));
      held_.OnEarlierWrite(session_);
      break;
    case Directive::kAbandon:
      AbandonTransaction();
      break;
    case Directive::kForget:
      services_.cluster->transactions().ForgetSoon(std::exchange(transaction_id_, {}));
      break;
    case Directive::kSpansSlots:
      session_.spans_slots = true;
      break;
    case Directive::kReportDraws:
    case Directive::kSettled:
    case Directive::kUnsettled:
      break;
    case Directive::kDraws:
      session_.draws = ParseDraws(first);
      break;
    case Directive::kLock:
    case Directive::kTryLock:
    case Directive::kExtendLock:
      if (arguments.size() < 5 || first.empty() || first.find(' ') != std::string_view::npos) return false;
      transaction_id_ = first;
      conditions().locking = directive;
      conditions().lock = {
          cluster::transactions::DecodeSlots(services_.options.debug.cross_slot_locks ? arguments[2] : ""),
          arguments[1] == "w" ? transactions::Mode::kWrite : transactions::Mode::kRead, session_.id,
          NumberIn(arguments[3])};
      conditions().lock->databases = NumberIn(arguments[4]);
      for (const auto& watched : session_.transaction.watched)
        conditions().lock->databases |= transactions::OnlyDatabase(watched.db);
      break;
    case Directive::kTouch:
      if (!session_.no_touch && !services_.unit.under_way()) {
        services_.keyspace.SetNow(services_.dispatcher.UnixMs(links_.loop().now()));
        transactions::TouchKeys(services_.keyspace, first);
      }
      break;
    case Directive::kQuery:
      conditions().query_version = first == "3" ? 3 : 2;
      break;
    case Directive::kAsking:
      session_.asking = true;
      break;
    case Directive::kCaching:
      if (session_.tracking != nullptr) session_.tracking->next_is_exception = true;
      break;
    case Directive::kRepeated:
      conditions().repeated = true;
      break;
    case Directive::kDelegate:
      conditions().may_delegate = true;
      break;
    case Directive::kShare:
      conditions().share = true;
      break;
    case Directive::kCached:
      conditions().cached = true;
      break;
    case Directive::kOwner:
      conditions().owner = static_cast<cluster::Slot>(NumberIn(first) % cluster::kSlotCount);
      break;
    case Directive::kSlots:
      conditions().slots = first;
      break;
    case Directive::kIsFull:
      conditions().answer = IsFull(services_) ? kYes : kNo;
      break;
    case Directive::kHasLibrary:
      conditions().answer = HasSharedLibrary(services_, first) ? kYes : kNo;
      break;
    default:
      return link_.Obey(directive, arguments);
  }
  return true;
}

void ForwardedSession::Queue(Argv argv) {
  Transaction& transaction = session_.transaction;
  transaction.open = true;
  if (argv.empty()) return;
  // This node may lack the command, or have renamed it.
  const CommandRow* row = FindExecutable(services_.commands, argv);
  transaction.failed |= row == nullptr;
  if (row == nullptr) return;
  transaction.commands.push_back({row, {argv.begin(), argv.end()}});
  transaction.names_database |= row->databases != NamedDatabases::kNone;
}

void ForwardedSession::SubmitReply(size_t bytes, uint64_t position) {
  bytes += InspectReply();
  if (!services_.barrier.tracks_replies() || !is_open()) return;
  held_.SubmitReply(services_.barrier, session_, bytes,
                    position == kAllChanges ? services_.commits.Latest() : position);
}

void ForwardedSession::AwaitReceipts(uint64_t first_byte) {
  if (!links_.receipts().AreMissing()) return;
  awaiting_receipts_.push_back(first_byte);
  links_.receipts().Await(MonotonicUs() / 1000, [self = shared_from_this()] {
    self->awaiting_receipts_.pop_front();
    if (self->is_open()) self->HasOutput();
  });
}

size_t ForwardedSession::BytesBeforeReceipts() const {
  return awaiting_receipts_.empty() ? SIZE_MAX : awaiting_receipts_.front() - session_.network_out;
}

bool ForwardedSession::Produce(std::string& out, size_t limit) {
  if (running_ || output_full_) return false;  // the last reply is not complete
  const size_t unsent = session_.out.size(), released = held_.Sendable(services_.barrier, session_);
  const size_t bytes = std::min({released, credit_, limit, BytesBeforeReceipts()});
  MoveOutput(session_.out, bytes, out);
  session_.network_out += bytes;
  credit_ -= bytes;
  if (unsent >= kWindowBytes && session_.out.size() < kWindowBytes) Resume();
  if (released < unsent && !std::exchange(waits_at_barrier_, true)) links_.Hold(shared_from_this());
  if (services_.client_limits.on() && !ended_) services_.client_limits.Update(session_);
  return bytes < released && credit_ != 0 && BytesBeforeReceipts() != 0;
}

void ForwardedSession::CheckHeldOutput() {
  waits_at_barrier_ = false;
  if (session_.out.empty() || !is_open()) return;
  HasOutput();
  if (services_.barrier.failed() == 0 || held_.Sendable(services_.barrier, session_) == session_.out.size()) return;
  // A running command refers to places in the output, which must not move.
  const HeldOutput::Failure failure =
      running_ ? HeldOutput::Failure{.must_close = true} : held_.Fail(services_.barrier, session_);
  if (failure.must_close) return End(Frame::kClose);
  RecordUncommitted(services_, session_, failure.replaced);
  if (failure.replaced != 0) Resume();
}

// The entry node applies the limit to all that has arrived there.
size_t ForwardedSession::OutputBytesMax() const {
  const config::Config& config = services_.config;
  const auto configured = static_cast<size_t>(config.client_output_buffer_limit[config::kClientNormal].hard_bytes);
  const size_t bytes_max = std::max<size_t>(BufferLimit(config.proto_max_bulk_len), kWindowBytes);
  return has_user_ && configured != 0 ? std::min(bytes_max, configured + kWindowBytes) : bytes_max;
}

bool ForwardedSession::OutputFull() {
  if (output_full_ || session_.out.size() <= kWindowBytes) return output_full_;
  output_full_ = session_.out.size() > OutputBytesMax();
  if (output_full_) Resume();
  return output_full_;
}

void ForwardedSession::OnSignal(Frame frame) {
  if (frame == Frame::kCredit) {
    credit_ += kCreditBytes;
    if (!session_.out.empty()) HasOutput();
  } else if (frame == Frame::kRenew) {
    services_.cluster->transactions().participant().Renew(transaction_id_);
  } else if (WaitsForOthers(session_)) {
    services_.blocking.Wake(session_,
                            frame == Frame::kUnblock ? WakeReason::kUnblockTimeout : WakeReason::kUnblockError);
  }
}

void ForwardedSession::OnClosed(Frame how) { session_.is_blocked() && !OutlastsClient() ? End(how) : Resume(); }

bool ForwardedSession::IsSettled() const {
  if (delegate_ != nullptr && delegate_->is_running()) return false;
  return !running_ && session_.out.empty() &&
         (!session_.is_blocked() || session_.blocked().kind == BlockKind::kPaused ||
          session_.blocked().kind == BlockKind::kProxy || WaitsForOthers(session_));
}

void ForwardedSession::End(Frame how) {
  if (std::exchange(ended_, true)) return;
  Close(how);
  if (delegate_ != nullptr) delegate_->Close();
  EndSession(services_, session_);
  AbandonTransaction();
  link_.Remove(*this);
}

SessionLink::Figures ForwardedSession::figures() const {
  return {.query_buffer = input_.size() - input_used_,
          .read_buffer_capacity = input_.capacity(),
          .output_bytes = session_.out.size()};
}

}  // namespace tessera::proxy
