// The inside of cluster::Core, private to cluster/*.cc. One state, split by subject over the files named below.
//
// A call from outside is a Turn: it fixes `now`, collects effects, and at its end runs what the handlers asked for
// later (elections, cluster state, saving). The SaveState of a turn stands before every other effect of that turn but
// StopFollowing, so whatever a message relies on is durable before it leaves.
#pragma once

#include <array>
#include <random>
#include <set>
#include <utility>

#include <fmt/core.h>

#include "cluster/base/invariant.h"
#include "cluster/bus/message.h"
#include "cluster/copies/restart.h"
#include "cluster/core.h"
#include "cluster/failover/disk_failover.h"
#include "cluster/group/group.h"
#include "cluster/membership/quorum.h"
#include "cluster/slots/late_slots.h"
#include "cluster/sync/in_sync.h"
#include "cluster/voting/electorate.h"
#include "cluster/voting/exclusive_lease.h"

namespace tessera::cluster {

inline bool IsPrimary(const NodeView& n) { return n.is(kPrimary); }
inline bool IsReplica(const NodeView& n) { return n.is(kReplica); }
inline bool Failed(const NodeView& n) { return n.is(kFail); }
inline bool Suspected(const NodeView& n) { return n.is(kPfail); }
inline bool InHandshake(const NodeView& n) { return n.is(kHandshake); }

// The role of `flags` as somebody else sent them: one at most.
inline uint16_t RoleIn(uint16_t flags) { return flags & kReplica ? kReplica : flags & kPrimary; }

inline size_t FirstSlot(const SlotSet& set) { return set._Find_first(); }
inline size_t NextSlot(const SlotSet& set, size_t slot) { return set._Find_next(slot); }

inline constexpr Millis kForgetMs = 60000;  // how long CLUSTER FORGET keeps a node out, here as in Redis

std::string FlagsText(uint16_t flags);       // "myself,master", as in CLUSTER NODES (nodes_conf.cc)
std::string NodeName(const NodeView& node);  // for notes: id, and the human name or address an operator knows

// Slots on their way from or to this node, and the other node of each. Mostly there is none.
class OpenSlots {
 public:
  NodeView* operator[](size_t slot) const {  // null: not on its way
    const auto found = others_.find(slot);
    return found != others_.end() ? found->second : nullptr;
  }
  void Open(size_t slot, NodeView* other) { others_[slot] = other; }
  void Close(size_t slot) { others_.erase(slot); }
  void CloseThoseOf(const NodeView* node) {
    std::erase_if(others_, [node](const auto& open) { return open.second == node; });
  }
  void CloseAll() { others_.clear(); }
  const std::map<size_t, NodeView*>& all() const { return others_; }

 private:
  std::map<size_t, NodeView*> others_;
};

struct Core::Impl {
  Impl(Options options, uint64_t seed, Millis now);

  // ---- state ----
  Options options;
  std::mt19937_64 rng;
  std::map<NodeId, NodeView> nodes;      // addresses of values are stable, also over a rename
  mutable std::vector<NodeView*> index;  // see AllNodes; empty = rebuild
  NodeView* me = nullptr;
  Epoch current_epoch = 0;
  Epoch last_vote_epoch = 0;
  Epoch saved_epoch = 0;  // the current epoch as it was when a save was last asked for

  std::array<NodeView*, kSlotCount> owner{};
  OpenSlots migrating_to, importing_from;
  SlotSet assigned;
  // Slots that went away from this node or its primary. Their keys are dropped at a start and at a promotion.
  SlotSet emptied;
  // Slots whose owner stopped claiming them while nobody else does: still routed to it, but anybody may claim them.
  SlotSet unclaimed;

  // What an operator moved here a moment ago, and from whom, until that one is heard to know it. Not saved.
  struct Moved {
    NodeId giver;
    Millis at_ms;
  };
  std::map<Slot, Moved> moved_here;

  // Slots given to another node that is to claim them. Not saved.
  struct Gift {
    NodeId taker;
    SlotSet slots;
    Millis given_ms;
    Millis answered_ms = 0;  // a majority, after the taker's time was up
  };
  std::vector<Gift> gifts;
  // Slots taken from their giver, until it and a majority have heard of it.
  struct NewClaim {
    NodeId giver;
    SlotSet slots;
    Millis since_ms = 0;  // 0: none
  };
  NewClaim claim;
  LateSlots late_slots{*this};

  struct Link {
    NodeView* node = nullptr;  // inbound: once the sender is known
    LinkId successor_of = 0;   // until it is open
    bool inbound = false;
    bool open = false;
    Millis created_ms = 0;
    // A probe looks who answers at an address (`node`, if set, is expected there) and is adopted or closed.
    bool probe = false;
    bool by_name = false;
    Endpoint target = {};
    std::string member = {};  // the group member whose name leads there
    // Who is at the other end: abilities as told on this link, the question put there and the one to be answered.
    uint16_t abilities = 0;
    std::string nonce = {}, owed = {};
    NodeId owed_to = {};
    bool proven = false;
    Endpoint proven_at = {};  // ip and bus_port in the proof
    int failed_proofs = 0;
    unsigned proofs_sent = 0;
    std::string local_ip = {}, peer_ip = {};
    int extra_pings = 0;  // since the secret changed last
    Millis last_ping_ms = 0;
  };
  std::map<LinkId, Link> links;
  LinkId next_link = 1;
  std::map<NodeId, Millis> forgotten;  // CLUSTER FORGET: not to be learned from gossip until then
  std::map<NodeId, Millis> met;        // when a handshake with it was completed, in this process

  Secret secret;
  std::vector<Secret> former;        // believed as well, never handed out
  std::set<NodeId> holders;          // have proven it once: believed under a new address only with a proof
  std::set<NodeId> up_to_date;       // proved with `secret` itself in this life
  std::map<NodeId, Secret> offered;  // by nodes that have another one
  Millis next_seeds_ms = 0;
  // Whether `links` has to be looked through at all, which it is ten times a second.
  bool unproven_links = true, probing = true;

  Electorate electorate{*this};
  ExclusiveLease lease;
  Group group{*this};

  bool state_ok = false;
  int size = 1;  // primaries that serve slots as of the last UpdateState, for CLUSTER INFO
  Millis first_state_check_ms = 0;
  Millis minority_since_ms = 0;
  struct Collision {
    NodeId with;
    Epoch epoch;
    Millis seen_ms;
  } collision{};             // the last one that was seen, and when at first
  Millis superseded_ms = 0;  // when this node was last told of a newer owner of its slots whom it does not know
  Millis lease_until_ms = 0;
  Millis doubt_until_ms = 0;         // at least; 0 = none
  Millis wall_ahead_ms = 0;          // see Tick
  bool own_address_guessed = false;  // see OwnAddress
  Millis joining_since_ms = 0;       // 0 = it is not
  Millis joined_ms = 0;              // when it began to join; 0 = it never did, or may have been replaced before
  bool known_before = false;         // others may know it, with slots, and have replaced it since
  Millis last_tick_ms = 0;
  Millis next_random_ping_ms = 0;
  std::array<uint64_t, kMessageTypeCount> sent{};
  std::array<uint64_t, kMessageTypeCount> received{};
  uint64_t links_over_buffer_limit = 0;

  // Until the data is loaded: slots that were lost meanwhile, whose keys may be loaded still.
  bool loading = true;
  SlotSet lost_while_loading;

  ReplicationStatus replication;
  // Whom the shell was last told to follow; none as primary.
  std::optional<FollowPrimary> following;
  CopyTracker copy;
  // While the copy is foreign: this node brought no other shard's data, so any data in its files is this shard's.
  bool joined_clean = false;
  struct Restart {
    LoadedFiles files;
    Millis loaded_ms = 0;
    Millis next_request_ms = 0;
  };
  std::optional<Restart> restart;  // see restart.h

  InSync in_sync{*this};

  struct Election {
    Millis at_ms = 0;  // when the votes are (or were) asked for; 0 = never scheduled
    Millis begun_ms = 0, asked_ms = 0;
    bool prompt = false;  // no voter needs the long delay
    bool requested = false;
    int needed = 0;  // votes
    int rank = 0;
    Epoch epoch = 0;
    std::set<NodeId> voters;
    int collisions = 0;          // with rivals that are voters
    Millis yields_until_ms = 0;  // to such rivals
  };
  Election election;
  // The living primary that this one replaced, and until when that one may vote for their shard still.
  NodeId predecessor;
  Millis predecessor_votes_until_ms = 0;
  bool predecessor_overruled = false;  // by a TAKEOVER that it has not acknowledged
  enum class CannotFailOver {
    kNone,
    kLoading,
    kDataLost,
    kForeignData,
    kDataAge,
    kBehind,
    kDiskFails,
    kBetterCopy,
    kNotInSync,
    kWaitingDelay,
    kExpired,
    kWaitingVotes
  };
  CannotFailOver cannot_fail_over = CannotFailOver::kNone;
  Millis cannot_fail_over_noted_ms = 0;

  struct ManualFailover {
    Millis end_ms = 0;  // 0 = none under way
    // On the primary.
    NodeView* replica = nullptr;
    bool writes_paused = false;  // the shell confirmed: offsets announced from now on are final
    // On the replica.
    bool can_start = false;
    std::optional<ReplicationOffset> primary_offset;
    bool primary_restarted = false;  // it has asked for this failover, because it has less data (restart.h)
  };
  ManualFailover manual;

  struct HandOver {
    HandOverState state = HandOverState::kNone;
    Millis begin_ms = 0, end_ms = 0;
    std::vector<NodeId> untried;  // the best one last
    NodeId asked;
    Millis asked_ms = 0;
    bool began = false;        // the one asked answered with its MFSTART
    bool writes_held = false;  // a pause that outlives a replica's failed attempt
    bool speaks = false;       // although it has handed over
  };
  HandOver leaving;
  DiskFailover disk_failover;

  Millis UnixTime(Millis instant) const { return instant == 0 ? 0 : instant + wall_ahead_ms; }

  // ---- the turn ----
  Millis now = 0;
  Effects* out = nullptr;
  size_t turn_begin = 0;
  bool save_wanted = false;
  bool sync_wanted = false;
  bool slot_sync_wanted = false;
  bool sync_owed = false;  // outlasts the turn
  bool state_check_wanted = false;
  bool doubt_check_wanted = false;
  bool failover_check_wanted = false;
  bool manual_check_wanted = false;
  bool map_changed = false;
  bool promoted = false;
  bool voted = false;
  bool left_primary = false;

  class Turn {
   public:
    Turn(Impl& impl, Millis now, Effects& effects) : impl_(impl) { impl.BeginTurn(now, effects); }
    ~Turn() { impl_.EndTurn(); }
    Turn(const Turn&) = delete;

   private:
    Impl& impl_;
  };
  void BeginTurn(Millis now, Effects& effects);
  void EndTurn();
  void WantSave() { save_wanted = true; }
  void WantDurableSave() { save_wanted = sync_wanted = true; }
  void WantDurableSaveOfMovedSlot() { save_wanted = slot_sync_wanted = true; }
  // For news about others; the next tick saves it at the latest. Until this node acts again, losing it is the same as
  // never having heard it. Those who only watch a reshard so need not write to their disks at each slot.
  void WantSaveBeforeActing() { sync_owed = true; }
  template <typename E>
  void Emit(E effect) {
    out->push_back(std::move(effect));
  }
  template <typename... Args>
  void Say(Severity severity, fmt::format_string<Args...> format, Args&&... args) {
    Emit(Note{severity, fmt::format(format, std::forward<Args>(args)...)});
  }

  // ---- node_table.cc: nodes, roles, slots, links ----
  NodeId RandomId();
  NodeView* Lookup(const NodeId& id);
  NodeView* LookupText(std::string_view id);
  NodeView* PrimaryOf(const NodeView& node) { return node.primary.empty() ? nullptr : Lookup(node.primary); }
  // `nodes` in order. What runs ten times a second goes through this: it need not wait for one node's memory to find
  // the next one. Not to be held while nodes come or go.
  const std::vector<NodeView*>& AllNodes() const;
  Quorum quorum() const { return Quorum(AllNodes(), electorate.voters()); }
  NodeView* RandomNode();
  NodeView* AddNode(const NodeId& id, uint16_t flags);
  void RemoveNode(NodeView* node);
  void RenameNode(NodeView* node, const NodeId& id);
  void Forget(NodeView* node, Millis until);
  bool IsForgotten(const NodeId& id);
  void SetPrimary(NodeView* node, NodeView* primary);  // only the pointer and what hangs on it
  void BecomeKnownPrimary(NodeView* node);             // another node, or this one
  void BecomeKnownReplica(NodeView* node, NodeView* primary);
  void BecomeReplicaOf(NodeView* primary);  // this node
  void ReconcileReplication();              // tells the shell whom to follow, or that nobody
  void SetShard(NodeView* node, const NodeId& shard);
  void AssignSlot(Slot slot, NodeView* node);
  void UnassignSlot(Slot slot);
  int UnassignSlotsOf(NodeView* node);
  bool HasOpenSlots() const;  // migrating and importing marks
  void CloseOpenSlots();
  Epoch MaxEpoch() const;
  bool BumpConfigEpoch();  // without consensus; false = already the greatest
  void ApplyOptions();     // what this node announces
  // Of a message's two ports for a node. Nodes of another make are all of one kind with this one.
  static bool TlsComesFirst(const Header& header, const Options& options) {
    return header.abilities != 0 ? (header.abilities & kBusIsTls) != 0 : options.tls_cluster;
  }
  uint16_t MainPort(const Endpoint& e) const { return options.tls_cluster ? e.tls_port : e.port; }
  void OpenLinkTo(NodeView* node);
  void CloseLinkById(LinkId id);
  void RenewLink(LinkId old);
  void DetachLink(LinkId id);
  void OnLinkAccepted(LinkId id);
  void OnLinkOpened(LinkId id);
  void OnLinkClosed(const LinkClosed& event);
  void AttachInbound(LinkId id, Link& link, NodeView* node);

  // ---- gossip.cc: what is sent, and what is learned of third nodes ----
  uint16_t OwnAbilities() const;
  Message MakeMessage(MessageType type);
  void SendMessage(LinkId link, const Message& message);
  void Broadcast(const Message& message);
  // `about` are told of in any case, others by chance.
  void SendPing(LinkId link, MessageType type, const std::vector<const NodeView*>& about = {});
  enum class PongTo { kEverybody, kSiblings };
  void BroadcastPong(PongTo whom, const std::vector<const NodeView*>& about = {});
  void SendUpdate(NodeView* to, NodeView* about);
  void LearnGossip(const Header& header, const GossipBody& body, NodeView* sender);
  void LearnExtensions(const Extensions& extensions, NodeView* sender);
  void StartHandshake(std::string_view ip, uint16_t port, uint16_t bus_port);  // an operator's
  bool HandshakeInProgress(std::string_view ip, uint16_t port, uint16_t bus_port);

  // ---- joining.cc ----
  void StartJoining();  // if this node knows nobody
  void CheckJoining();
  bool KnownToAll() const;
  bool JoinedRecently() const;
  std::vector<const NodeView*> Everybody() const;

  // ---- receive.cc: one message ----
  struct Received {
    LinkId link_id;
    Link* link;
    const Message& message;
    const Header& header;
    const MessageReceived& event;
    NodeView* sender;  // null = unknown, still in handshake under this id, or not believed to be it
    NodeView* known;   // the node of that id, believed or not
  };
  void Receive(const MessageReceived& event);
  void ReceiveGossipMessage(Received& r);
  bool CompleteHandshake(Received& r);  // false = the message is done with
  void LearnHeader(Received& r);
  void LearnOwnAddress(const Received& r);
  void MoveTo(NodeView* node, Endpoint to);
  Endpoint EndpointFrom(const Received& r) const;
  void LearnRole(Received& r);

  // ---- addresses.cc ----
  void DrawSecret();
  void LeaveSecret(ResetMode mode);
  std::optional<Secret> SecretBeforeReset() const;
  void AddProof(Link& link, const NodeView* peer, Extensions& x);
  void LearnProof(Received& r, const Extensions& x);
  void AdoptSecret(const Secret& other, const NodeView& from);
  bool Trusts(const Received& r) const;
  bool SharesSecret(const NodeView& node) const { return holders.contains(node.id); }
  bool ProofsExchanged(const Link& link) const;
  bool HasToProve(const Link& link) const;
  bool TimeToAsk(const Link& link) const;
  void AskForProofs();
  void OnClaim(const Received& r);
  void Claim(NodeView* node, const Endpoint& to);
  void SettleClaims();
  void RefuseClaim(NodeView* node, const Endpoint& to, std::string_view why);
  void NoticeNewcomerInPlaceOf(NodeView* node, const Received& r);
  bool Probe(NodeView* node, const Endpoint& target, bool by_name);
  void ReceiveOnProbe(Received& r);
  void TickAddresses();
  void EndOldProbes();
  void OnSeeds(const SeedsResolved& seeds);
  void OnOwnAddress(const OwnAddress& event);

  // ---- failure_detector.cc ----
  void OnTick();
  void TickLinks();
  void PingOldestOfFew();
  void CheckNode(NodeView* node);
  bool IsLate(const NodeView& node) const;  // with its answer
  void AskWhoIsLate(NodeView* node);        // as somebody else says
  void IntroduceSelf(NodeView* node);
  Millis HandshakeTimeout() const;
  bool HasGrace(const NodeView& node) const;
  void BecomeFailedIfMajorityAgrees(NodeView* node);
  void TellSuspicion(const NodeView& suspect);
  void DeclareFailed(const NodeView& node);
  void BecomeFailed(NodeView* node);
  void ClearFailureIfAllowed(NodeView* node);
  Millis Lease() const;
  bool MayBeReplaced() const;  // without its knowledge: no majority spoke to it, or not long enough
  void KeepLease();
  void CheckLease();
  void CheckDoubt();
  Millis RejoinDelay() const;
  void UpdateState();

  // ---- config_update.cc ----
  void LearnClaims(NodeView* owner_claiming, Epoch epoch, const SlotSet& claimed);
  bool MovedHereFrom(Slot slot, const NodeView& claimant);
  void ForgetMovesKnownTo(const NodeView& node, const SlotSet& claimed);
  void LeaveSubReplication();
  void CorrectStaleClaims(const Received& r);
  void ResolveEpochCollision(NodeView* other);
  void OnUpdate(const Received& r, const UpdateBody& body);
  NodeView* SuccessorOf(const NodeView& primary);
  void OnSlotsWithKeys(const SlotsWithKeys& event);

  // ---- slot_marks.cc ----
  void WantSaveOfMarks();
  void PassMarksOn(const NodeView* replaced, NodeView* successor);
  void CloseOutdatedMarks();

  // ---- slot_migration.cc ----
  Millis TakeWithinMs() const;
  void ClaimAnew(Epoch step);
  void PingVoters(Millis since_ms);
  bool MajorityAnsweredSince(Millis instant) const;
  bool SourceKnowsClaim();
  void CheckClaim();
  void CheckGifts();
  void CheckSlotMigration();

  // ---- election.cc ----
  void HandleFailover();
  CannotFailOver ReasonNotToStand(const NodeView& primary);
  Millis ElectionTimeout() const;
  bool ElectionIsOpen();  // the votes that were requested can still win
  int RankAmongSiblings();
  bool SiblingsHaveSpoken() const;
  void NoticeRival(const Received& r);
  Millis DataAge() const;
  void NoteCannotFailOver(CannotFailOver reason);
  void VoteIfAllowed(const Received& r);
  bool PredecessorMayVote();
  void CountVote(const Received& r);
  void TakeOverPrimary();

  // ---- own_copy.cc, restart.cc ----
  Copy OwnCopy() const;
  void OnNewShard();
  void OnFilesLoaded(const SlotsWithKeys& event);
  void TrackCopy();
  void RequestPrimaryOffset();
  void ReportCopyIfChanged();
  // For a replica whose primary has restarted: it has not begun to synchronise again.
  bool HasCopyFromBeforeRestart() const {
    return !replication.primary_link_up && replication.dataset == Dataset::kWhole;
  }
  bool CheckRestart(bool about_to_serve);  // false: this primary must not serve yet

  // ---- manual_failover.cc ----
  Error StartManualFailover(FailoverMode mode);
  void OnManualFailoverStart(const Received& r);
  void OnReplicationStatus(const ReplicationStatus& status);
  void LearnPausedOffset(const Received& r);
  void CheckManualFailover();
  bool MayReplaceByHand() const;
  void CheckManualFailoverTimeout();
  void ResetManualFailover();

  // ---- hand_over.cc ----
  Error StartHandOver(Millis limit_ms, std::vector<ReplicaProgress> online);
  void AskNextToTakeOver();
  void TellSuccessor(const NodeView& successor);
  void CheckHandOver();
  void CheckDisk();  // disk_failover.cc
  // Its slots are with another and it is about to leave: from then on it says nothing. Listed voters
  // need to hear that it has stepped down, or its lease would block the successor.
  bool HandedOver() const {
    if (electorate.voters().listed()) return false;
    return leaving.state == HandOverState::kDone || (leaving.state == HandOverState::kUnderWay && IsReplica(*me));
  }
  void EndHandOver(HandOverState state);
  void OnAskedToTakeOver(const Received& r);
  void OnTakeOverRefused(const TakeOverRefused& event);

  // ---- replica_migration.cc ----
  void MigrateToOrphanIfBest();

  // ---- admin.cc, slot_admin.cc ----
  Error Replicate(std::string_view id, bool dataset_empty);
  void ReplicateNobody();
  void LeavePrimary();
  Error ForgetCommand(std::string_view id);
  Error Reset(ResetMode mode, bool dataset_empty);
  Error SetSlotNode(Slot slot, std::string_view id, size_t keys_in_slot);

  // ---- nodes_conf.cc ----
  void AppendNodeLine(std::string& text, const NodeView& node, std::optional<Audience> who) const;
  std::string StateText() const;
  std::string ParseState(std::string_view text);  // empty = fine, else line and reason
};

}  // namespace tessera::cluster
