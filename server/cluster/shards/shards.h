// The only way to query other shards, or to share state with them. query.h builds queries over all shards on it, and
// shared_catalog.h the state that all nodes share.
//
// A request names a node by its id. Another node gets it on its client port, from this node's `masteruser`. This node
// executes it directly, without a socket or a login. Owned by Parts; loop thread.
#pragma once

#include <cstdint>
#include <functional>
#include <list>
#include <memory>
#include <string>
#include <vector>

#include "cluster/base/types.h"
#include "protocol/error.h"
#include "protocol/resp_reply.h"
#include "server/base/byte_budget.h"
#include "server/cluster/shards/local_call.h"

namespace tessera {
class ClusterShell;
class PeerClient;
class Replication;
namespace cluster {
class Core;
}
namespace config {
struct Config;
}
}  // namespace tessera

namespace tessera::shards {

using Command = std::vector<std::string>;

// Work in progress. Destroying it cancels the work, and is allowed inside its callback.
class Call {
 public:
  virtual ~Call() = default;
};

struct Request {
  cluster::NodeId node;
  std::vector<Command> commands;  // at least one; they may run twice if a connection breaks
  int db = 0;
  int64_t timeout_ms = 5000;                     // 0: none
  std::shared_ptr<ByteBudget> budget = nullptr;  // optional, for the replies
};

struct Response {
  cluster::NodeId node;
  // The first failure. Its text can be sent to the client, and its code is one of:
  //   kUnavailable  the node did not answer, or its state keeps it from answering
  //   kTryAgain     the node expects to answer in a moment
  //   kOther        the node has refused the command itself, and this is its reply
  Error error;
  std::vector<protocol::Reply> replies;  // one for each command, unless there is an error
};

class Shards {
 public:
  // `cluster` is null outside a cluster. It may be set after this call.
  Shards(const LocalCall::Node& local, PeerClient& peers, const config::Config& config, const Replication& replication,
         ClusterShell* const& cluster)
      : local_(local), peers_(peers), config_(config), replication_(replication), cluster_(cluster) {}

  bool in_cluster() const { return cluster_ != nullptr; }
  // Whether a query can be answered from this node's keys alone. Always true outside a cluster.
  bool HasAllKeys() const;
  // A replica that is not in sync and has no keys at all. Outside a cluster it has no other node to ask.
  bool AwaitsFirstCopy() const;

  // ---- only in a cluster
  const cluster::Core& core() const;
  EventLoop& loop() const { return local_.loop; }

  struct Primaries {
    std::vector<cluster::NodeId> reachable;  // with the spares
    bool shard_is_missing = false;           // an owner of slots is not among them
  };
  Primaries OtherPrimaries() const;

  // Runs the requests concurrently. `done` is called once, from the loop, with the responses in the same order.
  [[nodiscard]] std::unique_ptr<Call> Send(std::vector<Request> requests,
                                           std::function<void(std::vector<Response>)> done);
  // The same, but it cannot be cancelled. `done` is optional.
  void SendDetached(std::vector<Request> requests, std::function<void(std::vector<Response>)> done = nullptr);
  // Unique among the running nodes.
  std::string NewId();
  // Whether another shard may show a transaction that this one does not, or the reverse.
  bool HasRecentTransactions() const;
  // The error of a node that gave no usable answer.
  Error Unavailable(const cluster::NodeId& node, std::string_view reason) const;

 private:
  class Batch;

  const LocalCall::Node local_;
  PeerClient& peers_;
  const config::Config& config_;
  const Replication& replication_;
  ClusterShell* const& cluster_;
  std::list<std::unique_ptr<Call>> detached_calls_;
  uint64_t last_id_ = 0;
};

// The text of an error without its first word, such as CLUSTERDOWN.
std::string_view ReasonOf(const Error& error);

}  // namespace tessera::shards
