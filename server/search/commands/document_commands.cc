// FT.ADD, FT.GET, FT.MGET and FT.DEL. Redis has deprecated them, but client libraries still offer them.
#include "server/commands/hashes/hash_view.h"
#include "server/execution/commit_tracker.h"
#include "server/search/aggregation/rows.h"
#include "server/search/cluster/definitions.h"
#include "server/search/commands/commands.h"
#include "server/search/error_codes.h"
#include "server/search/indexes/deletion.h"
#include "server/search/indexes/documents.h"
#include "server/search/queries/local_query.h"
#include "server/types/handlers.h"
#include "server/values/limits.h"

namespace tessera::search {
namespace {

std::shared_ptr<LiveIndex> IndexOfDocuments(CommandContext& ctx) {
  std::shared_ptr<LiveIndex> live = CatalogOf(ctx.services).Find(ctx.argv[1]);
  ctx.services.commits.ShowOtherKey();  // the definition
  if (live == nullptr) ctx.reply.Error(MissingIndexError(ctx.config, ctx.argv[1], kUnknownIndex));
  return live;
}

// Null if the key is not one that the index covers. The client's database has to be the one that indexes cover,
// because its permissions have been checked for that database.
std::unique_ptr<Document> DocumentOf(CommandContext& ctx, const LiveIndex& live, std::string_view key,
                                     ByteBudget& budget) {
  if (ctx.session.db != 0 || !live.schema().Covers(key)) return nullptr;
  std::unique_ptr<Document> document = OpenDocument(ctx.keyspace, key, live.schema().on, budget);
  return document != nullptr && (!live.filter || (*live.filter)(key, *document, budget)) ? std::move(document)
                                                                                         : nullptr;
}

void ReplyDocument(CommandContext& ctx, const LiveIndex& live, std::string_view key, ByteBudget& budget) {
  const std::unique_ptr<Document> document = DocumentOf(ctx, live, key, budget);
  if (document == nullptr) return ctx.reply.Null();
  NamedValues fields;
  document->LoadAll(1, fields);
  std::erase_if(fields, [&live](const auto& field) { return live.schema().Hides(field.first); });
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
  if (!args.Check("DD")) args.Check("");  // the key is deleted in any case, as in Redis
  if (args.HasNext()) return ctx.reply.Error(kSyntaxError);
  const auto live = IndexOfDocuments(ctx);
  if (live == nullptr) return;
  RequestBudget budget(ctx);
  const bool exists = DocumentOf(ctx, *live, ctx.argv[2], budget) != nullptr;
  if (!budget.Check(ctx.reply)) return;
  ctx.reply.Integer(exists && DeleteDocument(ctx, ctx.argv[2]) ? 1 : 0);
}

struct Addition {
  bool replace = false, partial = false, no_create = false;
  std::string_view condition;
  std::optional<std::string_view> language, payload;
  Arguments fields;
  std::vector<std::string_view> pairs;                   // for HSET
  std::vector<const DocumentAttribute*> new_attributes;  // the definition has no field for these yet
};

std::string ParseAddition(Arguments argv, const Schema& schema, Addition& addition) {
  if (schema.on != DocumentType::kHash) return "FT.ADD needs an index ON HASH";
  protocol::ArgReader args(argv, 3);
  const auto store = [&](const DocumentAttribute& attribute, std::string_view value, bool is_default) {
    const std::string_view field = schema.*attribute.field;
    if (field.empty() && is_default) return;
    if (field.empty()) addition.new_attributes.push_back(&attribute);
    addition.pairs.insert(addition.pairs.end(), {field.empty() ? attribute.default_field : field, value});
  };
  const double score = args.NextDouble("Could not parse document score");
  if (score < 0 || score > 1) args.Fail("Score must be between 0 and 1");
  while (args.ok() && !args.Check("FIELDS")) {
    if (args.Check("REPLACE")) {
      addition.replace = true;
    } else if (args.Check("PARTIAL")) {
      addition.partial = true;
    } else if (args.Check("NOCREATE")) {
      addition.no_create = true;
    } else if (args.Check("IF")) {
      addition.condition = args.Next();
    } else if (args.Check("PAYLOAD")) {
      store(kPayloadAttribute, addition.payload.emplace(args.Next()), false);
    } else if (args.Check("LANGUAGE")) {
      const std::string language = FoldCase(args.Peek());
      if (!IsKnownLanguage(language)) args.Fail("Unsupported language");
      store(kLanguageAttribute, addition.language.emplace(args.Next()), language == schema.language);
    } else {
      args.Fail(args.HasNext() ? "Unknown keyword `" + std::string(args.Peek()) + "` provided" : "No field list found");
    }
  }
  if (score != schema.score || addition.partial) store(kScoreAttribute, argv[3], score == schema.score);
  if (args.Remaining() % 2 != 0) args.Fail("Fields must be specified in FIELD VALUE pairs");
  addition.fields = argv.last(args.Remaining());
  addition.pairs.insert(addition.pairs.begin(), addition.fields.begin(), addition.fields.end());
  if (addition.pairs.empty()) args.Fail("No field list found");
  return args.error();
}

// Replies and returns false unless the existing document meets the condition of IF.
bool MeetsCondition(CommandContext& ctx, const Schema& schema, std::string_view condition) {
  RequestBudget budget(ctx);
  IndexFilter filter;
  std::string error = "The condition is limited to 64 KiB";
  if (condition.size() <= kFilterBytesMax)
    error = CompileIndexFilter({.filter = std::string(condition), .fields = schema.fields}, filter);
  const std::unique_ptr<Document> document = OpenDocument(ctx.keyspace, ctx.argv[2], schema.on, budget);
  if (error.empty() && document != nullptr && filter(ctx.argv[2], *document, budget)) return true;
  if (budget.Check(ctx.reply)) error.empty() ? ctx.reply.SimpleString("NOADD") : ReplyError(ctx, error);
  return false;
}

// As in Redis, the first score, language or payload gives the definition a field for it. Replicas learn that from an
// FT.ADD that writes the same values again.
void AddAttributes(CommandContext& ctx, Schema schema, const Addition& addition) {
  for (const DocumentAttribute* attribute : addition.new_attributes)
    schema.*attribute->field = attribute->default_field;
  const std::string name = schema.name;
  CatalogOf(ctx.services).Put(std::move(schema));
  std::vector<std::string_view> again = {"FT.ADD", name, ctx.argv[2], ctx.argv[3], "REPLACE"};
  if (addition.partial) again.emplace_back("PARTIAL");
  if (addition.language) again.insert(again.end(), {"LANGUAGE", *addition.language});
  if (addition.payload) again.insert(again.end(), {"PAYLOAD", *addition.payload});
  again.emplace_back("FIELDS");
  again.insert(again.end(), addition.fields.begin(), addition.fields.end());
  ctx.PropagateIn(0, again);
  IsReplay(ctx.session) ? ctx.reply.Ok() : ShareIndex(ctx, name);
}

void FtAdd(CommandContext& ctx) {
  if (ctx.session.db != 0) return ctx.reply.Error("Cannot add a document on db != 0");
  const auto live = IndexOfDocuments(ctx);
  if (live == nullptr) return;
  Addition addition;
  if (const std::string error = ParseAddition(ctx.argv, live->schema(), addition); !error.empty())
    return ReplyError(ctx, error);
  if (!addition.new_attributes.empty() && !CheckWholeIndex(ctx, live->schema(), KeyUse::kDelete)) return;
  const std::string_view key = ctx.argv[2];
  const store::EntryRef entry = FindHashForWrite(ctx, key);
  if (!CheckType(ctx, entry, store::Type::kHash)) return;
  if (!entry && addition.no_create) return ReplyError(ctx, "Document does not exist");
  if (entry && !addition.replace) return ReplyError(ctx, "Document already exists");
  if (entry && !addition.condition.empty() && !MeetsCondition(ctx, live->schema(), addition.condition)) return;
  if (entry && !addition.partial) DeleteDocument(ctx, key);

  std::vector<std::string_view>& pairs = addition.pairs;
  Edit<store::Hash> hash(ctx, key, addition.partial ? entry : store::EntryRef());
  const store::HashLimits limits = HashLimitsOf(ctx.config);
  for (size_t i = 0; i < pairs.size(); i += 2) (void)hash->Set(pairs[i], pairs[i + 1], limits);
  if (!hash.Commit(pairs.size() / 2)) return;
  ctx.NotifyFields("hset", key, pairs, 2);
  pairs.insert(pairs.begin(), {"HSET", key});
  ctx.PropagateIn(0, pairs);
  addition.new_attributes.empty() ? ctx.reply.Ok() : AddAttributes(ctx, live->schema(), addition);
}

constexpr KeySpec kWritesDocument[] = {{.flags = kKeyRW | kKeyAccess | kKeyUpdate, .index = 2}};
constexpr KeySpec kReadsDocument[] = {{.flags = kKeyRO | kKeyAccess, .index = 2}};
constexpr KeySpec kReadsDocuments[] = {{.flags = kKeyRO | kKeyAccess, .index = 2, .last_key = -1}};
constexpr KeySpec kDeletesDocument[] = {{.flags = kKeyRM | kKeyDelete, .index = 2}};

constexpr CommandRow kDocumentCommands[] = {
    WithKeys(kWritesDocument,
             SearchCommand("ft.add", -5, kWrite | kDenyOom, FtAdd, syntax::kAdd, "Writes a document as a hash.")),
    WithKeys(kReadsDocument,
             SearchCommand("ft.get", 3, kReadOnly, FtGet, syntax::kGet, "Returns the fields of a document.")),
    WithKeys(kReadsDocuments,
             With({.splitting = {.step = 1, .head = 2}}, SearchCommand("ft.mget", -3, kReadOnly, FtMGet, syntax::kMGet,
                                                                       "Returns the fields of several documents.",
                                                                       "O(N), where N is the number of documents"))),
    WithKeys(kDeletesDocument, SearchCommand("ft.del", -3, kWrite, FtDel, syntax::kDel, "Deletes a document's key.")),
};

}  // namespace

std::span<const CommandRow> DocumentCommands() { return kDocumentCommands; }

}  // namespace tessera::search
