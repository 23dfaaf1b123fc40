#include "server/replication/back_length_probe.h"

#include <utility>

#include "protocol/error_kind.h"
#include "server/values/back_lengths.h"

namespace tessera {

BackLengthProbe::BackLengthProbe(PeerClient& peers, PeerAddress replica, Done done)
    : peers_(peers), replica_(std::move(replica)), done_(std::move(done)) {
  Send({"INFO", "server"}, &BackLengthProbe::OnInfo);
}

void BackLengthProbe::Send(PeerClient::Command command, void (BackLengthProbe::*on_reply)(const protocol::Reply&)) {
  call_ = peers_.Call({.peer = replica_, .commands = {std::move(command)}, .pooled = false, .login = ""},
                      [this, on_reply](const PeerClient::Result& result) {
                        result.ok() ? (this->*on_reply)(result.replies.front()) : Finish(std::nullopt);
                      });
}

void BackLengthProbe::OnInfo(const protocol::Reply& reply) {
  if (!reply.IsError()) return Finish(BackLengthsByInfo(reply.text));
  // Redis checks a command's name and arity before the password, and arrays are new in 8.8.
  Send({"ARLEN"}, &BackLengthProbe::OnArrayCommand);
}

void BackLengthProbe::OnArrayCommand(const protocol::Reply& reply) {
  if (IsErrorOf(reply.text, ErrorKind::kWrongArity)) return Finish(persistence::BackLengths::kShort);
  if (IsErrorOf(reply.text, ErrorKind::kUnknownCommand)) return Finish(persistence::BackLengths::kPadded);
  Finish(std::nullopt);
}

void BackLengthProbe::Finish(std::optional<persistence::BackLengths> result) { std::exchange(done_, nullptr)(result); }

}  // namespace tessera
