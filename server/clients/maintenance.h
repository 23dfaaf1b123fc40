// CLIENT MAINT_NOTIFICATIONS: RESP3 pushes before and after a planned pause. Client libraries lengthen their timeouts
// in between. Owned by Clients. Loop thread.
//
//   FAILING_OVER number seconds shards    FAILED_OVER number shards
//   SMIGRATING number slots               SMIGRATED number [[source target slots] ...]
//                                         or MIGRATED number shards, which only ends the longer timeouts
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <string_view>

#include "server/clients/session.h"

namespace tessera {

class MaintenanceNotifications {
 public:
  void Subscribe(Session& session);
  void Unsubscribe(Session& session) { sessions_.erase(&session); }

  // Sends a push if that has changed.
  void SetFailingOver(bool failing_over);
  void BeginMigration(std::string_view slots);
  using Write = std::function<void(protocol::ReplyWriter& push, const Session& receiver)>;
  // `write_moves` adds the list of SMIGRATED. It is null if no slot has moved.
  void EndMigration(const Write& write_moves);
  // While it is off, no pause is announced. The end of an announced pause is still sent.
  void set_enabled(bool enabled) { enabled_ = enabled; }

 private:
  // The pauses whose beginning a client has received, and not yet their end.
  struct OpenPauses {
    bool failover = false;
    int migrations = 0;
  };

  // Takes the next number, and calls `notify` for each client. A push may close its client, which destroys `open`.
  void NotifyAll(const std::function<void(Session& session, OpenPauses& open)>& notify);
  // `write` adds the `count` values that follow the name and the number.
  void SendTo(Session& session, std::string_view name, int count, const Write& write) const;
  void SendFailoverState(Session& session, OpenPauses& open) const;

  std::map<Session*, OpenPauses> sessions_;
  bool enabled_ = true;
  int64_t number_ = 0;
  bool failing_over_ = false;
};

}  // namespace tessera
