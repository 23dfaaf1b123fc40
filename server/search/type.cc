#include "server/search/type.h"

#include <fmt/format.h>

#include <vector>

#include "server/cluster/shards/shared_catalog.h"
#include "server/execution/offload/slice_scheduler.h"
#include "server/execution/services.h"
#include "server/memory/container_memory.h"
#include "server/replication/stream_filter.h"
#include "server/search/commands/commands.h"
#include "server/search/indexes/redis_indexes.h"
#include "server/search/options.h"
#include "server/search/state.h"
#include "server/threads/workers.h"
#include "server/values/types.h"

namespace tessera::search {
namespace {

std::span<const CommandRow> AllSearchCommands() {
  static const std::vector<CommandRow> kCommands = [] {
    std::vector<CommandRow> commands;
    for (const auto file : {
             DefinitionCommands(),
             InfoCommands(),
             TagValuesCommands(),
             DocumentCommands(),
             QueryCommands(),
             ConfigCommands(),
             AggregateCommands(),
             HybridCommands(),
             SpellingCommands(),
             DebugCommands(),
             ShardCommands(),
         })
      commands.insert(commands.end(), file.begin(), file.end());
    return commands;
  }();
  return kCommands;
}

std::unique_ptr<TypeState> StartSearch(Services& services) {
  services.scheduler.workers().SetCount(
      [&config = services.config, cores = UsableCores()] { return WorkerCount(config, cores); });
  auto state = std::make_unique<State>(services);
  services.catalog.Register(state->shared_indexes);
  services.catalog.Register(state->shared_words);
  return state;
}

bool BeginFlush(CommandContext& ctx) { return StateOf(ctx.services).flushes.Begin(ctx); }

constexpr AuxLoader kAuxLoaders[] = {{"ft_index0", LoadRedisIndexes}, {"scdtype00", LoadRedisDictionaries}};

template <auto kOfIndex>
uint64_t SumOfIndexes(const Services& services) {
  uint64_t sum = 0;
  for (const auto& [name, live] : StateOf(services).catalog.indexes()) sum += kOfIndex(*live);
  return sum;
}

uint64_t One(const LiveIndex& /*live*/) { return 1; }
uint64_t IsScanning(const LiveIndex& live) { return live.backfilling ? 1 : 0; }
uint64_t IsPaused(const LiveIndex& live) { return live.scan_paused ? 1 : 0; }
uint64_t DocumentCount(const LiveIndex& live) { return live.index.size(); }
uint64_t IndexBytes(const LiveIndex& live) { return live.index.statistics().total_bytes(); }
uint64_t FailureCount(const LiveIndex& live) { return live.failures.count; }
uint64_t QueuedWrites(const LiveIndex& live) { return live.writes.size(); }
uint64_t GraphBacklog(const LiveIndex& live) { return live.graph_backlog(); }

constexpr TypeMetric kSearchMetrics[] = {
    {"search_number_of_indexes", "search_number_of_indexes", "Search indexes.", SumOfIndexes<One>},
    {"search_number_of_active_indexes_indexing", "search_number_of_active_indexes_indexing",
     "Indexes whose scan of the existing keys has not ended.", SumOfIndexes<IsScanning>},
    {"search_total_num_docs_in_indexes", "search_total_num_docs_in_indexes", "Documents in this node's indexes.",
     SumOfIndexes<DocumentCount>},
    {"search_used_memory_indexes", "search_used_memory_indexes_bytes", "Estimated memory of the indexes.",
     SumOfIndexes<IndexBytes>},
    {"search_errors_indexing_failures", "search_errors_indexing_failures",
     "Times that a document could not be indexed, over the existing indexes.", SumOfIndexes<FailureCount>},
    {"search_OOM_indexing_failures_indexes_count", "search_oom_indexing_failures_indexes_count",
     "Indexes whose scan has paused at maxmemory.", SumOfIndexes<IsPaused>},
    {"search_pending_writes", "search_pending_writes", "Changed keys that wait to be indexed.",
     SumOfIndexes<QueuedWrites>},
    {"search_pending_vectors", "search_pending_vectors", "Vectors that wait to be linked into a graph, or to be freed.",
     SumOfIndexes<GraphBacklog>},
    {"search_throttled_clients", "search_throttled_clients",
     "Clients that are not read until an index has caught up with their writes.",
     [](const Services& services) -> uint64_t { return StateOf(services).catalog.indexer().throttled_clients(); }},
    {"search_workers", "search_workers", "Worker threads that may run at once.",
     [](const Services& services) -> uint64_t { return services.scheduler.workers().count(); }},
    {"search_worker_jobs", "search_worker_jobs", "Jobs given to worker threads since the start.",
     [](const Services& services) -> uint64_t { return services.scheduler.workers().jobs_started(); }},
    {"search_global_total", "search_global_total", "Open cursors.",
     [](const Services& services) -> uint64_t { return StateOf(services).cursors.size(); }},
};

}  // namespace

const TypeDescriptor kType = {
    .name = "ft_index0",
    .module = kModule,
    .feature = {.capability = kSearchCapability, .name = "search indexes", .servers = "Tessera", .optional = true},
    .acl_category = "search",
    .commands = AllSearchCommands(),
    .options = Options(),
    .arguments = ModuleArguments(),
    .start = StartSearch,
    .flushing = BeginFlush,
    .metrics = kSearchMetrics,
    .aux_loaders = kAuxLoaders,
};

State& StateOf(const Services& services) { return services.types.StateOf<State>(kType); }

EventLoop& LoopOf(const Services& services) { return services.types.loop(); }

}  // namespace tessera::search
