// Delays replies until the changes that they depend on are safe, without blocking the loop.
//
// Every change has a position in the propagation stream (ReplicationStream::position). The owner of each condition
// reports up to which position the condition is met. A held reply has one of three outcomes:
//
//   release   every condition has reached its position
//   fail      the client gets an error instead (UNCOMMITTED, or a WAITAOF whose file was turned off)
//   close     a condition has failed and the output cannot be replaced by errors, so the client is disconnected
//
// Connections hold their output here (held_output.h). WAIT and WAITAOF state a condition of their own, and block here
// until it is met. Loop thread.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <string_view>

#include "server/clients/session.h"
#include "server/execution/stream.h"

namespace tessera {

class Blocking;
class Clients;

class ReplyBarrier {
 public:
  enum Condition : uint8_t {
    kDisk,      // the AOF is written, and with appendfsync always synced (durability/aof_feed.h)
    kLease,     // this node was still the primary after its replicas were sent the change (write_lease.h)
    kReplicas,  // synchronous replication: the change is committed (commit_tracker.h)
    kConditionCount,
  };
  using Conditions = uint8_t;  // one bit for each
  static constexpr Conditions Only(Condition condition) { return static_cast<Conditions>(1U << condition); }

  // The replies that wait for a condition.
  enum class Scope : uint8_t {
    kNone,
    kHeldWrites,  // like kWrites, but no further replies are held
    kWrites,      // a reply waits for the writes of its own client
    kAll,         // a reply waits for every change that it may show
  };
  struct Progress {
    Scope scope = Scope::kNone;
    StreamPosition reached = 0;
    bool failed = false;  // replies do not wait any longer, they fail
    bool operator==(const Progress&) const = default;
  };
  // What a reply depends on.
  struct Dependency {
    StreamPosition shown = 0;    // the last change that it may show
    StreamPosition written = 0;  // the last write of its client
  };

  // The owner of the connections.
  class Listener {
   public:
    virtual ~Listener() = default;
    // Some held replies may be free to leave.
    virtual void OnBarrierMoved() = 0;
    // The failure must be applied to all output at once.
    virtual void OnConditionLost(std::string_view reason) = 0;
    virtual size_t CountHeldReplies() const = 0;
  };

  ReplyBarrier(const ReplicationStream& stream, Clients& clients, Blocking& blocking)
      : stream_(stream), clients_(clients), blocking_(blocking) {}
  ReplyBarrier(const ReplyBarrier&) = delete;
  void SetListener(Listener* listener) { listener_ = listener; }  // null: none

  // The position of the latest change.
  StreamPosition position() const { return stream_.position(); }

  // ---- for the owners of conditions
  void Report(Condition condition, const Progress& progress);
  // The condition will not get beyond the reported position. Replies that wait for it fail now.
  void Lose(Condition condition, std::string_view reason);
  void set_tracks_replies(bool tracks) { tracks_replies_ = tracks; }
  // While it tracks replies: the change that a message written now may show; 0 if there was none lately.
  void set_message_position(StreamPosition position) { message_position_ = position; }

  // ---- for connections
  // False if no new reply can be held.
  bool active() const { return active_ != 0; }
  // Each reply must be submitted by itself (SessionLink::SubmitReply).
  bool tracks_replies() const { return tracks_replies_; }
  StreamPosition message_position() const { return message_position_; }
  Conditions failed() const { return failed_; }
  // The conditions that a new reply has to wait for.
  Conditions Required(const Dependency& dependency) const { return Unmet(active_, dependency); }
  // Those of `conditions` that are not met yet.
  Conditions Unmet(Conditions conditions, const Dependency& dependency) const;

  size_t CountHeldReplies() const { return listener_ != nullptr ? listener_->CountHeldReplies() : 0; }

  // ---- for WAIT and WAITAOF
  // Wakes the blocked session as soon as `satisfied` returns true.
  void AddWaiter(Session& session, std::function<bool()> satisfied);
  // Call this after a replica has acknowledged or the AOF was synced. It also forgets clients that have left.
  void CheckWaiters();

 private:
  const ReplicationStream& stream_;
  Clients& clients_;
  Blocking& blocking_;
  Listener* listener_ = nullptr;
  Conditions active_ = 0, failed_ = 0;
  bool tracks_replies_ = false;
  StreamPosition message_position_ = 0;
  std::array<Progress, kConditionCount> progress_;
  std::map<uint64_t, std::function<bool()>> waiters_;  // by session id
};

}  // namespace tessera
