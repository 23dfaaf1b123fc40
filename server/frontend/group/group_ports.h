// The extra ports of a failover group's member: sentinel-port, primary-port and replica-port. Follows the group's state
// for them, and closes the clients of a node that has changed its role.
//
// Each port accepts TLS if tls-port is set, and plain connections if port is. A client's first byte shows which it
// uses. Owned by Frontend; loop thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <list>
#include <string>

#include "server/execution/services.h"
#include "server/frontend/group/group_view.h"
#include "server/frontend/group/primary_port.h"
#include "server/frontend/group/replica_port.h"
#include "server/frontend/group/sentinel_port.h"
#include "server/frontend/listeners.h"

namespace tessera {

class GroupPorts {
 public:
  // Does the TLS handshake and the checks that apply to every client, and takes ownership of the socket.
  using Admit = std::function<void(Listeners::Listener, int fd, const std::string& ip, uint16_t port, bool tls)>;
  GroupPorts(EventLoop& loop, Services& services, Admit admit);

  // Takes ownership of the socket. proxy-port also uses this to tell TLS from plain connections.
  void OnAccept(Listeners::Listener listener, int fd, const std::string& ip, uint16_t port);
  void Cron();
  SentinelPort& sentinel() { return sentinel_; }
  // Notices a loss of the primary's role before the replies of this loop iteration are sent. The node must be in a
  // group.
  void CheckRole();
  bool serves() const { return view_.serves; }
  // Open sockets. A relay has two.
  size_t sockets() const;

 private:
  struct Silent {
    NewClient client;
    Listeners::Listener listener;
    int64_t since_ms;  // monotonic
  };
  using SilentClients = std::list<Silent>;
  void AwaitFirstBytes(SilentClients::iterator entry);
  void OnFirstBytes(SilentClients::iterator entry, const std::string& bytes);
  bool ReadRelayHeader(Silent& entry, const std::string& bytes);
  void AdmitClient(Listeners::Listener listener, NewClient client);
  void Refresh();
  void CloseClients(const GroupView& before);
  void CloseReplicaPortClients();

  EventLoop& loop_;
  Services& services_;
  const Admit admit_;
  GroupView view_;
  bool is_replica_ = false;  // at the last CheckRole
  SilentClients silent_;     // have sent nothing yet
  SentinelPort sentinel_;
  PrimaryPort primary_;
  ReplicaPort replica_;
};

}  // namespace tessera
