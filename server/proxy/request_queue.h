// The unanswered requests of one client of proxy-port. It sends them to their nodes as a pipeline, follows
// redirections, waits out failovers, and writes the replies in the order of the requests.
//
// Three rules keep the order of the commands on one key:
//   1. After a refusal, the owner skips the later requests. Nothing is sent until all requests in flight have returned.
//   2. A redirected request travels alone.
//   3. After a change of the slot map, nothing is sent until all requests in flight have returned.
//
// Requests for different shards run at the same time, with two exceptions (proxy-pipeline-order):
//   4. A request that hands work to other clients waits for the earlier writes on other shards.
//   5. No request overtakes one that may turn out to need other shards.
//
// A write is sent again only if it is known not to have run. Loop thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <list>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "server/proxy/client_stream.h"

namespace tessera::proxy {

// Writes the reply of a command from those of its parts. If the command runs alone, it may add further parts instead.
using Finish = std::function<void(std::span<Part> parts)>;

class RequestQueue final : private ClientStream::Listener {
 public:
  class Listener {
   public:
    virtual ~Listener() = default;
    // Replies were written, or there is room for further requests.
    virtual void OnProgress() = 0;
    // The only request in the queue waits for keys or replicas. 0: without a timeout.
    virtual void OnBlocked(int64_t timeout_ms) = 0;
    virtual void OnInvalidation(std::string_view keys, const OutboundLink* from) = 0;
    // The queue is empty, and the parts that this adds take the place of the refused one.
    virtual void OnNeedsShards(const Part& refused) = 0;
    // The client's watches and tracked keys on that node are gone.
    virtual void OnStreamLost(const OutboundLink& link) = 0;
  };

  RequestQueue(EventLoop& loop, Services& services, OutboundLinks& links, Session& session, Listener& listener);

  bool empty() const { return parts_.empty(); }
  bool is_full() const { return bytes() >= kBytesMax; }
  bool has_parts_in_flight() const { return in_flight_ != 0; }
  size_t bytes() const { return memory_.bytes(); }

  // Its reply goes to the client unchanged.
  void Add(Part&& part);
  void Add(std::vector<Part> parts, Finish finish);
  // Sends what has been added.
  void Pump();
  // A part without a request keeps the queue from being empty. This answers it.
  void EndHold();

  // For all streams, now and later. The queue must be empty.
  void SetState(std::string directive);
  const std::string& state() const { return state_; }
  // Sends a directive on the open streams. The queue must be empty.
  void SendToAll(Directive directive);
  void SendTo(const OutboundLink& link, Directive directive);
  void SendWhenEmpty(Directive directive) { when_empty_ = directive; }
  // `then` runs when the parts of the current request are answered, before the client's next request, and may add
  // parts.
  void CallWhenEmpty(std::function<void()> then) { then_ = std::move(then); }
  // The link must be up.
  void OpenStream(OutboundLink& link) { StreamTo(link); }
  // Calls OnInvalidation after the replies that may be older.
  void InvalidateLater(std::string keys);
  void Unblock(WakeReason reason);
  std::optional<WakeReason> unblocked() const { return unblocked_; }  // until the queue is empty
  bool was_repeated() const { return !empty() && (parts_.front().attempts != 0 || later_ != nullptr); }

  // The nodes that have acknowledged a write of the client, and have not confirmed `condition` for it.
  struct Writes {
    std::vector<std::shared_ptr<OutboundLink>> nodes;
    bool slots_have_moved = false, may_be_lost = false;
  };
  Writes WritesWithout(std::string_view condition) const;
  // Called for each WAIT. Then SetConfirmed follows for each node that it has asked.
  void ForgetDoubts();
  // An empty `condition` leaves the node's writes to the next WAIT.
  void SetConfirmed(const OutboundLink& node, std::string_view condition);

  // Call it when the client has read some of its output.
  void GrantCredit();
  void Cron();
  // The client must have no watches and no tracking, which would end with the streams.
  void CloseIdleStreams();
  // For the writes of streams that are closed. `how` is what an open stream would get.
  void OnLinkLost(const OutboundLink& link, Frame how);
  // Drops all requests. Those that have been sent still run, unless they block.
  void Close();

 private:
  // With so much in requests and early replies, the client's further requests wait.
  static constexpr size_t kBytesMax = 1 << 20;
  // With the stream's entry in its channel, and its small buffers.
  static constexpr size_t kStreamBytes = sizeof(ClientStream) + 128;
  struct Group {
    size_t parts;
    Finish finish;
  };
  struct LaterRequests {
    std::deque<Part> parts;
    std::list<Group> groups;
  };
  struct Invalidation {
    uint64_t after;  // the number of a part
    std::string keys;
    std::shared_ptr<OutboundLink> from;
  };
  // All that WAIT needs of a stream that was closed while it was idle.
  struct EarlierWrites {
    std::shared_ptr<OutboundLink> link;
    uint64_t offset;
    bool has_written;
    std::string confirmed;
  };

  void SendParts();
  // Returns false if the part must wait.
  bool Send(Part& part);
  bool MustFollowOtherShards(const Part& part, const OutboundLink& link) const;
  void MarkForShards(Part& part);
  void OnDelegated(Part& part);
  void RepeatAcrossShards();
  void ResumeLaterRequests();
  ClientStream& StreamTo(OutboundLink& link);
  bool MayCloseStreams() const;
  // Returns true once the stream can be closed.
  bool PrepareToClose(ClientStream& stream);
  void RestoreWrites(ClientStream& stream);
  std::optional<EarlierWrites> TakeEarlierWrites(const OutboundLink& link);
  void OnRefusal(Part& part, Refusal refusal, std::string_view reply);
  // Counts the time from the first call. A `link` that has been down for long ends it at once.
  bool HasWaitedTooLong(const OutboundLink* link);
  void PauseAfter(Part& part);
  void RenewLocks();
  // Whether the client can do without the stream's next reply, and has waited long enough for it.
  bool IsOverdue(const ClientStream& stream) const;
  void AddScript(Part& part);
  void Invalidate(Invalidation invalidation);
  bool IsDue(const Invalidation& invalidation) const;
  void SignalBlocked(Frame frame);
  void Answer(Part& part, std::string_view reply);
  void Fail(Part& part, std::string_view reason);
  void WriteReplies();
  void FinishGroup();
  void Count(ptrdiff_t bytes) { memory_.Set(memory_.bytes() + static_cast<size_t>(bytes)); }
  void Advance();

  void OnReply(ClientStream& stream, Part& part, std::string_view reply, bool is_final) override;
  void OnPush(ClientStream& stream, std::string_view push) override;
  void OnReceived(ptrdiff_t buffered_bytes) override;
  void OnClosed(ClientStream& stream, Frame how) override;

  EventLoop& loop_;
  Services& services_;
  OutboundLinks& links_;
  Session& session_;
  Listener& listener_;
  std::string state_;
  std::vector<std::shared_ptr<ClientStream>> streams_;
  std::vector<EarlierWrites> earlier_writes_;  // on nodes to which it has no stream

  std::deque<Part> parts_;
  std::list<Group> groups_;
  std::unique_ptr<LaterRequests> later_;  // while the first request is repeated across shards
  std::list<Invalidation> invalidations_;
  protocol::ByteShare memory_;
  size_t answered_ = 0;  // so many parts of the first group have their replies
  size_t next_ = 0;      // the parts before this one are in flight or answered
  uint64_t added_ = 0, last_answered_ = 0, last_with_other_keys_ = 0;  // numbers of parts

  size_t in_flight_ = 0;
  size_t window_ = SIZE_MAX / 2;  // the limit of in_flight_; it starts anew after a refusal, as more may follow
  uint64_t map_version_ = 0;      // when the parts in flight were sent
  bool recovering_ = false;
  std::unique_ptr<EventLoop::Timer> pause_;
  int64_t waiting_since_ms_ = 0, migrating_since_ms_ = 0;
  size_t transferred_bytes_ = 0;  // by steps, since their locks were renewed
  bool was_overdue_ = false;      // in the last run of Cron
  bool closed_ = false;
  bool ends_waits_ = false;  // of the first group
  std::optional<WakeReason> unblocked_;
  std::optional<Directive> when_empty_;
  std::function<void()> then_;

  uint64_t first_write_version_ = 0;  // of the slot map; 0: no write
  bool writes_may_be_lost_ = false;
};

}  // namespace tessera::proxy
