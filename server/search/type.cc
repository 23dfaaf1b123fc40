#include "server/search/type.h"

#include <fmt/format.h>

#include <vector>

#include "server/execution/services.h"
#include "server/replication/field_expiry.h"
#include "server/search/commands.h"
#include "server/search/options.h"
#include "server/search/redis_indexes.h"
#include "server/search/state.h"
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
             ShardCommands(),
             DefinitionSyncCommands(),
         })
      commands.insert(commands.end(), file.begin(), file.end());
    return commands;
  }();
  return kCommands;
}

std::unique_ptr<TypeState> StartSearch(Services& services) { return std::make_unique<State>(services); }

bool BeginFlush(CommandContext& ctx) { return StateOf(ctx.services).flushes.Begin(ctx); }

constexpr AuxLoader kAuxLoaders[] = {{"ft_index0", LoadRedisIndexes}, {"scdtype00", LoadRedisDictionaries}};

void AppendSearchInfo(const Services& services, std::string& out) {
  const Indexes& indexes = StateOf(services).catalog.indexes();
  uint64_t documents = 0, bytes = 0, failures = 0, backfilling = 0;
  for (const auto& [name, live] : indexes) {
    documents += live->index.size();
    bytes += live->index.statistics().total_bytes();
    failures += live->failures;
    backfilling += live->backfilling ? 1 : 0;
  }
  out += fmt::format(
      "search_number_of_indexes:{}\r\nsearch_number_of_active_indexes_indexing:{}\r\n"
      "search_total_num_docs_in_indexes:{}\r\nsearch_used_memory_indexes:{}\r\nsearch_errors_indexing_failures:{}\r\n",
      indexes.size(), backfilling, documents, bytes, failures);
}

}  // namespace

const TypeDescriptor kType = {
    .name = "ft_index0",
    .module = kModule,
    .feature = {.capability = kSearchCapability,
                .name = "search indexes",
                .servers = "a newer Tessera",
                .optional = true},
    .acl_category = "search",
    .commands = AllSearchCommands(),
    .options = Options(),
    .start = StartSearch,
    .flushing = BeginFlush,
    .info = AppendSearchInfo,
    .aux_loaders = kAuxLoaders,
};

State& StateOf(const Services& services) { return services.types.StateOf<State>(kType); }

EventLoop& LoopOf(const Services& services) { return services.types.loop(); }

}  // namespace tessera::search
