// XADD and XTRIM: entries come at the end of a stream and go at its front.
#include <algorithm>
#include <boost/container/small_vector.hpp>
#include <optional>

#include "persistence/rdb/snapshot_visitor.h"
#include "server/commands/specs.h"
#include "server/commands/streams/stream_changes.h"
#include "server/commands/table.h"

namespace tessera {
namespace {

using protocol::EqualsIgnoreCase;
using store::EntryRef;
using store::Stream;
using store::StreamId;
using store::StreamTrim;

// ---- options of XADD and XTRIM

struct AddOrTrim {
  StreamTrim trim;
  std::optional<References> references;
  bool no_create = false;
  bool id_given = false, sequence_given = true;
  StreamId id;
  size_t id_at = 0;
  // IDMP and IDMPAUTO: who sent the message, and its name. Without a name the message itself makes one.
  std::string_view producer, message;
};

enum class Adds : uint8_t { kNo, kYes };

bool ReadTrimOption(CommandContext& ctx, StreamTrim::By by, size_t& i, AddOrTrim& options) {
  const Argv argv = ctx.argv;
  if (options.trim.by != StreamTrim::By::kNothing) {
    ctx.reply.Error("ERR syntax error, MAXLEN and MINID options at the same time are not compatible");
    return false;
  }
  options.trim.whole_blocks = false;
  ++i;
  if (i + 1 < argv.size() && (argv[i] == "~" || argv[i] == "=")) options.trim.whole_blocks = argv[i++] == "~";
  if (by == StreamTrim::By::kLength) {
    int64_t length;
    if (!ReadInteger(ctx, argv[i], length)) return false;
    if (length < 0) {
      ctx.reply.Error("ERR The MAXLEN argument must be >= 0.");
      return false;
    }
    options.trim.length_max = static_cast<uint64_t>(length);
  } else if (!ReadStreamId(ctx, argv[i], options.trim.id_min)) {
    return false;
  }
  options.trim.by = by;
  return true;
}

// "IDMP producer message" or "IDMPAUTO producer", when `argument_count` words follow the first one.
bool ReadProducer(CommandContext& ctx, size_t argument_count, size_t& i, AddOrTrim& options) {
  const auto refuse = [&ctx](std::string_view why) {
    ctx.reply.Error(why);
    return false;
  };
  const bool names_message = argument_count == 2;
  if (!options.producer.empty()) return refuse("ERR syntax error, IDMP/IDMPAUTO specified multiple times");
  options.producer = ctx.argv[++i];
  if (options.producer.empty()) {
    return refuse(names_message ? "ERR syntax error, IDMP requires a non-empty producer ID"
                                : "ERR syntax error, IDMPAUTO requires a non-empty producer ID");
  }
  if (!names_message) return true;
  options.message = ctx.argv[++i];
  return !options.message.empty() || refuse("ERR syntax error, IDMP requires a non-empty idempotent ID");
}

// Everything up to the id of XADD. Replies and returns false on an error.
bool ReadAddOrTrim(CommandContext& ctx, Adds adds, AddOrTrim& options) {
  const auto refuse = [&ctx](std::string_view why) {
    ctx.reply.Error(why);
    return false;
  };
  const Argv argv = ctx.argv;
  bool limit_given = false;
  int64_t limit = 0;
  size_t i = 2;
  for (; i < argv.size(); ++i) {
    const bool more = i + 1 < argv.size();
    const std::optional<References> references = ReferencesCalled(argv[i]);
    if (adds == Adds::kYes && argv[i] == "*") {
      break;
    } else if (more && EqualsIgnoreCase(argv[i], "maxlen")) {
      if (!ReadTrimOption(ctx, StreamTrim::By::kLength, i, options)) return false;
    } else if (more && EqualsIgnoreCase(argv[i], "minid")) {
      if (!ReadTrimOption(ctx, StreamTrim::By::kId, i, options)) return false;
    } else if (more && EqualsIgnoreCase(argv[i], "limit")) {
      if (!ReadInteger(ctx, argv[++i], limit)) return false;
      if (limit < 0) return refuse("ERR The LIMIT argument must be >= 0.");
      limit_given = true;
    } else if (adds == Adds::kYes && EqualsIgnoreCase(argv[i], "nomkstream")) {
      options.no_create = true;
    } else if (adds == Adds::kYes && i + 2 < argv.size() && EqualsIgnoreCase(argv[i], "idmp")) {
      if (!ReadProducer(ctx, 2, i, options)) return false;
    } else if (adds == Adds::kYes && more && EqualsIgnoreCase(argv[i], "idmpauto")) {
      if (!ReadProducer(ctx, 1, i, options)) return false;
    } else if (references && !options.references) {
      options.references = references;
    } else if (adds == Adds::kYes) {
      bool any_sequence = false;
      if (!ParseStreamId(argv[i], 0, StreamIdForm::kExact, options.id, &any_sequence)) return refuse(kInvalidStreamId);
      options.id_given = true;
      options.sequence_given = !any_sequence;
      break;
    } else {
      return refuse(kSyntaxError);
    }
  }
  options.id_at = i;
  const bool trims = options.trim.by != StreamTrim::By::kNothing;
  if (limit != 0 && !trims)
    return refuse("ERR syntax error, LIMIT cannot be used without specifying a trimming strategy");
  if (adds == Adds::kNo && !trims) return refuse("ERR syntax error, XTRIM must be called with a trimming strategy");
  if (IsReplay(ctx.session)) return true;  // what it trims was decided where the command came from, and its id
  if (options.id_given && !options.producer.empty())
    return refuse("ERR syntax error, IDMP/IDMPAUTO can be used only with auto-generated IDs");
  if (limit_given && !options.trim.whole_blocks)
    return refuse("ERR syntax error, LIMIT cannot be used without the special ~ option");
  if (!limit_given && options.trim.whole_blocks) {
    const int64_t entries_max = ctx.config.stream_node_max_entries;
    limit = entries_max <= 0 ? 10000 : std::min<int64_t>(std::min<int64_t>(entries_max, 10000) * 100, 1000000);
  }
  options.trim.limit = static_cast<uint64_t>(limit);
  return true;
}

bool OffloadedTrim(CommandContext& ctx, const Stream& stream, const AddOrTrim& options) {
  const StreamTrim& trim = options.trim;
  uint64_t count = trim.limit != 0 ? trim.limit : stream.size();
  if (trim.by == StreamTrim::By::kLength)
    count = std::min(count, stream.size() - std::min(stream.size(), trim.length_max));
  const StreamId last = trim.by == StreamTrim::By::kId ? trim.id_min : store::kStreamIdMax;
  const uint64_t work = WorkOfEntries(ctx, stream, {}, last, count);
  constexpr uint64_t kSpeedOfWholeBlocks = 32;
  const bool drops_blocks = options.references.value_or(References::kKeep) == References::kKeep;
  return Offloaded(ctx, drops_blocks ? work / kSpeedOfWholeBlocks : work);
}

// What an XADD or XTRIM takes away, and the words for it that every replica knows.
class Trimming {
 public:
  Trimming(const Session& session, Stream& stream, const AddOrTrim& options) : options_(options), changes_(stream) {
    const StreamId max_deleted_id = stream.max_deleted_id();
    gone_ = Trim(stream);
    // Only Redis replicates and logs ACKED, and it does not count these entries as deleted. Its copies must not either.
    if (session.kind == SessionKind::kPrimary || session.kind == SessionKind::kLoader)
      stream.SetMaxDeletedId(max_deleted_id);
    left_ = stream.size();
  }
  uint64_t gone() const { return gone_; }

  // Whether the command as it came might mean something else to a replica, or nothing.
  bool NeedsRewriting() const { return options_.trim.whole_blocks || options_.references.has_value(); }
  // XADD or XTRIM, whose own arguments are `rest`; then what it cannot say.
  void Propagate(CommandContext& ctx, std::string_view command, std::initializer_list<Argv> rest) const {
    const std::string_view key = ctx.argv[1];
    const NumberText length(static_cast<int64_t>(left_));
    boost::container::small_vector<std::string_view, 24> words = {command, key};
    const bool is_complete = options_.references != References::kAcknowledged;
    if (options_.trim.by != StreamTrim::By::kNothing && is_complete) words.insert(words.end(), {"MAXLEN", "=", length});
    for (const Argv part : rest) words.insert(words.end(), part.begin(), part.end());
    if (words.size() > 2) ctx.PropagateIn(ctx.session.db, {words.data(), words.size()});
    changes_.Propagate(ctx, key);
  }

 private:
  uint64_t Trim(Stream& stream) {
    if (options_.references.value_or(References::kKeep) == References::kKeep) return stream.Trim(options_.trim);
    if (options_.references == References::kAcknowledged) {
      const auto ids =
          stream.Trimmable(options_.trim, [&stream](StreamId id) { return stream.groups().IsAcknowledged(id); });
      for (const StreamId id : ids) (void)changes_.Delete(id);
      return ids.size();
    }
    const auto ids = stream.Trimmable(options_.trim, [](StreamId) { return true; });
    for (const StreamId id : ids) changes_.AcknowledgeEverywhere(id);
    return stream.Trim({.by = StreamTrim::By::kLength, .length_max = stream.size() - ids.size(), .id_min = {}});
  }

  const AddOrTrim& options_;
  StreamChanges changes_;
  uint64_t gone_ = 0, left_ = 0;
};

// ---- XADD

// False when there is no id left that the request allows.
bool ChooseId(const Stream& stream, const AddOrTrim& options, int64_t now_ms, StreamId& id) {
  id = options.id;
  if (!options.id_given) {
    id = {static_cast<uint64_t>(now_ms), 0};
    if (id.ms <= stream.last_id().ms) {
      id = stream.last_id();
      return id.Increment();
    }
  } else if (!options.sequence_given && stream.last_id().ms == id.ms) {
    if (stream.last_id().sequence == StreamId::kMost) return false;
    id.sequence = stream.last_id().sequence + 1;
  }
  return id > stream.last_id();
}

// The entry that an earlier copy of this message created. If a primary sends a message with its id, it has added it. If
// it sends none, the message was a duplicate, even if this node does not remember it.
bool CameBefore(CommandContext& ctx, Stream& stream, const AddOrTrim& options) {
  if (options.producer.empty() || options.id_given) return false;
  const store::StreamProducers* known = stream.producers();
  const auto id = known != nullptr ? known->Find(options.producer, options.message, ctx.now.unix_ms) : std::nullopt;
  if (!id && !IsReplay(ctx.session)) return false;
  if (known != nullptr) ++stream.MakeProducers({}).repeated;
  id ? ReplyStreamId(ctx, *id) : ctx.reply.Null();
  return true;
}

void XAdd(CommandContext& ctx) {
  AddOrTrim options;
  if (!ReadAddOrTrim(ctx, Adds::kYes, options)) return;
  if (options.id_at + 2 >= ctx.argv.size() || (ctx.argv.size() - options.id_at) % 2 == 0) return RefuseArity(ctx);
  if (options.id_given && options.sequence_given && options.id.is_zero())
    return ctx.reply.Error("ERR The ID specified in XADD must be greater than 0-0");
  const std::string_view key = ctx.argv[1];
  const EntryRef entry = ctx.FindForWrite(key);
  if (!CheckType(ctx, entry, store::Type::kStream)) return;
  if (!entry && options.no_create) return ctx.reply.Null();
  // A repeated message changes a counter of the stream. On a worker, that change would be lost.
  const bool may_be_long = entry && options.trim.by != StreamTrim::By::kNothing && options.producer.empty();
  if (may_be_long && OffloadedTrim(ctx, *ValueOf<Stream>(entry), options)) return;

  const Argv pairs = ctx.argv.subspan(options.id_at + 1);
  size_t bytes = 0;
  for (const std::string_view text : pairs) bytes += text.size();
  std::string digest;
  if (!options.producer.empty() && options.message.empty()) options.message = digest = store::DigestOfMessage(pairs);
  Edit<Stream> stream(ctx, key, entry);
  if (CameBefore(ctx, *stream, options)) {
    (void)stream.Commit(false);
    return;
  }
  StreamId id;
  std::string_view error;
  if (stream->last_id() == store::kStreamIdMax) {
    error = "ERR The stream has exhausted the last possible ID, unable to add more items";
  } else if (!ChooseId(*stream, options, ctx.now.unix_ms, id)) {
    error = "ERR The ID specified in XADD is equal or smaller than the target stream top item";
  } else if (bytes > Stream::kEntryBytesMax || pairs.size() / 2 > persistence::kStreamFieldsMax) {
    error = "ERR Elements are too large to be stored";
  }
  if (!error.empty()) {
    if (stream.Commit(false)) ctx.reply.Error(error);
    return;
  }
  stream->Append(id, pairs, StreamLimitsOf(ctx.config));
  if (!options.producer.empty()) RecordMessage(ctx, *stream, options.producer, options.message, id);
  const Trimming trimming(ctx.session, *stream, options);
  if (!stream.Commit()) return;
  const StreamIdText id_text(id);
  if (!options.id_given || !options.sequence_given || trimming.NeedsRewriting()) {
    const std::string_view id_argument = id_text;
    trimming.Propagate(ctx, "XADD", {{&id_argument, 1}, pairs});
    if (!options.producer.empty()) ctx.Propagate({"XIDMPRECORD", key, options.producer, options.message, id_argument});
  }
  ctx.Notify('t', "xadd", key);
  if (trimming.gone() > 0) ctx.Notify('t', "xtrim", key);
  ctx.SignalKey(key);
  ctx.reply.Bulk(id_text);
}

// ---- XTRIM

void XTrim(CommandContext& ctx) {
  AddOrTrim options;
  if (!ReadAddOrTrim(ctx, Adds::kNo, options)) return;
  const std::string_view key = ctx.argv[1];
  const EntryRef entry = ctx.FindForWrite(key);
  if (!CheckType(ctx, entry, store::Type::kStream)) return;
  if (!entry) return ctx.reply.Integer(0);
  if (OffloadedTrim(ctx, *ValueOf<Stream>(entry), options)) return;
  Edit<Stream> stream(ctx, key, entry);
  const Trimming trimming(ctx.session, *stream, options);
  if (!stream.Commit(trimming.gone())) return;
  if (trimming.gone() > 0) {
    if (trimming.NeedsRewriting()) trimming.Propagate(ctx, "XTRIM", {});
    ctx.Notify('t', "xtrim", key);
  }
  ctx.reply.Integer(static_cast<int64_t>(trimming.gone()));
}

// ---- command definitions

constexpr KeySpec kAddsTo[] = {{.flags = kKeyRW | kKeyUpdate,
                                .index = 1,
                                .notes = "UPDATE instead of INSERT because of the optional trimming feature"}};

constexpr ArgSpec kStrategies[] = {{.name = "maxlen", .type = ArgType::kPureToken, .token = "MAXLEN"},
                                   {.name = "minid", .type = ArgType::kPureToken, .token = "MINID", .since = "6.2.0"}};
constexpr ArgSpec kOperators[] = {{.name = "equal", .type = ArgType::kPureToken, .token = "="},
                                  {.name = "approximately", .type = ArgType::kPureToken, .token = "~"}};
constexpr ArgSpec kReferences[] = {{.name = "keepref", .type = ArgType::kPureToken, .token = "KEEPREF"},
                                   {.name = "delref", .type = ArgType::kPureToken, .token = "DELREF"},
                                   {.name = "acked", .type = ArgType::kPureToken, .token = "ACKED"}};
constexpr ArgSpec kCondition = {
    .name = "condition", .type = ArgType::kOneOf, .flags = kOptional, .children = kReferences};
constexpr ArgSpec kStrategy = {.name = "strategy", .type = ArgType::kOneOf, .children = kStrategies};
constexpr ArgSpec kOperator = {.name = "operator", .type = ArgType::kOneOf, .flags = kOptional, .children = kOperators};
constexpr ArgSpec kThreshold = {.name = "threshold"};
constexpr ArgSpec kLimit = {
    .name = "count", .type = ArgType::kInteger, .flags = kOptional, .token = "LIMIT", .since = "6.2.0"};
constexpr ArgSpec kNamedMessage[] = {{.name = "pid"}, {.name = "iid"}};
constexpr ArgSpec kIdempotence[] = {
    {.name = "pid", .token = "IDMPAUTO"},
    {.name = "idmp", .type = ArgType::kBlock, .token = "IDMP", .children = kNamedMessage}};
constexpr ArgSpec kXAddTrim[] = {kStrategy, kOperator, kThreshold, kLimit};
constexpr ArgSpec kXTrimTrim[] = {kStrategy, kOperator, kThreshold, kLimit, kCondition};
constexpr ArgSpec kIdChoices[] = {{.name = "auto-id", .type = ArgType::kPureToken, .token = "*"}, {.name = "id"}};
constexpr ArgSpec kFieldAndValue[] = {{.name = "field"}, {.name = "value"}};
constexpr ArgSpec kXAddArgs[] = {
    {.name = "key", .type = ArgType::kKey, .key_spec = 0},
    {.name = "nomkstream", .type = ArgType::kPureToken, .flags = kOptional, .token = "NOMKSTREAM", .since = "6.2.0"},
    kCondition,
    {.name = "idmp", .type = ArgType::kOneOf, .flags = kOptional, .since = "8.6.0", .children = kIdempotence},
    {.name = "trim", .type = ArgType::kBlock, .flags = kOptional, .children = kXAddTrim},
    {.name = "id-selector", .type = ArgType::kOneOf, .children = kIdChoices},
    {.name = "data", .type = ArgType::kBlock, .flags = kMultiple, .children = kFieldAndValue}};
constexpr ArgSpec kXTrimArgs[] = {{.name = "key", .type = ArgType::kKey, .key_spec = 0},
                                  {.name = "trim", .type = ArgType::kBlock, .children = kXTrimTrim}};
constexpr HistoryEntry kXAddHistory[] = {
    {"6.2.0", "Added the `NOMKSTREAM` option, `MINID` trimming strategy and the `LIMIT` option."},
    {"7.0.0", "Added support for the `<ms>-*` explicit ID form."},
    {"8.2.0", "Added the `KEEPREF`, `DELREF` and `ACKED` options."}};
constexpr HistoryEntry kXTrimHistory[] = {{"6.2.0", "Added the `MINID` trimming strategy and the `LIMIT` option."},
                                          {"8.2.0", "Added the `KEEPREF`, `DELREF` and `ACKED` options."}};

constexpr CommandRow kStreamAddingTable[] = {
    {.name = "xadd",
     .arity = -5,
     .flags = kWrite | kDenyOom | kFast,
     .acl = kAclStream,
     .handler = XAdd,
     .keys = kAddsTo,
     .group = Group::kStream,
     .since = "5.0.0",
     .complexity = "O(1) to add; O(N) for N entries trimmed.",
     .summary = "Appends an entry to a stream, creating it if needed, and optionally trims it.",
     .args = kXAddArgs,
     .tips = kNondeterministic,
     .history = kXAddHistory},
    {.name = "xtrim",
     .arity = -4,
     .flags = kWrite,
     .acl = kAclStream,
     .handler = XTrim,
     .keys = kDeletesIn,
     .group = Group::kStream,
     .since = "5.0.0",
     .complexity = "O(N) for N entries removed, whole blocks at a time where possible.",
     .summary = "Removes the oldest entries of a stream, by length or by ID.",
     .args = kXTrimArgs,
     .tips = kNondeterministic,
     .history = kXTrimHistory},
};

}  // namespace

std::span<const CommandRow> StreamAddCommands() { return kStreamAddingTable; }

}  // namespace tessera
