#include "server/tools/supervisor/port_claim.h"

#include <fmt/format.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <cerrno>

namespace tessera::tools::supervisor {
namespace {

sockaddr_un AddressOfClaim(int port) {
  sockaddr_un address = {};
  address.sun_family = AF_UNIX;
  fmt::format("tessera-cluster-run-{}", port).copy(address.sun_path + 1, sizeof address.sun_path - 1);
  return address;
}

}  // namespace

PortClaim::PortClaim() : fd_(socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0)) {}

PortClaim::~PortClaim() {
  if (fd_ >= 0) close(fd_);
}

// The cluster also starts in a sandbox that forbids such sockets.
Error PortClaim::Take(int port) const {
  const sockaddr_un address = AddressOfClaim(port);
  if (bind(fd_, reinterpret_cast<const sockaddr*>(&address), sizeof address) == 0 || errno != EADDRINUSE) return {};
  return fmt::format("cannot listen on port {}: another cluster has it. Choose another --port", port);
}

bool PortClaim::IsTaken(int port) {
  const sockaddr_un address = AddressOfClaim(port);
  const PortClaim probe;
  return connect(probe.fd_, reinterpret_cast<const sockaddr*>(&address), sizeof address) == 0;
}

}  // namespace tessera::tools::supervisor
