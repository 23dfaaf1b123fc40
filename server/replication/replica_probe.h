// Finds out what a replica that runs another server can store. The handshake of Redis has no version, so this connects
// to the replica's own port. It sends no password. Loop thread.
#pragma once

#include <functional>
#include <memory>
#include <optional>

#include "persistence/rdb/listpack.h"
#include "server/net/peer_client.h"

namespace tessera {

struct ProbedReplica {
  bool has_field_expiry = false;
  std::optional<persistence::BackLengths> back_lengths;  // see values/back_lengths.h; none if there was no answer
};

[[nodiscard]] std::unique_ptr<PeerCall> ProbeReplica(PeerClient& peers, PeerAddress replica,
                                                     std::function<void(ProbedReplica)> done);

}  // namespace tessera
