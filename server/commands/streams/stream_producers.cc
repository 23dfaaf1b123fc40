// Messages that producers may send again (XADD with IDMP): how long a stream remembers them, and the command that
// follows XADD to replicas and the AOF.
#include "server/commands/specs.h"
#include "server/commands/streams/streams.h"
#include "server/commands/table.h"

namespace tessera {

using protocol::EqualsIgnoreCase;
using store::EntryRef;
using store::ProducerLimits;
using store::Stream;
using store::StreamId;

void RecordMessage(CommandContext& ctx, Stream& stream, std::string_view producer, std::string_view message,
                   StreamId id) {
  store::StreamProducers& producers = stream.MakeProducers(ProducerLimitsOf(ctx.config));
  if (producers.Find(producer, message, ctx.now.unix_ms)) return;
  producers.Add(producer, message, id, ctx.now.unix_ms);
  ++producers.added;
}

namespace {

// A limit of XCFGSET. Replies and returns false when it is out of range.
bool ReadLimit(CommandContext& ctx, std::string_view text, uint32_t most, std::string_view refusal, uint32_t& limit) {
  int64_t value;
  if (!ReadInteger(ctx, text, value)) return false;
  if (value < 1 || value > most) {
    ctx.reply.Error(refusal);
    return false;
  }
  limit = static_cast<uint32_t>(value);
  return true;
}

void XCfgSet(CommandContext& ctx) {
  const Argv argv = ctx.argv;
  const std::string_view key = argv[1];
  const EntryRef entry = ctx.FindForWrite(key);
  if (!entry) return ctx.reply.Error(kNoSuchKey);
  if (!CheckType(ctx, entry, store::Type::kStream)) return;
  const store::StreamProducers* known = ValueOf<Stream>(entry)->producers();
  const ProducerLimits now = known != nullptr ? known->limits() : ProducerLimitsOf(ctx.config);
  ProducerLimits wanted = now;
  bool duration_given = false, size_given = false;
  for (size_t i = 2; i < argv.size(); i += 2) {
    const bool more = i + 1 < argv.size();
    if (more && EqualsIgnoreCase(argv[i], "IDMP-DURATION")) {
      if (std::exchange(duration_given, true)) return ctx.reply.Error("ERR IDMP-DURATION specified multiple times");
      if (!ReadLimit(ctx, argv[i + 1], ProducerLimits::kDurationMostS,
                     "ERR IDMP-DURATION must be between 1 and 86400 seconds", wanted.duration_s))
        return;
    } else if (more && EqualsIgnoreCase(argv[i], "IDMP-MAXSIZE")) {
      if (std::exchange(size_given, true)) return ctx.reply.Error("ERR IDMP-MAXSIZE specified multiple times");
      if (!ReadLimit(ctx, argv[i + 1], ProducerLimits::kMessagesMost,
                     "ERR IDMP-MAXSIZE must be between 1 and 10000 entries", wanted.messages_max))
        return;
    } else {
      return ctx.reply.Error(kSyntaxError);
    }
  }
  if (!duration_given && !size_given) return ctx.reply.Error("ERR At least one parameter must be specified");
  if (wanted == now && !IsReplay(ctx.session)) return ctx.reply.Ok();
  Edit<Stream> stream(ctx, key, entry);
  stream->MakeProducers(wanted).SetLimits(wanted);
  if (stream.CommitInternal()) ctx.reply.Ok();
}

void XIdmpRecord(CommandContext& ctx) {
  const std::string_view key = ctx.argv[1], producer = ctx.argv[2], message = ctx.argv[3];
  StreamId id;
  if (producer.empty()) return ctx.reply.Error("ERR producer ID must be non-empty");
  if (message.empty()) return ctx.reply.Error("ERR idempotent ID must be non-empty");
  if (!ReadStreamId(ctx, ctx.argv[4], id)) return;
  const EntryRef entry = ctx.FindForWrite(key);
  if (!entry) return ctx.reply.Error(kNoSuchKey);
  if (!CheckType(ctx, entry, store::Type::kStream)) return;
  // Where this was decided the entry may have been trimmed at once.
  if (!IsReplay(ctx.session) && !ValueOf<Stream>(entry)->Contains(id))
    return ctx.reply.Error("ERR No such message in stream");
  Edit<Stream> stream(ctx, key, entry);
  RecordMessage(ctx, *stream, producer, message, id);
  if (stream.CommitInternal()) ctx.reply.Ok();
}

// ---- command definitions

constexpr ArgSpec kXCfgSetArgs[] = {
    {.name = "key", .type = ArgType::kKey, .key_spec = 0},
    {.name = "idmp-duration", .type = ArgType::kInteger, .flags = kOptional, .token = "IDMP-DURATION"},
    {.name = "idmp-maxsize", .type = ArgType::kInteger, .flags = kOptional, .token = "IDMP-MAXSIZE"}};
constexpr ArgSpec kXIdmpRecordArgs[] = {
    {.name = "key", .type = ArgType::kKey, .key_spec = 0}, {.name = "pid"}, {.name = "iid"}, {.name = "stream-id"}};

constexpr CommandRow kStreamProducersTable[] = {
    {.name = "xcfgset",
     .arity = -2,
     .flags = kWrite | kFast,
     .acl = kAclStream,
     .handler = XCfgSet,
     .keys = kUpdatesKey,
     .group = Group::kStream,
     .since = "8.6.0",
     .complexity = "O(1)",
     .summary = "Sets how long a stream remembers the message IDs of producers, and how many.",
     .args = kXCfgSetArgs},
    {.name = "xidmprecord",
     .arity = 5,
     .flags = kWrite | kDenyOom | kFast,
     .acl = kAclStream,
     .handler = XIdmpRecord,
     .keys = kUpdatesKey,
     .group = Group::kStream,
     .since = "8.6.2",
     .complexity = "O(1)",
     .summary = "Records the producer and message ID of a stream entry (internal).",
     .args = kXIdmpRecordArgs},
};

}  // namespace

std::span<const CommandRow> StreamProducerCommands() { return kStreamProducersTable; }

}  // namespace tessera
