#include "server/clients/maintenance.h"

#include <algorithm>
#include <utility>

#include "server/base/clock.h"

namespace tessera {
namespace {

constexpr std::string_view kOnlyShard = R"(["1"])";  // a connection reaches one shard

// Five seconds after SMIGRATED, node-redis fails the commands that still wait on any of its connections to the node.
// Before version 6.4 it then gives their replies to later commands. Its idle connections are not safe either: another
// one may be blocked, or a blocking command may be on its way.
bool MayReceiveMoves(const Session& session) {
  return !session.is_blocked() && !session.lib_name.starts_with("node-redis");
}

}  // namespace

void MaintenanceNotifications::Subscribe(Session& session) {
  if (session.link != nullptr) SendFailoverState(session, sessions_[&session]);
}

void MaintenanceNotifications::SetFailingOver(bool failing_over) {
  if (std::exchange(failing_over_, failing_over) == failing_over) return;
  NotifyAll([this](Session& session, OpenPauses& open) { SendFailoverState(session, open); });
}

void MaintenanceNotifications::BeginMigration(std::string_view slots) {
  if (!enabled_) return;
  NotifyAll([&](Session& session, OpenPauses& open) {
    if (session.is_blocked()) return;
    ++open.migrations;
    SendTo(session, "SMIGRATING", 1,
           [&](protocol::ReplyWriter& push, const Session& /*receiver*/) { push.Bulk(slots); });
  });
}

void MaintenanceNotifications::EndMigration(const Write& write_moves) {
  NotifyAll([&](Session& session, OpenPauses& open) {
    if (open.migrations == 0) return;
    --open.migrations;
    // go-redis rejects an SMIGRATED without moves, and would keep its longer timeouts.
    if (write_moves && enabled_ && MayReceiveMoves(session)) return SendTo(session, "SMIGRATED", 1, write_moves);
    SendTo(session, "MIGRATED", 1,
           [](protocol::ReplyWriter& push, const Session& /*receiver*/) { push.Bulk(kOnlyShard); });
  });
}

void MaintenanceNotifications::NotifyAll(const std::function<void(Session& session, OpenPauses& open)>& notify) {
  // Cluster clients drop a push whose number they have seen from any node, so the numbers follow the clock.
  number_ = std::max(number_ + 1, ReadClock().unix_ms);
  for (auto next = sessions_.begin(); next != sessions_.end();) {
    Session* const session = next->first;
    notify(*session, next->second);
    next = sessions_.upper_bound(session);
  }
}

void MaintenanceNotifications::SendFailoverState(Session& session, OpenPauses& open) const {
  const bool begins = failing_over_ && enabled_;
  if (std::exchange(open.failover, begins) == begins) return;
  SendTo(session, begins ? "FAILING_OVER" : "FAILED_OVER", begins ? 2 : 1,
         [begins](protocol::ReplyWriter& push, const Session& /*receiver*/) {
           if (begins) push.Integer(0);
           push.Bulk(kOnlyShard);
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
