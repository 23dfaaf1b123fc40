// FAILOVER: this primary and one of its replicas change roles without losing a write. Outside of clusters. Loop thread.
//
//   waiting     writes are held back until a replica has everything, at most `timeout_ms`
//   giving way  this server follows that replica, and asks it by PSYNC ... FAILOVER to become the primary
//
// Source: FAILOVER of Redis 6.2.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include "protocol/error.h"

namespace tessera {

class Clients;
class Replication;

class EventLoop;

class PlannedFailover {
 public:
  enum class State : uint8_t { kNone, kWaiting, kGivingWay };
  struct Order {
    std::string host;  // empty: whichever replica has everything first
    uint16_t port = 0;
    bool force = false;      // at the end of the time the replica takes over without the rest
    int64_t timeout_ms = 0;  // 0: none
  };

  PlannedFailover(EventLoop& loop, Clients& clients, Replication& replication)
      : loop_(loop), clients_(clients), replication_(replication) {}

  // Empty = begun, otherwise why not ("ERR ...").
  Error Start(Order order);
  // False when none is under way.
  bool Abort(std::string_view why);
  void Cron();  // every 100 ms
  State state() const { return state_; }
  bool giving_way() const { return state_ == State::kGivingWay; }

  // From the link to the chosen replica: its answer to PSYNC.
  void OnAccepted();
  void OnRefused(std::string_view why);

 private:
  void GiveWay(const std::string& host, uint16_t port);

  EventLoop& loop_;
  Clients& clients_;
  Replication& replication_;
  State state_ = State::kNone;
  Order order_;
  int64_t deadline_ms_ = 0;  // monotonic; 0: none
};

}  // namespace tessera
