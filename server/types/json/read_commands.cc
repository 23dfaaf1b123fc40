#include <algorithm>
#include <set>

#include "server/types/handlers.h"
#include "server/types/json/commands.h"
#include "server/types/json/printer.h"
#include "server/types/json/request.h"
#include "server/types/json/text.h"

namespace tessera::json {
namespace {

constexpr std::string_view kReplyTooLarge = "ERR the reply would be larger than 512 MiB";

uint64_t TextBytesOf(std::span<const View> values) {
  uint64_t bytes = 0;
  for (const View value : values) bytes += value.text_bytes() + 1;
  return bytes;
}

// A path may select the same value many times. The whole document can always be read.
bool CheckReplySize(CommandContext& ctx, View root, uint64_t bytes) {
  if (bytes <= std::max<uint64_t>(kTextBytesMax, root.text_bytes() + 1)) return true;
  ctx.reply.Error(kReplyTooLarge);
  return false;
}

// The same for a reply that is built from these bytes.
bool ReserveReply(CommandContext& ctx, View root, uint64_t bytes, RequestBudget& memory) {
  if (!CheckReplySize(ctx, root, bytes)) return false;
  memory.Take(bytes);
  return memory.Check(ctx.reply);
}

uint64_t NameBytesOf(std::span<const View> values) {
  uint64_t bytes = 0;
  for (const View value : values)
    if (value.is_object())
      for (const Member& member : value.members()) bytes += member.label.size();
  return bytes;
}

// The first match of a legacy path, or else an array of all.
void AppendMatches(std::span<const View> values, bool legacy, std::string& out) {
  if (legacy) return values[0].AppendText(out);
  out += '[';
  for (const View& value : values) {
    if (&value != values.data()) out += ',';
    value.AppendText(out);
  }
  out += ']';
}

struct GetOptions {
  Layout layout;
  Expansion expansion = Expansion::kNone;
  std::vector<std::string_view> paths;
};

bool ReadGetOptions(CommandContext& ctx, GetOptions& options) {
  for (size_t i = 2; i < ctx.argv.size(); ++i) {
    const auto is = [word = ctx.argv[i]](std::string_view name) { return protocol::EqualsIgnoreCase(word, name); };
    Layout& layout = options.layout;
    std::string_view* text = is("INDENT")    ? &layout.indent
                             : is("NEWLINE") ? &layout.newline
                             : is("SPACE")   ? &layout.space
                                             : nullptr;
    if (text == nullptr && !is("FORMAT")) {
      if (!is("NOESCAPE")) options.paths.push_back(ctx.argv[i]);
    } else if (++i == ctx.argv.size()) {
      RefuseArity(ctx);
      return false;
    } else if (text != nullptr) {
      *text = ctx.argv[i];
    } else if (const std::optional<Expansion> expansion = ReadExpansion(ctx, ctx.argv[i], "STRING")) {
      options.expansion = *expansion;
    } else {
      return false;
    }
  }
  return true;
}

void ReplyWithText(CommandContext& ctx, std::string_view text, const Layout& layout) {
  if (layout.compact()) return ctx.reply.Bulk(text);
  const double bytes = BytesWithLayout(text, layout);
  if (bytes > kTextBytesMax) return ctx.reply.Error(kReplyTooLarge);
  RequestBudget memory(ctx);
  memory.Allow(text.size());
  memory.Take(static_cast<size_t>(bytes));
  if (!memory.Check(ctx.reply)) return;
  std::string spaced;
  spaced.reserve(static_cast<size_t>(bytes));
  AppendWithLayout(text, layout, spaced);
  ctx.reply.Bulk(spaced);
}

// For one key of JSON.MGET.
void ReplyWithMatches(CommandContext& ctx, const Path& path, View root, Matches& matches) {
  matches.values.clear();
  uint64_t work = BudgetFor(ctx, root);
  if (const ByteBudget::Scope scope(matches.memory); !FindMatches(ctx, path, root, matches, work)) return;
  if (path.legacy() && matches.values.empty()) return ctx.reply.Null();
  const std::span<const View> values = std::span(matches.values).first(path.legacy() ? 1 : matches.values.size());
  if (!ReserveReply(ctx, root, TextBytesOf(values), matches.memory)) return;
  std::string text;
  AppendMatches(values, path.legacy(), text);
  ctx.reply.Bulk(text);
}

struct Inspection {
  std::optional<Kind> kind;                                          // of the values that the command describes
  bool reads_members = false;                                        // so the work grows with the size of the matches
  uint64_t (*reply_bytes)(std::span<const View> matches) = nullptr;  // if the reply does too
  bool nested = false;                                               // the reply is inside one more array
  // The reply if there is no value to describe: an error, or null if the text is empty.
  std::string_view missing_key, legacy_missing_key, legacy_missing_path, legacy_wrong_kind;
};

// Describes each match, or the first one of a legacy path.
template <typename Describe>
void Inspect(CommandContext& ctx, const Inspection& how, const Describe& describe) {
  const std::optional<Document> document = OpenKey(ctx, ctx.Find(ctx.argv[1]));
  const std::optional<Path> path = document ? ReadPath(ctx, PathArgument(ctx)) : std::nullopt;
  Matches matches(ctx);
  if (!path || (!document->empty() && !FindMatches(ctx, *path, document->view(), matches))) return;
  const auto refuse = [&](std::string_view error) { error.empty() ? ctx.reply.Null() : ctx.reply.Error(error); };
  const auto fits = [&](View value) { return !how.kind || value.kind() == *how.kind; };
  if (how.nested) ctx.reply.Array(1);
  if (document->empty()) return refuse(path->legacy() ? how.legacy_missing_key : how.missing_key);
  if (path->legacy()) {
    if (matches.values.empty()) return refuse(how.legacy_missing_path);
    return fits(matches.values[0]) ? describe(matches.values[0]) : refuse(how.legacy_wrong_kind);
  }
  if (how.reads_members && !CheckReplySize(ctx, document->view(), TextBytesOf(matches.values))) return;
  if (how.reply_bytes != nullptr &&
      !ReserveReply(ctx, document->view(), how.reply_bytes(matches.values), matches.memory))
    return;
  ctx.reply.Array(static_cast<int64_t>(matches.values.size()));
  for (const View value : matches.values) fits(value) ? describe(value) : ctx.reply.Null();
}

void ReplyAsResp(protocol::ReplyWriter& reply, View value) {
  if (value.kind() == Kind::kBool) return reply.SimpleString(value.slot());
  if (!value.has_members()) return ReplyExpanded(reply, value, Expansion::kNone);
  reply.Array(static_cast<int64_t>(1 + value.size() * (value.is_object() ? 2 : 1)));
  reply.SimpleString(value.is_object() ? "{" : "[");
  for (const Member& member : value.members()) {
    if (!member.label.empty()) reply.Bulk(member.name());
    ReplyAsResp(reply, member.value);
  }
}

int64_t IndexOf(View array, View wanted, int64_t start, int64_t stop) {
  const auto size = static_cast<int64_t>(array.size());
  start = start < 0 ? std::max<int64_t>(0, size + start) : std::min(start, size - 1);
  if (stop <= 0) stop += size;
  int64_t index = 0;
  for (Members member = array.members(); !member.done() && index < stop; ++member, ++index)
    if (index >= start && Equal(member->value, wanted, Numbers::kByKindAndValue)) return index;
  return -1;
}

int64_t MemoryOf(View value) { return static_cast<int64_t>(value.slot().size() + TotalsOf(value.slot()).memory_bytes); }

}  // namespace

void Get(CommandContext& ctx) {
  GetOptions options;
  if (!ReadGetOptions(ctx, options)) return;
  const std::optional<Document> document = OpenKey(ctx, ctx.Find(ctx.argv[1]));
  if (!document) return;
  if (document->empty()) return ctx.reply.Null();
  const View root = document->view();
  if (options.paths.size() <= 1 && options.expansion == Expansion::kNone && root.container() == nullptr) {
    // The most frequent request: a small document as a whole.
    if (options.paths.empty() || options.paths[0] == ".") return ReplyWithText(ctx, root.stored_text(), options.layout);
    if (options.paths[0] == "$") {
      std::string text;
      text.reserve(root.stored_text().size() + 2);
      AppendMatches({&root, 1}, false, text);
      return ReplyWithText(ctx, text, options.layout);
    }
  }
  if (options.paths.empty()) options.paths.emplace_back(".");

  Matches matches(ctx);
  matches.memory.Allow(root.text_bytes());
  std::vector<size_t> ends;  // of each path's matches
  bool legacy = options.expansion == Expansion::kNone;
  uint64_t budget = BudgetFor(ctx, root);
  for (const std::string_view text : options.paths) {
    const std::optional<Path> path = ReadPath(ctx, text);
    if (!path || !FindMatches(ctx, *path, root, matches, budget)) return;
    legacy = legacy && path->legacy();
    ends.push_back(matches.values.size());
  }
  const auto matches_of = [&](size_t path) {
    const size_t begin = path == 0 ? 0 : ends[path - 1];
    return std::span<const View>(matches.values).subspan(begin, ends[path] - begin);
  };
  uint64_t bytes = 0;
  for (size_t path = 0; path < ends.size(); ++path) {
    if (legacy && matches_of(path).empty()) return ctx.reply.Error(kMissingPath);
    bytes += TextBytesOf(legacy ? matches_of(path).first(1) : matches_of(path));
  }
  if (!ReserveReply(ctx, root, bytes, matches.memory)) return;
  if (options.expansion != Expansion::kNone) {
    ctx.reply.Array(static_cast<int64_t>(ends.size()));
    for (size_t path = 0; path < ends.size(); ++path) {
      ctx.reply.Array(static_cast<int64_t>(matches_of(path).size()));
      for (const View value : matches_of(path)) ReplyExpanded(ctx.reply, value, options.expansion);
    }
    return;
  }
  std::string text;
  text.reserve(bytes + 1);
  if (ends.size() == 1) {
    AppendMatches(matches.values, legacy, text);
  } else {
    std::set<std::string_view> seen;
    for (size_t path = 0; path < ends.size(); ++path) {
      if (!seen.insert(options.paths[path]).second) continue;
      text.append(path == 0 ? "{" : ",").append(LabelOf(options.paths[path]));
      AppendMatches(matches_of(path), legacy, text);
    }
    text += '}';
  }
  ReplyWithText(ctx, text, options.layout);
}

// As in Redis, a key that has no answer gives null, whatever the reason.
void GetMany(CommandContext& ctx) {
  const Argv keys = ctx.argv.subspan(1, ctx.argv.size() - 2);
  std::string error;
  const std::optional<Path> path = Path::Compile(ctx.argv.back(), error);
  Matches matches(ctx);
  std::set<const Value*> large;  // each may be read once as a whole
  uint64_t large_bytes = 0;
  const protocol::ReplyWriter::Deferred start = ctx.reply.Here();
  ctx.reply.Array(static_cast<int64_t>(keys.size()));
  for (const std::string_view key : keys) {
    const Value* value = ValueIf<Value>(ctx.Find(key));
    if (value == nullptr || !path) {
      ctx.reply.Null();
      continue;
    }
    const Document document = value->Open();
    const View root = document.view();
    if (root.text_bytes() > kInlineBytesMax && large.insert(value).second) {
      matches.memory.Allow(root.text_bytes());
      large_bytes += root.text_bytes();
    }
    ReplyWithMatches(ctx, *path, root, matches);
    if (matches.work > ManyKeysBudget(large_bytes)) matches.memory.Fail(kTooManySteps);
    if (!matches.memory.exceeded()) continue;
    ctx.reply.Discard(start);
    return ctx.reply.Error(matches.memory.error());
  }
}

void TypeOf(CommandContext& ctx) {
  constexpr std::string_view kNames[] = {"null", "boolean", "integer", "number", "string", "array", "object"};
  Inspect(ctx, {.nested = ctx.reply.version() == 3},
          [&](View value) { ctx.reply.Bulk(kNames[static_cast<size_t>(value.kind())]); });
}

void StringLength(CommandContext& ctx) {
  Inspect(ctx,
          {.kind = Kind::kString,
           .missing_key = kMissingKey,
           .legacy_missing_path = kMissingPath,
           .legacy_wrong_kind = kExpectedString},
          [&](View value) { ctx.reply.Integer(static_cast<int64_t>(value.string_bytes())); });
}

void ArrayLength(CommandContext& ctx) {
  Inspect(ctx,
          {.kind = Kind::kArray,
           .missing_key = kMissingKey,
           .legacy_missing_path = kMissingPath,
           .legacy_wrong_kind = kNotAnArray},
          [&](View value) { ctx.reply.Integer(static_cast<int64_t>(value.size())); });
}

void ArrayIndex(CommandContext& ctx) {
  if (ctx.argv.size() > 6) return RefuseArity(ctx);
  protocol::ArgReader args(ctx.argv, 4);
  const int64_t start = args.HasNext() ? args.NextInt(kBadInteger) : 0;
  const int64_t stop = args.HasNext() ? args.NextInt(kBadInteger) : 0;
  if (!args.ok()) return ctx.reply.Error(args.error());
  const std::optional<Input> wanted = ReadJson(ctx, ctx.argv[3], "ERR ");
  if (!wanted) return;
  Inspect(ctx,
          {.kind = Kind::kArray,
           .reads_members = true,
           .missing_key = kMissingPath,
           .legacy_missing_key = kMissingPath,
           .legacy_missing_path = kMissingPath,
           .legacy_wrong_kind = "WRONGTYPE wrong type of path value - expected array"},
          [&](View array) { ctx.reply.Integer(IndexOf(array, wanted->value.view(), start, stop)); });
}

void ObjectLength(CommandContext& ctx) {
  Inspect(ctx,
          {.kind = Kind::kObject,
           .missing_key = kNotAnObject,
           .legacy_wrong_kind = "WRONGTYPE wrong type of path value - expected object"},
          [&](View value) { ctx.reply.Integer(static_cast<int64_t>(value.size())); });
}

void ObjectKeys(CommandContext& ctx) {
  Inspect(ctx,
          {.kind = Kind::kObject,
           .reads_members = true,
           .reply_bytes = NameBytesOf,
           .missing_key = kMissingKey,
           .legacy_wrong_kind = kNotAnObject},
          [&](View object) {
            ctx.reply.Array(static_cast<int64_t>(object.size()));
            for (const Member& member : object.members()) ctx.reply.Bulk(member.name());
          });
}

void Resp(CommandContext& ctx) {
  Inspect(ctx, {.reads_members = true, .reply_bytes = TextBytesOf, .legacy_missing_path = kMissingPath},
          [&](View value) { ReplyAsResp(ctx.reply, value); });
}

void Debug(CommandContext& ctx) {
  if (protocol::EqualsIgnoreCase(ctx.argv[1], "HELP")) {
    ctx.reply.Array(2);
    ctx.reply.Bulk("MEMORY <key> [path] - reports memory usage");
    return ctx.reply.Bulk("HELP                - this message");
  }
  if (!protocol::EqualsIgnoreCase(ctx.argv[1], "MEMORY"))
    return ctx.reply.Error("ERR unknown subcommand - try `JSON.DEBUG HELP`");
  if (ctx.argv.size() < 3) return RefuseArity(ctx);
  const std::optional<Document> document = OpenKey(ctx, ctx.Find(ctx.argv[2]));
  const std::optional<Path> path = document ? ReadPath(ctx, PathArgument(ctx, 3)) : std::nullopt;
  Matches matches(ctx);
  if (!path || (!document->empty() && !FindMatches(ctx, *path, document->view(), matches))) return;
  if (!path->legacy()) {
    ctx.reply.Array(static_cast<int64_t>(matches.values.size()));
    for (const View value : matches.values) ctx.reply.Integer(MemoryOf(value));
  } else if (!matches.values.empty()) {
    ctx.reply.Integer(MemoryOf(matches.values[0]));
  } else {
    document->empty() ? ctx.reply.Integer(0) : ctx.reply.Error(kMissingPath);
  }
}

}  // namespace tessera::json
