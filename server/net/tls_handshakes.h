// Runs TLS handshakes on a separate thread. Each takes about a hundred times as long as a small command, and a thousand
// new connections must not delay the existing clients. The thread starts with the first handshake.
//
// The handshake owns the socket until it ends. Then the caller owns it again.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <thread>

#include "server/config/config.h"
#include "server/net/byte_stream.h"
#include "server/net/tls_context.h"

namespace boost::asio {
class io_context;
}

namespace tessera {

class Reactor;

struct TlsHandshake {
  enum class Peers : uint8_t { kTls, kTlsOrPlain };

  int fd = -1;
  TlsSession session;
  TlsSide side = TlsSide::kAnswers;
  Peers peers = Peers::kTls;  // kTlsOrPlain: the first byte decides
  config::CertifiedUser user = config::CertifiedUser::kNobody;
  int timeout_ms = 10'000;
  struct Outcome {
    int fd = -1;                         // -1: closed
    std::shared_ptr<ByteStream> stream;  // null: `error` says why not
    std::string error;
    bool has_received = false;  // with an error: the peer has sent something
  };
  // Called by the reactor's loop.
  std::function<void(const Outcome&)> ended;
};

class TlsHandshakes {
 public:
  // kLow: where there is one processor for all, new connections are the ones that wait.
  enum class Priority : uint8_t { kNormal, kLow };

  explicit TlsHandshakes(Priority priority);
  ~TlsHandshakes();

  void Begin(Reactor& reactor, TlsHandshake handshake);

 private:
  struct Job;
  void StartThread();

  const Priority priority_;
  std::unique_ptr<boost::asio::io_context> io_;
  std::thread thread_;
};

}  // namespace tessera
