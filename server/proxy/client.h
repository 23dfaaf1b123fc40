// One client of proxy-port, on the node that it is connected to: its entry node.
//
// The client's Session holds its login, its open transaction and its subscriptions. Commands about these run here.
// Every other command goes through the RequestQueue as its rule says (rules.h), also if this node owns the keys.
// Owned by the client's Connection; loop thread.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string_view>
#include <vector>

#include "server/proxy/request_queue.h"

namespace tessera::proxy {

class Proxy;
struct Rule;

class Client final : private RequestQueue::Listener {
 public:
  Client(Proxy& proxy, Session& session);

  // ---- for the connection
  // Returns false if the request must be offered again after SessionLink::Resume.
  bool Execute(Argv argv);
  // Call it after a series of requests.
  void SendRequests();
  // Returns true if all requests are answered. Otherwise the connection is resumed when they are.
  bool AwaitReplies();
  bool has_requests() const { return !queue_.empty(); }
  bool has_blocking_request() const { return blocking_since_ms_ != 0 && has_requests(); }
  // A blocking command waits for keys, or has been delayed by a lock or a failover. If the client leaves now, the
  // command must end, or it would pop an element for nobody.
  bool IsInBlockingCommand() const;
  // The confirmation of a subscription waits until the other nodes know of it.
  bool holds_output() const { return awaits_sync_; }
  void Close();

  // ---- for the rules
  Proxy& proxy() { return proxy_; }
  Services& services() { return services_; }
  Session& session() { return session_; }
  RequestQueue& queue() { return queue_; }
  // Runs a command on this node, even while clients are paused.
  void RunHereNow(const CommandRow& row, Argv argv);
  void Refuse(const CommandRow& row, const Error& error);
  // Passes changes of the session on to the other nodes. The queue must be empty.
  void ShareSession(bool changed);
  void OnRead() { flushed_by_.clear(); }

  // The current request takes several rounds, and the later ones wait for its end.
  void HoldLaterRequests() { must_drain_ = true; }
  // Messages and invalidations wait in between, as they do while a command runs on one server.
  void HoldPushes() { session_.holds_pushes = true; }
  void ReleasePushes();
  // It expires when the client is closed.
  std::weak_ptr<void> lifetime() const { return lifetime_; }

  // The keys of WATCH are watched by the forwarded sessions. EXEC must run in the same ones.
  struct Watch {
    struct Place {
      std::shared_ptr<OutboundLink> node;
      bool asking;
    };
    std::map<int, Place> slots;
    bool broken = false;
  };
  std::optional<Watch>& watch() { return watch_; }
  void Unwatch();

  // ---- for the proxy
  void OnSynced();
  // Whether it waits for messages, lines of MONITOR or invalidations.
  bool listens() const { return subscriptions_ != 0 || awaits_sync_ || session_.tracking != nullptr; }
  // Whether it relies on the primaries to send it events or invalidations.
  bool follows_shards() const;
  void OpenAllStreams();
  // Those of one primary may have been lost, and with `messages_too` also published messages.
  void OnMissedEvents(bool messages_too);
  void OnMissedMessages();
  void FlushCache();
  void StopGathering();
  void Cron();

 private:
  // Null if the dispatcher refuses the request, or queues it in a transaction.
  const Rule* RuleFor(const CommandRow* row);
  bool RunsAlone(const Rule& rule, const CommandRow& row, Argv argv);
  bool AwaitsSettings();
  bool MayStart(bool alone);
  // Returns true if the request needs something from other nodes first, and must be offered again.
  bool AwaitsOtherNodes(const CommandRow& row, Argv argv);
  // No request starts until the returned function is called.
  std::function<void()> Suspend();
  // Returns false if the request is postponed.
  bool RunHere(Argv argv);
  bool RefuseIfBusy(const CommandRow& row);
  void Wait();
  // Keeps what `reply` writes behind the replies of the earlier requests.
  template <typename Reply>
  void InOrder(const Reply& reply);

  void OnProgress() override;
  void OnBlocked(int64_t timeout_ms) override;
  void OnInvalidation(std::string_view keys, const OutboundLink* from) override;
  void OnNeedsShards(const Part& refused) override;
  void OnStreamLost(const OutboundLink& link) override;

  Proxy& proxy_;
  Services& services_;
  Session& session_;
  RequestQueue queue_;
  std::shared_ptr<void> lifetime_ = std::make_shared<bool>();
  bool must_drain_ = false;  // no request starts until the queue is empty
  bool must_resume_ = false, awaits_sync_ = false, closed_ = false;
  bool is_suspended_ = false;
  bool has_published_ = false;        // on this node, since its last script or transaction
  bool has_fetched_scripts_ = false;  // for the request that is offered next
  // The replies to a pipeline come from several nodes, and should leave in one write. They do not wait if the client
  // has sent further requests, because its queue may then never be empty.
  bool gathers_ = false, gathering_is_limited_ = false;
  int64_t blocked_until_ms_ = 0;   // 0: for ever
  int64_t blocking_since_ms_ = 0;  // 0 unless the latest request was a blocking command
  int64_t catching_up_since_ms_ = 0;
  std::optional<Watch> watch_;
  size_t subscriptions_ = 0;                     // as the other nodes have confirmed them; MONITOR counts as one
  std::vector<const OutboundLink*> flushed_by_;  // since the client's cache was last emptied, if it is still empty
};

}  // namespace tessera::proxy
