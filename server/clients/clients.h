// Everyone who is connected, by id and in the order of their arrival; CLIENT LIST, KILL and PAUSE work on it.
// Sessions are owned by their connections and enter and leave here. Loop thread.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <vector>

#include "server/clients/held_requests.h"
#include "server/clients/maintenance.h"
#include "server/clients/session.h"

namespace tessera {

class Clients {
 public:
  uint64_t NextId() { return ++last_id_; }
  uint64_t last_id() const { return last_id_; }
  void Add(Session& session) {
    sessions_.emplace(session.id, &session);
    forwarded_ += session.is_forwarded();
    on_proxy_port_ += session.via_proxy_port;
    session.out.CountIn(buffer_bytes_);
    session.input.CountIn(buffer_bytes_);
    session.overhead.CountIn(buffer_bytes_);
    session.overhead.Add(kRegistrationBytes);
  }
  void Remove(Session& session) {
    if (sessions_.erase(session.id) != 0) {
      forwarded_ -= session.is_forwarded();
      on_proxy_port_ -= session.via_proxy_port;
    }
    maintenance_.Unsubscribe(session);
    held_.Forget(session);
  }
  Session* Find(uint64_t id) const {
    auto it = sessions_.find(id);
    return it == sessions_.end() ? nullptr : it->second;
  }
  size_t size() const { return sessions_.size() - forwarded_; }  // forwarded sessions are no connections
  size_t on_proxy_port() const { return on_proxy_port_; }
  // Over all of them. With thousands, counted anew ten times a second at most: some libraries ask for INFO whenever
  // they connect.
  struct Totals {
    size_t replicas = 0;
    size_t normal_bytes = 0, replica_bytes = 0;    // memory
    size_t largest_input = 0, largest_output = 0;  // buffers of one client
  };
  const Totals& CountTotals(int64_t mono_ms);
  const std::map<uint64_t, Session*>& all() const { return sessions_; }
  // The memory of all clients, without the output for replicas. It causes no eviction.
  const protocol::ByteShare::Total& buffer_bytes() const { return buffer_bytes_; }

  MaintenanceNotifications& maintenance() { return maintenance_; }

  // CLIENT PAUSE and the pause of a manual failover; the stricter and the later one win. Instants: monotonic ms.
  enum class PauseScope : uint8_t { kWrites, kAll };
  enum class PauseReason : uint8_t { kClient, kFailover, kShutdown };
  void Pause(PauseReason reason, PauseScope scope, int64_t until_mono_ms);
  void Unpause(PauseReason reason);
  bool writes_paused(int64_t mono_ms) const { return any_pause_ && Paused(PauseScope::kWrites, mono_ms); }
  bool all_paused(int64_t mono_ms) const { return any_pause_ && Paused(PauseScope::kAll, mono_ms); }
  bool paused_for(PauseReason reason) const { return any_pause_ && pauses_[static_cast<int>(reason)].active; }
  HeldRequests& held() { return held_; }
  const HeldRequests& held() const { return held_; }
  // Lets everyone go on whose pause is over; called each turn while any_pause().
  void ReleasePaused(int64_t mono_ms);
  bool any_pause() const { return any_pause_; }

 private:
  // A client's entries in the tables of sessions and connections, its names, and its empty list of held replies.
  static constexpr size_t kRegistrationBytes = 768;

  struct PauseState {
    bool active = false;
    PauseScope scope = PauseScope::kWrites;
    int64_t until_ms = 0;
  };
  bool Paused(PauseScope scope, int64_t mono_ms) const;

  uint64_t last_id_ = 0;
  size_t forwarded_ = 0, on_proxy_port_ = 0;
  std::map<uint64_t, Session*> sessions_;
  const protocol::ByteShare::Total buffer_bytes_ = std::make_shared<size_t>(0);
  MaintenanceNotifications maintenance_;
  Totals totals_;
  int64_t totals_ms_ = 0;
  PauseState pauses_[3];
  bool any_pause_ = false;
  bool unpaused_ = false;  // those held back go on at the end of the turn
  HeldRequests held_{sessions_};
};

}  // namespace tessera
