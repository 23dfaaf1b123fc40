// CLIENT MAINT_NOTIFICATIONS: RESP3 pushes before and after a planned pause. Client libraries lengthen their timeouts
// in between. Owned by Clients. Loop thread.
//
//   FAILING_OVER number seconds shards    FAILED_OVER number shards
//   SMIGRATING number slots               SMIGRATED number [[source target slots] ...]
#pragma once

#include <cstdint>
#include <functional>
#include <set>
#include <string_view>

#include "server/clients/session.h"

namespace tessera {

class MaintenanceNotifications {
 public:
  void Subscribe(Session& session);
  void Unsubscribe(Session& session) { sessions_.erase(&session); }

  // Sends a push if that has changed.
  void SetFailingOver(bool failing_over);
  // `write` adds the `count` values that follow the name and the number.
  using Write = std::function<void(protocol::ReplyWriter& push, const Session& receiver)>;
  void Send(std::string_view name, int count, const Write& write);

 private:
  void NextNumber();
  void SendTo(Session& session, std::string_view name, int count, const Write& write) const;
  void SendFailoverState(Session& session) const;

  std::set<Session*> sessions_;
  int64_t number_ = 0;
  bool failing_over_ = false;
};

}  // namespace tessera
