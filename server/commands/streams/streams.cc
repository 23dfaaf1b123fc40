// Streams as logs: how long they are, what is in them, and what they remember of their past.
#include <algorithm>

#include "server/commands/specs.h"
#include "server/commands/streams/streams.h"
#include "server/commands/table.h"

namespace tessera {
namespace {

using protocol::EqualsIgnoreCase;
using store::EntryRef;
using store::Stream;
using store::StreamId;

void XSetId(CommandContext& ctx) {
  const Argv argv = ctx.argv;
  StreamId id, max_deleted;
  int64_t entries_added = -1;
  if (!ReadStreamId(ctx, argv[2], id)) return;
  for (size_t i = 3; i < argv.size(); i += 2) {
    const bool more = i + 1 < argv.size();
    if (more && EqualsIgnoreCase(argv[i], "ENTRIESADDED")) {
      if (!ReadInteger(ctx, argv[i + 1], entries_added)) return;
      if (entries_added < 0) return ctx.reply.Error("ERR entries_added must be positive");
    } else if (more && EqualsIgnoreCase(argv[i], "MAXDELETEDID")) {
      if (!ReadStreamId(ctx, argv[i + 1], max_deleted)) return;
      if (id < max_deleted)
        return ctx.reply.Error("ERR The ID specified in XSETID is smaller than the provided max_deleted_entry_id");
    } else {
      return ctx.reply.Error(kSyntaxError);
    }
  }
  const std::string_view key = argv[1];
  const EntryRef entry = ctx.FindForWrite(key);
  if (!entry) return ctx.reply.Error(kNoSuchKey);
  if (!CheckType(ctx, entry, store::Type::kStream)) return;
  const Stream& now = *ValueOf<Stream>(entry);
  if (id < now.max_deleted_id())
    return ctx.reply.Error("ERR The ID specified in XSETID is smaller than current max_deleted_entry_id");
  if (now.size() > 0) {
    if (id < now.top_id())
      return ctx.reply.Error("ERR The ID specified in XSETID is smaller than the target stream top item");
    if (entries_added != -1 && now.size() > static_cast<uint64_t>(entries_added))
      return ctx.reply.Error("ERR The entries_added specified in XSETID is smaller than the target stream length");
  }
  Edit<Stream> stream(ctx, key, entry);
  stream->SetLastId(id);
  if (entries_added != -1) stream->SetEntriesAdded(static_cast<uint64_t>(entries_added));
  if (!max_deleted.is_zero()) stream->SetMaxDeletedId(max_deleted);
  if (!stream.CommitInternal()) return;
  ctx.reply.Ok();
  ctx.Notify('t', "xsetid", key);
}

void XLen(CommandContext& ctx) {
  const EntryRef entry = ctx.Find(ctx.argv[1]);
  if (!CheckType(ctx, entry, store::Type::kStream)) return;
  ctx.reply.Integer(entry ? static_cast<int64_t>(entry.object()->size()) : 0);
}

void ReplyWithRange(CommandContext& ctx, size_t first_at, size_t last_at, Stream::Reader::Direction direction) {
  StreamId first, last;
  if (!ReadIntervalStart(ctx, ctx.argv[first_at], first) || !ReadIntervalEnd(ctx, ctx.argv[last_at], last)) return;
  int64_t count = -1;
  for (size_t i = 4; i < ctx.argv.size(); i += 2) {
    if (i + 1 >= ctx.argv.size() || !EqualsIgnoreCase(ctx.argv[i], "COUNT")) return ctx.reply.Error(kSyntaxError);
    if (!ReadInteger(ctx, ctx.argv[i + 1], count)) return;
    count = std::max<int64_t>(count, 0);
  }
  const EntryRef entry = ctx.Find(ctx.argv[1]);
  if (!CheckType(ctx, entry, store::Type::kStream)) return;
  if (!entry) return ctx.reply.Array(0);
  if (count == 0) return ctx.reply.NullArray();
  if (Offloaded(ctx, WorkOfEntries(ctx, *ValueOf<Stream>(entry), first, last, static_cast<uint64_t>(count)))) return;
  const auto at = ctx.reply.Defer();
  int64_t told = 0;
  for (Stream::Reader reader(*ValueOf<Stream>(entry), first, last, direction); told != count && reader.Next(); ++told)
    ReplyStreamEntry(ctx, reader);
  ctx.reply.EndArray(at, told);
}

void XRange(CommandContext& ctx) { ReplyWithRange(ctx, 2, 3, Stream::Reader::Direction::kForward); }
void XRevRange(CommandContext& ctx) { ReplyWithRange(ctx, 3, 2, Stream::Reader::Direction::kBackward); }

// ---- command definitions

constexpr ArgSpec kXSetIdArgs[] = {
    {.name = "key", .type = ArgType::kKey, .key_spec = 0},
    {.name = "last-id"},
    {.name = "entries-added", .type = ArgType::kInteger, .flags = kOptional, .token = "ENTRIESADDED", .since = "7.0.0"},
    {.name = "max-deleted-id", .flags = kOptional, .token = "MAXDELETEDID", .since = "7.0.0"}};
constexpr ArgSpec kXRangeArgs[] = {{.name = "key", .type = ArgType::kKey, .key_spec = 0},
                                   {.name = "start"},
                                   {.name = "end"},
                                   {.name = "count", .type = ArgType::kInteger, .flags = kOptional, .token = "COUNT"}};
constexpr ArgSpec kXRevRangeArgs[] = {
    {.name = "key", .type = ArgType::kKey, .key_spec = 0},
    {.name = "end"},
    {.name = "start"},
    {.name = "count", .type = ArgType::kInteger, .flags = kOptional, .token = "COUNT"}};

constexpr HistoryEntry kXSetIdHistory[] = {
    {"7.0.0", "Added the `entries_added` and `max_deleted_entry_id` arguments."}};
constexpr HistoryEntry kRangeHistory[] = {{"6.2.0", "Added exclusive ranges."}};

constexpr CommandRow kStreamsTable[] = {
    {.name = "xlen",
     .arity = 2,
     .flags = kReadOnly | kFast,
     .acl = kAclStream,
     .handler = XLen,
     .keys = kLooksKey,
     .group = Group::kStream,
     .since = "5.0.0",
     .complexity = "O(1)",
     .summary = "Counts the entries of a stream.",
     .args = kOneKey},
    {.name = "xrange",
     .arity = -4,
     .flags = kReadOnly,
     .acl = kAclStream,
     .handler = XRange,
     .keys = kReadsKey,
     .group = Group::kStream,
     .since = "5.0.0",
     .complexity = "O(N) for N entries returned.",
     .summary = "Reads the entries of a stream between two IDs, oldest first.",
     .args = kXRangeArgs,
     .history = kRangeHistory},
    {.name = "xrevrange",
     .arity = -4,
     .flags = kReadOnly,
     .acl = kAclStream,
     .handler = XRevRange,
     .keys = kReadsKey,
     .group = Group::kStream,
     .since = "5.0.0",
     .complexity = "O(N) for N entries returned.",
     .summary = "Reads the entries of a stream between two IDs, newest first.",
     .args = kXRevRangeArgs,
     .history = kRangeHistory},
    {.name = "xsetid",
     .arity = -3,
     .flags = kWrite | kDenyOom | kFast,
     .acl = kAclStream,
     .handler = XSetId,
     .keys = kUpdatesKey,
     .group = Group::kStream,
     .since = "5.0.0",
     .complexity = "O(1)",
     .summary = "Sets a stream's last ID, and optionally its other counters (internal).",
     .args = kXSetIdArgs,
     .history = kXSetIdHistory},
};

}  // namespace

std::span<const CommandRow> StreamCommands() { return kStreamsTable; }

}  // namespace tessera
