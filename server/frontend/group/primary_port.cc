#include "server/frontend/group/primary_port.h"

#include <sys/socket.h>
#include <unistd.h>

#include <utility>

#include "server/net/event_loop.h"

namespace tessera {
namespace {

// A client waits for two node timeouts, which covers a failover whose first election fails, and at least this long.
constexpr int64_t kPrimaryWaitMinMs = 5000;

void RefuseWithoutPrimary(NewClient& client) {
  if (client.tls) return;  // a reply would need a handshake
  constexpr std::string_view kError = "-MASTERDOWN The failover group has no primary that this node can reach\r\n";
  const int fd = client.socket->Release();
  send(fd, kError.data(), kError.size(), MSG_NOSIGNAL);
  close(fd);
}

bool PrimaryRouteChanged(const GroupView& before, const GroupView& now) {
  const GroupView::Member *old_primary = before.working_primary(), *primary = now.working_primary();
  if (old_primary == nullptr || primary == nullptr) return old_primary != primary;
  return old_primary->id != primary->id || (!primary->self && old_primary->ip != primary->ip);
}

}  // namespace

PrimaryPort::PrimaryPort(EventLoop& loop, PeerClient& peers, const GroupView& view,
                         std::function<void(NewClient)> serve)
    : loop_(loop), peers_(peers), view_(view), serve_(std::move(serve)) {}

void PrimaryPort::Route(NewClient client) {
  const int64_t deadline_ms = loop_.now().mono_ms() + std::max(2 * view_.node_timeout_ms, kPrimaryWaitMinMs);
  TryRoute(waiting_.insert(waiting_.end(), Entry{.client = std::move(client), .deadline_ms = deadline_ms}));
}

void PrimaryPort::TryRoute(Entries::iterator entry) {
  if (view_.serves) {
    NewClient client = std::move(entry->client);
    waiting_.erase(entry);
    return serve_(std::move(client));
  }
  const GroupView::Member* primary = view_.working_primary();
  if (primary == nullptr || primary->self) return;
  // Two nodes that each take the other for the primary must not pass a client back and forth.
  if (entry->client.relayed || primary->primary_port == 0) return;
  relayed_.splice(relayed_.end(), waiting_, entry);
  entry->relay = std::make_unique<Relay>(
      loop_, peers_, PeerAddress{.host = primary->ip, .port = primary->primary_port}, view_.node_timeout_ms,
      RelayHeader{.ip = entry->client.ip, .port = entry->client.port},
      Relay::Events{.connected = [entry] { return std::exchange(entry->client.socket, nullptr)->Release(); },
                    .ended = [this, entry] { EndRelay(entry); }});
}

// If the primary never accepted the connection, none of the client's bytes have been sent, and it can go on waiting.
void PrimaryPort::EndRelay(Entries::iterator entry) {
  entry->relay.reset();
  if (entry->client.socket != nullptr) return waiting_.splice(waiting_.end(), relayed_, entry);
  relayed_.erase(entry);
}

void PrimaryPort::RouteWaiting() {
  // A client that has given up may have repeated its write elsewhere, and then changed the key again.
  waiting_.remove_if([](const Entry& entry) { return entry.client.socket->PeerHasClosed(); });
  for (auto entry = waiting_.begin(); entry != waiting_.end();) TryRoute(entry++);
}

void PrimaryPort::OnViewChanged(const GroupView& before) {
  const bool changed = PrimaryRouteChanged(before, view_);
  if (changed)
    while (!relayed_.empty()) EndRelay(relayed_.begin());
  if (changed || view_.serves != before.serves) RouteWaiting();
}

void PrimaryPort::Cron() {
  const int64_t now_ms = loop_.now().mono_ms();
  for (auto entry = waiting_.begin(); entry != waiting_.end();) {
    const bool expired = now_ms >= entry->deadline_ms;
    if (expired) RefuseWithoutPrimary(entry->client);
    entry = expired ? waiting_.erase(entry) : std::next(entry);
  }
  RouteWaiting();
}

}  // namespace tessera
