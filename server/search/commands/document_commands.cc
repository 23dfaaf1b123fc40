// FT.GET, FT.MGET and FT.DEL. Redis has deprecated them, but client libraries still offer them.
#include "server/execution/commit_tracker.h"
#include "server/search/commands/commands.h"
#include "server/search/indexes/deletion.h"
#include "server/search/indexes/documents.h"
#include "server/types/handlers.h"

namespace tessera::search {
namespace {

std::shared_ptr<LiveIndex> IndexOfDocuments(CommandContext& ctx) {
  std::shared_ptr<LiveIndex> live = CatalogOf(ctx.services).Find(ctx.argv[1]);
  ctx.services.commits.ShowOtherKey();  // the definition
  if (live == nullptr) ctx.reply.Error(kUnknownIndex);
  return live;
}

// Null if the key is not one that the index covers. The client's database has to be the one that indexes cover,
// because its permissions have been checked for that database.
std::unique_ptr<Document> DocumentOf(CommandContext& ctx, const LiveIndex& live, std::string_view key,
                                     ByteBudget& budget) {
  if (ctx.session.db != 0 || !live.schema().Covers(key)) return nullptr;
  std::unique_ptr<Document> document = OpenDocument(ctx.keyspace, key, live.schema().on, budget);
  return document != nullptr && (!live.filter || live.filter(key, *document, budget)) ? std::move(document) : nullptr;
}

void ReplyDocument(CommandContext& ctx, const LiveIndex& live, std::string_view key, ByteBudget& budget) {
  const std::unique_ptr<Document> document = DocumentOf(ctx, live, key, budget);
  if (document == nullptr) return ctx.reply.Null();
  NamedValues fields;
  document->LoadAll(1, fields);
  ctx.reply.Array(2 * std::ssize(fields));
  for (const auto& [name, value] : fields) {
    ctx.reply.Bulk(name);
    ctx.reply.Bulk(value);
  }
}

void ReplyDocuments(CommandContext& ctx, bool as_array) {
  const auto live = IndexOfDocuments(ctx);
  if (live == nullptr) return;
  RequestBudget budget(ctx);
  const protocol::ReplyWriter::Deferred start = ctx.reply.Here();
  if (as_array) ctx.reply.Array(std::ssize(ctx.argv) - 2);
  for (const std::string_view key : ctx.argv.subspan(2)) {
    ReplyDocument(ctx, *live, key, budget);
    if (!budget.exceeded()) continue;
    ctx.reply.Discard(start);
    return ctx.reply.Error(budget.error());
  }
}

void FtGet(CommandContext& ctx) { ReplyDocuments(ctx, false); }
void FtMGet(CommandContext& ctx) { ReplyDocuments(ctx, true); }

void FtDel(CommandContext& ctx) {
  protocol::ArgReader args(ctx.argv, 3);
  args.Check("DD");  // the key is deleted in any case, as in Redis
  if (args.HasNext()) return ctx.reply.Error(kSyntaxError);
  const auto live = IndexOfDocuments(ctx);
  if (live == nullptr) return;
  RequestBudget budget(ctx);
  const bool exists = DocumentOf(ctx, *live, ctx.argv[2], budget) != nullptr;
  if (!budget.Check(ctx.reply)) return;
  ctx.reply.Integer(exists && DeleteDocument(ctx, ctx.argv[2]) ? 1 : 0);
}

constexpr KeySpec kReadsDocument[] = {{.flags = kKeyRO | kKeyAccess, .index = 2}};
constexpr KeySpec kReadsDocuments[] = {{.flags = kKeyRO | kKeyAccess, .index = 2, .last_key = -1}};
constexpr KeySpec kDeletesDocument[] = {{.flags = kKeyRM | kKeyDelete, .index = 2}};

constexpr CommandRow kDocumentCommands[] = {
    WithKeys(kReadsDocument, SearchCommand("ft.get", 3, kReadOnly, FtGet, "Returns the fields of a document.")),
    WithKeys(kReadsDocuments,
             SearchCommand("ft.mget", -3, kReadOnly, FtMGet, "Returns the fields of several documents.",
                           "O(N), where N is the number of documents")),
    WithKeys(kDeletesDocument, SearchCommand("ft.del", -3, kWrite, FtDel, "Deletes a document's key.")),
};

}  // namespace

std::span<const CommandRow> DocumentCommands() { return kDocumentCommands; }

}  // namespace tessera::search
