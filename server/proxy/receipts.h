// Keeps the order of the messages that one client publishes on different nodes.
//
// A message travels on the cluster bus from the node that has executed PUBLISH, so a later message of another node
// could overtake it. Therefore a shard holds the reply to a script or a transaction until the nodes with subscribers
// have received its messages. The entry node replies to a plain PUBLISH at once, and holds the next script or
// transaction.
//
// Keyspace events and the messages of shard channels are pushes on the link's first stream, and are treated alike.
//
// A receipt has the number of messages that a node has read on each of the two paths. A node sends receipts only after
// it was first waited for. Owned by InboundLinks; loop thread.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <utility>

#include "cluster/base/types.h"

namespace tessera::proxy {

class InboundLink;

class Receipts {
 public:
  // The entry node of `link` has a subscriber for the message with this number on the bus link.
  void OnPublish(InboundLink& link, cluster::LinkId bus_link, uint64_t number);
  void OnPush(InboundLink& link);
  // Grows with each call of these two.
  uint64_t published() const { return published_; }
  bool AreMissing() const;
  // Calls `then` later, when the messages so far have arrived. The calls keep their order.
  void Await(int64_t now_ms, std::function<void()> then);

  void OnReceipt(InboundLink& link, uint64_t on_bus, uint64_t pushed);
  void Forget(InboundLink& link);
  // Stops waiting for the nodes that do not respond, until their next receipt.
  void Cron(int64_t now_ms, int64_t patience_ms);

 private:
  enum class Via : uint8_t { kBus, kPush };
  using Path = std::pair<InboundLink*, Via>;
  struct Receiver {
    bool Lacks(uint64_t number) const { return confirmed < number && !is_late; }

    cluster::LinkId bus_link = 0;
    uint64_t sent = 0, confirmed = 0;
    bool was_asked = false, is_late = false;
  };
  struct Waiter {
    std::map<Path, uint64_t> numbers;
    int64_t since_ms;
    std::function<void()> then;
  };

  void Release();

  std::map<Path, Receiver> receivers_;
  std::deque<Waiter> waiters_;
  uint64_t published_ = 0;
};

}  // namespace tessera::proxy
