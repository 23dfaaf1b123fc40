// The locks on the slots of one shard. A request gets all its slots at once, and does not overtake an earlier request
// that it conflicts with. So no request starves, and requests that visit the shards in one order cannot deadlock.
// Requests without a common database do not conflict.
//
// A slow node must delay only the requests that need it. So there are three exceptions for late requests:
//   1. A turn that has waited for long goes first. It then waits only for the present holders.
//   2. When a slow holder ends, the waiting requests of its route go last, because they will probably be slow too.
//   3. While a request waits for a slow holder that came before it, later requests may take its other slots.
#pragma once

#include <array>
#include <cstdint>
#include <list>
#include <span>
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

// A set of databases. Those whose numbers differ by 64 share a bit.
using Databases = uint64_t;
inline constexpr Databases kAllDatabases = UINT64_MAX;
constexpr Databases OnlyDatabase(int db) { return Databases{1} << (db % 64); }

class Locks {
 public:
  // It must stay in place until it is removed.
  struct Request {
    std::vector<Slot> slots = {};
    Mode mode = Mode::kRead;
    uint64_t owner = 0;                   // for the caller
    uint64_t route = 0;                   // it is the same for transactions that need the same nodes; 0: unknown
    Databases databases = kAllDatabases;  // it may get more
    bool is_turn = false;                 // of ordinary commands, which hold it only for a moment
    uint64_t number = 0;                  // in the order of arrival
    enum class State : uint8_t { kNone, kWaiting, kHeld } state = State::kNone;
    bool is_held() const { return state == State::kHeld; }
  };

  void Add(Request& request);
  // These never wait, so they need not follow the order of the shards. They return whether the slots are granted.
  bool TryAdd(Request& request);
  // For a held request. It overtakes waiting requests, which may be waiting for its other slots.
  bool TryExtend(Request& request, const std::vector<Slot>& slots);
  // Grants it whatever else is held or waits.
  void Force(Request& request);
  // Returns the requests that are granted in its place.
  std::vector<Request*> Remove(Request& request);
  // Takes all requests that have been held for long, or have waited for long. Returns those that are granted now.
  std::vector<Request*> SetLate(std::span<Request* const> late);

  bool IsAnyHeld(Mode mode, Databases databases) const;
  bool IsHeld(Mode mode) const { return IsAnyHeld(mode, kAllDatabases); }
  bool IsHeld(Mode mode, Slot slot, Databases databases = kAllDatabases) const;
  bool IsWanted(Mode mode, Slot slot) const;
  static bool AreInConflict(const Request& first, const Request& second);
  size_t CountWaitingTransactions() const;

 private:
  using Counts = std::array<uint32_t, 5>;  // by mode

  // The requests with the same databases.
  struct Table {
    Databases databases = 0;
    size_t requests = 0;                          // without any, it can serve other databases
    std::vector<Counts> held = {}, waiting = {};  // by slot; empty until the first such request
    Counts totals = {};                           // of held requests
  };

  // Gives a new request its number and its table.
  void Register(Request& request);
  Table& TableOf(const Request& request);
  static void Count(std::vector<Counts>& counts, const Request& request, int change);
  void CountWaiting(const Request& request, int change);
  // The queue and the slow holders may change only between these two.
  void EmptyWaitingCounts();
  std::vector<Request*> LineUpAgain();
  void FindSlowSlots();
  bool IsFree(const Request& request, bool may_overtake = false) const;

  std::vector<Table> tables_;
  std::list<Request*> queue_;
  uint64_t last_number_ = 0;
  std::vector<const Request*> slow_;  // held
  std::vector<uint64_t> first_slow_;  // by slot: the lowest number among them; empty if there are none
};

}  // namespace tessera::cluster::transactions
