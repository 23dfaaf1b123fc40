// Sends requests to the owners of their slots, in batches. While the servers execute one batch, the caller fills the
// next. The router follows MOVED and ASK, and repeats a request after a temporary error. Requests may therefore run in
// any order.
#pragma once

#include <array>
#include <cstdint>
#include <functional>
#include <list>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "server/tools/deployment/primaries.h"
#include "server/tools/progress.h"

namespace tessera::tools {

class Router {
 public:
  struct Request {
    std::string key;
    uint32_t database = 0;
    std::string commands;  // encoded: one command for the key, which must be safe to repeat, or a transaction
    size_t replies = 1;
    std::optional<Deadline> deadline = {};  // from its first failure
    bool may_have_run = false;              // an earlier attempt got UNCOMMITTED
  };
  // Gets the first error of a request, or else its last reply. Returning false stops the router with that error.
  using OnReply = std::function<bool(const Request& request, const Reply& reply)>;

  // Uses the connections of the primaries, which must cover all slots.
  Router(const Connector& connector, const std::vector<Primary>& primaries, OnReply on_reply);

  // Makes OOM a temporary error.
  void WaitForMemory() { waits_for_memory_ = true; }
  // Keeps reads from counting as uses for eviction. Returns false if a node refuses, as Redis before 7.2 does.
  bool StopTouchingKeys();

  Error Add(Request request);
  // Waits for the replies to all requests.
  Error Finish();
  // All that were used, also to nodes that redirections have named.
  std::vector<Connection*> connections() const;

 private:
  struct Queued {
    Request request;
    bool asking = false;
    bool selects = false;
  };
  struct Node {
    Connection* connection;
    uint32_t database = 0;
    std::vector<Queued> queued = {}, sent = {};
  };

  void Enqueue(Node& node, Queued queued);
  Error Exchange();
  void SendQueued(Node& node);
  static Reply ReadOutcome(Connection& connection, const Queued& queued);
  Error Settle(Node& node, Request request, const Reply& reply);
  Node& NodeAt(const Address& address);

  const Connector& connector_;
  const OnReply on_reply_;
  std::set<std::string> member_ids_;
  cluster::HashPrefixes prefixes_;
  std::list<Connection> own_connections_;
  std::list<Node> nodes_;
  std::array<Node*, cluster::kSlotCount> owners_ = {};
  size_t queued_bytes_ = 0;
  bool must_pause_ = false, waits_for_memory_ = false, touches_keys_ = true;
};

}  // namespace tessera::tools
