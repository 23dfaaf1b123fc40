// The server's TLS state: its current certificates and trusted authorities (tls_context.h), and the handshakes
// (tls_handshakes.h). Certificates are reloaded when their files change. Open connections keep the old ones. Loop
// thread.
#pragma once

#include <array>
#include <cstdint>
#include <functional>
#include <string>

#include "protocol/error.h"
#include "server/config/config.h"
#include "server/net/tls_context.h"
#include "server/net/tls_handshakes.h"

namespace tessera {

class Reactor;

class Tls {
 public:
  explicit Tls(const config::Config& config) : config_(config) {}

  // Whether any of the options asks for TLS. Without, no file is read.
  static bool Wanted(const config::Config& config);
  // Reads the files if TLS is wanted and nothing has been read yet.
  Error Prepare();
  // Reads the files. When that fails all stays as it was.
  Error Configure();
  // Nothing that was read holds any more.
  void Forget();
  // Once a second: looks whether a file is another one now.
  void Cron();

  using Ended = std::function<void(const TlsHandshake::Outcome&)>;
  // Takes over a socket that was accepted ...
  void AnswerClient(Reactor& reactor, int fd, Ended ended);
  void AnswerNode(Reactor& reactor, int fd, Ended ended);  // who must show a certificate in any case
  // ... or has just been connected.
  void Call(Reactor& reactor, int fd, int timeout_ms, Ended ended);
  size_t handshakes() const { return client_handshakes_.under_way() + node_handshakes_.under_way(); }

  // INFO tls.
  struct Certificates {
    CertificateFacts server, client, authority;
  };
  const Certificates& certificates() const { return certificates_; }

 private:
  // Of all files that the options name: when one is replaced, this differs.
  std::string StampOfFiles() const;
  TlsSession NewSession(const TlsContext& context, int verify) const;

  const config::Config& config_;
  TlsContext answers_, calls_;
  Certificates certificates_;
  std::string stamp_;
  TlsHandshakes client_handshakes_{TlsHandshakes::Priority::kLow};
  // On a busy machine a thread of low priority does not finish a handshake within the node timeout. The other node then
  // begins a new one, which adds to the work, and the two never connect.
  TlsHandshakes node_handshakes_{TlsHandshakes::Priority::kNormal};
};

}  // namespace tessera
