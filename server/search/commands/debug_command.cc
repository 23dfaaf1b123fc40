// FT.DEBUG: the subcommands that mean something without Redis's own data structures. Test suites use them.
#include "server/search/commands/commands.h"
#include "server/search/state.h"

namespace tessera::search {
namespace {

void FtDebug(CommandContext& ctx) {
  protocol::ArgReader args(ctx.argv);
  const bool collects = args.Check("GC_FORCEINVOKE");
  if (!collects && !args.Check("TTL"))
    return ctx.reply.Error("ERR FT.DEBUG has only the subcommands TTL and GC_FORCEINVOKE");
  const std::string_view name = args.Next();
  const std::shared_ptr<LiveIndex> live = CatalogOf(ctx.services).Find(name);
  if (live == nullptr) return ctx.reply.Error(MissingIndexError(ctx.config, name, kUnknownIndex));
  if (collects) return ctx.reply.SimpleString("DONE");  // an index frees a removed document without a collector
  if (!live->schema().idle_seconds_max) return ctx.reply.Error("Index is not temporary");
  ctx.reply.Integer(StateOf(ctx.services).temporaries.SecondsLeft(*live));
}

}  // namespace

std::span<const CommandRow> DebugCommands() {
  static constexpr CommandRow kCommands[] = {
      SearchCommand("ft.debug", -3, kAdmin | kNoScript, FtDebug, syntax::kDebug,
                    "Returns the seconds until a temporary index expires. GC_FORCEINVOKE has no effect."),
  };
  return kCommands;
}

}  // namespace tessera::search
