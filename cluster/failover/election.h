// A replica as a candidate: when it stands for election, and when it has won. voter.h is the other side.
//
// A replica stands only if it has caught up with its primary (base/copy.h), its data is recent, and its disk works.
// Otherwise it waits for a better copy, such as the primary's files, until no such copy can exist.
//
// The replica with the most data stands as soon as it knows its siblings' offsets. Each of the others stands a second
// after the one before it. A candidate requests votes in a new epoch, and takes over with a majority.
//
// If several replicas request votes in the same epoch, all may fail. So they ask again, one after the other (rivals.h).
// That needs voters that vote again, as Tessera and newer versions of Valkey do. Redis gives no second vote for a long
// time. If a Redis node votes, the candidates use its random delay of half a second or more, and take turns.
#pragma once

#include <optional>
#include <random>
#include <set>

#include "cluster/copies/own_copy.h"
#include "cluster/copies/primary_wait.h"
#include "cluster/failover/manual_failover.h"
#include "cluster/failover/rivals.h"
#include "cluster/membership/decisions.h"
#include "cluster/membership/view.h"
#include "cluster/sync/in_sync.h"

namespace tessera::cluster {

class Election {
 public:
  Election(const ClusterView& view, const OwnCopy& copy, const PrimaryWait& primary_wait, const InSync& in_sync,
           const ManualFailover& manual, std::mt19937_64& random)
      : view_(view), copy_(copy), primary_wait_(primary_wait), in_sync_(in_sync), manual_(manual), random_(random) {}

  // Takes the next step: schedules an election, requests the votes, or takes over.
  Decisions Advance();
  void Cancel() { attempt_ = {}; }

  bool scheduled() const { return attempt_.phase != Phase::kIdle; }
  bool requested() const { return attempt_.phase == Phase::kRequested || attempt_.phase == Phase::kCollided; }
  // When the votes are to be requested. 0 if that is not planned, or has happened.
  Millis due_ms() const { return requested() ? 0 : attempt_.at_ms; }
  // Whether a message from `sender` may allow the next step.
  bool DependsOn(const NodeView& sender) const;
  // Whether this replica's data allows it to replace `primary` without an operator.
  bool MayStand(const NodeView& primary) const { return ReasonNotToStand(primary) == Obstacle::kNone; }
  InSync::Candidacy Candidacy() const;
  // A candidacy that is no longer published must not win.
  void WithdrawUnlessOpen();

  Decisions OnVote(const NodeView& voter, Epoch epoch);
  // Another replica has requested votes.
  Decisions OnRival(const NodeView& rival, Epoch epoch);
  // This node has voted for `candidate`. A sibling gets time to win.
  void OnVotedFor(const NodeView& candidate);

 private:
  enum class Obstacle : uint8_t {
    kNone,
    kLoading,
    kDataLost,
    kForeignData,
    kEmpty,
    kDataAge,
    kBehind,
    kDiskFails,
    kLacksWrites,
    kBetterCopy,
    kLongerCopy,
    kNotInSync,
    kWaitingDelay,
    kWaitingRival,
    kExpired,
    kWaitingVotes
  };
  // An attempt expires in any phase, TimeoutMs() after `at_ms`. docs/internals/failover.md has a diagram.
  enum class Phase : uint8_t {
    kIdle,
    kScheduled,  // it waits for `at_ms`, and for rivals that go first
    kRequested,  // it counts the votes
    kCollided,   // likewise, but a rival has requested the same epoch, so this node is in the queue
    kQueued,     // it has given up the collided request, and repeats it when no rival is ahead in the queue
  };
  struct Attempt {
    Phase phase = Phase::kIdle;
    Millis at_ms = 0;  // when the votes are, or were, to be requested
    Millis begun_ms = 0, requested_ms = 0;
    bool prompt = false;  // no voter needs the long delay
    int needed = 0;       // votes
    int rank = 0;
    Epoch epoch = 0;
    uint64_t voters_version = 0;
    std::set<NodeId> votes;
    int collisions = 0;
    Millis yields_until_ms = 0;   // to a sibling that has this node's vote
    Millis sibling_asked_ms = 0;  // one of a worse rank
    Epoch timed_out_epoch = 0;    // of the last request that was given up for lack of votes
    int late_votes = 0;           // how often such a request was granted after all
  };

  bool queued() const { return attempt_.phase == Phase::kCollided || attempt_.phase == Phase::kQueued; }
  bool MayMove(Phase next) const;
  void MoveTo(Phase next);  // the only function that changes the phase within an attempt
  void Withdraw();          // the votes of the last request no longer count
  bool HasExpired() const { return view_.now - attempt_.at_ms > TimeoutMs(); }
  Obstacle ReasonNotToStand(const NodeView& primary) const;
  bool IsBetterSibling(const NodeView& node) const;
  int Rank() const;
  bool SiblingsHaveReported() const;
  std::optional<Millis> EqualSinceMs(const NodeView& primary) const;
  Millis DataAgeMs(const NodeView& primary) const;
  Millis TimeoutMs() const;
  bool Elects(const std::set<NodeId>& votes) const;
  bool AwaitsSlowDisk() const;
  bool YieldsToRival(bool manual) const;
  void GiveUpLostRequest(bool yields);
  Decisions Schedule(const NodeView& primary, bool manual);
  Decisions Reschedule();
  Decisions RequestVotes(const NodeView& primary, bool manual);
  Decisions CountVotes(bool manual);
  Decisions Report(Obstacle obstacle);
  Note Describe(Obstacle obstacle) const;

  const ClusterView& view_;
  const OwnCopy& copy_;
  const PrimaryWait& primary_wait_;
  const InSync& in_sync_;
  const ManualFailover& manual_;
  std::mt19937_64& random_;
  Rivals rivals_{view_};
  Attempt attempt_;
  Obstacle reported_ = Obstacle::kNone;
  Millis reported_ms_ = 0;
};

}  // namespace tessera::cluster
