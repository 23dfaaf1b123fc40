// Decides whether a standalone server writes an AOF that another server in the same directory may write too. It has no
// clock and no I/O.
//
// Two primaries append to the same file, as in Redis. If one replaces the files by a rewrite, the other one yields: it
// logs nothing, until it has the AOF's lock and writes of its own. It then makes a new AOF.
//
// A replica may follow the other server, and would then log each write a second time. So it yields unless it is alone.
// It may also lag, so it must not replace the files of a primary that has only crashed. A link that works while the
// lock stays free proves that its primary is another server.
#pragma once

#include <cstdint>

namespace tessera {

class AofSharing {
 public:
  bool has_yielded() const { return has_yielded_; }
  bool has_lock() const { return has_lock_; }

  // `changes` counts the changes of the dataset.
  void OnOwnBase(uint64_t changes) { changes_in_aof_ = changes; }
  void OnLock(bool has_lock) { has_lock_ = has_lock; }
  void Resume() { has_yielded_ = false; }
  void Yield(bool is_replica, uint64_t changes) {
    has_yielded_ = true;
    was_replica_ = is_replica;
    looks_alone_ = 0;
    // The clients may have moved to the other server, so the older writes of the first one must not displace it.
    if (has_lock_) changes_in_aof_ = changes;
  }

  struct Look {
    bool is_lock_free = false;  // no other server has it
    bool is_replica = false;
    bool is_link_up = false;
    uint64_t changes = 0;
  };
  // Call it every 100 ms after Yield. Returns whether the server should make a new AOF.
  bool MayResume(const Look& look) {
    constexpr int kLooksForProof = 10;
    looks_alone_ = look.is_replica && look.is_link_up && look.is_lock_free ? looks_alone_ + 1 : 0;
    if (look.is_replica) return looks_alone_ >= kLooksForProof;
    return was_replica_ || (look.is_lock_free && look.changes != changes_in_aof_);
  }

 private:
  bool has_yielded_ = false, has_lock_ = true, was_replica_ = false;
  uint64_t changes_in_aof_ = 0;
  int looks_alone_ = 0;
};

}  // namespace tessera
