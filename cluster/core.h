// One node's whole knowledge of the cluster and every decision it takes: a value. Here is now, here is an event; it
// answers with effects. No clock, socket, file, keyspace or randomness of its own; the shell (server/cluster/) and the
// simulator (tests/sim/) drive the same code. Not thread-safe; one owner.
//
// Every `now` is of a clock that only runs forward, to which 0 is long ago: timeouts and leases must not notice when
// somebody sets the wall clock. Only dates that leave the node are the wall clock's (UnixTime).
//
// Order is part of the effects: they must be carried out in the order given, and a SaveState with `must_sync` must be
// durable before any effect behind it is carried out (a vote or an epoch is on disk before a message relies on it).
//
// What a shell does, in short:
//   start    Construct (or Load), write StateText() durably, give ReplicationStatus, then Tick. The first Ticks open
//            the links and, for a replica, emit FollowPrimary. A new node has no address until a MEET tells it.
//   running  ReplicationStatus then Tick at least every 100 ms and whenever NextTick() is reached. Never call the core
//            from within the carrying out of an effect.
//   links    OpenLink is answered later by LinkOpened or LinkClosed. The core sends only on open links. CloseLink is
//            final: no LinkClosed follows it, and events of a link the core no longer knows are ignored.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "cluster/base/copy.h"
#include "cluster/base/types.h"
#include "cluster/base/voters.h"
#include "cluster/membership/failure_reports.h"
#include "cluster/sync/in_sync_set.h"

namespace tessera::cluster {

struct GroupOptions {
  std::string name;                  // empty: the node belongs to a cluster
  std::vector<std::string> members;  // AskSeeds is answered with their addresses
  bool witness = false;
  uint16_t sentinel_port = 0, primary_port = 0;  // only passed on to the other members
};

// The cluster-* options of the configuration, plus what the node announces. May be replaced at run time (SetOptions).
struct Options {
  Millis node_timeout_ms = 15000;
  Millis ping_interval_ms = 0;  // 0 = half the node timeout, which is the most in any case: the lease lives by pongs
  int replica_validity_factor = 10;
  int migration_barrier = 1;
  int min_replicas_to_write = 0;
  bool allow_replica_migration = true;
  bool require_full_coverage = true;
  bool replica_no_failover = false;
  bool allow_reads_when_down = false;
  bool allow_pubsubshard_when_down = true;
  InSyncOptions in_sync;
  Millis repl_ping_replica_period_ms = 10000;  // for the data-age rule of elections
  Endpoint announced;               // ports as peers shall see them; ip empty = let peers learn it from the socket
  bool tls_cluster = false;         // the bus and the announced main port are the TLS ones
  std::string human_nodename;       // cluster-announce-human-nodename
  int preferred_endpoint_type = 0;  // 0 ip, 1 hostname, 2 unknown-endpoint
  bool has_seeds = false;           // AskSeeds is answered
  bool all_vote = false;            // cluster-voters all
  bool has_shape = false;           // other nodes cannot make it forget a node that answers or owns slots
  bool abstains = false;            // this node asks to be left out of the listed voters
  bool ignores_meet = false;        // a MEET message from an unknown node counts as a PING
  GroupOptions group;

  bool in_group() const { return !group.name.empty(); }
};

using LinkId = uint64_t;  // given by the core for outbound links, by the shell (high bit set) for inbound ones
inline constexpr LinkId kInboundLinkBit = 1ull << 63;
// So many inbound links may be open of which no known node has spoken; of more the oldest is closed, so that whoever
// connects and says nothing costs no more than this.
inline constexpr size_t kStrangersMax = 64;

// ---- events ----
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

using Event = std::variant<Tick, LinkOpened, LinkClosed, LinkAccepted, LinkOutdated, MessageReceived, ReplicationStatus,
                           SlotsWithKeys, TakeOverRefused, OwnAddress, SeedsResolved, Confirmations>;

// ---- effects ----
struct Send {
  LinkId link;
  std::string bytes;
};
struct OpenLink {
  LinkId link;
  NodeId node;
  std::string ip;
  uint16_t bus_port;
  std::string hostname;
  bool by_name = false;  // resolve `hostname` and dial what it says now; `ip` is where the node used to be
};
// Nodes are missing: resolve the configured seeds (without blocking) and give SeedsResolved.
struct AskSeeds {};
// Write SecretText() beside nodes.conf, for the owner's eyes only.
struct SaveSecret {
  bool soon = true;  // else within seconds: only who else has the secret has changed
};
struct CloseLink {
  LinkId link;
};
// Write StateText() to nodes.conf.
struct SaveState {
  bool must_sync;
  // The sync is needed only because a slot moved by hand. Thousands of these may follow each other.
  bool slot_moved = false;
};
// Ownership lost: the data is no longer ours.
struct DropKeysInSlots {
  SlotSet slots;
};
// Become (or re-point as) a replica of it.
struct FollowPrimary {
  NodeId id;
  Endpoint endpoint;
};
// A promotion is decided and BecomePrimary follows when it is durable, which a failing disk may delay: the data must
// stay as it was until then.
struct StopFollowing {};
struct BecomePrimary {};  // stop replicating, keep the data, accept writes
// A replica leaves its shard: stop replicating, and drop all keys, from the files too. It comes before the save. A
// primary that started with those keys would claim their slots.
struct EmptyDataset {};
// Start a new replication history, so far ahead of the present offset (restart.h).
struct SkipOffsets {
  ReplicationOffset distance;
};
// Manual failover, or a doubt: clients' writes wait. The latest `until_ms` counts.
struct PauseWrites {
  Millis until_ms;
};
struct ResumeWrites {};
// A replica of another make knows no request for it on the bus: send it CLUSTER FAILOVER as a client would. Only a
// refusal is reported back; a replica that does it is heard on the bus.
struct AskToTakeOver {
  NodeId id;
  Endpoint endpoint;
};
// Heard from the bus: deliver to local clients.
struct Publish {
  bool sharded;
  std::string channel;
  std::string message;
};
struct SlotMapChanged {};  // routing or state() changed
enum class Severity { kDebug, kVerbose, kNotice, kWarning };
struct Note {
  Severity severity;
  std::string text;
};

using Effect = std::variant<Send, OpenLink, CloseLink, SaveState, DropKeysInSlots, FollowPrimary, StopFollowing,
                            BecomePrimary, EmptyDataset, SkipOffsets, PauseWrites, ResumeWrites, AskToTakeOver,
                            AskSeeds, SaveSecret, Publish, SlotMapChanged, Note>;
using Effects = std::vector<Effect>;

// What CLUSTER INFO tells.
struct InfoFigures {
  bool ok = false;
  size_t slots_assigned = 0, slots_ok = 0, slots_pfail = 0, slots_fail = 0;
  size_t known_nodes = 0;
  size_t size = 0;  // primaries with slots
  Epoch current_epoch = 0, my_epoch = 0;
  int voters = 0, reachable_voters = 0;
  uint64_t messages_sent = 0, messages_received = 0;
  uint64_t links_over_buffer_limit = 0;
};

// What this node knows of one node (itself included).
struct NodeView {
  // ---- read of every node ten times a second, and so beside each other
  uint16_t flags = 0;
  uint16_t abilities = 0;  // Ability bits, as last told
  int slot_count = 0;
  bool in_voter_list = false, in_next_voter_list = false, votes_with_slots = true;  // see Votes()
  LinkId outbound = 0;  // 0 = none
  bool outbound_connected = false;
  // By a link of its own: it knows this node. Nodes of nodes.conf count as if they had, for who was removed from the
  // cluster while this process was down is not to come back by itself.
  bool called = false;
  // ping_sent_ms: 0 = no ping is waiting for its pong.
  Millis created_ms = 0, ping_sent_ms = 0, pong_received_ms = 0, data_received_ms = 0, outbound_created_ms = 0;
  // When the last ping that it answered had left: before that plus the node timeout it cannot take us for failing.
  Millis answered_ms = 0;
  Millis granted_until_ms = 0;  // see exclusive_lease.h
  Millis hung_up_ms = 0;     // when it ended its link to us; 0 = has answered since
  bool gone = false;         // our link to it was ended or refused; no word and no new link since
  Millis introduced_ms = 0;  // when it was last told of this node for lack of a call
  Millis lost_since_ms = 0;  // without a link of ours; 0 = connected
  Millis claim_ms = 0;       // when it was last said to be elsewhere, see `claim`

  NodeId id;
  NodeId shard_id;
  std::string human_nodename;
  Endpoint endpoint;
  NodeId primary;  // when a replica
  Epoch config_epoch = 0;
  ReplicationOffset offset = 0;
  Copy copy;
  uint64_t voters_version = 0;
  bool claims_slots = false;  // in its last message, whether or not they are its own here
  MemberReport member;
  bool volume_lost = false;  // a new, empty node answers in its place
  Millis fail_since_ms = 0, orphaned_since_ms = 0, voted_at_ms = 0;
  NodeId voted_for;  // at voted_at_ms
  Millis promoted_ms = 0;  // when this node learned that it has become a primary
  SlotSet slots;     // only for primaries
  LinkId inbound = 0;
  Millis inbound_created_ms = 0;
  std::string internal_secret;        // by which nodes of Redis 8 know each other as clients; empty: of another make
  bool knows_only_hostnames = false;  // of extensions: Redis 7.0 logs every other one
  FailureReports failure_reports;
  // ---- how sure we are of its address (addresses.cc)
  bool proven = false;            // knew the cluster's secret since this process runs
  bool ordered = false;           // in handshake because an operator said MEET here
  std::string other_ip;           // calls from there too, and answers there
  Millis claim_answered_ms = 0;   // a pong from where we know it, since the claim below
  Millis next_probe_ms = 0;       // by name
  std::optional<Endpoint> claim;  // it is said to be there now; settled a moment later, should the old place not answer
  Millis refusal_noted_ms = 0;
  bool is(uint16_t flag) const { return flags & flag; }
};

bool IsNumericAddress(std::string_view text);  // IPv4 or IPv6

// Whether a slot moves key by key, and to or from which node.
struct SlotMark {
  enum class Kind : uint8_t { kStable, kMigrating, kImporting };
  Kind kind = Kind::kStable;
  NodeId node = {};
  bool operator==(const SlotMark&) const = default;
};
using MarksBySlot = std::map<Slot, SlotMark>;

enum class FailoverMode { kPlain, kForce, kTakeover };
enum class ResetMode { kSoft, kHard };

// A primary's hand-over before it leaves (hand_over.cc).
enum class HandOverState { kNone, kUnderWay, kDone, kFailed };
struct ReplicaProgress {
  NodeId id;
  ReplicationOffset offset = 0;  // acknowledged
};

class Core {
 public:
  // A fresh node with a random id drawn from `seed`, or the one a nodes.conf text describes.
  Core(Options options, uint64_t seed, Millis now);
  // Parses nodes.conf. On failure returns null and sets `error` (line and reason).
  static std::unique_ptr<Core> Load(Options options, uint64_t seed, Millis now, std::string_view text,
                                    std::string* error);
  ~Core();
  Core(const Core&) = delete;

  // The secret's file. What cannot be read is refused (false) and the secret the core drew for itself stays.
  bool LoadSecret(std::string_view text);
  std::string SecretText() const;

  Effects Handle(Millis now, const Event& event);
  // Until when a primary in state ok may serve without asking again; the shell calls CheckLease before it serves a
  // client later than that. A process that slept through it must not answer one request before it looked at the clock.
  Millis lease_until_ms() const;
  void CheckLease(Millis now, Effects& effects);
  // This primary may have been replaced: its lease is over, or it stood still without its clock showing it. Until it
  // knows better no write is acknowledged.
  bool in_doubt() const;
  void SetOptions(Millis now, Options options, Effects& effects);
  const Options& options() const;
  // Latest instant by which the core wants a Tick.
  Millis NextTick() const;

  // ---- commands: empty string = done, otherwise the error reply's text without '-' ("ERR ...") ----
  using Error = std::string;
  Error Meet(Millis now, std::string_view ip, int port, int bus_port, Effects& effects);
  Error Forget(Millis now, std::string_view id, Effects& effects);
  Error AddSlots(Millis now, const SlotSet& slots, Effects& effects);
  Error DelSlots(Millis now, const SlotSet& slots, Effects& effects);
  Error FlushSlots(Millis now, bool dataset_empty, Effects& effects);
  Error SetSlotMigrating(Millis now, Slot slot, std::string_view to, Effects& effects);
  Error SetSlotImporting(Millis now, Slot slot, std::string_view from, Effects& effects);
  Error SetSlotStable(Millis now, Slot slot, Effects& effects);
  // `keys_in_slot`: this node's number of keys in `slot`, asked by the shell beforehand.
  Error SetSlotNode(Millis now, Slot slot, std::string_view owner, size_t keys_in_slot, Effects& effects);
  // As a replica: the primary has changed a mark. False if the mark names a node that is not known yet.
  bool CopyPrimaryMark(Millis now, Slot slot, const SlotMark& mark, Effects& effects);
  // As a replica: whether the keys of these slots of other shards are to be dropped at a promotion.
  void SetKeysStale(Millis now, const SlotSet& slots, bool stale, Effects& effects);
  // The change of owner at the end of an atomic slot migration, at the giver and at the taker (slot_migration.cc).
  Error GiveSlots(Millis now, const SlotSet& slots, std::string_view to, Effects& effects);
  struct Grant {
    Millis asked_ms;    // when the taker asked for the slots
    Millis granted_ms;  // when it heard that it has them
  };
  static constexpr std::string_view kNotYet = "TRYAGAIN";  // in some milliseconds
  Error TakeSlots(Millis now, const SlotSet& slots, std::string_view from, const Grant& grant, Effects& effects);
  Error Replicate(Millis now, std::string_view id, bool dataset_empty, Effects& effects);
  // Leaves its primary and becomes an empty one without slots; a primary stays what it is.
  Error ReplicateNobody(Millis now, Effects& effects);
  Error Failover(Millis now, FailoverMode mode, Effects& effects);
  // Asks one replica after another, the one with most data first, to take over by a manual failover, for at most
  // `limit_ms`. `online` are the replicas that are synchronised. hand_over() tells what became of it. Clients' writes
  // are paused only while a replica is at it, and stay so until the end once one was. After it nothing is said on the
  // bus; CancelHandOver, also then, is for who stays after all.
  Error HandOver(Millis now, Millis limit_ms, std::vector<ReplicaProgress> online, Effects& effects);
  void CancelHandOver(Millis now, Effects& effects);
  // In a group, on any member: the primary hands over to `to`, or to its best replica if `to` is empty.
  Error StartGroupFailover(Millis now, const NodeId& to, Effects& effects);
  Error Reset(Millis now, ResetMode mode, bool dataset_empty, Effects& effects);
  Error SetConfigEpoch(Millis now, Epoch epoch, Effects& effects);
  // Returns "BUMPED n" or "STILL n" in `reply`.
  Error BumpEpoch(Millis now, std::string& reply, Effects& effects);
  // Sends this node's slots, role and forgotten nodes to all others now, ahead of the next pings.
  void Announce(Millis now, Effects& effects);
  // To every node (plain), or to the nodes of this shard (sharded).
  void BroadcastPublish(Millis now, bool sharded, std::string_view channel, std::string_view message, Effects& effects);

  // ---- questions ----
  const NodeId& self() const;
  const NodeView& me() const;
  const NodeView* Find(std::string_view id) const;  // full id
  const std::map<NodeId, NodeView>& nodes() const;
  bool ok() const;  // cluster_state
  // Whether no acquaintance is being made any more, here or by a node that joins: what CLUSTER MEET waits for.
  bool Acquainted() const;
  const NodeView* OwnerOf(Slot slot) const;  // null = unassigned
  const NodeView* MigratingTo(Slot slot) const;
  SlotSet Migrating() const;  // all such slots
  const NodeView* ImportingFrom(Slot slot) const;
  MarksBySlot Marks() const;  // all migrating and importing slots
  SlotSet Unclaimed() const;  // their owner no longer claims them, and no other node has done so yet
  SlotSet InTransit() const;  // whole, from here or to here: nobody is served there for a moment
  bool ManualFailoverInProgress() const;
  // Synchronous replication (in_sync.h). Any call that takes `now` may change the state.
  const InSyncState& in_sync() const;
  const NodeView* NodeWithoutInSync() const;  // a voter or a node of this shard that cannot take part; null: none
  // This primary has restarted, and a replica may have more data (restart.h). No replica may synchronise meanwhile.
  bool ComparesWithReplicas() const;
  // Whether the node at the other end is one of the cluster's, as far as it has told.
  bool IsOfKnownNode(LinkId link) const;
  std::string StateText() const;                                   // nodes.conf, vars line included
  std::string NodesText(Millis now, Audience who) const;           // CLUSTER NODES
  std::string NodeLine(const NodeView& node, Audience who) const;  // one line of it (CLUSTER REPLICAS)
  InfoFigures Figures() const;                                     // of CLUSTER INFO
  std::string InfoText() const;                                    // CLUSTER INFO
  HandOverState hand_over() const;
  int FailureReports(Millis now, std::string_view id, Error* error) const;
  Epoch current_epoch() const;
  const Voters& voters() const;
  std::string_view MemberName(const NodeId& id) const;  // in a group; empty if the node is no member
  const std::string& GroupWaitsFor() const;             // why this member has no role yet; empty if it has one
  Millis UnixTime(Millis instant) const;  // of an instant in a NodeView; 0 stays 0

  struct Impl;  // core_impl.h

 private:
  std::unique_ptr<Impl> impl_;
};

}  // namespace tessera::cluster
