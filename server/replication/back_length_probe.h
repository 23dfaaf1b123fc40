// Finds out which back-lengths a replica that runs Redis 8 reads (values/back_lengths.h). They changed in 8.8, and the
// handshake has no version, so this connects to the replica's own port. It sends no password.
// Owned by the replica's session; loop thread. Destroying it cancels the probe.
#pragma once

#include <functional>
#include <memory>
#include <optional>

#include "persistence/rdb/listpack.h"
#include "server/net/peer_client.h"

namespace tessera {

class BackLengthProbe {
 public:
  // Gets nothing if the replica cannot be reached. It may destroy the probe.
  using Done = std::function<void(std::optional<persistence::BackLengths>)>;
  BackLengthProbe(PeerClient& peers, PeerAddress replica, Done done);

 private:
  void Send(PeerClient::Command command, void (BackLengthProbe::*on_reply)(const protocol::Reply&));
  void OnInfo(const protocol::Reply& reply);
  void OnArrayCommand(const protocol::Reply& reply);
  void Finish(std::optional<persistence::BackLengths> result);

  PeerClient& peers_;
  const PeerAddress replica_;
  Done done_;
  std::unique_ptr<PeerCall> call_;
};

}  // namespace tessera
