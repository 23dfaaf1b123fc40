// A failover group in the terms of Redis Sentinel: the fields of its instances, and the events that a change causes.
// Every member with a sentinel-port counts as a Sentinel. Pure. The formats are those of redis-sentinel 7.2 and 8.8.
#pragma once

#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "server/frontend/group/group_view.h"

namespace tessera::sentinel {

using Fields = std::vector<std::pair<std::string_view, std::string>>;

// The view must have a primary.
Fields PrimaryFields(const GroupView& view, cluster::Audience client);
Fields ReplicaFields(const GroupView& view, const GroupView::Member& replica, cluster::Audience client);
Fields SentinelFields(const GroupView& view, const GroupView::Member& sentinel, cluster::Audience client);
// The lines of INFO sentinel.
std::string InfoLines(const GroupView& view, cluster::Audience client);

struct Event {
  std::string_view channel;
  std::string message;
};
std::vector<Event> EventsBetween(const GroupView& before, const GroupView& now, cluster::Audience client);

}  // namespace tessera::sentinel
