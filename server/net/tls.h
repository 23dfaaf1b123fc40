// The server's TLS state: its current certificates and trusted authorities (tls_context.h), and the handshakes
// (tls_handshakes.h). Certificates are reloaded when their files change. Open connections keep the old ones. Loop
// thread.
#pragma once

#include <array>
#include <cstdint>
#include <functional>
#include <optional>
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
  // Reloads the files if one has changed. `read` runs on any thread, and then `finish` gets its result on the loop.
  struct Reload {
    std::function<Error()> read;
    std::function<void(const Error&)> finish;
  };
  std::optional<Reload> PrepareReload();

  using Ended = std::function<void(const TlsHandshake::Outcome&)>;
  // Takes over a socket that was accepted ...
  void AnswerClient(Reactor& reactor, int fd, Ended ended);
  void AnswerNode(Reactor& reactor, int fd, Ended ended);  // who must show a certificate in any case
  // ... or has just been connected.
  void Call(Reactor& reactor, int fd, int timeout_ms, Ended ended);

  // INFO tls.
  struct Certificates {
    CertificateFacts server, client, authority;
  };
  const Certificates& certificates() const { return loaded_.certificates; }

 private:
  struct Loaded {
    TlsContext answers, calls;
    Certificates certificates;
    std::string stamp;  // of all files that the options name: when one is replaced, this differs
  };
  // Sets the stamp even if it fails.
  static Error Load(const config::Config& config, Loaded& loaded);
  TlsSession NewSession(const TlsContext& context, int verify) const;
  // Also checks tls-expected-peer-name.
  TlsSession NewNodeSession(const TlsContext& context, int verify) const;

  const config::Config& config_;
  Loaded loaded_;
  uint64_t changes_ = 0;  // by Configure and Forget; they outdate a reload that is under way
  TlsHandshakes client_handshakes_{TlsHandshakes::Priority::kLow};
  // On a busy machine a thread of low priority does not finish a handshake within the node timeout. The other node then
  // begins a new one, which adds to the work, and the two never connect.
  TlsHandshakes node_handshakes_{TlsHandshakes::Priority::kNormal};
};

}  // namespace tessera
