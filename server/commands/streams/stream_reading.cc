// XREAD and XREADGROUP: what is new in several streams, for a client of its own or for a member of a group, waiting for
// it if there is nothing.
#include <fmt/format.h>

#include <algorithm>
#include <limits>
#include <map>
#include <vector>

#include "server/commands/streams/streams.h"
#include "server/commands/table.h"
#include "server/execution/blocked_keys.h"
#include "server/records/activity_log.h"

namespace tessera {
namespace {

using protocol::EqualsIgnoreCase;
using store::EntryRef;
using store::Stream;
using store::StreamConsumer;
using store::StreamGroup;
using store::StreamId;

constexpr uint64_t kUnlimited = std::numeric_limits<uint64_t>::max();

// MAXCOUNT and MAXSIZE, which limit the reply over all streams. The entry that reaches MAXSIZE is still included, so
// there is always at least one.
class ReplyBudget {
 public:
  uint64_t entries_max = kUnlimited, bytes_max = kUnlimited;

  bool open() const { return entries_ < entries_max && (entries_ == 0 || bytes_ < bytes_max); }
  void AddKey(std::string_view key) { bytes_ += 3 * LineBytes(0) + BulkBytes(key); }
  // `reader` is null for a pending entry that was deleted.
  void AddEntry(StreamId id, const Stream::Reader* reader) {
    ++entries_;
    if (bytes_max == kUnlimited) return;
    // Computed, because the reply to a script is not made of bytes.
    bytes_ += LineBytes(2) + BulkBytes(StreamIdText(id)) + LineBytes(reader == nullptr ? 0 : 2 * reader->field_count());
    if (reader == nullptr) return;
    reader->ForEachField([this](const store::Unpacked& name, const store::Unpacked& value) {
      store::IntScratch scratch;
      bytes_ += BulkBytes(name.Text(scratch));
      bytes_ += BulkBytes(value.Text(scratch));
    });
  }
  void AddInteger(uint64_t number) { bytes_ += LineBytes(number); }

 private:
  static uint64_t LineBytes(uint64_t number) {
    uint64_t bytes = 4;
    for (; number >= 10; number /= 10) ++bytes;
    return bytes;
  }
  static uint64_t BulkBytes(std::string_view text) { return LineBytes(text.size()) + text.size() + 2; }

  uint64_t entries_ = 0, bytes_ = 0;
};

struct ReadOptions {
  bool as_group = false;
  std::string_view group, consumer;
  bool no_ack = false;
  bool blocks = false;
  int64_t deadline_us = 0;
  uint64_t count = 0;          // 0 = all
  int64_t claim_idle_ms = -1;  // CLAIM: what is pending for so long comes first; -1 = nothing of it
  ReplyBudget budget;
  Argv keys;
  size_t ids_at = 0;

  // Whether a stream that has `told` entries in the reply may add another. A stream that was begun gets its first.
  bool HasRoom(uint64_t told) const { return told == 0 || ((count == 0 || told < count) && budget.open()); }

  // Per key: after which id; kNew of a group: what nobody of it has read.
  struct From {
    StreamId after;
    bool is_new = false;
    const Stream* stream = nullptr;  // until a stream is changed
  };
  std::vector<From> from;
};

// Replies and returns false on an error.
bool ReadOptionsOf(CommandContext& ctx, ReadOptions& options) {
  const auto refuse = [&ctx](std::string_view why) {
    ctx.reply.Error(why);
    return false;
  };
  const Argv argv = ctx.argv;
  bool group_given = false;
  for (size_t i = 1; i < argv.size() && options.ids_at == 0; ++i) {
    const size_t more = argv.size() - i - 1;
    if (more >= 1 && EqualsIgnoreCase(argv[i], "BLOCK")) {
      if (!ReadTimeout(ctx, argv[++i], TimeoutUnit::kMilliseconds, options.deadline_us)) return false;
      options.blocks = true;
    } else if (more >= 1 && EqualsIgnoreCase(argv[i], "COUNT")) {
      int64_t count;
      if (!ReadInteger(ctx, argv[++i], count)) return false;
      options.count = count < 0 ? 0 : static_cast<uint64_t>(count);
    } else if (more >= 1 && (EqualsIgnoreCase(argv[i], "MAXCOUNT") || EqualsIgnoreCase(argv[i], "MAXSIZE"))) {
      const bool is_count = EqualsIgnoreCase(argv[i], "MAXCOUNT");
      int64_t limit;
      if (!ReadInteger(ctx, argv[++i], limit)) return false;
      if (limit < 1) return refuse(fmt::format("ERR {} must be a positive integer", is_count ? "MAXCOUNT" : "MAXSIZE"));
      (is_count ? options.budget.entries_max : options.budget.bytes_max) = static_cast<uint64_t>(limit);
    } else if (more >= 1 && EqualsIgnoreCase(argv[i], "CLAIM")) {
      if (!options.as_group)
        return refuse("ERR The CLAIM option is only supported by XREADGROUP. You called XREAD instead.");
      const auto idle_ms = protocol::ParseInt64(argv[++i]);
      if (!idle_ms) return refuse("ERR min-idle-time is not an integer or out of range");
      if (*idle_ms < 0) return refuse("ERR min-idle-time must be a positive integer");
      options.claim_idle_ms = *idle_ms;
    } else if (more >= 1 && EqualsIgnoreCase(argv[i], "STREAMS")) {
      if (more % 2 != 0)
        return refuse(fmt::format("ERR Unbalanced '{}' list of streams: for each stream key an ID{} must be specified.",
                                  ctx.row.name, options.as_group ? " or '>'" : ", '+', or '$'"));
      options.keys = argv.subspan(i + 1, more / 2);
      options.ids_at = i + 1 + more / 2;
    } else if (more >= 2 && EqualsIgnoreCase(argv[i], "GROUP")) {
      if (!options.as_group)
        return refuse("ERR The GROUP option is only supported by XREADGROUP. You called XREAD instead.");
      group_given = true;
      options.group = argv[i + 1];
      options.consumer = argv[i + 2];
      i += 2;
    } else if (EqualsIgnoreCase(argv[i], "NOACK")) {
      if (!options.as_group)
        return refuse("ERR The NOACK option is only supported by XREADGROUP. You called XREAD instead.");
      options.no_ack = true;
    } else {
      return refuse(kSyntaxError);
    }
  }
  if (options.ids_at == 0) return refuse(kSyntaxError);
  if (options.as_group && !group_given) return refuse("ERR Missing GROUP option for XREADGROUP");
  if (options.budget.entries_max < options.count) return refuse("ERR MAXCOUNT must be greater than or equal to COUNT");
  return true;
}

// What an id argument means. Replies and returns false when there is no such stream or group, or no such id.
bool ReadFrom(CommandContext& ctx, const ReadOptions& options, size_t i, ReadOptions::From& from) {
  const std::string_view key = options.keys[i], id = ctx.argv[options.ids_at + i];
  const EntryRef entry = ctx.Find(key);
  if (!CheckType(ctx, entry, store::Type::kStream)) return false;
  const Stream* stream = from.stream = ValueOf<Stream>(entry);
  if (options.as_group &&
      RequireGroup(ctx, stream, key, options.group, " in XREADGROUP with GROUP option") == nullptr) {
    return false;
  }
  if (id == "$") {
    if (stream != nullptr) from.after = stream->last_id();
    if (!options.as_group) return true;
    ctx.reply.Error(
        "ERR The $ ID is meaningless in the context of XREADGROUP: you want to read the history of this consumer by "
        "specifying a proper ID, or use the > ID to get new messages. The $ ID would just return an empty result set.");
    return false;
  }
  if (id == "+") {  // the last entry; where there is none, the next one
    if (stream != nullptr) from.after = stream->last_id();
    if (stream != nullptr && stream->size() > 0) (from.after = stream->top_id()).Decrement();
    if (!options.as_group) return true;
    ctx.reply.Error(
        "ERR The + ID is meaningless in the context of XREADGROUP: you want to read the history of this consumer by "
        "specifying a proper ID, or use the > ID to get new messages. The + ID would just return an empty result set.");
    return false;
  }
  if (id == ">") {
    from.is_new = true;
    if (options.as_group) return true;
    ctx.reply.Error(
        "ERR The > ID can be specified only when calling XREADGROUP using the GROUP <group> <consumer> option.");
    return false;
  }
  if (!ReadStreamId(ctx, id, from.after)) return false;
  from.is_new = options.as_group && from.after == store::kStreamIdMax;  // behind it there is no history either
  return true;
}

// The reply of both: an array of pairs, in RESP3 a map; nothing is written before the first stream has something.
class StreamsReply {
 public:
  explicit StreamsReply(CommandContext& ctx) : ctx_(ctx) {}
  void Begin(std::string_view key) {
    if (count_++ == 0) at_ = ctx_.reply.Defer();
    if (ctx_.reply.version() == 2) ctx_.reply.Array(2);
    ctx_.reply.Bulk(key);
  }
  bool empty() const { return count_ == 0; }
  void End() {
    if (ctx_.reply.version() == 2) return ctx_.reply.EndArray(at_, count_);
    ctx_.reply.EndMap(at_, count_);
  }

 private:
  CommandContext& ctx_;
  protocol::ReplyWriter::Deferred at_;
  int64_t count_ = 0;
};

// `retry_ms`: unix time at which there will be something, if nothing comes before; 0 = none is known.
void Wait(CommandContext& ctx, const ReadOptions& options, int64_t retry_ms = 0) {
  if (!options.blocks) return ctx.reply.NullArray();
  // "$" and "+" are the last id as it was when the waiting began.
  std::vector<std::string_view> argv(ctx.argv.begin(), ctx.argv.end());
  std::vector<StreamIdText> texts;
  texts.reserve(options.keys.size());
  for (size_t i = 0; i < options.keys.size(); ++i) {
    const std::string_view id = argv[options.ids_at + i];
    if (id != "$" && id != "+") continue;
    texts.emplace_back(options.from[i].after);
    argv[options.ids_at + i] = texts.back();
  }
  ctx.BlockOnKeys({.keys = options.keys,
                   .type = store::Type::kStream,
                   .deadline_us = options.deadline_us,
                   .retry_us = retry_ms == 0 ? 0 : ctx.now.mono_us + (retry_ms - ctx.now.unix_ms) * 1000,
                   .wakes_on_loss = options.as_group,
                   .argv = argv});
}

// A command that might block is not offloaded. CLAIM does not count, because it usually finds nothing.
bool OffloadedRead(CommandContext& ctx, const ReadOptions& options) {
  const uint64_t count = options.count != 0 ? options.count : options.budget.entries_max;
  uint64_t work = 0;
  for (const ReadOptions::From& from : options.from)
    if (from.stream != nullptr) work += WorkOfEntries(*from.stream, count);
  if (!IsLong(ctx, work)) return false;

  work = 0;
  bool replies = !options.blocks;
  for (const auto& [after, is_new, stream] : options.from) {
    if (stream == nullptr || stream->size() == 0) continue;
    const StreamGroup* group = options.as_group ? stream->FindGroup(options.group) : nullptr;
    const bool reads_history = group != nullptr && !is_new;
    if (const StreamConsumer* consumer = reads_history ? group->FindConsumer(options.consumer) : nullptr)
      work += WorkOfEntries(*stream, std::min<uint64_t>(count, consumer->pending_count()));
    const StreamId last_read = group != nullptr ? group->last_id() : after;
    if (!reads_history) work += WorkOfEntries(ctx, *stream, last_read, store::kStreamIdMax, count);
    replies |= reads_history || stream->top_id() > last_read;
  }
  if (!replies || !IsLong(ctx, work)) return false;
  for (const std::string_view key : options.keys) {
    if (options.as_group)
      TouchConsumer(ctx, key, options.group, options.consumer);
    else
      ctx.FindUntouched(key);  // XREAD counts each key twice, as in Redis, and the lookups of a worker do not count
  }
  Offload(ctx, work);
  return true;
}

// ---- XREAD

void XRead(CommandContext& ctx) {
  ReadOptions options;
  if (!ReadOptionsOf(ctx, options)) return;
  options.from.resize(options.keys.size());
  for (size_t i = 0; i < options.keys.size(); ++i) {
    if (!ReadFrom(ctx, options, i, options.from[i])) return;
  }
  if (OffloadedRead(ctx, options)) return;
  StreamsReply reply(ctx);
  for (size_t i = 0; i < options.keys.size() && options.budget.open(); ++i) {
    const Stream* stream = ValueOf<Stream>(ctx.FindUntouched(options.keys[i]));
    StreamId first = options.from[i].after;
    if (stream == nullptr || stream->size() == 0 || stream->top_id() <= first) continue;
    first.Increment();
    reply.Begin(options.keys[i]);
    options.budget.AddKey(options.keys[i]);
    const auto at = ctx.reply.Defer();
    uint64_t told = 0;
    for (Stream::Reader reader(*stream, first, store::kStreamIdMax); options.HasRoom(told) && reader.Next(); ++told) {
      ReplyStreamEntry(ctx, reader);
      options.budget.AddEntry(reader.id(), &reader);
    }
    ctx.reply.EndArray(at, static_cast<int64_t>(told));
  }
  if (reply.empty()) return Wait(ctx, options);
  reply.End();
}

// ---- XREADGROUP

// What the consumer was given before and has not acknowledged; given once more now.
void ReplyWithHistory(CommandContext& ctx, ReadOptions& options, std::string_view key, const Stream& stream,
                      StreamGroup& group, const StreamConsumer& consumer, StreamId after) {
  std::vector<StreamId> given;
  const auto at = ctx.reply.Defer();
  int64_t told = 0;
  auto pending = StreamGroup::From(consumer.pending(), after);
  for (; pending.valid() && options.HasRoom(static_cast<uint64_t>(told)); pending.Next()) {
    const StreamId id = StreamGroup::IdOf(pending.element());
    if (id == after) continue;
    ++told;
    Stream::Reader reader(stream, id, id);
    const bool exists = reader.Next();
    options.budget.AddEntry(id, exists ? &reader : nullptr);
    if (exists) {
      ReplyStreamEntry(ctx, reader);
      given.push_back(id);
      continue;
    }
    ctx.reply.Array(2);  // deleted meanwhile
    ReplyStreamId(ctx, id);
    ctx.reply.NullArray();
  }
  ctx.reply.EndArray(at, told);
  std::map<uint64_t, std::vector<StreamIdText>> by_deliveries;
  for (const StreamId id : given) {
    store::PendingEntry entry = *group.Find(id);
    entry.delivered_ms = ctx.now.unix_ms;
    CountDelivery(entry);
    group.Put(entry);
    by_deliveries[entry.deliveries].emplace_back(id);
  }
  // Few commands with many ids: a consumer may read a long history again and again.
  const NumberText now(ctx.now.unix_ms);
  for (const auto& [deliveries, ids] : by_deliveries) {
    const NumberText count(static_cast<int64_t>(deliveries));
    std::vector<std::string_view> command = {"XCLAIM", key, group.name(), consumer.name(), "0"};
    command.insert(command.end(), ids.begin(), ids.end());
    command.insert(command.end(), {"TIME", now, "RETRYCOUNT", count, "FORCE", "JUSTID"});
    ctx.PropagateIn(ctx.session.db, command);
  }
}

// What CLAIM takes over: what has been pending for so long, longest first. `next_ms`: when more will have been, if that
// is earlier.
std::vector<store::PendingEntry> Claimable(const CommandContext& ctx, const ReadOptions& options, const Stream& stream,
                                           StreamGroup& group, int64_t& next_ms) {
  std::vector<store::PendingEntry> found;
  if (options.claim_idle_ms < 0) return found;
  const uint64_t count_max = options.count != 0 ? options.count : options.budget.entries_max;
  for (auto at = group.ByDeliveryTime().Begin(); at.valid() && found.size() < count_max; at.Next()) {
    const auto [delivered_ms, id] = StreamGroup::ReadDelivery(at.element());
    int64_t due_ms;
    if (__builtin_add_overflow(delivered_ms, options.claim_idle_ms, &due_ms)) break;
    if (due_ms > ctx.now.unix_ms) {
      if (next_ms == 0 || due_ms < next_ms) next_ms = due_ms;
      break;
    }
    if (stream.Contains(id)) found.push_back(*group.Find(id));  // others were deleted, and stay pending
  }
  return found;
}

// An entry, and with CLAIM for how long it was pending and how often it had been delivered.
void ReplyGiven(CommandContext& ctx, ReadOptions& options, const Stream::Reader& reader, int64_t idle_ms,
                uint64_t deliveries) {
  const bool tells_more = options.claim_idle_ms >= 0;
  ReplyStreamEntry(ctx, reader, tells_more ? 2 : 0);
  options.budget.AddEntry(reader.id(), &reader);
  if (!tells_more) return;
  options.budget.AddInteger(static_cast<uint64_t>(idle_ms));
  options.budget.AddInteger(deliveries);
  ctx.reply.Integer(idle_ms);
  ctx.reply.Integer(static_cast<int64_t>(deliveries));
}

// Returns how many of them fit into the reply.
uint64_t GiveClaimed(CommandContext& ctx, ReadOptions& options, std::string_view key, const Stream& stream,
                     StreamGroup& group, StreamConsumer& consumer, std::span<const store::PendingEntry> claimed) {
  uint64_t told = 0;
  for (store::PendingEntry entry : claimed) {
    if (!options.HasRoom(told)) break;
    Stream::Reader reader(stream, entry.id, entry.id);
    if (!reader.Next()) continue;
    ReplyGiven(ctx, options, reader, ctx.now.unix_ms - entry.delivered_ms, entry.deliveries);
    entry.consumer = consumer.number();
    entry.delivered_ms = ctx.now.unix_ms;
    CountDelivery(entry);
    group.Put(entry);
    consumer.active_ms = ctx.now.unix_ms;
    PropagateDelivery(ctx, key, group, StreamIdText(entry.id), entry);
    KeepAliveAt(ctx, told++);
  }
  return told;
}

// What CLAIM takes over, and then what nobody of the group was given before.
void ReplyWithNew(CommandContext& ctx, ReadOptions& options, std::string_view key, const Stream& stream,
                  StreamGroup& group, StreamConsumer& consumer, std::span<const store::PendingEntry> claimed) {
  StreamId first = group.last_id();
  first.Increment();
  const auto at = ctx.reply.Defer();
  uint64_t told = GiveClaimed(ctx, options, key, stream, group, consumer, claimed);
  for (Stream::Reader reader(stream, first, store::kStreamIdMax); options.HasRoom(told) && reader.Next(); ++told) {
    const StreamId id = reader.id();
    // One more than before, unless some between were deleted or trimmed unread.
    const bool follows = group.last_id() >= stream.first_id() && !stream.MayHaveGapsFrom(group.last_id());
    if (follows && group.entries_read != store::kEntriesReadUnknown) {
      if (static_cast<uint64_t>(group.entries_read) < stream.entries_added()) ++group.entries_read;
    } else if (stream.entries_added() != 0) {
      group.entries_read = stream.CountEverAddedUpTo(id);
    }
    group.SetLastId(id);
    ReplyGiven(ctx, options, reader, 0, 0);
    if (options.no_ack) continue;
    const store::PendingEntry entry = {
        .id = id, .consumer = consumer.number(), .delivered_ms = ctx.now.unix_ms, .deliveries = 1};
    group.Put(entry);
    consumer.active_ms = ctx.now.unix_ms;
    PropagateDelivery(ctx, key, group, StreamIdText(id), entry);
  }
  ctx.reply.EndArray(at, static_cast<int64_t>(told));
  // Deliveries tell replicas how far the group is, but not how many entries it has read.
  if (told > claimed.size()) PropagateGroupPosition(ctx, key, group);
}

// For the status. A group that has never read has missed nothing, and XDEL is a deliberate removal. A worker
// must not touch the log.
void CountUnreadTrimmedEntries(const CommandContext& ctx, const ReadOptions& options) {
  if (ctx.trial != nullptr || ctx.session.kind != SessionKind::kNormal) return;
  for (const auto& [after, is_new, stream] : options.from) {
    const StreamGroup* group = is_new && stream != nullptr && stream->size() != 0 ? stream->FindGroup(options.group) : nullptr;
    if (group == nullptr || group->entries_read <= 0 || group->last_id() >= stream->first_id() || stream->max_deleted_id() > group->last_id()) continue;
    const auto removed = static_cast<int64_t>(stream->entries_added() - stream->size());
    if (removed > group->entries_read)
      ctx.services.activity.unread_trimmed_entries.Add(ctx.now.mono_us / 1'000'000, std::min<int64_t>(removed - group->entries_read, INT32_MAX));
  }
}

void XReadGroup(CommandContext& ctx) {
  ReadOptions options = {.as_group = true, .group = {}, .consumer = {}, .keys = {}, .from = {}};
  if (!ReadOptionsOf(ctx, options)) return;
  options.from.resize(options.keys.size());
  for (size_t i = 0; i < options.keys.size(); ++i) {
    if (!ReadFrom(ctx, options, i, options.from[i])) return;
  }
  if (OffloadedRead(ctx, options)) return;
  CountUnreadTrimmedEntries(ctx, options);
  ctx.PropagateNothing();  // but for what is told below
  StreamsReply reply(ctx);
  int64_t retry_ms = 0;
  for (size_t i = 0; i < options.keys.size() && options.budget.open(); ++i) {
    const std::string_view key = options.keys[i];
    const EntryRef entry = ctx.FindForWrite(key);
    if (!entry) continue;  // can expire between two looks only when the clock of the command moves, which it does not
    Edit<Stream> stream(ctx, key, entry);
    StreamGroup& group = *stream->FindGroup(options.group);
    const StreamId after = options.from[i].after;
    const bool is_new = options.from[i].is_new;
    if (!is_new) options.claim_idle_ms = -1;  // as in Redis CLAIM is over where somebody asks for history
    const std::vector<store::PendingEntry> claimed =
        is_new ? Claimable(ctx, options, *stream, group, retry_ms) : std::vector<store::PendingEntry>();
    const bool serves = !is_new || !claimed.empty() || (stream->size() > 0 && stream->top_id() > group.last_id());
    bool created;
    StreamConsumer& consumer = SeeConsumer(group, options.consumer, ctx.now.unix_ms, created);
    if (serves) {
      reply.Begin(key);
      options.budget.AddKey(key);
      if (is_new) {
        ReplyWithNew(ctx, options, key, *stream, group, consumer, claimed);
      } else {
        ReplyWithHistory(ctx, options, key, *stream, group, consumer, after);
      }
    }
    if (created) PropagateNewConsumer(ctx, key, group, consumer);
    if (!stream.CommitInternal(size_t{created} + serves)) return;
    if (created) ctx.Notify('t', "xgroup-createconsumer", key);
  }
  if (reply.empty()) return Wait(ctx, options, retry_ms);
  reply.End();
}

// ---- rows

constexpr KeySpec kReadStreams[] = {{.flags = kKeyRO | kKeyAccess,
                                     .begin = KeySpec::Begin::kKeyword,
                                     .index = 1,
                                     .keyword = "STREAMS",
                                     .last_key = -1,
                                     .limit = 2}};
constexpr KeySpec kReadGroupStreams[] = {{.flags = kKeyRO | kKeyAccess,
                                          .begin = KeySpec::Begin::kKeyword,
                                          .index = 4,
                                          .keyword = "STREAMS",
                                          .last_key = -1,
                                          .limit = 2}};
constexpr ArgSpec kStreams[] = {{.name = "key", .type = ArgType::kKey, .flags = kMultiple, .key_spec = 0},
                                {.name = "id", .flags = kMultiple}};
constexpr ArgSpec kGroupParts[] = {{.name = "group"}, {.name = "consumer"}};
constexpr ArgSpec kMaxCount = {
    .name = "maxcount", .type = ArgType::kInteger, .flags = kOptional, .token = "MAXCOUNT", .since = "8.10.0"};
constexpr ArgSpec kMaxSize = {
    .name = "maxsize", .type = ArgType::kInteger, .flags = kOptional, .token = "MAXSIZE", .since = "8.10.0"};
constexpr ArgSpec kXReadArgs[] = {
    {.name = "count", .type = ArgType::kInteger, .flags = kOptional, .token = "COUNT"},
    kMaxCount,
    kMaxSize,
    {.name = "milliseconds", .type = ArgType::kInteger, .flags = kOptional, .token = "BLOCK"},
    {.name = "streams", .type = ArgType::kBlock, .token = "STREAMS", .children = kStreams}};
constexpr ArgSpec kXReadGroupArgs[] = {
    {.name = "group-block", .type = ArgType::kBlock, .token = "GROUP", .children = kGroupParts},
    {.name = "count", .type = ArgType::kInteger, .flags = kOptional, .token = "COUNT"},
    kMaxCount,
    kMaxSize,
    {.name = "milliseconds", .type = ArgType::kInteger, .flags = kOptional, .token = "BLOCK"},
    {.name = "min-idle-time", .type = ArgType::kInteger, .flags = kOptional, .token = "CLAIM"},
    {.name = "noack", .type = ArgType::kPureToken, .flags = kOptional, .token = "NOACK"},
    {.name = "streams", .type = ArgType::kBlock, .token = "STREAMS", .children = kStreams}};

// The first STREAMS that is no option's value, with an id for each key behind it; its key specification is less exact.
bool FindStreams(Argv argv, std::vector<KeyPosition>& keys) {
  for (size_t i = 1; i < argv.size(); ++i) {
    if (EqualsIgnoreCase(argv[i], "STREAMS")) {
      const size_t words = argv.size() - i - 1;
      for (size_t at = i + 1; at <= i + words / 2; ++at) keys.push_back({static_cast<int>(at), kKeyRO | kKeyAccess});
      return words != 0 && words % 2 == 0;
    }
    if (EqualsIgnoreCase(argv[i], "BLOCK") || EqualsIgnoreCase(argv[i], "COUNT") ||
        EqualsIgnoreCase(argv[i], "CLAIM") || EqualsIgnoreCase(argv[i], "MAXCOUNT") ||
        EqualsIgnoreCase(argv[i], "MAXSIZE")) {
      ++i;
    } else if (EqualsIgnoreCase(argv[i], "GROUP")) {
      i += 2;
    } else if (!EqualsIgnoreCase(argv[i], "NOACK")) {
      return false;
    }
  }
  return false;
}

constexpr CommandRow kStreamReadingTable[] = {
    {.name = "xread",
     .arity = -4,
     .flags = kReadOnly | kBlocking | kMovableKeys,
     .acl = kAclStream,
     .handler = XRead,
     .keys = kReadStreams,
     .find_keys = FindStreams,
     .group = Group::kStream,
     .since = "5.0.0",
     .complexity = "O(N) for N entries returned; an XADD that serves M waiting clients pays O(M).",
     .summary = "Reads the entries after given IDs from one or more streams, and optionally waits for them.",
     .args = kXReadArgs,
     .across = {.needs = Needs::kStreamGroups, .owners_reply = true}},
    {.name = "xreadgroup",
     .arity = -7,
     .flags = kWrite | kBlocking | kMovableKeys,
     .acl = kAclStream,
     .handler = XReadGroup,
     .keys = kReadGroupStreams,
     .find_keys = FindStreams,
     .group = Group::kStream,
     .since = "5.0.0",
     .complexity = "O(N) for N entries returned; an XADD that serves M waiting clients pays O(M).",
     .summary = "Reads as a consumer of a group: either new entries, or the consumer's pending ones.",
     .args = kXReadGroupArgs,
     .across = {.needs = Needs::kStreamGroups, .owners_reply = true}},
};

}  // namespace

std::span<const CommandRow> StreamReadCommands() { return kStreamReadingTable; }

}  // namespace tessera
