#include "server/clients/maintenance.h"

#include <algorithm>
#include <utility>

#include "server/base/clock.h"

namespace tessera {

void MaintenanceNotifications::Subscribe(Session& session) {
  if (session.link != nullptr && sessions_.insert(&session).second && failing_over_) SendFailoverState(session);
}

void MaintenanceNotifications::SetFailingOver(bool failing_over) {
  if (std::exchange(failing_over_, failing_over) == failing_over) return;
  NextNumber();
  for (Session* session : std::set(sessions_)) SendFailoverState(*session);  // a push may close its client
}

void MaintenanceNotifications::Send(std::string_view name, int count, const Write& write) {
  NextNumber();
  for (Session* session : std::set(sessions_)) SendTo(*session, name, count, write);
}

// Cluster clients drop a push whose number they have seen from any node, so the numbers follow the clock.
void MaintenanceNotifications::NextNumber() { number_ = std::max(number_ + 1, ReadClock().unix_ms); }

void MaintenanceNotifications::SendFailoverState(Session& session) const {
  SendTo(session, failing_over_ ? "FAILING_OVER" : "FAILED_OVER", failing_over_ ? 2 : 1,
         [this](protocol::ReplyWriter& push, const Session& /*receiver*/) {
           if (failing_over_) push.Integer(0);
           push.Bulk(R"(["1"])");  // a connection reaches one shard
         });
}

void MaintenanceNotifications::SendTo(Session& session, std::string_view name, int count, const Write& write) const {
  if (session.reply.version() != 3 || session.kind != SessionKind::kNormal) return;
  protocol::OutputBuffer out;
  protocol::ReplyWriter push(&out, 3);
  push.Push(2 + count);
  push.Bulk(name);
  push.Integer(number_);
  write(push, session);
  session.Push(out.TakeAll());
}

}  // namespace tessera
