// Finds out what a replica that runs another server can store. The handshake of Redis has no version, so this connects
// to the replica's own port. It sends no password.
//
// Behind a tunnel or NAT, that address can lead to another server, often to this one. So the answer of a primary or of
// Tessera does not count. Loop thread.
#pragma once

#include <functional>
#include <memory>
#include <optional>

#include "persistence/rdb/listpack.h"
#include "server/net/peer_client.h"

namespace tessera {

// Empty if the replica has not answered.
struct ProbedReplica {
  std::optional<bool> has_field_expiry;
  std::optional<persistence::BackLengths> back_lengths;  // see values/back_lengths.h
};

// `done` may destroy the result.
[[nodiscard]] std::unique_ptr<PeerCall> ProbeReplica(PeerClient& peers, PeerAddress replica,
                                                     std::function<void(ProbedReplica)> done);

}  // namespace tessera
