// The way to the client port of another server: name resolution, bind-source-addr, TLS, AUTH and deadlines.
//
// Call and CallAll send commands over pooled connections and return parsed replies. Connect returns a connection of
// the caller's own, for streams and longer exchanges. Owned by Parts; loop thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "protocol/resp_reply.h"
#include "server/base/byte_budget.h"
#include "server/net/peer_connection.h"
#include "server/net/peer_pool.h"

namespace tessera {

namespace config {
struct Config;
}
class Tls;

struct PeerAddress {
  std::string host;  // a numeric address or a host name
  uint16_t port = 0;
  bool tls = false;
};

// A call in progress. Destroying it cancels the call, and is allowed inside its callback.
class PeerCall {
 public:
  virtual ~PeerCall() = default;
};

class PeerClient {
 public:
  using Command = std::vector<std::string>;
  struct Request {
    PeerAddress peer;
    // At least one. They are pipelined. On a pooled connection they must not change the connection's state.
    std::vector<Command> commands;
    // Sent once on each new connection, such as SELECT or HELLO 3. If one fails, `commands` are not sent.
    std::vector<Command> setup = {};
    int64_t timeout_ms = 5000;  // for the whole request; 0 = none
    int64_t connect_timeout_ms = 1000;
    // If a pooled connection turns out to be dead, the commands are sent again on a new one. Commands that must not run
    // twice need false: they get a new connection, which is closed afterwards.
    bool pooled = true;
    // Optional. The commands and the replies count against it while the call lasts, and it can fail the call.
    std::shared_ptr<ByteBudget> budget = nullptr;
    // In place of LoginCommand().
    std::optional<std::string> login = {};
  };
  struct Result {
    std::vector<protocol::Reply> replies;  // one per command, error replies included; empty after a failure
    std::string failure;                   // why there are no replies; the commands may have run
    bool timed_out = false;
    bool ok() const { return failure.empty(); }
  };
  struct ConnectOptions {
    int64_t timeout_ms = 5000;
    int unsent_bytes_max = 0;  // see TcpLink::Target
    int64_t silence_ms_max = 0;
  };

  PeerClient(EventLoop& loop, const config::Config& config, Tls& tls);

  // Logs in with masteruser and masterauth, which nodes share. `done` is called once, from the loop.
  [[nodiscard]] std::unique_ptr<PeerCall> Call(Request request, std::function<void(Result)> done);
  // Runs the requests concurrently. The results are in the order of the requests.
  [[nodiscard]] std::unique_ptr<PeerCall> CallAll(std::vector<Request> requests,
                                                  std::function<void(std::vector<Result>)> done);

  // Sends nothing by itself.
  std::unique_ptr<PeerConnection> Connect(const PeerAddress& peer, ConnectOptions options,
                                          PeerConnection::Events events);
  // AUTH with masteruser and masterauth, encoded. Empty if there is no password.
  std::string LoginCommand() const;
  // The same for any configuration, and not encoded.
  static Command LoginOf(const config::Config& config);

  size_t idle_connections() const { return pool_.size(); }

 private:
  class Exchange;
  class Batch;

  EventLoop& loop_;
  const config::Config& config_;
  Tls& tls_;
  PeerPool pool_;
};

}  // namespace tessera
