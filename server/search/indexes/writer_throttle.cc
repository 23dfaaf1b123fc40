#include "server/search/indexes/writer_throttle.h"

#include <algorithm>

#include "server/clients/clients.h"

namespace tessera::search {
namespace {

// Queries that have waited for the writes start before further writes arrive.
bool HasCaughtUp(const std::shared_ptr<LiveIndex>& live) {
  return live->dropped || (live->writes.size() == 0 && live->waiting_queries == 0 &&
                           std::ranges::none_of(live->graphs, &GraphBuilder::is_overloaded));
}

}  // namespace

void WriterThrottle::Update() {
  for (const auto& [client, live] : std::exchange(writers_, {}))
    if (!HasCaughtUp(live)) throttled_[client].insert(live);
  for (auto next = throttled_.begin(); next != throttled_.end();) {
    const auto entry = next++;
    Session* session = clients_.Find(entry->first);
    std::erase_if(entry->second, HasCaughtUp);
    if (session != nullptr && session->link != nullptr) {
      session->last_interaction_us = MonotonicUs();  // the client is not idle
      session->link->Throttle(!entry->second.empty());
    }
    if (session == nullptr || entry->second.empty()) throttled_.erase(entry);
  }
}

}  // namespace tessera::search
