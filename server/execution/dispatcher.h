// Executes a request: looks up the command, applies the gates, queues or calls it, counts it and propagates it.
//
//   connection --argv--> Execute: lookup, arity, auth, routing, state gates, MULTI queue
//                          --> Call: handler, then the reports (command_accounting.h)
//                                --> propagation (execution_unit.h)
//
// Loop thread.
#pragma once

#include <algorithm>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "protocol/error.h"
#include "server/base/clock.h"
#include "server/clients/session.h"
#include "server/execution/execution_unit.h"
#include "server/execution/gatekeeper.h"
#include "server/execution/services.h"
#include "server/execution/slot_meter.h"
#include "server/rows/command.h"
#include "server/rows/command_table.h"

namespace tessera {

class ChangeReporter;
struct CommandContext;
class ReadRun;
class ReplicationStream;

class Dispatcher {
 public:
  enum class Outcome : uint8_t {
    kDone,       // answered, queued or refused
    kBlocked,    // will be answered later; the pipeline waits
    kPostponed,  // not executed (clients are paused, or a key is being migrated): offer it again when resumed
  };

  // `services` may still be under construction; nothing is called before the first command.
  Dispatcher(Services& services, ReplicationStream& stream, ExecutionUnit& unit, const ChangeReporter& reporter,
             Gatekeeper& gates)
      : services_(services), stream_(stream), unit_(unit), reporter_(reporter), gates_(gates) {}

  // Executes a client's command, with all gates. `wall_ms` is the Unix time of the loop iteration. `run` holds the
  // following commands, which may be executed too.
  Outcome Execute(Session& session, std::span<const std::string_view> argv, int64_t wall_ms, ReadRun* run = nullptr);

  // A command accepted elsewhere: by our primary, or in the AOF. Refused are unknown commands, wrong arity and what
  // does not belong into a stream; MULTI queues; nothing is propagated. Returns an error text if it cannot be executed.
  Error Replay(Session& session, std::span<const std::string_view> argv, int64_t wall_ms);

  // Ends the wait of a blocked command, and passes it to Retry. All its runs are recorded as one call.
  void RunAgain(Session& session, const CommandRow& row, const CommandRow* parent,
                std::span<const std::string_view> argv, int64_t wall_ms);
  // Executes a command that is not in a client's input, as a unit of its own. The gates may refuse it, but not hold it.
  // The client is answered, or it is blocked.
  void Retry(Session& session, const CommandRow& row, const CommandRow* parent, std::span<const std::string_view> argv,
             int64_t wall_ms, bool muted);
  bool is_retrying() const { return is_retrying_; }
  Gatekeeper& gates() { return gates_; }
  SlotMeter& slot_meter() { return slot_meter_; }
  // Clients are paused, or its keys are being migrated: it must wait.
  bool IsHeldBack(const Session& session, const CommandRow& row, std::span<const std::string_view> argv) const {
    return gates_.MustWait(session, row, argv, last_us_);
  }

  // Replies with the error in place of the command, and counts it. It fails the client's open transaction.
  void Refuse(Session& session, const CommandRow* row, const Error& error);

  // Adds a command that has passed the gates to the client's open transaction, and replies.
  void Queue(Session& session, const CommandRow& row, std::span<const std::string_view> argv);
  // EXEC's work; called by its handler.
  void RunTransaction(CommandContext& exec);

  // A command of a running script, which judges it (scripting/scripts.h). `script` stands for the client in it,
  // `caller` is the client whose script it is.
  struct Nested {
    Session& script;
    Session& caller;
    protocol::ReplyWriter& reply;
  };
  void CallNested(const Nested& nested, const CommandRow& row, std::span<const std::string_view> argv, int64_t wall_ms);

  // Whether ASKING preceded the running command.
  bool asked() const { return asked_; }

  // For INFO errorstats.
  void CountError(std::string_view code, bool of_script = false);
  // Of the last transaction, in order.
  struct Failure {
    size_t index;  // of the command
    const CommandRow* row;
    std::string error;  // its code
  };
  const std::vector<Failure>& failed_in_transaction() const { return failed_in_transaction_; }

  // Monotonic instant of the latest clock reading, good to a few microseconds while commands run.
  int64_t last_us() const { return last_us_; }
  // The Unix time at last_us(). After a slow command it is later than the start of the loop iteration.
  int64_t UnixMs(const Now& iteration_start) const {
    return iteration_start.unix_ms + (last_us_ - iteration_start.mono_us) / 1000;
  }
  void set_last_us(int64_t us) { last_us_ = us; }
  // The next command is not charged for earlier work in this loop iteration, or for the sleep before it.
  void CatchUp(int64_t turn_us) { last_us_ = std::max(last_us_, turn_us); }

 private:
  // The state before a command, with synchronous replication.
  struct ReplyStart {
    size_t output_bytes;
    uint64_t changes;
  };
  ReplyStart StartReply(const Session& session) const;
  // `row`: null if the reply shows no data.
  void SubmitReply(Session& session, const ReplyStart& start, const CommandRow* row,
                   std::span<const std::string_view> argv);
  // The steps of Execute. PassGates and RunAsUnit return nothing if a script has met a lock, and has been undone.
  struct Request;
  void RefuseMalformed(Session& session, CommandTable::Result command, std::span<const std::string_view> argv);
  void TrackReply(Request& request);
  std::optional<Outcome> PassGates(Request& request);
  std::optional<Outcome> RunAsUnit(Request& request);
  void EndReply(Request& request);
  static void EndOneTimeModes(const Request& request, Outcome outcome);
  void ServeBlockedClients(const Request& request);

  Outcome Import(Session& session, std::span<const std::string_view> argv, int64_t wall_ms);
  bool CountsSlots() const;
  void CloseForHttp(Session& session);
  // `client`: whose doing it is. `argv` comes before `row` so that it is passed in registers, which is faster.
  void Call(Session& session, Session& client, protocol::ReplyWriter& reply, std::span<const std::string_view> argv,
            const CommandRow& row, int64_t wall_ms, ReadRun* run = nullptr);
  // With tiering-dir, for a command whose values the gates have not read.
  void CallWithValues(Session& session, Session& client, protocol::ReplyWriter& reply, const CommandRow& row,
                      std::span<const std::string_view> argv, int64_t wall_ms);
  void Call(Session& session, const CommandRow& row, std::span<const std::string_view> argv, int64_t wall_ms) {
    if (services_.value_waits != nullptr) [[unlikely]]
      return CallWithValues(session, session, session.reply, row, argv, wall_ms);
    Call(session, session, session.reply, argv, row, wall_ms);
  }

  Services& services_;
  ReplicationStream& stream_;
  ExecutionUnit& unit_;
  const ChangeReporter& reporter_;
  Gatekeeper& gates_;
  SlotMeter slot_meter_{services_.key_usage, unit_, services_.keyspace};
  std::vector<Failure> failed_in_transaction_;
  Error refusal_;  // from the gates; a member, so that requests which pass need not make one
  bool asked_ = false, is_retrying_ = false;
  ThriftyClock clock_;
  int64_t last_us_ = 0;
  int64_t http_said_us_ = 0;  // when an HTTP client was last logged
};

// Whether the session's changes go to replicas and the AOF. Those of our primary are passed on as raw bytes instead.
inline bool IsPropagated(const Session& session) {
  return session.kind == SessionKind::kNormal || session.kind == SessionKind::kSlotSource;
}

std::string UnknownCommandText(std::span<const std::string_view> argv);

}  // namespace tessera
