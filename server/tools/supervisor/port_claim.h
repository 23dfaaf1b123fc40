// Keeps a second `run` from the shared port. The port itself cannot do that: it opens late, and any process of the same
// user may join it. The claim is an abstract Unix socket, which belongs to the network namespace and ends with the
// process.
#pragma once

#include "protocol/error.h"

namespace tessera::tools::supervisor {

class PortClaim {
 public:
  PortClaim();
  ~PortClaim();
  PortClaim(const PortClaim&) = delete;

  Error Take(int port) const;
  static bool IsTaken(int port);

 private:
  const int fd_;
};

}  // namespace tessera::tools::supervisor
