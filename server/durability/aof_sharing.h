// Decides whether a standalone server writes an AOF that another server in the same directory may write too. It has no
// clock and no I/O.
//
// Two primaries append to the same file, as in Redis. A primary yields if the AOF begins with another server's data,
// because that server has rewritten it, or has continued it while this one changed nothing and had appendonly off. It
// then leaves the lock to that server, and appends its further writes to that AOF. It makes a new AOF when Redis would
// rewrite, or when the lock stays free and it has writes of its own.
//
// A replica may follow the other server, and would then log each write a second time. So it yields unless it is alone,
// and appends nothing. It may also lag, so it must not replace the files of a primary that has only crashed. A link
// that works while the lock stays free proves that its primary is another server.
#pragma once

#include <cstdint>

namespace tessera {

class AofSharing {
 public:
  // The other server takes a free lock at its next look.
  static constexpr int kLooksOfPrimary = 3, kLooksOfReplica = 10;

  bool has_yielded() const { return has_yielded_; }
  bool has_lock() const { return has_lock_; }

  // `changes` counts the changes of the dataset.
  void OnOwnBase(uint64_t changes) {
    changes_given_up_ = changes;
    other_bytes_ = 0;
  }
  // `fed` counts the bytes that this server has logged.
  void OnOtherWrote(uint64_t bytes, uint64_t fed) {
    if (other_bytes_ == 0) fed_alone_ = fed;
    other_bytes_ += bytes;
  }
  // Both servers see the same size, but only one may rewrite, and an idle one would drop the other's writes.
  bool IsMainWriter(uint64_t fed) const {
    const uint64_t own_bytes = fed - fed_alone_;
    return has_lock_ ? 2 * own_bytes >= other_bytes_ : own_bytes > 2 * other_bytes_;
  }
  void OnLock(bool has_lock) { has_lock_ = has_lock; }
  void Resume() { has_yielded_ = false; }
  void Yield(bool is_replica, uint64_t changes) {
    has_yielded_ = true;
    was_replica_ = is_replica;
    was_first_ = has_lock_;
    has_lock_ = false;
    looks_alone_ = 0;
    if (was_first_) changes_given_up_ = changes;
  }

  // Whether BGREWRITEAOF may make a new AOF after Yield. A second server must not displace the first one.
  bool MayResumeOnRequest() const { return was_first_ || was_replica_ || looks_alone_ > 0; }

  struct Look {
    bool is_lock_free = false;  // no other server has it
    bool is_replica = false;
    bool is_link_up = false;
    bool is_rewrite_due = false;  // by the size of the writes since Yield
    uint64_t changes = 0;
  };
  // Call it every 100 ms after Yield. Returns whether the server should make a new AOF.
  bool MayResume(const Look& look) {
    looks_alone_ = look.is_lock_free && (!look.is_replica || look.is_link_up) ? looks_alone_ + 1 : 0;
    if (look.is_replica) return looks_alone_ >= kLooksOfReplica;
    // The clients are moving to the second server, so the last writes of the first one must not displace its AOF.
    if (was_first_ && !look.is_lock_free) changes_given_up_ = look.changes;
    const bool is_alone_with_writes = looks_alone_ >= kLooksOfPrimary && look.changes != changes_given_up_;
    return was_replica_ || look.is_rewrite_due || is_alone_with_writes;
  }

 private:
  bool has_yielded_ = false, has_lock_ = true, was_replica_ = false, was_first_ = false;
  uint64_t changes_given_up_ = 0;  // these alone are no reason for a new AOF
  uint64_t other_bytes_ = 0, fed_alone_ = 0;
  int looks_alone_ = 0;
};

}  // namespace tessera
