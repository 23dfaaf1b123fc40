// Pub/sub across the nodes, for the clients of proxy-port.
//
// An entry node copies the numbers of its subscribers to all nodes, on the first stream of each link. So every node can
// count the receivers of a message without a request, and a primary knows which nodes want its keyspace events.
// PUBLISH itself uses the cluster bus, which drops messages with a link. The sender then reports the possible loss.
// Owned by Proxy; loop thread.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string_view>

#include "server/clients/pubsub.h"
#include "server/proxy/outbound_links.h"

namespace tessera::proxy {

class Client;
class InboundLink;
class Proxy;

class Events final : private PubSub::Relay {
 public:
  Events(Proxy& proxy, const InboundLinks& inbound);
  ~Events() override;

  void OnLinkUp(OutboundLink& link, bool was_cut_off);
  // Calls Client::OnSynced when the reachable nodes have received all that this node has sent them so far.
  void Sync(Client& client);
  // The same for any function. It waits only briefly for a node that has stopped responding.
  void AfterSync(std::function<void()> then);
  // Requests an answer of any kind.
  void Probe(const OutboundLink& link);
  // These leave out this node, and those that are out of reach.
  void SendTo(const OutboundLink& link, std::string_view directives);
  void SendToOthers(std::string_view directives);
  void Forget(Client& client);
  // Sends an invalidation to a client of another node. Returns false if that node is out of reach.
  bool Redirect(const cluster::NodeId& node, uint64_t client, uint64_t receiver, std::string_view keys);
  void EndOfIteration();
  void Cron();
  void CheckBusLinks();

 private:
  class Feed;

  // Notifies the clients if a primary is out of reach, or slots have moved.
  void CheckOwners();
  void ReleaseSynced();
  void SendReceipts();
  // Notifies an entry node if the bus link that has carried messages for its subscribers is gone.
  void CheckBusLink(const cluster::NodeId& node, InboundLink& link);
  void SetMonitoring(Client& client, bool on);
  void OnPush(Feed& feed, std::string_view push);
  void OnState(Feed& feed, const PeerState& state);
  Feed* FeedOf(const cluster::NodeId& node) const;  // null while its link is down
  uint64_t SendSync();
  // `subscriber` is null for AfterSync.
  bool IsSynced(const Client* subscriber, uint64_t number) const;

  void OnCountChanged(PubSub::Kind kind, std::string_view name, size_t subscribers) override;
  void Send(PubSub::Kind kind, std::string_view channel, std::string_view message) override;
  void OnBroadcast(std::string_view channel) override;
  size_t CountSubscribers(PubSub::Kind kind, std::string_view name) const override;
  size_t CountReceivers(PubSub::Kind kind, std::string_view channel) const override;
  void ForEachName(PubSub::Kind kind, const std::function<void(std::string_view name)>& visit) const override;

  Proxy& proxy_;
  Services& services_;
  const InboundLinks& inbound_;
  std::map<cluster::NodeId, std::shared_ptr<Feed>> feeds_;
  std::set<cluster::NodeId> gaps_;  // nodes that have owned slots while their link was down
  uint64_t map_version_ = 0;
  bool link_was_lost_ = false, has_new_answers_ = false;
  std::map<Client*, uint64_t> waiting_;  // for the answers to that kSync
  std::deque<std::pair<uint64_t, std::function<void()>>> after_sync_;
  uint64_t last_sync_ = 0;
  uint64_t bus_messages_ = 0;  // at the last SendReceipts
  bool owes_receipts_ = false, any_wants_receipts_ = false;
  std::set<Session*> monitors_;
};

}  // namespace tessera::proxy
