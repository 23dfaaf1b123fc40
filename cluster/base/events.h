// The input of the cluster core: what a shell passes to Core::Handle. Values only.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "cluster/base/types.h"

namespace tessera::cluster {

// At least every 100 ms.
struct Tick {
  Millis wall_ahead_ms = 0;  // by how much the wall clock is ahead of `now`
};
// Outbound connect finished.
struct LinkOpened {
  LinkId link;
};
// Either kind: refused, reset or closed by the peer.
struct LinkClosed {
  LinkId link;
  bool over_buffer_limit = false;  // the shell closed it because its send buffer outgrew cluster-link-sendbuf-limit
};
struct LinkAccepted {
  LinkId link;
};
// An outbound link that is of the wrong kind by now: a new one is to take its place.
struct LinkOutdated {
  LinkId link;
};
struct MessageReceived {
  LinkId link;
  std::string_view bytes;  // one whole framed message, valid during the call
  std::string peer_ip;     // numeric address of the other end
  std::string local_ip;    // numeric address of this end (how a node learns its own)
};
enum class Dataset : uint8_t {
  kWhole,
  kLoading,  // from disk, or in place of another: a full synchronisation's
  kLost,     // the latter was given up halfway: nothing is left
};
// What the shell knows of replication, given before each Tick and each message: votes that come while a full
// synchronisation replaces the data must not win with it. After PauseWrites was carried out the next one also says:
// writes are paused and this offset is final (the core waits for it in a manual failover).
struct ReplicationStatus {
  ReplicationOffset offset = 0;   // this node's own: as primary produced, as replica processed
  bool primary_link_up = false;   // as replica: synchronised and connected
  Millis primary_last_io_ms = 0;  // when the last byte was heard from a primary while the link was up; 0 never
  NodeId primary;                 // of the last FollowPrimary carried out: whom the link leads to; none = not told
  Dataset dataset = Dataset::kWhole;
  ReplicationOffset data_offset = 0;  // see Copy::offset
  bool resumed = false;               // as replica: this primary has sent no full synchronisation, only its backlog
  bool disk_fails = false;            // see Copy
  bool leftover = false;              // see Copy
  Keys keys = Keys::kNone;
};
// The replica named by AskToTakeOver did not do as it was asked.
struct TakeOverRefused {
  NodeId id;
  std::string reason;
};
// At start, once the data is loaded: every slot that holds keys here. Slots nobody owns are claimed; what was lost to
// others meanwhile is dropped; other slots of others are marked importing, for an operator to settle.
// Given again after BecomePrimary, with `promoted` set. Then no slot is claimed.
struct SlotsWithKeys {
  SlotSet slots;
  bool promoted = false;
  std::optional<ReplicationOffset> offset;  // where the files end in the replication stream; none if they do not say
};
// What this machine says this node's own address is now; used unless one is announced.
struct OwnAddress {
  std::string ip;
  bool guessed = false;  // one of several: where another node reaches this one first is the right one
};
// The answer to AskSeeds: where nodes of this cluster might be found (ip and bus_port count).
struct SeedsResolved {
  std::vector<Endpoint> addresses;
  std::string member = {};  // in a group: the name that has these addresses
};
// At each tick of a primary that replicates synchronously.
struct Confirmations {
  struct Replica {
    NodeId id;
    uint64_t incarnation = 0;
    ReplicationOffset offset = 0;
  };
  ReplicationOffset offset = 0;   // the primary's own
  std::vector<Replica> replicas;  // connected and eligible
};

using Event = std::variant<Tick, LinkOpened, LinkClosed, LinkAccepted, LinkOutdated, MessageReceived, ReplicationStatus,
                           SlotsWithKeys, TakeOverRefused, OwnAddress, SeedsResolved, Confirmations>;

}  // namespace tessera::cluster
