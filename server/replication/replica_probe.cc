#include "server/replication/replica_probe.h"

#include <utility>
#include <vector>

#include "protocol/error_kind.h"
#include "server/values/back_lengths.h"

namespace tessera {
namespace {

using Replies = std::vector<protocol::Reply>;

class ReplicaProbe final : public PeerCall {
 public:
  ReplicaProbe(PeerClient& peers, PeerAddress replica, std::function<void(ProbedReplica)> done)
      : peers_(peers), replica_(std::move(replica)), done_(std::move(done)) {
    Send({{"INFO", "server"}, {"COMMAND", "INFO", "HPEXPIREAT"}}, &ReplicaProbe::OnDescription);
  }

 private:
  void Send(std::vector<PeerClient::Command> commands, void (ReplicaProbe::*on_replies)(const Replies&)) {
    call_ = peers_.Call({.peer = replica_, .commands = std::move(commands), .pooled = false, .login = ""},
                        [this, on_replies](const PeerClient::Result& result) {
                          result.ok() ? (this->*on_replies)(result.replies) : Finish({});
                        });
  }

  void OnDescription(const Replies& replies) {
    const protocol::Reply &info = replies[0], &commands = replies[1];
    // Redis checks a command's name and arity before the password. This comes second, because the replica counts
    // these errors in its statistics.
    if (info.IsError() || commands.IsError()) return Send({{"HPEXPIREAT"}, {"ARLEN"}}, &ReplicaProbe::OnErrors);
    const bool has_command = commands.elements.size() == 1 && !commands.elements[0].elements.empty();
    Finish({.has_field_expiry = has_command, .back_lengths = BackLengthsByInfo(info.text)});
  }

  void OnErrors(const Replies& replies) {
    ProbedReplica found = {.has_field_expiry = IsErrorOf(replies[0].text, ErrorKind::kWrongArity)};
    // Arrays are new in Redis 8.8.
    if (IsErrorOf(replies[1].text, ErrorKind::kWrongArity)) found.back_lengths = persistence::BackLengths::kShort;
    if (IsErrorOf(replies[1].text, ErrorKind::kUnknownCommand)) found.back_lengths = persistence::BackLengths::kPadded;
    Finish(found);
  }

  // May destroy this object.
  void Finish(const ProbedReplica& found) { std::exchange(done_, nullptr)(found); }

  PeerClient& peers_;
  const PeerAddress replica_;
  std::function<void(ProbedReplica)> done_;
  std::unique_ptr<PeerCall> call_;
};

}  // namespace

std::unique_ptr<PeerCall> ProbeReplica(PeerClient& peers, PeerAddress replica,
                                       std::function<void(ProbedReplica)> done) {
  return std::make_unique<ReplicaProbe>(peers, std::move(replica), std::move(done));
}

}  // namespace tessera
