// proxy-port: the whole cluster as one standalone server (docs/internals/proxy.md).
//
//   entry node                                                 owner of the keys
//   Connection -> Client -> rule -> RequestQueue ==Channel==>  ForwardedSession -> Dispatcher
//
// This class joins both sides to the event loop. A node builds it when it opens the port, or when another node links to
// it. Owned by Frontend; loop thread.
#pragma once

#include <cstddef>
#include <memory>
#include <set>
#include <span>
#include <vector>

#include "server/proxy/client.h"
#include "server/proxy/cross_slot/copies_pool.h"
#include "server/proxy/events.h"
#include "server/proxy/inbound_links.h"
#include "server/proxy/library_loads.h"
#include "server/proxy/link_monitor.h"
#include "server/proxy/outbound_links.h"
#include "server/proxy/rules.h"
#include "server/proxy/script_cache.h"
#include "server/proxy/script_history.h"
#include "server/requests/import_pacer.h"
#include "server/rows/request_keys.h"
#include "server/store/keyspace.h"

namespace tessera::proxy {

class Proxy {
 public:
  Proxy(EventLoop& loop, Services& services, ImportPacer& import_pacer);

  // ---- for the frontend
  void AcceptLink(const cluster::NodeId& node, OpenSocket socket);
  InboundLinks& inbound() { return inbound_; }
  size_t sockets() const { return inbound_.all().size() + outbound_.all().size(); }
  // Executes the forwarded requests that have arrived.
  void Run();
  // Sends requests and replies. The AOF must have been written, and the replicas sent their stream.
  void Flush();
  void Cron();
  // After the loop has stopped. It waits briefly for the replies that are in transit.
  void ShutDown();

  // ---- for the clients
  EventLoop& loop() { return loop_; }
  Services& services() { return services_; }
  const cluster::HashPrefixes& hash_prefixes() const { return services_.keyspace.hash_prefixes(); }
  OutboundLinks& links() { return outbound_; }
  Events& events() { return events_; }
  LinkMonitor& monitor() { return monitor_; }
  ScriptCache& script_cache() { return script_cache_; }
  const Rules& rules() const { return rules_; }
  cross_slot::CopiesPool& copies() { return copies_; }
  ScriptHistory& script_history() { return script_history_; }
  LibraryLoads& library_loads() { return library_loads_; }
  std::string NextTransactionId();
  // The slots of one request, ascending and unique, also if they are on one shard.
  void CountSlotsUsedTogether(std::span<const cluster::Slot> slots);
  protocol::OutputBuffer& spare_output() { return spare_output_; }
  RequestKeys& spare_keys() { return spare_keys_; }
  bool has_clients() const { return !clients_.empty(); }
  void Add(Client& client);
  void Remove(Client& client);
  // Calls Client::StopGathering within a few milliseconds.
  void LimitGathering(Client& client);
  // `visit` may close its client.
  template <typename Visit>
  void ForEachClient(const Visit& visit) {
    for (auto next = clients_.begin(); next != clients_.end();) visit(**next++);
  }

 private:
  void Wake();
  void CheckLinks(bool has_listeners);

  EventLoop& loop_;
  Services& services_;
  ImportPacer& import_pacer_;
  const Rules rules_;
  InboundLinks inbound_;
  OutboundLinks outbound_;
  Events events_;
  ScriptCache script_cache_{services_.scripts, *services_.cluster, events_};
  LinkMonitor monitor_{*this};
  std::set<Client*> clients_;
  std::vector<Client*> gathering_;
  std::unique_ptr<EventLoop::Timer> gathering_timer_;
  protocol::OutputBuffer spare_output_;
  RequestKeys spare_keys_;
  cross_slot::CopiesPool copies_;
  ScriptHistory script_history_{hash_prefixes()};
  LibraryLoads library_loads_;
  uint64_t last_transaction_;  // it starts at random, so that it differs from that of every other process
  uint64_t cron_runs_ = 0;
  bool is_entry_ = false;  // it has opened links
  bool has_work_ = false, run_posted_ = false;
};

}  // namespace tessera::proxy
