// The locks on the slots of one shard. A request gets all its slots at once, and never overtakes an earlier request
// that it conflicts with. So no request starves, and requests that visit the shards in one order cannot deadlock.
#pragma once

#include <array>
#include <cstdint>
#include <list>
#include <vector>

#include "cluster/base/types.h"

namespace tessera::cluster::transactions {

enum class Mode : uint8_t {
  kRead,
  kWrite,
  kPin,    // the slot must not migrate
  kPause,  // no transaction runs, so that other commands can
  kDrain,  // the same, and the slot may migrate
};

class Locks {
 public:
  // It must stay in place until it is removed.
  struct Request {
    std::vector<Slot> slots = {};
    Mode mode = Mode::kRead;
    uint64_t owner = 0;  // for the caller
    enum class State : uint8_t { kNone, kWaiting, kHeld } state = State::kNone;
    bool is_held() const { return state == State::kHeld; }
  };

  void Add(Request& request);
  // Grants it whatever else is held or waits.
  void Force(Request& request);
  // Returns the requests that are granted in its place.
  std::vector<Request*> Remove(Request& request);

  bool IsHeld(Mode mode) const { return totals_[static_cast<size_t>(mode)] != 0; }
  bool IsHeld(Mode mode, Slot slot) const { return IsHeld(mode) && held_[slot][static_cast<size_t>(mode)] != 0; }
  bool IsWanted(Mode mode, Slot slot) const {
    return !queue_.empty() && waiting_[slot][static_cast<size_t>(mode)] != 0;
  }

 private:
  using Counts = std::array<uint32_t, 5>;  // by mode

  static void Count(std::vector<Counts>& counts, const Request& request, int change);
  bool IsFree(const Request& request) const;

  std::vector<Counts> held_, waiting_;  // by slot; empty until the first request
  Counts totals_ = {};                  // of held requests
  std::list<Request*> queue_;
};

}  // namespace tessera::cluster::transactions
