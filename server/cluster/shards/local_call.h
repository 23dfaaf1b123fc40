// Executes the commands of a request to this node itself, in a session without a socket. They pass the same checks as
// those from another node, and may block. The session's user may do everything. Loop thread.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "protocol/error.h"
#include "protocol/resp_reply.h"
#include "server/base/byte_budget.h"
#include "server/base/resumable.h"
#include "server/clients/session.h"
#include "server/net/event_loop.h"

namespace tessera {
class Blocking;
class CommandTable;
class Dispatcher;
namespace store {
class Keyspace;
}
}  // namespace tessera

namespace tessera::shards {

class LocalCall final : private SessionLink {
 public:
  struct Node {
    EventLoop& loop;
    store::Keyspace& keyspace;
    const CommandTable& commands;
    Dispatcher& dispatcher;
    Blocking& blocking;
  };
  // Called once, from the loop, with a failure or with one reply for each command. It may destroy the call.
  using Done = std::function<void(const Error& failure, std::vector<protocol::Reply> replies)>;

  // The commands must exist and have enough arguments. A timeout of 0 means none. `budget` is optional. The replies
  // count against it while the call exists, so that no key is evicted for them.
  LocalCall(const Node& node, std::vector<std::vector<std::string>> commands, int db, int64_t timeout_ms,
            std::shared_ptr<ByteBudget> budget, Done done);
  // Cancels a command that is blocked.
  ~LocalCall() override;

 private:
  void RunAfter(int64_t delay_ms);
  void Run();
  void ParseReplies();
  void Finish(const Error& failure);
  void HoldInAll(size_t bytes);

  // A command has replied.
  void Resume() override;
  void OutputPending() override {}
  void CloseAfterReply() override {}
  void CloseNow(std::string_view /*reason*/) override {}
  Figures figures() const override { return {}; }

  const Node node_;
  const std::vector<std::vector<std::string>> commands_;
  const std::shared_ptr<ByteBudget> budget_;
  Done done_;
  Session session_{0};
  std::vector<protocol::Reply> replies_;
  Resumable parsing_;
  size_t started_ = 0;
  size_t held_bytes_ = 0;  // of the budget
  std::unique_ptr<EventLoop::Timer> next_run_, deadline_;
};

}  // namespace tessera::shards
