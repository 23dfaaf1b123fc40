// All that search keeps per node.
#pragma once

#include "server/search/catalog.h"
#include "server/search/query_scheduler.h"
#include "server/values/type_descriptor.h"

namespace tessera {
class EventLoop;
}

namespace tessera::search {

struct State : TypeState {
  explicit State(Services& services) : catalog(services), queries(services) {}

  Catalog catalog;
  QueryScheduler queries;
};

State& StateOf(const Services& services);
EventLoop& LoopOf(const Services& services);

}  // namespace tessera::search
