// Executes the requests of one client of a proxy-port on the node that owns their keys.
//
// It has a Session like any client, with that client's user and address. So permissions, blocking, WATCH, tracking and
// the reply barrier work as on a direct connection, and a request that waits delays no other client.
//
// After a request that must be sent again, the session skips all further ones until the entry node resumes it.
// Otherwise a later command could overtake an earlier one on the same key. Owned by an InboundLink; loop thread.
#pragma once

#include <cstddef>
#include <list>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "cluster/transactions/locks.h"
#include "server/clients/session.h"
#include "server/execution/held_output.h"
#include "server/execution/services.h"
#include "server/proxy/channel.h"
#include "server/proxy/delegate.h"
#include "server/proxy/wire.h"
#include "server/requests/request_reader.h"

namespace tessera {
class ReadRun;
}

namespace tessera::proxy {

class InboundLink;
class InboundLinks;

class ForwardedSession final : public SessionLink,
                               public Channel::Stream,
                               public std::enable_shared_from_this<ForwardedSession> {
 public:
  ForwardedSession(InboundLinks& links, InboundLink& link);

  Session& session() { return session_; }
  // Executes requests until it must wait, or for a few milliseconds.
  void Run(ReadBuffers& buffers);
  // Sends the replies that the barrier has released, and replaces those that it has failed.
  void CheckHeldOutput();
  size_t held_replies() const { return held_.replies(); }
  // Whether every request that has had an effect is answered.
  bool IsSettled() const;
  void End(Frame how);
  // Refuses a step that has waited for its lock for too long.
  void LimitWaitForLock();

 private:
  // What the directives have said about the next request.
  struct Conditions {
    std::optional<cluster::Slot> owner = {};
    std::string slots = {};
    std::optional<cluster::transactions::Locks::Request> lock = {};
    Directive locking = Directive::kLock;
    int64_t waits_since_ms = 0;  // for the lock
    int query_version = 0;       // 0: no kQuery
    bool is_overdue = false;
    std::string_view answer = {};  // to a question
    bool share = false, cached = false, repeated = false, may_delegate = false;
  };

  bool MayRun() const;
  bool OutlastsClient() const;
  bool AwaitsThisNode() const;  // for a long command, or for values from tiering-dir
  size_t ExecuteInput(ReadBuffers& buffers);
  // Returns false if the request is postponed.
  bool Execute(Argv argv, ReadRun* run);
  std::string RefusalOf(Argv argv);
  std::string RefusalBySlots();
  bool TakeLock();
  bool TryLock();
  // Returns false if the script should start in place.
  bool RunAsDelegate(Argv argv);
  // Returns false if the request is postponed.
  bool Dispatch(Argv argv, int64_t wall_ms, ReadRun* run);
  bool DispatchWatchedExec(Argv argv, int64_t wall_ms);
  // For a request that the gates have postponed. Returns false unless it is a step of an undecided transaction.
  bool RefusePausedStep();
  void AbandonTransaction();
  void Refuse(std::string_view error);
  void Share(Argv argv, int64_t wall_ms);
  // Looks at the reply that the current request has written. Returns the number of bytes that it has added.
  size_t InspectReply();
  void ReportBlocked();
  // For a push that shows no data.
  void Report(std::string_view push);
  // Holds the output from this byte on until the published messages have arrived (receipts.h).
  void AwaitReceipts(uint64_t first_byte);
  size_t BytesBeforeReceipts() const;
  bool Obey(Directive directive, Argv arguments);
  void Queue(Argv argv);

  bool Produce(std::string& out, size_t limit) override;
  void OnData(std::string_view bytes) override;
  void OnSignal(Frame frame) override;
  void OnClosed(Frame how) override;

  void OutputPending() override {
    // An eviction may push an invalidation before the command runs.
    if (before_ && !session_.executing && session_.commands == before_->commands) before_->output = session_.out.End();
    HasOutput();
  }
  void CloseAfterReply() override {}  // after a change of the role; the entry node sends the request elsewhere
  void CloseNow(std::string_view /*reason*/) override { End(Frame::kKill); }
  void Resume() override;
  void ResumeNow() override;
  void Throttle(bool on) override;
  bool OutputFull() override;
  size_t OutputBytesMax() const override;
  bool can_repeat_request() const override { return true; }
  void SubmitReply(size_t bytes, uint64_t position) override;
  Figures figures() const override;
  uint8_t UnmetConditions(const ReplyBarrier& barrier) const override { return held_.Unmet(barrier); }

  InboundLinks& links_;
  InboundLink& link_;
  Services& services_;
  Session session_;
  std::string user_;
  bool has_user_ = false;  // session_.user is the one of that name
  RequestReader reader_;
  std::string input_, input_while_running_;
  size_t input_used_ = 0;
  std::optional<Conditions> conditions_;
  std::string transaction_id_;  // of the last kLock
  // The session before the current request, until InspectReply has seen its reply.
  struct Before {
    protocol::OutputBuffer::Mark output;
    uint64_t errors, commands;
  };
  std::optional<Before> before_;
  std::unique_ptr<Delegate> delegate_;  // from its first use
  HeldOutput held_;
  std::list<uint64_t> awaiting_receipts_;  // numbers of bytes, like Session::network_out
  int own_version_ = 0;                    // of RESP, while a query has another; otherwise 0
  size_t credit_ = kWindowBytes;
  bool scheduled_ = false, running_ = false, skipping_ = false, ended_ = false;
  bool waits_at_barrier_ = false, output_full_ = false, throttled_ = false;
};

}  // namespace tessera::proxy
