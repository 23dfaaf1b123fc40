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
    Send({{"INFO"}, {"COMMAND", "INFO", "HPEXPIREAT"}}, &ReplicaProbe::OnDescription);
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
    if (info.IsError() || commands.IsError())
      return Send({{"COPY-APPLY"}, {"HPEXPIREAT"}, {"ARLEN"}}, &ReplicaProbe::OnErrors);
    const bool is_tessera = info.text.find("\ntessera_version:") != std::string::npos;
    const bool is_replica = info.text.find("\nrole:slave") != std::string::npos;
    if (is_tessera || !is_replica) return Finish({});
    const bool has_command = commands.elements.size() == 1 && !commands.elements[0].elements.empty();
    Finish({.has_field_expiry = has_command, .back_lengths = BackLengthsByInfo(info.text)});
  }

  void OnErrors(const Replies& replies) {
    const auto has_command = [&](size_t i) { return IsErrorOf(replies[i].text, ErrorKind::kWrongArity); };
    // Only Tessera has the first command. Protected mode gives another error.
    if (!IsErrorOf(replies[0].text, ErrorKind::kUnknownCommand)) return Finish({});
    // Arrays are new in Redis 8.8.
    Finish({.has_field_expiry = has_command(1),
            .back_lengths = has_command(2) ? persistence::BackLengths::kShort : persistence::BackLengths::kPadded});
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
