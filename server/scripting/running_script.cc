#include "server/scripting/running_script.h"
#include "server/clients/blocking.h"
#include "server/execution/command_accounting.h"
#include "server/rows/request_keys.h"

#include <algorithm>
#include <cassert>

#include "protocol/number.h"
#include "server/acl/users.h"
#include "server/clients/monitors.h"
#include "server/config/config.h"
#include "server/durability/durability.h"
#include "server/execution/context.h"
#include "server/execution/dispatcher.h"
#include "server/execution/draws.h"
#include "server/execution/execution_unit.h"
#include "server/execution/permissions.h"
#include "server/execution/tentative_run.h"
#include "server/memory/memory_meter.h"
#include "server/records/log.h"
#include "server/rows/command_table.h"
#include "server/scripting/lua/interpreter.h"
#include "server/scripting/memory_budget.h"
#include "server/scripting/scripts.h"
#include "server/store/keyspace.h"

namespace tessera {
namespace {

constexpr int64_t kLookUs = 1000;

}  // namespace

RunningScript::RunningScript(Services& services) : services_(services), session_(0) {}

uint64_t RunningScript::CommandFlagsOf(uint32_t flags) {
  if ((flags & scripting::kCompatible) != 0) return kMayReplicate;  // each command is judged when it runs
  const bool writes = (flags & scripting::kNoWrites) == 0;
  constexpr uint64_t kNone = 0;
  return (writes ? kWrite : kNone) | (writes && (flags & scripting::kAllowOom) == 0 ? kDenyOom : kNone) |
         ((flags & scripting::kAllowStale) != 0 ? kStale : kNone);
}

bool RunningScript::CheckKeyCount(CommandContext& ctx, std::string_view error_if_no_number) {
  constexpr size_t kIndex = 2;
  const auto count = protocol::ParseInt64(ctx.argv[kIndex]);
  std::string_view error;
  if (!count) {
    error = error_if_no_number;
  } else if (*count > static_cast<int64_t>(ctx.argv.size() - kIndex - 1)) {
    error = "ERR Number of keys can't be greater than number of args";
  } else if (*count < 0) {
    error = "ERR Number of keys can't be negative";
  }
  if (!error.empty()) ctx.reply.Error(error);
  return error.empty();
}

void RunningScript::ShowToMonitors(const CommandContext& ctx) {
  if (!services_.monitors.empty()) services_.monitors.Show(ctx.session, ctx.argv, ctx.secrets);
}

void RunningScript::Run(CommandContext& ctx, const Order& order) {
  if (order.read_only && (order.flags & (scripting::kNoWrites | scripting::kCompatible)) == 0)
    return ctx.reply.Error("ERR Can not execute a script with write flag using *_ro command.");
  if (services_.in_cluster() && (order.flags & scripting::kNoCluster) != 0 && !ctx.session.sees_one_server())
    return ctx.reply.Error("ERR Can not run script on cluster, 'no-cluster' flag is set.");
  if (ctx.trial != nullptr) return ExecuteOnTrial(ctx, order);
  Session& session = ctx.session;
  // EXEC is undone as a whole, or has waited for all locks.
  const bool may_start_again = services_.in_cluster() && session.kind == SessionKind::kNormal &&
                               session.transaction.running == 0 && !std::exchange(session.awaits_all_locks, false) &&
                               order.debugging == nullptr;
  if (may_start_again && (session.spans_slots || services_.dispatcher.gates().HasLocks()))
    return ExecuteTentatively(ctx, order);
  Execute(ctx, order);
  if (session.transaction.running == 0) session.draws.reset();
}

// The script may leave the cache while it is suspended.
[[gnu::noinline]] void RunningScript::ExecuteOnTrial(CommandContext& ctx, Order order) {
  const std::shared_ptr<scripting::Interpreter> interpreter = order.function.interpreter->shared_from_this();
  const std::string name(order.name);
  order.name = name;
  Execute(ctx, order);
}

[[gnu::noinline]] void RunningScript::ExecuteTentatively(CommandContext& ctx, const Order& order) {
  const protocol::OutputBuffer::Mark before_reply = ctx.session.out.End();
  TentativeRun tentative(ctx.session, services_.keyspace, services_.unit, services_.pubsub, services_.stats);
  Execute(ctx, order);
  if (!tentative.is_cancelled() || ctx.session.spans_slots) return;
  ctx.reply.Discard(before_reply);
  redirection_.clear();
  ctx.session.awaits_all_locks = true;
  Blocking::Suspend(ctx.session, BlockKind::kPaused);
}

void RunningScript::StandForCaller() {
  session_.db = caller_->db;
  session_.user = caller_->user;
  session_.asking = services_.dispatcher.asked();
  session_.readonly = caller_->readonly;
  session_.no_touch = caller_->no_touch;
  session_.import_source = caller_->import_source;
  session_.spans_slots = caller_->spans_slots;
  session_.via_proxy_port = caller_->via_proxy_port;
  session_.kind = caller_->kind;
  session_.written_offset = caller_->written_offset;  // for WAIT and WAITAOF
}

void RunningScript::BeginDraws(Draws& draws) {
  if (draws.lua_state) own_random_.emplace().set_state(*draws.lua_state);
  if (!draws.first_lua_state) draws.first_lua_state = random_.state();
}

void RunningScript::EndDraws(Draws& draws) {
  if (own_random_) {
    draws.lua_state = own_random_->state();
    own_random_.reset();
  } else if (!redirection_.empty()) {
    // The next run continues this sequence, so other scripts must not get its numbers too.
    random_.set_state(services_.keyspace.RandomBelow(UINT64_MAX));
  }
}

void RunningScript::Execute(CommandContext& ctx, const Order& order) {
  const Argv rest = ctx.argv.subspan(order.first_key);
  const auto keys = static_cast<size_t>(*protocol::ParseInt64(ctx.argv[order.first_key - 1]));

  caller_ = &ctx.session;
  redirection_.clear();
  trial_ = ctx.trial != nullptr ? ctx.trial->script() : nullptr;
  if (trial_ != nullptr) time_us_ = trial_->time_us();
  interpreter_ = order.function.interpreter;
  purpose_ = order.purpose;
  name_ = order.name;
  command_ = ctx.argv;
  began_us_ = resumed_us_ = looked_us_ = MonotonicUs();
  flags_ = order.flags;
  read_only_ = order.read_only || (order.flags & scripting::kNoWrites) != 0;
  wrote_ = false;
  may_redirect_ = keys == 0 && ctx.session.is_forwarded() && ctx.session.transaction.running == 0;
  const bool may_be_void = may_redirect_ || services_.unit.tentative_run() != nullptr;
  const auto before_reply = may_be_void ? ctx.session.out.End() : protocol::OutputBuffer::Mark();
  if (!read_only_ && trial_ == nullptr) services_.dispatcher.gates().IsFull();  // its first write uses the result
  slot_ = keys > 0 && services_.in_cluster() ? services_.keyspace.SlotOf(rest[0]) : -1;
  wall_ms_ = ctx.now.unix_ms;
  StandForCaller();
  if (caller_->draws != nullptr) BeginDraws(*caller_->draws);

  // The effects have been propagated, command by command.
  ctx.PropagateNothing();
  using Outcome = scripting::Interpreter::Outcome;
  using Failure = CommandContext::Failure;
  const ExecutionUnit::Listeners everyone(services_.unit);
  const scripting::Interpreter::Call call = {order.function.reference, order.name,
                                             rest.first(keys),         rest.subspan(keys),
                                             order.debugging,          /*may_suspend=*/trial_ != nullptr};
  switch (interpreter_->Run(call, ctx.reply)) {
    case Outcome::kDone:
      ctx.failure = Failure::kByReply;  // it may hold errors
      break;
    case Outcome::kError:
      ctx.failure = Failure::kNew;
      break;
    case Outcome::kCountedError:
      ctx.failure = Failure::kCounted;
      break;
  }
  if (!redirection_.empty()) [[unlikely]] {
    ctx.reply.Discard(before_reply);
    ctx.reply.Error(redirection_);
    ctx.failure = Failure::kNone;
  }
  // Its reply would show changes that will never be on disk.
  if (services_.unit.abandoned() && caller_->link != nullptr) caller_->link->CloseNow("server is shutting down");
  if (killed_ && trial_ != nullptr) trial_->OnKilled();
  if (caller_->draws != nullptr) EndDraws(*caller_->draws);
  caller_ = nullptr;
  busy_ = given_up_ = killed_ = false;
  time_us_ = 0;
}

void RunningScript::WhileSuspended(const std::function<void()>& wait) {
  assert(active() && trial_ != nullptr && own_random_);
  ScriptState& current = *this;
  ScriptState own = std::exchange(current, {});
  const int db = session_.db;
  suspended_.push_back(&own);
  own.interpreter_->WhileSuspended(wait);
  std::erase(suspended_, &own);
  assert(!active());
  current = own;
  StandForCaller();
  session_.db = db;
  redirection_.clear();
  resumed_us_ = looked_us_ = MonotonicUs();
  JudgeDuration();
  if (killed_) trial_->OnKilled();
}

int64_t RunningScript::time_us() {
  if (!active()) return 0;
  if (time_us_ == 0) time_us_ = UnixUs() - (MonotonicUs() - began_us_);
  if (busy_) time_us_ = UnixUs();  // as in Redis; otherwise a script that waits for the clock would never end
  return caller_->draws != nullptr ? caller_->draws->TimeUs(time_us_) : time_us_;
}

CommandTable::Result RunningScript::Find(std::span<const std::string_view> argv) {
  if (argv[0] == latest_name_) return latest_;
  const CommandTable::Result result = services_.commands.Find(argv);
  if (result.found == CommandTable::Found::kYes && result.row->subcommands.empty() && result.parent == nullptr) {
    latest_name_ = argv[0];
    latest_ = result;
  }
  return result;
}

void RunningScript::Call(std::span<const std::string_view> argv, protocol::ReplyWriter& reply) {
  const auto [found, row, parent] = Find(argv);
  const auto refuse = [&, row = row](std::string_view why) { RejectCommand(services_, session_, row, reply, why); };
  if (found != CommandTable::Found::kYes) return refuse("ERR Unknown Redis command called from script");
  if (ExecutableRow({found, row, parent}, argv.size()) == nullptr)
    return refuse("ERR Wrong number of args calling Redis command from script");
  if (may_redirect_) [[unlikely]]
    RedirectIfElsewhere(*row, argv);
  if (!redirection_.empty()) return reply.Error(redirection_);
  if (const std::string refusal = Refusal(*row, argv); !refusal.empty())
    return redirection_.empty() ? refuse(refusal) : reply.Error(redirection_);
  if (caller_->script_debugging != ScriptDebugging::kOff)
    services_.dispatcher.CatchUp(MonotonicUs());  // the debugger's client has thought meanwhile
  wrote_ |= row->has(kWrite) && trial_ == nullptr;
  session_.last_command = row;
  session_.last_command_parent = parent;
  if (trial_ != nullptr) [[unlikely]] {
    if (row->has(kWrite)) trial_->OnWrite(row->has(kDenyOom) && (flags_ & scripting::kAllowOom) == 0);
    trial_->Call(session_, reply, *row, argv);
    if (trial_->MustStop()) interpreter_->LookSoon();
  } else {
    const CommandDraws draws(services_.keyspace, caller_->draws.get());
    services_.dispatcher.CallNested({session_, *caller_, reply}, *row, argv, wall_ms_);
  }
  if (services_.dispatcher.last_us() - looked_us_ > kLookUs) interpreter_->LookSoon();
}

std::string RunningScript::Refusal(const CommandRow& row, std::span<const std::string_view> argv) {
  if (row.has(kNoScript)) return "ERR This Redis command is not allowed from script";
  if (std::string refusal =
          services_.permissions.Refusal(*caller_, row, argv, session_.db, Permissions::Context::kScript);
      !refusal.empty())
    return refusal;
  // Some save what they change, and the server would know nothing of it.
  if (row.has(kAdmin) && services_.durability.files_left()) return "ERR This command can be debugged in SYNC mode only";
  Gatekeeper& gates = services_.dispatcher.gates();
  if (!row.has(kStale) && trial_ == nullptr && gates.IsStale())
    return "ERR Can not execute the command on a stale replica";
  if (trial_ == nullptr && caller_->kind == SessionKind::kNormal)
    if (const Error refusal = gates.RefusalWithoutCopy(row)) return refusal.text();
  // Commands such as PUBLISH write nothing, but they are propagated to replicas.
  if (read_only_ && row.has(kWrite | kMayReplicate))
    return "ERR Write commands are not allowed from read-only scripts.";
  if (trial_ != nullptr) {
    // A script with flags is refused as a whole.
    const bool is_refused = row.has(kDenyOom) && (flags_ & scripting::kCompatible) != 0 && trial_->IsFull();
    return std::string(is_refused ? kOutOfMemoryRefusal : "");
  }
  if (TentativeRun* tentative = services_.unit.tentative_run()) [[unlikely]] {
    if (IsOutOfReach(row, argv)) return Redirect(kCrossShardError);
    // A new primary may not accept writes yet. The entry node then waits, as it does for a plain write.
    if (caller_->spans_slots && !wrote_ && row.has(kWrite))
      if (const Error refusal = gates.WriteRefusal({}); refusal.code() == ErrorCode::kNotServedHere)
        return Redirect(refusal.text());
    if (row.inspects_key()) tentative->SaveUsage(session_.db, argv[2]);
    if (CannotBeUndone(row)) tentative->End();
  }
  // A script that has already written is allowed to finish.
  if (!wrote_ && row.has(kWrite)) {
    // As in Redis, a script gets OOM only if nothing else refuses the write.
    Error refusal = gates.WriteRefusal({.changes_data = caller_->kind == SessionKind::kNormal});
    if (!refusal && row.has(kDenyOom) && (flags_ & scripting::kAllowOom) == 0)
      refusal = gates.WriteRefusal({.changes_data = false, .needs_memory = true});
    if (refusal) return refusal.text();
  }
  if (!services_.in_cluster() || caller_->kind != SessionKind::kNormal) return {};
  const bool is_routed = caller_->spans_slots && services_.unit.tentative_run() != nullptr;
  return is_routed ? std::string() : RoutingRefusal(row, argv);
}

std::string RunningScript::Redirect(std::string_view refusal) {
  if (TentativeRun* tentative = services_.unit.tentative_run()) tentative->Cancel(refusal);
  interpreter_->LookSoon();
  return redirection_ = refusal;
}

// A script that is not tentative began without locks. A transaction that has got one since has read nothing yet.
[[gnu::noinline]] bool RunningScript::IsOutOfReach(const CommandRow& row, std::span<const std::string_view> argv) {
  Gatekeeper& gates = services_.dispatcher.gates();
  if (gates.IsLocked(session_, row, argv) || row.has(kMovesSlots)) return true;  // MIGRATE cannot be undone
  // After FLUSHDB, the script could no longer be undone at a lock in another database.
  if (row.is_forwarded_as(Forwarding::kFlush) && gates.HasLocks()) return true;
  if (!caller_->spans_slots) return false;
  // Only a script across shards can wait for such a query.
  if (row.queries_all_shards() && !gates.HasAllKeys()) return true;
  if (row.keys.empty()) return row.uses_all_keys() && !gates.HasAllKeys();
  // The source of a migration has sent the script here for its declared keys, and may still have others.
  return session_.asking || !SortPatternArguments(row, argv).empty() || !gates.RouteOf(session_, row, argv).is_local();
}

void RunningScript::RedirectIfElsewhere(const CommandRow& row, std::span<const std::string_view> argv) {
  const RequestKeys keys(row, argv);
  may_redirect_ = keys.empty() && !row.can_write();
  if (keys.empty() || (!caller_->user->unlimited() && !MayRun(argv).value_or(false))) return;
  Gatekeeper& gates = services_.dispatcher.gates();
  const Route route = gates.RouteOf(session_, row, argv);
  if (!route.is_local() && route.kind != Route::Kind::kCrossSlot) Redirect(gates.Refusal(*caller_, row, argv).text());
}

std::string RunningScript::RoutingRefusal(const CommandRow& row, std::span<const std::string_view> argv) {
  const auto undeclared_key_error = [&] {
    for (const RequestKey& key : RequestKeys(row, argv))
      if (services_.keyspace.SlotOf(key.name) != slot_) return UndeclaredKeyError(key.name);
    return std::string();
  };
  if (row.keys.empty()) {
    const bool is_partial =
        caller_->is_forwarded() && row.uses_all_keys() && !services_.dispatcher.gates().HasAllKeys();
    return is_partial ? "ERR Script attempted to access the keys of all shards" : "";
  }
  const Route route = services_.dispatcher.gates().RouteOf(session_, row, argv);
  if (route.kind == Route::Kind::kOnlyReads)
    return "ERR Script attempted to execute a write command while the cluster is down and readonly";
  if (route.kind == Route::Kind::kClusterDown)
    return "ERR Script attempted to execute a command while the cluster is down";
  if (!route.is_local() && caller_->is_forwarded())
    if (std::string error = undeclared_key_error(); !error.empty()) return error;
  if (!route.is_local()) return "ERR Script attempted to access a non local key in a cluster node";
  // Scripts without flags may use any key of this node, as they always could.
  if ((flags_ & (scripting::kCompatible | scripting::kAllowCrossSlotKeys)) != 0 || caller_->spans_slots) return {};
  const RequestKeys keys(row, argv);
  if (keys.empty()) return {};
  const int slot = services_.keyspace.SlotOf(keys.front().name);
  if (slot_ >= 0 && slot != slot_)
    return caller_->is_forwarded() ? undeclared_key_error()
                                   : "ERR Script attempted to access keys that do not hash to the same slot";
  slot_ = slot;
  return {};
}

std::optional<bool> RunningScript::MayRun(std::span<const std::string_view> argv) {
  const auto found = services_.commands.Find(argv);
  if (found.found != CommandTable::Found::kYes) return std::nullopt;
  const acl::User& user = *caller_->user;
  return user.unlimited() || services_.users.Judge(user, *found.row, argv, session_.db).allowed();
}

void RunningScript::Log(int level, std::string_view text) { log::Write(static_cast<log::Level>(level), text); }

std::string_view RunningScript::RedisVersion() const { return services_.config.redis_version; }

void RunningScript::SetAudience(bool file, bool replicas) {
  if (trial_ == nullptr) services_.unit.PropagateOnlyTo(file, replicas);
}

std::string_view RunningScript::Interrupt() {
  if (loading_until_us_ != 0) return MonotonicUs() > loading_until_us_ ? "ERR FUNCTION LOAD timeout" : "";
  if (caller_ == nullptr) return {};
  if (MonotonicUs() - looked_us_ >= kLookUs) {
    JudgeDuration();
    // Other clients were served while the script waited for a shard, so that time gives them no BUSY error.
    const int64_t running_ms = (MonotonicUs() - resumed_us_) / 1000;
    if (serve_meanwhile_) serve_meanwhile_(busy_ && running_ms >= services_.config.busy_reply_threshold);
    looked_us_ = MonotonicUs();
    services_.dispatcher.CatchUp(looked_us_);  // the next command did not take that time
  }
  if (services_.unit.abandoned()) return "ERR Server is shutting down";
  if (trial_ != nullptr && trial_->MustStop()) return "ERR The script starts again";
  return killed_ ? "ERR Script killed by user with SCRIPT KILL..." : std::string_view(redirection_);
}

size_t RunningScript::MemoryLimit(size_t own_bytes) {
  const size_t used = services_.memory.Estimate();
  return scripting::MemoryBudget::LimitFor({.maxmemory = services_.config.maxmemory,
                                            .usable = services_.config.memory_limit,
                                            .data = used - std::min(used, heap_bytes()),
                                            .other_interpreters = services_.scripts.interpreter_bytes() - own_bytes});
}

size_t& RunningScript::heap_bytes() { return services_.memory.script_bytes(); }

void RunningScript::JudgeDuration() {
  const config::Config& config = services_.config;
  const auto [purpose, name, command, duration_ms] = figures();
  if (!busy_ && config.busy_reply_threshold != 0 && duration_ms >= config.busy_reply_threshold) {
    busy_ = true;
    log::Warning(
        "Slow script detected: still in execution after {} milliseconds. You can try killing the script using the {} "
        "command. Script name is: {}.",
        duration_ms, purpose == Purpose::kScripts ? "SCRIPT KILL" : "FUNCTION KILL", name);
  }
  if (!given_up_ && wrote_ && services_.bus != nullptr && config.cluster_stuck_script_timeout != 0 &&
      duration_ms >= config.cluster_stuck_script_timeout) {
    given_up_ = true;
    log::Warning(
        "The script {} has run for {} milliseconds, and cannot be killed because it has written: this node stops "
        "responding on the cluster bus until it ends, so that a replica can take over",
        name, duration_ms);
  }
}

RunningScript::Figures RunningScript::figures() const {
  return {purpose_, name_, command_, (MonotonicUs() - began_us_) / 1000};
}

std::string_view RunningScript::BusyText() const {
  return purpose_ == Purpose::kScripts
             ? "BUSY Redis is busy running a script. You can only call SCRIPT KILL or SHUTDOWN NOSAVE."
             : "BUSY Redis is busy running a script. You can only call FUNCTION KILL or SHUTDOWN NOSAVE.";
}

bool RunningScript::KillSuspended(Purpose purpose) {
  bool has_killed = false;
  for (ScriptState* script : suspended_)
    if (script->busy_ && script->purpose_ == purpose) has_killed = script->killed_ = true;
  return has_killed;
}

std::string_view RunningScript::Kill(Purpose purpose) {
  if (!active()) return KillSuspended(purpose) ? "" : "NOTBUSY No scripts in execution right now.";
  if (caller_->kind != SessionKind::kNormal)
    return "UNKILLABLE The busy script was sent by a master instance in the context of replication and cannot be "
           "killed.";
  if (wrote_)
    return "UNKILLABLE Sorry the script already executed write commands against the dataset. You can either wait the "
           "script termination or kill the server in a hard way using the SHUTDOWN NOSAVE command.";
  if (purpose != purpose_) return BusyText();
  killed_ = true;
  log::Notice("Lua script killed by user with SCRIPT KILL.");
  return {};
}

}  // namespace tessera
