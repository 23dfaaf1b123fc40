// A replica that is known to lack its failed primary's writes waits for that primary, for a limited time.
//
//   1. Each message of a primary has the offset of its settled writes. Those are the writes that are older than a
//      healthy replica's lag, or all writes once it stops. While a replica lacks them, the primary keeps the voters
//      informed. Its writes wait if that replica could be elected, and no majority confirms the offset.
//   2. A voter denies a candidate with a smaller offset until the wait is over, and sends it the remaining time.
//   3. The candidate stops asking for that long. The wait does not make its data older.
//
// The voters keep the time, because the replica may have been stalled or cut off. They save nothing, so the wait ends
// if they restart. Other servers report nothing, and Redis's rule elects there.
#pragma once

#include <deque>
#include <optional>

#include "cluster/bus/message.h"
#include "cluster/membership/decisions.h"
#include "cluster/membership/view.h"

namespace tessera::cluster {

class PrimaryWait {
 public:
  explicit PrimaryWait(const ClusterView& view) : view_(view) {}

  Decisions OnTick(bool is_synchronous);

  // ---- on a primary
  std::optional<SettledWrites> Report() const;
  Decisions BeginStop();
  void CancelStop() { stops_ = false; }
  // The last messages need an iteration of the event loop.
  bool MayExit() const { return !has_unsent_stop_; }

  // ---- on a voter
  // Whether this primary still loads while a replica waits. Clearing its FAIL would let each crash begin a new wait.
  bool StaysFailed(const NodeView& primary) const;
  bool MustWait(const NodeView& primary, const Header& request) const;
  std::optional<Extensions::FailedPrimary> NewsFor(const NodeView& peer) const;

  // ---- on a replica
  void OnNews(const Extensions::FailedPrimary& news);
  bool is_waiting() const { return view_.now < wait_.until_ms && view_.replication.offset < wait_.offset; }
  // The time spent waiting since this replica last received data.
  Millis WaitedMs() const;
  // The highest settled offset that this node or a voter has received.
  std::optional<ReplicationOffset> SettledOffsetOf(const NodeView& primary) const;

 private:
  struct Sample {
    Millis at_ms;
    ReplicationOffset offset;
  };
  struct Wait {
    NodeId primary = {};
    ReplicationOffset offset = 0;
    Millis since_ms = 0, until_ms = 0;
  };

  bool KnowsOwnData() const { return !view_.loading && !view_.restart; }
  bool MayBeSuccessor(const NodeView& node) const;
  Decisions WatchReplicas();
  Decisions AwaitMajority();
  Decisions InformVoters() const;
  Millis RemainingMs(const NodeView& primary) const;

  const ClusterView& view_;
  std::deque<Sample> samples_;  // of this primary's offset; the first one is settled
  bool stops_ = false, has_unsent_stop_ = false;
  Millis next_ping_ms_ = 0, next_news_ms_ = 0, paused_until_ms_ = 0;
  ReplicationOffset announced_ = 0, confirmed_ = 0;  // settled offsets: sent to the voters, and known to a majority
  std::optional<Sample> unconfirmed_;
  Wait wait_;
  Millis first_wait_ms_ = 0, earlier_waits_ms_ = 0;  // when the waits before `wait_` began, and their sum
};

}  // namespace tessera::cluster
