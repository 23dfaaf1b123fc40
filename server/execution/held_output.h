// The part of one client's output that waits at the reply barrier. Replies leave in order, so a held reply also holds
// all that follow it. Owned by the client's connection; loop thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>

#include "server/clients/session.h"
#include "server/execution/reply_barrier.h"

namespace tessera {

class HeldOutput {
 public:
  // Submits the session's new output to the barrier. Returns how many bytes of session.out may be sent now.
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

  // As of the last call of Sendable.
  bool empty() const { return holds_.empty(); }
  bool WaitsFor(const ReplyBarrier& barrier, ReplyBarrier::Condition condition) const;

 private:
  // Bytes are numbered from the start of the connection, like Session::network_out.
  struct Hold {
    uint64_t first_byte;
    ReplyBarrier::Dependency dependency;
    ReplyBarrier::Conditions conditions;
  };

  size_t HoldAndRelease(const ReplyBarrier& barrier, const Session& session);

  uint64_t submitted_ = 0;      // the end of the output that the barrier has seen
  int64_t written_offset_ = 0;  // a copy of the session's, to notice that it has written
  StreamPosition written_ = 0;  // at or after the session's last write
  std::deque<Hold> holds_;
};

}  // namespace tessera
