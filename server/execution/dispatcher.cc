#include "server/execution/dispatcher.h"

#include <fmt/format.h>

#include <algorithm>
#include <cassert>
#include <utility>

#include "protocol/ascii.h"
#include "protocol/error_kind.h"
#include "server/clients/blocking.h"
#include "server/clients/client_limits.h"
#include "server/clients/clients.h"
#include "server/clients/watches.h"
#include "server/config/config.h"
#include "server/execution/blocked_keys.h"
#include "server/execution/change_reporter.h"
#include "server/execution/command_accounting.h"
#include "server/execution/command_translation.h"
#include "server/execution/commit_tracker.h"
#include "server/execution/context.h"
#include "server/execution/draws.h"
#include "server/execution/offload/offloads.h"
#include "server/execution/offload/slice_scheduler.h"
#include "server/execution/permissions.h"
#include "server/execution/read_run.h"
#include "server/execution/reply_later.h"
#include "server/execution/stream.h"
#include "server/execution/tentative_run.h"
#include "server/execution/tracking.h"
#include "server/execution/value_waits.h"
#include "server/records/key_usage.h"
#include "server/records/last_command.h"
#include "server/records/log.h"
#include "server/records/stats.h"

namespace tessera {
namespace {

// Scripts choose their own error codes. They get only a part of the table, so that the server's codes always count.
constexpr size_t kScriptErrorKindsMax = 128, kErrorKindsMax = 512;
constexpr std::string_view kOtherErrors = "ERRORSTATS_OVERFLOW";

// Clients act on these replies, so EXEC must not wrap them in EXECABORT.
bool IsRedirection(const Error& error) {
  return error.code() == ErrorCode::kNotServedHere || error.code() == ErrorCode::kKeyIsMoving;
}

bool ShowsMissingKey(const Error& error) { return error.code() == ErrorCode::kKeyIsMoving; }

// An acknowledgement needs no reply, and the replica repeats it. Redis also disconnects a replica that expects a reply.
Dispatcher::Outcome IgnoreDuringRdb(Session& session, Argv argv) {
  if (argv.size() < 2 || !protocol::EqualsIgnoreCase(argv[1], "ACK")) {
    log::Warning("Disconnecting replica {}: it sent a command while it was receiving the RDB", session.peer);
    session.link->CloseNow("command during a full synchronisation");
  }
  return Dispatcher::Outcome::kDone;
}

// Sends the messages that arrived while the client's own command ran.
void SendPushes(Session& session) { session.Push(std::exchange(session.pushes, {})); }

// CLIENT and its subcommands do not count as what follows CLIENT CACHING.
bool IsAboutClients(const CommandRow* row, const CommandRow* parent) {
  const CommandRow* top = parent != nullptr ? parent : row;
  return top != nullptr && top->has(kKeepsCaching);
}

bool IsOfHttp(std::string_view word) {
  return protocol::EqualsIgnoreCase(word, "post") || protocol::EqualsIgnoreCase(word, "host:");
}

// The commands that a stream or an AOF may hold. Anything else there (REPLICAOF, SUBSCRIBE, MIGRATE ...) would act on
// what only a client's session has, or on the very link it came by.
bool IsReplayable(const CommandRow& row) { return (row.can_write() && !row.has(kMovesSlots)) || row.has(kInStream); }

// The part of an argument that an error shows: at most `max` bytes, up to the first NUL, as in Redis.
std::string_view Shown(std::string_view word, size_t max = 128) {
  return word.substr(0, std::min(max, word.find('\0')));
}

// Of a reply that is an error all of it; of one that holds some, the code of the last.
std::string ErrorOf(const Session& session) {
  iovec begin;
  if (session.out.Peek(&begin, 1) == 1) {
    const std::string_view reply(static_cast<const char*>(begin.iov_base), begin.iov_len);
    if (reply.starts_with('-')) return std::string(reply.substr(1, reply.find('\r') - 1));
  }
  return std::string(session.reply.last_error_code());
}

bool MayHaveToBeUndone(const Transaction& transaction) {
  const auto is_script = [](const QueuedCommand& command) { return command.row->is_script(); };
  const auto is_final = [](const QueuedCommand& command) { return CannotBeUndone(*command.row); };
  return std::ranges::any_of(transaction.commands, is_script) && std::ranges::none_of(transaction.commands, is_final);
}

}  // namespace

std::string UnknownCommandText(std::span<const std::string_view> argv) {
  std::string shown;
  for (size_t i = 1; i < argv.size() && shown.size() < 128; ++i)
    shown += fmt::format("'{}' ", Shown(argv[i], 128 - shown.size()));
  return fmt::format("ERR unknown command '{}', with args beginning with: {}", Shown(argv[0]), shown);
}

inline bool Dispatcher::CountsSlots() const { return !services_.key_usage.slots.empty(); }

// A web page can make a browser send us an HTTP request whose body holds commands.
void Dispatcher::CloseForHttp(Session& session) {
  constexpr int64_t kSayAgainUs = 60'000'000;
  if (http_said_us_ == 0 || last_us_ - http_said_us_ > kSayAgainUs) {
    http_said_us_ = last_us_;
    log::Warning(
        "Client {} sent an HTTP request to this port, possibly a cross-protocol scripting attack through a browser. It "
        "is disconnected. This is logged at most once a minute.",
        session.peer);
  }
  session.link->CloseNow("HTTP");
}

inline Dispatcher::ReplyStart Dispatcher::StartReply(const Session& session) const {
  return {session.out.size(), services_.commits.change_count()};
}

[[gnu::noinline]] void Dispatcher::SubmitReply(Session& session, const ReplyStart& start, const CommandRow* row,
                                               std::span<const std::string_view> argv) {
  CommitTracker& commits = services_.commits;
  const bool changed = commits.change_count() != start.changes;
  // A command that replies later, for example after a save, still acknowledges its change with that reply.
  if (changed && session.is_blocked()) Blocking::SetAwaitsCommit(session, true);
  if (session.link == nullptr || session.out.size() <= start.output_bytes) return;
  const StreamPosition position = row != nullptr ? commits.DependencyOf(*row, argv, changed) : 0;
  session.link->SubmitReply(session.out.size() - start.output_bytes, position);
}

// The state of a client's request between the steps of Execute.
struct Dispatcher::Request {
  // Without a constructor, the compiler would first fill the whole struct with zeros.
  // The lookup writes straight into `command`, because a copy of its fresh result would stall the processor.
  Request(Session& client, Argv words, int64_t now_ms, ReadRun* read_run, int64_t now_us, const CommandTable& table)
      : session(client), argv(words), wall_ms(now_ms), run(read_run), begin_us(now_us), command(table.Find(words)) {}

  Session& session;
  Argv argv;
  int64_t wall_ms;
  ReadRun* run;
  int64_t begin_us;
  CommandTable::Result command;
  const bool muted = session.muted();
  const protocol::OutputBuffer::Mark before =
      session.reply_mode == ReplyMode::kOn ? protocol::OutputBuffer::Mark() : session.out.End();
  std::optional<ReplyStart> tracked;  // if the reply may have to wait for a commit
  bool shows_data = false;
};

Dispatcher::Outcome Dispatcher::Execute(Session& session, std::span<const std::string_view> argv, int64_t wall_ms,
                                        ReadRun* run) {
  if (session.kind != SessionKind::kNormal) [[unlikely]] {
    if (session.kind == SessionKind::kSlotSource) return Import(session, argv, wall_ms);
    if (session.receives_rdb) return IgnoreDuringRdb(session, argv);
  }
  session.last_interaction_us = last_us_;
  // Otherwise a script is running. Its time is frozen, and other clients only get BUSY.
  const bool alone = !unit_.under_way();
  if (alone) services_.keyspace.SetNow(wall_ms);
  if (services_.client_limits.on() && services_.client_limits.Check(session)) return Outcome::kDone;
  Request request(session, argv, wall_ms, run, last_us_, services_.commands);
  Outcome outcome = Outcome::kDone;
  if (ExecutableRow(request.command, argv.size()) == nullptr) [[unlikely]] {
    TrackReply(request);
    RefuseMalformed(session, request.command, argv);
  } else {
    const std::optional<Outcome> passed = PassGates(request);
    if (!passed) return Execute(session, argv, wall_ms, nullptr);  // the gates now make the script wait
    if (*passed == Outcome::kPostponed) return *passed;
    outcome = *passed;
  }
  EndReply(request);
  EndOneTimeModes(request, outcome);
  if (alone && services_.blocked_keys.any_ready()) ServeBlockedClients(request);
  return outcome;
}

[[gnu::noinline]] void Dispatcher::RefuseMalformed(Session& session, CommandTable::Result command, Argv argv) {
  if (command.found == CommandTable::Found::kYes)
    return Refuse(session, command.row, services_.commands.ArityError(*command.row));
  if (command.found == CommandTable::Found::kUnknownSubcommand) {
    const std::string container = protocol::UpperAscii(command.parent->name);
    return Refuse(session, nullptr,
                  fmt::format("ERR unknown subcommand '{}'. Try {} HELP.", Shown(argv[1]), container));
  }
  if (IsOfHttp(argv[0]) && session.link != nullptr) return CloseForHttp(session);
  Refuse(session, nullptr, UnknownCommandText(argv));
}

[[gnu::always_inline]] inline void Dispatcher::TrackReply(Request& request) {
  if (!services_.commits.tracks()) [[likely]]
    return;
  request.tracked = StartReply(request.session);
  // The replies of a run are not submitted one by one.
  if (services_.commits.has_pending()) request.run = nullptr;
}

[[gnu::always_inline]] inline std::optional<Dispatcher::Outcome> Dispatcher::PassGates(Request& request) {
  Session& session = request.session;
  const CommandRow& row = *request.command.row;
  session.last_command = &row;
  session.last_command_parent = request.command.parent;
  const Gatekeeper::Verdict verdict = gates_.Judge(session, row, request.argv, last_us_, refusal_);
  TrackReply(request);  // only now: the gates may have evicted keys, and this reply must not wait for that
  if (verdict == Gatekeeper::Verdict::kHoldBack) [[unlikely]]
    return Outcome::kPostponed;
  if (verdict == Gatekeeper::Verdict::kRefuse) [[unlikely]] {
    request.shows_data = ShowsMissingKey(refusal_);
    Refuse(session, &row, std::exchange(refusal_, {}));
    return Outcome::kDone;
  }
  if (!session.transaction.open || row.has(kTransactionControl)) return RunAsUnit(request);
  Queue(session, row, request.argv);
  return Outcome::kDone;
}

[[gnu::always_inline]] inline std::optional<Dispatcher::Outcome> Dispatcher::RunAsUnit(Request& request) {
  Session& session = request.session;
  const CommandRow& row = *request.command.row;
  assert(!session.executing);
  const bool asking = asked_ = std::exchange(session.asking, false);
  const int64_t propagated = stream_.command_bytes();
  session.executing = true;
  unit_.Begin();
  Call(session, session, session.reply, request.argv, row, request.wall_ms,
       request.command.parent == nullptr ? request.run : nullptr);
  unit_.End();
  if (CountsSlots()) [[unlikely]]
    slot_meter_.OnPropagated(stream_.command_bytes() - propagated);
  services_.stats.eventloop_commands_us += static_cast<uint64_t>(last_us_ - request.begin_us);
  session.executing = false;
  if (session.offload != nullptr) [[unlikely]] {
    session.asking = asking;
    return Outcome::kPostponed;
  }
  request.shows_data = true;
  // ASKING before MULTI is meant for the whole transaction.
  if (asking && session.transaction.open) session.asking = true;
  if (row.can_write() || row.has(kTransactionControl)) session.written_offset = stream_.offset();
  if (!session.is_blocked()) [[likely]]
    return Outcome::kDone;
  if (session.blocked().kind == BlockKind::kPaused && session.awaits_all_locks) {
    Blocking::EndSuspension(session);
    session.asking = asking;
    return std::nullopt;
  }
  Blocking::SetMuted(session, request.muted);
  session.asking = asking && session.blocked().kind == BlockKind::kKeys;  // goes for the tries to come
  return Outcome::kBlocked;
}

[[gnu::always_inline]] inline void Dispatcher::EndReply(Request& request) {
  Session& session = request.session;
  if (request.muted && session.reply_mode != ReplyMode::kOn)  // not CLIENT REPLY ON itself
    session.reply.Discard(request.before);
  if (request.tracked && services_.commits.tracks()) [[unlikely]] {
    ReplyStart start = *request.tracked;
    // Only the last command of a run can have changed anything. The earlier replies wait as messages do.
    if (request.run != nullptr && request.run->executed() != 0 && services_.commits.has_pending())
      start.output_bytes = request.run->last_reply_begin();
    SubmitReply(session, start, request.shows_data ? request.command.row : nullptr, request.argv);
  }
  if (!session.pushes.empty()) [[unlikely]]
    SendPushes(session);
}

// CLIENT CACHING and CLIENT REPLY SKIP apply to one command.
[[gnu::always_inline]] inline void Dispatcher::EndOneTimeModes(const Request& request, Outcome outcome) {
  Session& session = request.session;
  const bool to_be_tried_again = outcome == Outcome::kBlocked && session.blocked().kind == BlockKind::kKeys;
  if (session.tracking != nullptr && !session.transaction.open && !to_be_tried_again &&
      !IsAboutClients(request.command.row, request.command.parent)) [[unlikely]]
    session.tracking->next_is_exception = false;
  if (session.reply_mode == ReplyMode::kSkip) session.reply_mode = ReplyMode::kOn;
  if (session.reply_mode == ReplyMode::kSkipNext) session.reply_mode = ReplyMode::kSkip;
}

[[gnu::always_inline]] inline void Dispatcher::ServeBlockedClients(const Request& request) {
  // The blocked clients are answered first: replies are sent in reverse order (Frontend::FlushReplies).
  if (request.session.link != nullptr && !request.session.out.empty()) request.session.link->OutputPending();
  services_.blocked_keys.Serve(request.wall_ms + (last_us_ - request.begin_us) / 1000);
}

// Executed like a primary's commands, but checked and propagated like a client's.
Dispatcher::Outcome Dispatcher::Import(Session& session, std::span<const std::string_view> argv, int64_t wall_ms) {
  session.last_interaction_us = last_us_;
  if (gates_.HoldImportBack(session, last_us_)) return Outcome::kPostponed;
  Error error;
  if (ValueWaits* waits = services_.value_waits)
    if (waits->JudgeReplayed(session, argv, error) == Gatekeeper::Verdict::kHoldBack) return Outcome::kPostponed;
  if (!error) error = Replay(session, argv, wall_ms);
  if (error) gates_.EndImport(session, fmt::format("cannot execute '{}': {}", Shown(argv[0]), error.text()));
  return Outcome::kDone;
}

Error Dispatcher::Replay(Session& session, std::span<const std::string_view> command, int64_t wall_ms) {
  std::vector<std::string_view> words;
  const std::span<const std::string_view> argv = services_.in_cluster() ? command : TranslateCommand(command, words);
  services_.keyspace.SetNow(wall_ms);
  const auto [found, row, parent] = services_.commands.FindInLog(argv);
  const auto refused = [this](std::string error) {
    CountError("ERR");
    return error;
  };
  // Callers log the error. Arguments, and error texts that quote them, are user data.
  const bool hide = services_.config.hide_user_data_from_log;
  if (found != CommandTable::Found::kYes || row->handler == nullptr)
    return refused(UnknownCommandText(hide ? argv.first(1) : argv));
  if (ExecutableRow({found, row, parent}, argv.size()) == nullptr) return refused(services_.commands.ArityError(*row));
  if (row->name == "ping") return {};  // in place of what some replica would not know (replication/stream_filter.h)
  if (session.kind == SessionKind::kLoader && row->has(kPubsub)) return {};  // it was delivered when it was published
  if (!IsReplayable(*row))
    return refused(fmt::format("ERR '{}' is not a command that changes data", services_.commands.FullName(*row)));
  if (session.kind == SessionKind::kSlotSource)
    if (std::string refusal = gates_.ImportRefusal(session, *row, argv); !refusal.empty()) return refusal;
  session.last_command = row;
  session.last_command_parent = parent;
  const uint64_t errors = session.reply.error_count();
  const protocol::OutputBuffer::Mark before = session.out.End();
  if (session.transaction.open && !row->has(kTransactionControl)) {
    Queue(session, *row, argv);
  } else {
    unit_.Begin();
    services_.scheduler.KeepAlive(last_us_);  // one read from the link may bring many slow commands
    Call(session, *row, argv, wall_ms);
    unit_.End();
  }
  std::string error;
  if (session.reply.error_count() != errors)
    error = hide ? std::string(session.reply.last_error_code()) + " *redacted*" : ErrorOf(session);
  session.reply.Discard(before);
  return error;
}

void Dispatcher::Retry(Session& session, const CommandRow& row, const CommandRow* parent,
                       std::span<const std::string_view> argv, int64_t wall_ms, bool muted) {
  session.last_interaction_us = last_us_;
  session.last_command = &row;
  session.last_command_parent = parent;
  const protocol::OutputBuffer::Mark before = session.out.End();
  const ReplyStart reply_start = StartReply(session);
  const Error refusal = gates_.Refusal(session, row, argv);
  if (refusal) {
    Refuse(session, &row, refusal);
  } else {
    const bool asking = session.asking;
    session.executing = true;
    const bool was_retrying = std::exchange(is_retrying_, true);
    unit_.Begin();
    Call(session, row, argv, wall_ms);
    unit_.End();
    is_retrying_ = was_retrying;
    session.executing = false;
    if (session.is_blocked()) {
      session.asking = asking;
      Blocking::SetMuted(session, muted);
      if (!session.pushes.empty()) SendPushes(session);
      return;
    }
    if (row.can_write()) session.written_offset = stream_.offset();
  }
  session.asking = false;
  if (session.tracking != nullptr) session.tracking->next_is_exception = false;
  if (muted) session.reply.Discard(before);
  if (services_.commits.tracks())
    SubmitReply(session, reply_start, !refusal || ShowsMissingKey(refusal) ? &row : nullptr, argv);
  if (!session.pushes.empty()) SendPushes(session);
  if (session.link != nullptr) {
    session.link->OutputPending();
    session.link->Resume();
  }
}

void Dispatcher::RunAgain(Session& session, const CommandRow& row, const CommandRow* parent,
                          std::span<const std::string_view> argv, int64_t wall_ms) {
  const bool asking = session.asking;
  const Blocked wait = services_.blocking.Release(session);
  session.asking = asking;
  ContinueUnfinished(services_, session, [&] { Retry(session, row, parent, argv, wall_ms, wait.muted); });
}

void Dispatcher::Refuse(Session& session, const CommandRow* row, const Error& error) {
  services_.offloads.Forget(session);
  session.awaits_all_locks = false;
  session.draws.reset();
  // A command that cannot even be queued spoils the transaction it was meant for.
  if (session.transaction.open) session.transaction.failed = true;
  const bool ends_transaction = row != nullptr && row->has(kEndsTransaction);
  if (!session.transaction.open || ends_transaction) session.asking = false;
  if (ends_transaction) {
    services_.watches.Unwatch(session);
    session.transaction = {};
  }
  const std::string text =
      ends_transaction && !IsRedirection(error)
          ? fmt::format("EXECABORT Transaction discarded because of: {}", WithoutGenericCode(error.text()))
          : error.text();
  RejectCommand(services_, session, row, session.reply, text);
}

void Dispatcher::CountError(std::string_view code, bool of_script) {
  Stats& stats = services_.stats;
  ++stats.total_error_replies;
  auto it = stats.errors.find(code);
  if (it != stats.errors.end()) {
    ++it->second;
  } else {
    ++stats.errors[std::string(
        stats.errors.size() < (of_script ? kScriptErrorKindsMax : kErrorKindsMax) ? code : kOtherErrors)];
  }
}

void Dispatcher::Queue(Session& session, const CommandRow& row, std::span<const std::string_view> argv) {
  assert(!row.has(kTransactionControl));
  session.reply.SimpleString("QUEUED");
  if (CountsSlots() && session.kind != SessionKind::kLoader) slot_meter_.OnQueued(session, row, argv);
  // It will not run: what was queued before still decides where EXEC is sent.
  if (session.transaction.failed || session.transaction.watch_broken) return;
  QueuedCommand command{&row, {}};
  command.argv.reserve(argv.size());
  for (std::string_view word : argv) {
    session.transaction.bytes += word.size() + sizeof(std::string);
    command.argv.emplace_back(word);
  }
  session.transaction.commands.push_back(std::move(command));
  session.transaction.names_database |= row.databases != NamedDatabases::kNone;
}

[[gnu::noinline]] void Dispatcher::CallWithValues(Session& session, Session& client, protocol::ReplyWriter& reply,
                                                  const CommandRow& row, std::span<const std::string_view> argv,
                                                  int64_t wall_ms) {
  ValueWaits::Values values;
  const std::string_view error = services_.value_waits->ReadNow(session.db, row, argv, values);
  if (error.empty()) return Call(session, client, reply, argv, row, wall_ms);
  RejectCommand(services_, session, &row, reply, error);
}

void Dispatcher::CallNested(const Nested& nested, const CommandRow& row, std::span<const std::string_view> argv,
                            int64_t wall_ms) {
  const ExecutionUnit::Nesting nesting(unit_);
  if (services_.value_waits != nullptr) [[unlikely]]
    return CallWithValues(nested.script, nested.caller, nested.reply, row, argv, wall_ms);
  Call(nested.script, nested.caller, nested.reply, argv, row, wall_ms);
}

void Dispatcher::Call(Session& session, Session& client, protocol::ReplyWriter& reply,
                      std::span<const std::string_view> argv, const CommandRow& row, int64_t wall_ms, ReadRun* run) {
  Stats& stats = services_.stats;
  const int64_t start_us = last_us_;
  const uint64_t changes = reporter_.changes();
  const uint64_t errors = reply.error_count();
  const uint64_t errors_counted = stats.total_error_replies;
  CommandContext context{row, argv, session, reply, services_.keyspace, Now{wall_ms, start_us}, services_};
  const int db = session.db;
  size_t replied = session.out.size();
  const bool propagates = IsPropagated(session);
  {
    const ExecutionUnit::Doing doing(unit_, propagates ? &client : nullptr, row.has(kWrite));
    NoteCommand(row);
    if (run != nullptr && run->MayBegin(context)) {
      replied = run->Execute(context, gates_);
      argv = context.argv;
    } else if (session.offload != nullptr) [[unlikely]] {
      services_.offloads.Continue(context);
    } else {
      row.handler(context);
    }
  }
  context.keyspace.EndCommand();
  if (session.kind == SessionKind::kLoader) return;

  last_us_ = std::max(last_us_, clock_.NowUs());
  if (context.is_postponed) [[unlikely]]
    return;
  using Failure = CommandContext::Failure;
  Failure failure = context.failure;
  if (failure == Failure::kByReply)
    failure =
        reply.error_count() != errors && stats.total_error_replies == errors_counted ? Failure::kNew : Failure::kNone;
  const size_t reply_bytes = session.out.size() - std::min(replied, session.out.size());
  if (session.unfinished == nullptr) [[likely]] {
    RecordCommand(context, client, {last_us_ - start_us, reply_bytes, failure});
  } else {
    RecordRun(context, client, {last_us_ - start_us, reply_bytes, failure});
    if (session.blocked().kind == BlockKind::kKeys) return;
  }

  const bool verbatim = context.propagation == CommandContext::Propagation::kForced ||
                        (context.propagation == CommandContext::Propagation::kAsChanged &&
                         reporter_.changes() != changes && !row.has(kTransactionControl));
  if (verbatim && stream_.active() && propagates) {
    if (unit_.alone()) {
      const StreamPosition before = stream_.position();
      stream_.Feed(db, argv);
      // Copying a large command has taken long, and writing it to the AOF will too.
      constexpr uint64_t kLargeCommandBytes = 8 << 20;
      if (stream_.position() - before > kLargeCommandBytes) [[unlikely]]
        services_.scheduler.KeepAlive();
    } else {
      unit_.Propagate(db, argv);
    }
  }
  if (context.propagation == CommandContext::Propagation::kReplicas && stream_.active() && propagates)
    unit_.Propagate(db, argv, Audience::kReplicas);
}

void Dispatcher::RunTransaction(CommandContext& exec) {
  Session& session = exec.session;
  assert(unit_.under_way() && !session.transaction.failed);
  Transaction transaction = std::move(session.transaction);
  session.transaction = {};
  session.transaction.running = transaction.commands.size();
  const size_t replied = session.out.size();
  const int db = session.db;
  std::optional<TentativeRun> tentative;
  if (session.spans_slots && MayHaveToBeUndone(transaction))
    tentative.emplace(session, services_.keyspace, unit_, services_.pubsub, services_.stats);
  const auto before_reply = tentative ? session.out.End() : protocol::OutputBuffer::Mark();
  if (!session.muted()) exec.reply.Array(static_cast<int64_t>(transaction.commands.size()));
  const ExecutionUnit::Nesting nesting(unit_);
  failed_in_transaction_.clear();
  std::vector<std::string_view> argv;
  for (const QueuedCommand& command : transaction.commands) {
    const uint64_t errors = session.reply.error_count();
    argv.assign(command.argv.begin(), command.argv.end());
    // CLIENT REPLY works from one command of the transaction to the next.
    const bool full = session.link != nullptr && session.link->OutputFull();
    const bool on = session.reply_mode == ReplyMode::kOn && !full;
    const auto before = on ? protocol::OutputBuffer::Mark() : session.out.End();
    const bool muted = session.muted();
    const std::string refusal =
        services_.permissions.Refusal(session, *command.row, argv, session.db, Permissions::Context::kExec);
    if (refusal.empty()) {
      const CommandDraws draws(services_.keyspace, CanInfluenceScripts(*command.row) ? session.draws.get() : nullptr);
      Call(session, *command.row, argv, exec.now.unix_ms);
    } else {
      RejectCommand(services_, session, command.row, session.reply, refusal);
    }
    if (session.reply.error_count() != errors)
      failed_in_transaction_.push_back({static_cast<size_t>(&command - transaction.commands.data()), command.row,
                                        std::string(session.reply.last_error_code())});
    if (full || (muted && session.reply_mode != ReplyMode::kOn)) session.reply.Discard(before);
    if (CountsSlots() && session.kind != SessionKind::kLoader)
      slot_meter_.OnTransactionStep(transaction.slot, session.kind == SessionKind::kNormal
                                                          ? session.out.size() - std::min(replied, session.out.size())
                                                          : 0);
    if (unit_.abandoned()) break;
    if (tentative && tentative->is_cancelled()) {
      session.db = db;
      exec.reply.Discard(before_reply);
      exec.reply.Error(tentative->refusal());
      exec.failure = CommandContext::Failure::kNone;
      break;
    }
    // The commands of an AOF are not timed.
    services_.scheduler.KeepAlive(session.kind == SessionKind::kLoader ? clock_.NowUs() : last_us_);
  }
  session.transaction.running = 0;
}

}  // namespace tessera
