// Runs a client's script across shards on behalf of its entry node. This node owns most of the declared keys, so their
// locks are held for fewer round trips, and their values do not travel. Owned by a ForwardedSession; loop thread.
#pragma once

#include <functional>
#include <optional>
#include <string_view>

#include "server/proxy/client.h"

namespace tessera::proxy {

class Delegate final : private SessionLink {
 public:
  Delegate(Proxy& proxy, Session& forwarded)
      : proxy_(proxy), forwarded_(forwarded), session_(forwarded.forwarded_for) {}

  // `done` may be called before it returns.
  void Run(const CommandRow& row, Argv argv, std::function<void(std::string_view reply)> done);
  bool is_running() const { return client_ && client_->has_requests(); }
  void Close();

 private:
  void OutputPending() override {}
  void CloseAfterReply() override {}
  void CloseNow(std::string_view reason) override { forwarded_.link->CloseNow(reason); }
  void Resume() override {}
  Figures figures() const override { return {}; }

  Proxy& proxy_;
  Session& forwarded_;
  Session session_;  // as if the client were connected to this node's proxy-port
  std::optional<Client> client_;
};

}  // namespace tessera::proxy
