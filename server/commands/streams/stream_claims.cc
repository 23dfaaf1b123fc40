// What is pending with one consumer goes to another (XCLAIM, XAUTOCLAIM), or back to the group (XNACK).
#include <fmt/format.h>

#include <vector>

#include "server/commands/specs.h"
#include "server/commands/streams/streams.h"
#include "server/commands/table.h"

namespace tessera {
namespace {

using protocol::EqualsIgnoreCase;
using store::EntryRef;
using store::PendingEntry;
using store::Stream;
using store::StreamConsumer;
using store::StreamGroup;
using store::StreamId;

enum class Answer : uint8_t { kEntries, kIds };

bool ReadIdle(CommandContext& ctx, std::string_view text, std::string_view error, int64_t& idle_ms_min) {
  const auto parsed = protocol::ParseInt64(text);
  if (!parsed) {
    ctx.reply.Error(error);
    return false;
  }
  idle_ms_min = std::max<int64_t>(*parsed, 0);
  return true;
}

StreamConsumer& Nobody(StreamGroup& group) {
  StreamConsumer* nobody = group.FindConsumer({});
  return nobody != nullptr ? *nobody : group.AddConsumer({}, 0);
}

void ReplyClaimed(CommandContext& ctx, const Stream& stream, StreamId id, Answer answer) {
  if (answer == Answer::kIds) return ReplyStreamId(ctx, id);
  (void)ReplyStreamEntry(ctx, stream, id);
}

// ---- XCLAIM

struct ClaimOptions {
  int64_t idle_ms_min = 0;
  Argv ids;
  bool force = false;
  Answer answer = Answer::kEntries;
  int64_t delivered_ms = -1;
  int64_t deliveries = -1;
  StreamId last_id;
  bool has_last_id = false;
};

bool ReadClaimOptions(CommandContext& ctx, ClaimOptions& options) {
  const Argv argv = ctx.argv;
  StreamId id;
  size_t i = 5;
  while (i < argv.size() && ParseStreamId(argv[i], 0, StreamIdForm::kExact, id)) ++i;
  options.ids = argv.subspan(5, i - 5);
  const auto read = [&](std::string_view text, std::string_view name, int64_t& value) {
    const auto parsed = protocol::ParseInt64(text);
    if (parsed) return value = *parsed, true;
    ctx.reply.Error(fmt::format("ERR Invalid {} option argument for XCLAIM", name));
    return false;
  };
  for (; i < argv.size(); ++i) {
    const bool more = i + 1 < argv.size();
    if (EqualsIgnoreCase(argv[i], "FORCE")) {
      options.force = true;
    } else if (EqualsIgnoreCase(argv[i], "JUSTID")) {
      options.answer = Answer::kIds;
    } else if (more && EqualsIgnoreCase(argv[i], "IDLE")) {
      int64_t idle_ms;
      if (!read(argv[++i], "IDLE", idle_ms)) return false;
      options.delivered_ms =
          static_cast<int64_t>(static_cast<uint64_t>(ctx.now.unix_ms) - static_cast<uint64_t>(idle_ms));
    } else if (more && EqualsIgnoreCase(argv[i], "TIME")) {
      if (!read(argv[++i], "TIME", options.delivered_ms)) return false;
    } else if (more && EqualsIgnoreCase(argv[i], "RETRYCOUNT")) {
      if (!read(argv[++i], "RETRYCOUNT", options.deliveries)) return false;
    } else if (more && EqualsIgnoreCase(argv[i], "LASTID")) {
      if (!ReadStreamId(ctx, argv[++i], options.last_id)) return false;
      options.has_last_id = true;
    } else {
      ctx.reply.Error(fmt::format("ERR Unrecognized XCLAIM option '{}'", UpToNul(argv[i])));
      return false;
    }
  }
  // A time that cannot be is a client's clock gone astray, and means now. A primary's clock may be ahead of ours.
  if (options.delivered_ms < 0 || (options.delivered_ms > ctx.now.unix_ms && !IsReplay(ctx.session)))
    options.delivered_ms = ctx.now.unix_ms;
  return true;
}

void XClaim(CommandContext& ctx) {
  const std::string_view key = ctx.argv[1];
  const EntryRef entry = ctx.Find(key);  // to read: a group must exist
  if (!CheckType(ctx, entry, store::Type::kStream)) return;
  if (RequireGroup(ctx, ValueOf<Stream>(entry), key, ctx.argv[2]) == nullptr) return;
  ClaimOptions options;
  if (!ReadIdle(ctx, ctx.argv[4], "ERR Invalid min-idle-time argument for XCLAIM", options.idle_ms_min)) return;
  if (!ReadClaimOptions(ctx, options)) return;

  ctx.PropagateNothing();  // but for what is told below
  Edit<Stream> stream(ctx, key, entry);
  StreamGroup& group = *stream->FindGroup(ctx.argv[2]);
  bool position_untold = options.last_id > group.last_id();
  if (position_untold) group.SetLastId(options.last_id);
  // An XNACK, as a primary tells of it.
  const bool gives_back = ctx.argv[3].empty() && options.delivered_ms == 0;
  // A snapshot in the form of commands restores each pending entry like this, also one whose stream entry was deleted.
  // A claim that a primary propagates always has LASTID.
  const bool restores =
      IsDecided(ctx) && options.force && options.answer == Answer::kIds && !options.has_last_id;
  bool created = false;
  StreamConsumer& consumer = gives_back ? Nobody(group) : SeeConsumer(group, ctx.argv[3], ctx.now.unix_ms, created);
  const auto at = ctx.reply.Defer();
  int64_t claimed = 0;
  size_t changes = created;
  for (const std::string_view text : options.ids) {
    StreamId id;
    (void)ParseStreamId(text, 0, StreamIdForm::kExact, id);
    std::optional<PendingEntry> pending = group.Find(id);
    if (!restores && !stream->Contains(id)) {
      if (!pending) continue;
      // Replicas find the entry gone, too, and forget the delivery.
      PropagateDelivery(ctx, key, group, text, *pending);
      position_untold = false;
      (void)group.Remove(id);
      ++changes;
      continue;
    }
    if (!pending) {
      if (!options.force) continue;
      pending = {.id = id, .deliveries = 1};
    } else if (options.idle_ms_min > 0 && ctx.now.unix_ms - pending->delivered_ms < options.idle_ms_min) {
      continue;
    }
    pending->consumer = consumer.number();
    pending->delivered_ms = options.delivered_ms;
    if (options.deliveries >= 0) {
      pending->deliveries = static_cast<uint64_t>(options.deliveries);
    } else if (options.answer == Answer::kEntries) {
      CountDelivery(*pending);
    }
    group.Put(*pending);
    consumer.active_ms = ctx.now.unix_ms;
    ReplyClaimed(ctx, *stream, id, options.answer);
    ++claimed;
    KeepAliveAt(ctx, changes++);
    if (!restores) PropagateDelivery(ctx, key, group, text, *pending);
    position_untold = false;
  }
  if (restores) ctx.PropagateIn(ctx.session.db, ctx.argv);
  if (created) PropagateNewConsumer(ctx, key, group, consumer);
  if (position_untold) {
    PropagateGroupPosition(ctx, key, group);
    ++changes;
  }
  ctx.reply.EndArray(at, claimed);
  if (!stream.CommitInternal(changes)) return;
  if (created) ctx.Notify('t', "xgroup-createconsumer", key);
}

// ---- XAUTOCLAIM

void XAutoClaim(CommandContext& ctx) {
  constexpr int64_t kAttemptsPerEntry = 10;
  constexpr int64_t kCountMax = std::numeric_limits<int64_t>::max() / 16;
  const Argv argv = ctx.argv;
  const std::string_view key = argv[1];
  const EntryRef entry = ctx.Find(key);  // before all errors, since a miss is told
  int64_t idle_ms_min, count = 100;
  StreamId first;
  Answer answer = Answer::kEntries;
  if (!ReadIdle(ctx, argv[4], "ERR Invalid min-idle-time argument for XAUTOCLAIM", idle_ms_min)) return;
  if (!ReadIntervalStart(ctx, argv[5], first)) return;
  for (size_t i = 6; i < argv.size(); ++i) {
    if (i + 1 < argv.size() && EqualsIgnoreCase(argv[i], "COUNT")) {
      const auto parsed = protocol::ParseInt64(argv[++i]);
      if (!parsed || *parsed < 1 || *parsed > kCountMax) return ctx.reply.Error("ERR COUNT must be > 0");
      count = *parsed;
    } else if (EqualsIgnoreCase(argv[i], "JUSTID")) {
      answer = Answer::kIds;
    } else {
      return ctx.reply.Error(kSyntaxError);
    }
  }
  if (!CheckType(ctx, entry, store::Type::kStream)) return;
  const StreamGroup* known = RequireGroup(ctx, ValueOf<Stream>(entry), key, argv[2]);
  if (known == nullptr) return;
  const uint64_t work = kHeavyWork * WorkOfPending(std::min(static_cast<uint64_t>(count), known->pending_count()));
  if (IsLong(ctx, work)) {
    TouchConsumer(ctx, key, argv[2], argv[3]);
    return Offload(ctx, work);
  }

  ctx.PropagateNothing();  // but for what is told below
  Edit<Stream> stream(ctx, key, entry);
  StreamGroup& group = *stream->FindGroup(argv[2]);
  bool created;
  StreamConsumer& consumer = SeeConsumer(group, argv[3], ctx.now.unix_ms, created);

  // Looked up first, since a change ends the walk.
  struct Found {
    PendingEntry entry;
    bool exists;
  };
  std::vector<Found> found;
  int64_t claimed = 0;
  auto pending = StreamGroup::From(group.pending(), first);
  for (int64_t attempts = count * kAttemptsPerEntry; attempts > 0 && count > 0 && pending.valid();
       pending.Next(), --attempts) {
    const PendingEntry entry = StreamGroup::Read(pending.element());
    const bool exists = stream->Contains(entry.id);
    if (exists && idle_ms_min > 0 && ctx.now.unix_ms - entry.delivered_ms < idle_ms_min) continue;
    found.push_back({entry, exists});
    claimed += exists;
    --count;
  }
  ctx.reply.Array(3);
  ReplyStreamId(ctx, pending.valid() ? StreamGroup::IdOf(pending.element()) : StreamId());
  ctx.reply.Array(claimed);
  for (auto& [entry, exists] : found) {
    if (exists) {
      entry.consumer = consumer.number();
      entry.delivered_ms = ctx.now.unix_ms;
      if (answer == Answer::kEntries) CountDelivery(entry);
      group.Put(entry);
      consumer.active_ms = ctx.now.unix_ms;
      ReplyClaimed(ctx, *stream, entry.id, answer);
    }
    // Of one that is gone, too: replicas find it gone and forget the delivery.
    PropagateDelivery(ctx, key, group, StreamIdText(entry.id), entry);
    if (!exists) (void)group.Remove(entry.id);
  }
  ctx.reply.Array(static_cast<int64_t>(found.size()) - claimed);
  for (const auto& [entry, exists] : found)
    if (!exists) ReplyStreamId(ctx, entry.id);
  if (created) PropagateNewConsumer(ctx, key, group, consumer);
  if (!stream.CommitInternal(created + found.size())) return;
  if (created) ctx.Notify('t', "xgroup-createconsumer", key);
}

// ---- XNACK

struct NackOptions {
  enum class Mode : uint8_t { kSilent, kFail, kFatal } mode = Mode::kSilent;
  Argv ids;
  int64_t deliveries = -1;
  bool force = false;

  // What a delivery counts afterwards.
  uint64_t Count(uint64_t before) const {
    if (deliveries >= 0) return static_cast<uint64_t>(deliveries);
    if (mode == Mode::kFatal) return std::numeric_limits<int64_t>::max();
    return mode == Mode::kSilent && before > 0 ? before - 1 : before;
  }
};

// Replies and returns false on an error.
bool ReadNackOptions(CommandContext& ctx, NackOptions& options) {
  const auto refuse = [&ctx](std::string_view why) {
    ctx.reply.Error(why);
    return false;
  };
  const Argv argv = ctx.argv;
  if (EqualsIgnoreCase(argv[3], "FAIL")) {
    options.mode = NackOptions::Mode::kFail;
  } else if (EqualsIgnoreCase(argv[3], "FATAL")) {
    options.mode = NackOptions::Mode::kFatal;
  } else if (!EqualsIgnoreCase(argv[3], "SILENT")) {
    return refuse("ERR mode must be SILENT, FAIL, or FATAL");
  }
  for (size_t i = 4; i < argv.size(); ++i) {
    const size_t more = argv.size() - i - 1;
    if (more >= 1 && EqualsIgnoreCase(argv[i], "IDS")) {
      const auto count = protocol::ParseInt64(argv[++i]);
      if (!count || *count < 1 || *count > std::numeric_limits<int32_t>::max())
        return refuse("ERR numids must be a positive integer");
      if (static_cast<uint64_t>(*count) > more - 1) return refuse("ERR number of IDs doesn't match numids");
      options.ids = argv.subspan(i + 1, static_cast<size_t>(*count));
      i += options.ids.size();
    } else if (more >= 1 && EqualsIgnoreCase(argv[i], "RETRYCOUNT")) {
      if (!ReadInteger(ctx, argv[++i], options.deliveries)) return false;
      if (options.deliveries < 0) return refuse("ERR Invalid RETRYCOUNT value, must be >= 0");
    } else if (EqualsIgnoreCase(argv[i], "FORCE")) {
      options.force = true;
    } else {
      return refuse(fmt::format("ERR Unrecognized XNACK option '{}'", UpToNul(argv[i])));
    }
  }
  return !options.ids.empty() || refuse("ERR syntax error, expected IDS keyword");
}

void XNack(CommandContext& ctx) {
  const std::string_view key = ctx.argv[1];
  const EntryRef entry = ctx.FindForWrite(key);
  if (!CheckType(ctx, entry, store::Type::kStream)) return;
  if (RequireGroup(ctx, ValueOf<Stream>(entry), key, ctx.argv[2]) == nullptr) return;
  NackOptions options;
  if (!ReadNackOptions(ctx, options)) return;
  StreamId id;
  for (const std::string_view text : options.ids)
    if (!ReadStreamId(ctx, text, id)) return;

  ctx.PropagateNothing();  // but for what is told below
  Edit<Stream> stream(ctx, key, entry);
  StreamGroup& group = *stream->FindGroup(ctx.argv[2]);
  size_t given_back = 0;
  for (const std::string_view text : options.ids) {
    (void)ParseStreamId(text, 0, StreamIdForm::kExact, id);
    std::optional<PendingEntry> pending = group.Find(id);
    if (!pending && !(options.force && stream->Contains(id))) continue;
    const PendingEntry back = {.id = id,
                               .consumer = Nobody(group).number(),
                               .delivered_ms = 0,
                               .deliveries = options.Count(pending ? pending->deliveries : 0)};
    group.Put(back);
    if (stream->Contains(id)) {
      PropagateDelivery(ctx, key, group, text, back);
    } else {
      // Without LASTID, so that replicas keep it pending although the entry was deleted: see XClaim.
      ctx.Propagate({"XCLAIM", key, group.name(), "", "0", text, "TIME", "0", "RETRYCOUNT",
                     NumberText(static_cast<int64_t>(back.deliveries)), "FORCE", "JUSTID"});
    }
    ++given_back;
  }
  if (!stream.CommitInternal(given_back)) return;
  if (given_back > 0) ctx.SignalKey(key);  // somebody may wait to claim
  ctx.reply.Integer(static_cast<int64_t>(given_back));
}

// ---- rows

constexpr ArgSpec kXClaimArgs[] = {
    {.name = "key", .type = ArgType::kKey, .key_spec = 0},
    {.name = "group"},
    {.name = "consumer"},
    {.name = "min-idle-time"},
    {.name = "id", .flags = kMultiple},
    {.name = "ms", .type = ArgType::kInteger, .flags = kOptional, .token = "IDLE"},
    {.name = "unix-time-milliseconds", .type = ArgType::kUnixTime, .flags = kOptional, .token = "TIME"},
    {.name = "count", .type = ArgType::kInteger, .flags = kOptional, .token = "RETRYCOUNT"},
    {.name = "force", .type = ArgType::kPureToken, .flags = kOptional, .token = "FORCE"},
    {.name = "justid", .type = ArgType::kPureToken, .flags = kOptional, .token = "JUSTID"},
    {.name = "lastid", .flags = kOptional, .token = "LASTID"}};
constexpr ArgSpec kXAutoClaimArgs[] = {
    {.name = "key", .type = ArgType::kKey, .key_spec = 0},
    {.name = "group"},
    {.name = "consumer"},
    {.name = "min-idle-time"},
    {.name = "start"},
    {.name = "count", .type = ArgType::kInteger, .flags = kOptional, .token = "COUNT"},
    {.name = "justid", .type = ArgType::kPureToken, .flags = kOptional, .token = "JUSTID"}};
constexpr HistoryEntry kXAutoClaimHistory[] = {
    {"7.0.0", "Added an element to the reply array, containing deleted entries the command cleared from the PEL"}};

constexpr ArgSpec kNackModes[] = {{.name = "silent", .type = ArgType::kPureToken, .token = "SILENT"},
                                  {.name = "fail", .type = ArgType::kPureToken, .token = "FAIL"},
                                  {.name = "fatal", .type = ArgType::kPureToken, .token = "FATAL"}};
constexpr ArgSpec kNackIds[] = {{.name = "numids", .type = ArgType::kInteger}, {.name = "id", .flags = kMultiple}};
constexpr ArgSpec kXNackArgs[] = {
    {.name = "key", .type = ArgType::kKey, .key_spec = 0},
    {.name = "group"},
    {.name = "mode", .type = ArgType::kOneOf, .children = kNackModes},
    {.name = "ids", .type = ArgType::kBlock, .token = "IDS", .children = kNackIds},
    {.name = "count", .type = ArgType::kInteger, .flags = kOptional, .token = "RETRYCOUNT"},
    {.name = "force", .type = ArgType::kPureToken, .flags = kOptional, .token = "FORCE"}};

constexpr CommandRow kStreamClaimsTable[] = {
    {.name = "xautoclaim",
     .arity = -6,
     .flags = kWrite | kFast,
     .acl = kAclStream,
     .handler = XAutoClaim,
     .keys = kDeletesIn,
     .group = Group::kStream,
     .since = "6.2.0",
     .complexity = "O(1) while COUNT is small.",
     .summary = "Transfers a group's long-pending entries to a consumer, scanning from an ID.",
     .args = kXAutoClaimArgs,
     .tips = kNondeterministic,
     .history = kXAutoClaimHistory},
    {.name = "xclaim",
     .arity = -6,
     .flags = kWrite | kFast,
     .acl = kAclStream,
     .handler = XClaim,
     .keys = kUpdatesKey,
     .group = Group::kStream,
     .since = "5.0.0",
     .complexity = "O(log N) per ID, for N entries pending in the group.",
     .summary = "Transfers the given pending entries to a consumer, as if they had been delivered to it.",
     .args = kXClaimArgs,
     .tips = kNondeterministic},
    {.name = "xnack",
     .arity = -7,
     .flags = kWrite | kFast,
     .acl = kAclStream,
     .handler = XNack,
     .keys = kUpdatesKey,
     .group = Group::kStream,
     .since = "8.8.0",
     .complexity = "O(log N) per ID, for N entries pending in the group.",
     .summary = "Releases pending entries, so that any consumer of the group can claim them.",
     .args = kXNackArgs},
};

}  // namespace

std::span<const CommandRow> StreamClaimCommands() { return kStreamClaimsTable; }

}  // namespace tessera
