// The part of one client's output that waits at the reply barrier. Replies leave in order, so a held reply also holds
// all that follow it. Owned by the client's connection; loop thread.
//
// Output is submitted in bulk when it is about to be sent. With synchronous replication or appendfsync always, each
// reply is submitted by itself as well, so that it waits only for what it shows, and can be replaced by an error.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>

#include "server/clients/session.h"
#include "server/execution/reply_barrier.h"

namespace tessera {

class HeldOutput {
 public:
  // The last `bytes` of session.out are one reply, which waits until `position` is committed; 0: for nothing.
  void SubmitReply(const ReplyBarrier& barrier, const Session& session, size_t bytes, StreamPosition position);

  // Submits the rest of the session's output. Returns how many bytes of session.out may be sent now.
  size_t Sendable(const ReplyBarrier& barrier, const Session& session) {
    if (session.written_offset != written_offset_) {
      written_offset_ = session.written_offset;
      written_ = barrier.position();
    }
    if (barrier.active() || !holds_.empty()) [[unlikely]]
      return HoldAndRelease(barrier, session);
    submitted_ = session.network_out + session.out.size();
    return session.out.size();
  }

  // The session has taken over its written_offset from a former one, whose replies have all been sent.
  void OnEarlierWrite(const Session& session) { written_offset_ = session.written_offset; }

  // As of the last call of Sendable.
  bool empty() const { return holds_.empty(); }
  size_t replies() const;                                              // those that were submitted one by one
  ReplyBarrier::Conditions Unmet(const ReplyBarrier& barrier) const {  // for the first reply
    return empty() ? 0 : barrier.Unmet(holds_.front().conditions, holds_.front().dependency);
  }

  // Replaces the replies that wait for a failed condition by errors.
  struct Failure {
    size_t replaced = 0;
    bool must_close = false;  // other output waits for it, and nothing was replaced
  };
  Failure Fail(const ReplyBarrier& barrier, Session& session);

 private:
  // Bytes are numbered from the start of the connection, like Session::network_out.
  struct Hold {
    uint64_t first_byte, end_byte;
    ReplyBarrier::Dependency dependency;
    uint32_t replies;  // 0: output of unknown form
    ReplyBarrier::Conditions conditions;
  };

  void SubmitOther(const ReplyBarrier& barrier, const Session& session, uint64_t end);
  size_t HoldAndRelease(const ReplyBarrier& barrier, const Session& session);

  uint64_t submitted_ = 0;      // the end of the output that the barrier has seen
  int64_t written_offset_ = 0;  // a copy of the session's, to notice that it has written
  StreamPosition written_ = 0;  // at or after the session's last write
  std::deque<Hold> holds_;
};

}  // namespace tessera
