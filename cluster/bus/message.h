// One message of the cluster bus as a value, and its encoding: Redis 7's binary protocol, version 1, with ping
// extensions (hostname, human node name, forgotten node, shard id; Valkey's addresses and ports for clients).
// The grammar and the field offsets stand at the head of message.cc.
// Errors: Decode never reads past `bytes`; what is malformed is refused with a reason.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "cluster/base/copy.h"
#include "cluster/base/hash_prefixes.h"
#include "cluster/base/types.h"
#include "cluster/base/voters.h"
#include "cluster/bus/in_sync_records.h"
#include "cluster/bus/secret.h"

namespace tessera::cluster {

enum class MessageType : uint16_t {
  kPing = 0,
  kPong = 1,
  kMeet = 2,
  kFail = 3,
  kPublish = 4,
  kFailoverAuthRequest = 5,
  kFailoverAuthAck = 6,
  kUpdate = 7,
  kMfStart = 8,
  kModule = 9,
  kPublishShard = 10,
};
inline constexpr int kMessageTypeCount = 11;
const char* MessageTypeName(MessageType type);  // "ping", "auth-req", ... as in CLUSTER INFO

// What each message says of its sender.
struct Header {
  MessageType type = MessageType::kPing;
  NodeId sender;
  Epoch current_epoch = 0;
  Epoch config_epoch = 0;  // of the sender, or of its primary when the sender is a replica
  ReplicationOffset offset = 0;
  SlotSet slots;   // claimed by the sender, or by its primary
  NodeId primary;  // the sender's primary; none when it is one
  std::string ip;  // announced by the sender; empty = use the address the message came from
  uint16_t port = 0;
  uint16_t pport = 0;  // the plain-text port when `port` is TLS
  uint16_t bus_port = 0;
  uint16_t flags = 0;           // NodeFlag bits
  bool cluster_ok = false;      // the sender's view of cluster_state
  bool paused = false;          // mflags bit 0: primary paused for a manual failover
  bool force_ack = false;       // mflags bit 1: vote even if the primary is up
  bool extensions = false;      // mflags bit 2: an extension section follows
  uint16_t abilities = 0;       // Ability bits; 0 = a node of another make
  Copy copy;                    // only with abilities
  uint64_t voters_version = 0;  // likewise
  bool provisional = false;     // likewise; this pong renews a lease, but confirms no change (saving/held_effects.h)
  bool lacks_majority = false;  // likewise; no majority of the voters has answered the sender within a node timeout
  bool has_no_doubt = false;    // likewise; the sender has done nothing lately that could replace the receiver
  bool link_up = false;  // likewise; the sender is a replica, and may still receive writes from its primary
  std::optional<SettledWrites> settled;  // likewise; none from a restarted primary that does not serve yet
  HashPrefixes hash_prefixes;
};

// What a Tessera node can do beyond Redis's bus, told in bytes of the header that Redis leaves zero and ignores. A peer
// without the bit is spoken to as Redis speaks.
enum Ability : uint16_t {
  kTakesOverWhenAsked = 1,     // an MFSTART from its primary asks a replica to begin a manual failover
  kProvesItself = 2,           // understands the challenge, proof and secret extensions (addresses.cc)
  kJoining = 4,                // a state rather: it is still getting to know the others (joining.h)
  kBusIsTls = 8,               // likewise: of the two ports it tells of each node, the first is the one for TLS
  kVotesAgain = 16,            // for whom it has voted, in a later epoch (voter.h)
  kListsVoters = 32,           // understands VoterReport
  kWantsAllVoters = 64,        // a state: it has `cluster-voters all`
  kWitness = 128,              // a state: it has `failover-witness yes`
  kStops = 256,                // a state: it is shutting down (voting/departure.h)
  kKeepsInSyncRecords = 512,   // in_sync.h
  kReadsSlotTransfers = 1024,  // slot_transfers.h; only 0.5.0 reads it
  kSharesSettings = 2048,      // understands SettingsReport and CLUSTER SYNCSHARED
  kHasSettings = 4096,         // a state: see SettingsReport::in_use
  kAbstains = 8192,            // a state: see Options::abstains
  kHasDatabases = 16384,       // a state: see Options::has_databases
  kReadsProvisional = 32768,   // understands Header::provisional
};
inline constexpr uint16_t kOwnAbilities = kTakesOverWhenAsked | kProvesItself | kVotesAgain | kListsVoters |
                                          kKeepsInSyncRecords | kReadsSlotTransfers | kReadsProvisional;

// What a ping, pong or meet tells of a third node.
struct GossipEntry {
  NodeId id;
  uint32_t ping_sent_s = 0;
  uint32_t pong_received_s = 0;
  std::string ip;
  uint16_t port = 0;
  uint16_t pport = 0;
  uint16_t bus_port = 0;
  uint16_t flags = 0;
  bool volume_lost = false;  // only from a sender with abilities
};

// Travels in a ping. The voter grants it by sending it back.
struct LeaseRequest {
  uint64_t term = 0;       // random; drawn each time the sender becomes a primary
  Millis until_ms = 0;     // by the sender's clock
  Millis duration_ms = 0;  // for the voter's clock; a little longer, because clocks drift
};

inline constexpr Millis kLeaseMsMax = Millis{1} << 40;

// See voting/electorate.h and voting/lease.h. Everything but `voters` refers to the header's voters_version.
struct VoterReport {
  std::optional<Voters> voters;  // if the receiver's are older
  AgreementState agreement;
  bool confirmed = false, settled = false;
  std::optional<LeaseRequest> request, grant;
};

struct Extensions {
  std::optional<std::string> hostname;
  std::optional<std::string> human_nodename;
  std::optional<std::string> zone;
  struct Forgotten {
    NodeId id;
    uint64_t ttl_s = 0;
  };
  std::vector<Forgotten> forgotten;
  std::optional<NodeId> shard_id;
  ClientEndpoint client;                       // empty and 0 are not sent
  std::optional<std::string> internal_secret;  // of Redis 8; heard, never said
  // Between Tessera nodes only.
  std::optional<InSyncReport> in_sync;
  std::optional<std::string> challenge;  // kNonceBytes
  struct Proof {
    std::string code;  // kCodeBytes
    std::string ip;    // the prover's own idea of its address; empty = not known
    uint16_t bus_port = 0;
  };
  std::optional<Proof> proof;
  // See core/guests.cc.
  std::string password_codes;  // each has kCodeBytes
  struct Guest {
    NodeId id;
    Endpoint endpoint;
  };
  std::vector<Guest> guests;
  struct Process {          // see core/clones.cc; 0 is none
    uint64_t number = 0;    // of the sender's process
    uint64_t question = 0;  // to be sent back as `answer` on this link
    uint64_t answer = 0;
    uint64_t original = 0;  // the process that runs under the receiver's ID at its known address
  };
  std::optional<Process> process;
  std::optional<Secret> secret;
  std::optional<VoterReport> voters;
  std::optional<FailoverOptions> failover;
  std::optional<Placement> placement;
  std::optional<Millis> ping_ms;  // in a ping on a link that the receiver has opened, and in its pong
  std::optional<MemberReport> member;
  std::optional<SettingsReport> settings;
  struct FailedPrimary {  // the receiver's; see copies/primary_wait.h
    NodeId id;
    ReplicationOffset settled_offset = 0;
    Millis awaited_ms = 0;
  };
  std::optional<FailedPrimary> failed_primary;
};

struct GossipBody {
  std::vector<GossipEntry> entries;
  Extensions extensions;
};
struct FailBody {
  NodeId node;
};
// Channel and message together. A longer message would not be accepted by the other nodes.
inline constexpr size_t kPublishBytesMax = (size_t{1} << 30) - 4096;
struct PublishBody {  // kPublish and kPublishShard
  std::string channel;
  std::string message;
};
struct UpdateBody {
  Epoch config_epoch = 0;
  NodeId node;
  SlotSet slots;
};
struct EmptyBody {};  // auth-req, auth-ack, mfstart, module (ignored)

struct Message {
  Header header;
  std::variant<GossipBody, FailBody, PublishBody, UpdateBody, EmptyBody> body;
};

std::string Encode(const Message& message);

// How long the message at the head of `bytes` is: 0 = not enough bytes yet to tell; nullopt = not this protocol
// (bad signature or an impossible length): the link should be closed.
inline constexpr size_t kMessagePrefix = 8;  // signature and total length
std::optional<uint32_t> FramedLength(std::string_view bytes);

// `bytes` is a message that Encode has returned.
MessageType TypeOf(std::string_view bytes);

struct DecodeError {
  std::string reason;
};
// `bytes` is one whole framed message.
std::variant<Message, DecodeError> Decode(std::string_view bytes);

}  // namespace tessera::cluster
