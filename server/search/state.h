// All that search keeps per node.
#pragma once

#include "server/memory/query_memory.h"
#include "server/search/aggregation/cursors.h"
#include "server/search/cluster/definition_sync.h"
#include "server/search/cluster/definitions.h"
#include "server/search/cluster/flushes.h"
#include "server/search/indexes/catalog.h"
#include "server/search/indexes/dictionaries.h"
#include "server/values/type_descriptor.h"

namespace tessera {
class EventLoop;
}

namespace tessera::search {

EventLoop& LoopOf(const Services& services);

struct State : TypeState {
  explicit State(Services& services)
      : catalog(services),
        cursors(LoopOf(services), services.queries),
        dictionaries(services.keyspace),
        definitions(services),
        definition_sync(services),
        flushes(services) {}

  Catalog catalog;
  Cursors cursors;
  Dictionaries dictionaries;
  Definitions definitions;
  DefinitionSync definition_sync;
  Flushes flushes;
};

State& StateOf(const Services& services);

}  // namespace tessera::search
