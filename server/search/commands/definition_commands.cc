// The commands that create, change and drop indexes, aliases and synonyms.
#include <algorithm>

#include "server/cluster/shards/shared_catalog.h"
#include "server/commands/data.h"
#include "server/execution/server_state.h"
#include "server/search/cluster/definitions.h"
#include "server/search/cluster/shards.h"
#include "server/search/cluster/synonyms.h"
#include "server/search/commands/commands.h"
#include "server/search/error_codes.h"
#include "server/search/indexes/catalog.h"
#include "server/search/indexes/deletion.h"
#include "server/search/state.h"
#include "server/types/handlers.h"

namespace tessera::search {
namespace {

// A Redis primary sends forms such as FT._CREATEIFNX, which succeed if there is nothing to do.
enum class IfDone : uint8_t { kFail, kSucceed };

void ReplyAlreadyDone(CommandContext& ctx, IfDone if_done, std::string_view error) {
  if_done == IfDone::kSucceed ? ctx.reply.Ok() : ReplyError(ctx, error);
}

void Announce(CommandContext& ctx, std::string_view name) {
  ++ctx.services.stats.dirty;
  ctx.PropagateAlways();
  ShareIndex(ctx, name);
}

void Store(CommandContext& ctx, Schema schema, bool scan) {
  const std::string name = schema.name;
  if (const std::string error = CatalogOf(ctx.services).Put(std::move(schema), scan); !error.empty())
    return ReplyError(ctx, error);
  Announce(ctx, name);
}

// Lets the other nodes know if they are to skip the scan too.
void Change(CommandContext& ctx, std::string_view name, bool scan, const std::function<void()>& change) {
  SharedIndexes& shared = StateOf(ctx.services).shared_indexes;
  if (!scan && ctx.services.in_cluster() && !IsReplay(ctx.session)) shared.SkipScanOfNextChange(name);
  change();
  shared.SkipScanOfNextChange("");
}

// An index serves everybody who uses its keys, so only a user who may write all of them can change it.
bool MayChange(CommandContext& ctx, const Schema& schema) { return CheckWholeIndex(ctx, schema, KeyUse::kDelete); }

std::shared_ptr<LiveIndex> IndexToChange(CommandContext& ctx, std::string_view name) {
  std::shared_ptr<LiveIndex> live = CatalogOf(ctx.services).Find(name);
  if (live == nullptr) ctx.reply.Error(MissingIndexError(ctx.config, name, kUnknownIndex));
  return live != nullptr && MayChange(ctx, live->schema()) ? live : nullptr;
}

template <IfDone kIfDone>
void FtCreate(CommandContext& ctx) {
  if (ctx.session.db != 0) return ctx.reply.Error("Cannot create index on db != 0");
  if (CatalogOf(ctx.services).Find(ctx.argv[1]) != nullptr)
    return ReplyAlreadyDone(ctx, kIfDone, "Index already exists");
  Schema schema;
  if (const std::string error = ParseSchema(ctx.argv.subspan(1), schema); !error.empty()) return ReplyError(ctx, error);
  if (!MayChange(ctx, schema)) return;
  if (schema.filter.size() > kFilterBytesMax && !IsReplay(ctx.session))
    return ctx.reply.Error("The FILTER is limited to 64 KiB");
  const bool scan = !schema.skip_initial_scan;
  Store(ctx, std::move(schema), scan);
}

template <IfDone kIfDone>
void FtAlter(CommandContext& ctx) {
  const auto live = IndexToChange(ctx, ctx.argv[1]);
  if (live == nullptr) return;
  protocol::ArgReader args(ctx.argv, 2);
  const bool scan = !args.Check("SKIPINITIALSCAN");
  if (!args.Check("SCHEMA") || !args.Check("ADD")) return ctx.reply.Error("ALTER must be followed by SCHEMA ADD");
  Schema schema = live->schema();
  const Error error = AddFields(ctx.argv.subspan(args.index()), schema);
  if (error.code() == ErrorCode::kExists) return ReplyAlreadyDone(ctx, kIfDone, error.text());
  if (error) return ReplyError(ctx, error.text());
  Change(ctx, schema.name, scan, [&] { Store(ctx, std::move(schema), scan); });
}

// Returns true when the documents are gone. Otherwise it has blocked the client.
bool DeleteAllDocuments(CommandContext& ctx, const std::shared_ptr<LiveIndex>& live) {
  if (DeleteDocuments(ctx, *live)) return true;
  std::vector<std::string_view> argv(ctx.argv.begin(), ctx.argv.end());
  argv[1] = live->schema().name;  // an alias may move meanwhile
  CallAgainSoon(ctx, argv, live);
  return false;
}

void DropIndex(CommandContext& ctx, IfDone if_done, bool deletes_documents) {
  Catalog& catalog = CatalogOf(ctx.services);
  const auto live = catalog.Find(ctx.argv[1]);
  if (live == nullptr) return ReplyAlreadyDone(ctx, if_done, MissingIndexError(ctx.config, ctx.argv[1], kUnknownIndex));
  if (!MayChange(ctx, live->schema())) return;
  if (deletes_documents && MayBlock(ctx) && !ctx.services.server_state.is_replica() && SpansShards(ctx.services))
    return DropWithDocumentsEverywhere(ctx, live);
  if (deletes_documents && !DeleteAllDocuments(ctx, live)) return;
  const std::string name = live->schema().name;
  catalog.Drop(name);
  ++ctx.services.stats.dirty;
  ctx.Propagate({"FT.DROPINDEX", name});
  ShareIndex(ctx, name, deletes_documents ? DropDocuments::kYes : DropDocuments::kNo);
}

// Some clients send an empty argument in place of none.
std::optional<bool> HasDropOption(CommandContext& ctx, std::string_view option) {
  protocol::ArgReader args(ctx.argv, 2);
  const bool given = args.Check(option);
  if (!given && !args.Check("")) args.Check("_FORCEKEEPDOCS");
  if (!args.HasNext()) return given;
  ctx.argv.size() > 3 ? RefuseArity(ctx) : ReplyError(ctx, "Unknown argument");
  return std::nullopt;
}

template <IfDone kIfDone>
void FtDropIndex(CommandContext& ctx) {
  const auto live = CatalogOf(ctx.services).Find(ctx.argv[1]);
  if (ctx.argv.size() == 3 && ctx.argv[2] == kIfExpiredOption) {
    const bool expired = live != nullptr && StateOf(ctx.services).temporaries.HasExpired(*live);
    return expired ? DropIndex(ctx, kIfDone, true) : ctx.reply.Ok();
  }
  // As in Redis, a temporary index takes its documents with it. A primary sends their deletions separately.
  const bool temporary = live != nullptr && live->schema().idle_seconds_max && !IsReplay(ctx.session) &&
                         !protocol::EqualsIgnoreCase(ctx.argv.back(), "_FORCEKEEPDOCS");
  if (const auto deletes = HasDropOption(ctx, "DD")) DropIndex(ctx, kIfDone, *deletes || temporary);
}

template <IfDone kIfDone>
void FtDrop(CommandContext& ctx) {
  if (const auto keeps = HasDropOption(ctx, "KEEPDOCS"))
    DropIndex(ctx, kIfDone, !*keeps && !protocol::EqualsIgnoreCase(ctx.argv.back(), "_FORCEKEEPDOCS"));
}

// The definition of the index that has this alias, without the alias.
std::optional<Schema> WithoutAlias(const Catalog& catalog, std::string_view alias) {
  const auto live = catalog.Find(alias);
  if (live == nullptr || live->schema().name == alias) return std::nullopt;
  Schema schema = live->schema();
  schema.aliases.erase(std::string(alias));
  return schema;
}

void SetAlias(CommandContext& ctx, bool may_move, IfDone if_done) {
  Catalog& catalog = CatalogOf(ctx.services);
  const std::string_view alias = ctx.argv[1];
  const auto target = catalog.indexes().find(ctx.argv[2]);
  if (target == catalog.indexes().end())
    return ctx.reply.Error(
        MissingIndexError(ctx.config, ctx.argv[2], "Unknown index name (or name is an alias itself)"));
  if (!MayChange(ctx, target->second->schema())) return;
  if (catalog.indexes().contains(alias)) return ReplyError(ctx, "Alias conflicts with an existing index name");
  if (std::optional<Schema> previous = WithoutAlias(catalog, alias)) {
    if (!may_move) return ReplyAlreadyDone(ctx, if_done, "Alias already exists");
    if (!MayChange(ctx, *previous)) return;
    ctx.services.catalog.HashAmended();
    catalog.Put(std::move(*previous));
  }
  Schema schema = target->second->schema();
  schema.aliases.emplace(alias);
  Store(ctx, std::move(schema), false);
}

template <IfDone kIfDone>
void FtAliasAdd(CommandContext& ctx) {
  SetAlias(ctx, false, kIfDone);
}

void FtAliasUpdate(CommandContext& ctx) { SetAlias(ctx, true, IfDone::kFail); }

template <IfDone kIfDone>
void FtAliasDel(CommandContext& ctx) {
  std::optional<Schema> schema = WithoutAlias(CatalogOf(ctx.services), ctx.argv[1]);
  if (!schema) return ReplyAlreadyDone(ctx, kIfDone, "Alias does not exist");
  if (MayChange(ctx, *schema)) Store(ctx, std::move(*schema), false);
}

void FtSynUpdate(CommandContext& ctx) {
  const auto live = IndexToChange(ctx, ctx.argv[1]);
  if (live == nullptr) return;
  const std::string group(ctx.argv[2]);
  // Each term gets the name of the group, in the definition and in its encoded form.
  RequestBudget budget(ctx);
  budget.Take(ctx.argv.size(), kRequestCopies * group.size());
  if (!budget.Check(ctx.reply) || AmendSynonyms(ctx, *live)) return;
  protocol::ArgReader args(ctx.argv, 3);
  const bool scan = !args.Check("SKIPINITIALSCAN");
  Change(ctx, live->schema().name, scan, [&] {
    CatalogOf(ctx.services).AddSynonyms(*live, group, ctx.argv.subspan(args.index()), scan);
    Announce(ctx, live->schema().name);
  });
}

constexpr uint64_t kDefines = kWrite | kDenyOom;
constexpr std::string_view kScansKeys = "O(N) in the background, where N is the number of keys";
constexpr std::string_view kMayDeleteKeys = "O(1), or O(N) to delete N documents";

constexpr CommandRow OfRedisPrimary(std::string_view name, int arity, CommandHandler handler,
                                    std::span<const ArgSpec> arguments) {
  return SearchCommand(name, arity, kWrite | kSystemCommand, handler, arguments,
                       "An internal command that a Redis primary sends.");
}

constexpr CommandRow kDefinitionCommands[] = {
    SearchCommand("ft.create", -2, kDefines, FtCreate<IfDone::kFail>, syntax::kCreate, "Creates an index.", kScansKeys),
    SearchCommand("ft.alter", -5, kDefines, FtAlter<IfDone::kFail>, syntax::kAlter, "Adds fields to an index.",
                  kScansKeys),
    InCategory(kAclDangerous, SearchCommand("ft.dropindex", -2, kWrite, FtDropIndex<IfDone::kFail>, syntax::kDropIndex,
                                            "Drops an index, and with DD deletes its documents.", kMayDeleteKeys)),
    InCategory(kAclDangerous,
               SearchCommand("ft.drop", -2, kWrite, FtDrop<IfDone::kFail>, syntax::kDrop,
                             "Drops an index, and without KEEPDOCS deletes its documents.", kMayDeleteKeys)),
    SearchCommand("ft.aliasadd", 3, kDefines, FtAliasAdd<IfDone::kFail>, syntax::kAliasOfIndex,
                  "Adds an alias to an index."),
    SearchCommand("ft.aliasupdate", 3, kDefines, FtAliasUpdate, syntax::kAliasOfIndex,
                  "Adds an alias to an index, or moves it there."),
    SearchCommand("ft.aliasdel", 2, kWrite, FtAliasDel<IfDone::kFail>, syntax::kAlias, "Deletes an alias."),
    SearchCommand("ft.synupdate", -4, kDefines, FtSynUpdate, syntax::kSynUpdate, "Adds terms to a synonym group.",
                  kScansKeys),
    OfRedisPrimary("_ft._createifnx", -2, FtCreate<IfDone::kSucceed>, syntax::kCreate),
    OfRedisPrimary("_ft._alterifnx", -5, FtAlter<IfDone::kSucceed>, syntax::kAlter),
    InCategory(kAclDangerous,
               OfRedisPrimary("_ft._dropindexifx", -2, FtDropIndex<IfDone::kSucceed>, syntax::kDropIndex)),
    InCategory(kAclDangerous, OfRedisPrimary("_ft._dropifx", -2, FtDrop<IfDone::kSucceed>, syntax::kDrop)),
    OfRedisPrimary("_ft._aliasaddifnx", 3, FtAliasAdd<IfDone::kSucceed>, syntax::kAliasOfIndex),
    OfRedisPrimary("_ft._aliasdelifx", 2, FtAliasDel<IfDone::kSucceed>, syntax::kAlias),
    OfRedisPrimary("_ft.aliasupdate", 3, FtAliasUpdate, syntax::kAliasOfIndex),
    OfRedisPrimary("_ft.synupdate", -4, FtSynUpdate, syntax::kSynUpdate),
    OfRedisPrimary("ft._createifnx", -2, FtCreate<IfDone::kSucceed>, syntax::kCreate),
    OfRedisPrimary("ft._alterifnx", -5, FtAlter<IfDone::kSucceed>, syntax::kAlter),
    InCategory(kAclDangerous,
               OfRedisPrimary("ft._dropindexifx", -2, FtDropIndex<IfDone::kSucceed>, syntax::kDropIndex)),
    InCategory(kAclDangerous, OfRedisPrimary("ft._dropifx", -2, FtDrop<IfDone::kSucceed>, syntax::kDrop)),
    OfRedisPrimary("ft._aliasaddifnx", 3, FtAliasAdd<IfDone::kSucceed>, syntax::kAliasOfIndex),
    OfRedisPrimary("ft._aliasdelifx", 2, FtAliasDel<IfDone::kSucceed>, syntax::kAlias),
};

}  // namespace

std::span<const CommandRow> DefinitionCommands() { return kDefinitionCommands; }

}  // namespace tessera::search
