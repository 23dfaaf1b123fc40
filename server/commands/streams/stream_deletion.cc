// Deleting entries of a stream by their ids: XDEL, and XDELEX and XACKDEL, which know what groups hold of them.
#include <vector>

#include "server/commands/specs.h"
#include "server/commands/streams/stream_changes.h"
#include "server/commands/table.h"

namespace tessera {
namespace {

using protocol::EqualsIgnoreCase;
using store::EntryRef;
using store::Stream;
using store::StreamGroup;
using store::StreamId;

// Replies and returns false when one of the texts is no id.
bool ReadIds(CommandContext& ctx, Argv texts, std::vector<StreamId>& ids) {
  ids.resize(texts.size());
  for (size_t i = 0; i < texts.size(); ++i)
    if (!ReadStreamId(ctx, texts[i], ids[i])) return false;
  return true;
}

void XDel(CommandContext& ctx) {
  const std::string_view key = ctx.argv[1];
  const EntryRef entry = ctx.FindForWrite(key);
  if (!CheckType(ctx, entry, store::Type::kStream)) return;
  if (!entry) return ctx.reply.Integer(0);
  std::vector<StreamId> ids;
  if (!ReadIds(ctx, ctx.argv.subspan(2), ids)) return;
  Edit<Stream> stream(ctx, key, entry);
  StreamChanges changes(*stream);
  for (size_t i = 0; i < ids.size(); KeepAliveAt(ctx, i++)) (void)changes.Delete(ids[i]);
  if (!stream.Commit(changes.deleted())) return;
  if (changes.deleted() > 0) ctx.Notify('t', "xdel", key);
  ctx.reply.Integer(static_cast<int64_t>(changes.deleted()));
}

// ---- XDELEX, XACKDEL

// What they answer for an id.
enum IdReply : int64_t { kNotFound = -1, kDeleted = 1, kStillReferenced = 2 };

struct Choice {
  References references = References::kKeep;
  Argv ids;
};

// [KEEPREF | DELREF | ACKED] IDS numids id ..., in any order, from argv[at] on. Replies and returns false on an error.
bool ReadChoice(CommandContext& ctx, size_t at, Choice& choice) {
  const auto refuse = [&ctx](std::string_view why) {
    ctx.reply.Error(why);
    return false;
  };
  bool references_given = false;
  for (; at < ctx.argv.size(); ++at) {
    const std::optional<References> references = ReferencesCalled(ctx.argv[at]);
    if (references && !references_given) {
      choice.references = *references;
      references_given = true;
    } else if (EqualsIgnoreCase(ctx.argv[at], "IDS") && at + 1 < ctx.argv.size()) {
      const auto count = protocol::ParseInt64(ctx.argv[at + 1]);
      if (!count || *count < 1) return refuse("ERR Number of IDs must be a positive integer");
      if (static_cast<uint64_t>(*count) > ctx.argv.size() - at - 2)
        return refuse("ERR The `numids` parameter must match the number of arguments");
      choice.ids = ctx.argv.subspan(at + 2, static_cast<size_t>(*count));
      at += 1 + choice.ids.size();
    } else {
      return refuse(kSyntaxError);
    }
  }
  return !choice.ids.empty() || refuse(kSyntaxError);
}

void ReplyNotFound(CommandContext& ctx, size_t count) {
  ctx.reply.Array(static_cast<int64_t>(count));
  for (; count > 0; --count) ctx.reply.Integer(kNotFound);
}

// Records whether anything changed, and sends the notifications. WATCH sees only changes of entries.
void End(CommandContext& ctx, std::string_view key, Edit<Stream>& stream, const StreamChanges& changes) {
  const bool done =
      changes.deleted() > 0 ? stream.Commit(changes.deleted()) : stream.CommitInternal(changes.acknowledged());
  if (!done) return;
  changes.Propagate(ctx, key);
  if (changes.deleted() > 0) ctx.Notify('t', "xdel", key);
}

void XDelEx(CommandContext& ctx) {
  const std::string_view key = ctx.argv[1];
  const EntryRef entry = ctx.FindForWrite(key);
  Choice choice;
  if (!CheckType(ctx, entry, store::Type::kStream) || !ReadChoice(ctx, 2, choice)) return;
  if (!entry) return ReplyNotFound(ctx, choice.ids.size());
  std::vector<StreamId> ids;
  if (!ReadIds(ctx, choice.ids, ids)) return;
  Edit<Stream> stream(ctx, key, entry);
  StreamChanges changes(*stream);
  ctx.reply.Array(static_cast<int64_t>(ids.size()));
  for (const StreamId id : ids) {
    if (choice.references == References::kAcknowledged && !stream->groups().IsAcknowledged(id)) {
      ctx.reply.Integer(kStillReferenced);
      continue;
    }
    if (choice.references == References::kDelete) changes.AcknowledgeEverywhere(id);
    ctx.reply.Integer(changes.Delete(id) ? kDeleted : kNotFound);
  }
  End(ctx, key, stream, changes);
}

void XAckDel(CommandContext& ctx) {
  const std::string_view key = ctx.argv[1];
  const EntryRef entry = ctx.Find(key);
  Choice choice;
  if (!CheckType(ctx, entry, store::Type::kStream) || !ReadChoice(ctx, 3, choice)) return;
  if (!entry || ValueOf<Stream>(entry)->FindGroup(ctx.argv[2]) == nullptr) return ReplyNotFound(ctx, choice.ids.size());
  std::vector<StreamId> ids;
  if (!ReadIds(ctx, choice.ids, ids)) return;
  Edit<Stream> stream(ctx, key, entry);
  StreamGroup& group = *stream->FindGroup(ctx.argv[2]);
  StreamChanges changes(*stream);
  ctx.reply.Array(static_cast<int64_t>(ids.size()));
  for (const StreamId id : ids) {
    if (!changes.Acknowledge(group, id)) {
      ctx.reply.Integer(kNotFound);
    } else if (choice.references == References::kAcknowledged && !stream->groups().IsAcknowledged(id)) {
      ctx.reply.Integer(kStillReferenced);
    } else {
      if (choice.references == References::kDelete) changes.AcknowledgeEverywhere(id);
      (void)changes.Delete(id);  // may be gone already
      ctx.reply.Integer(kDeleted);
    }
  }
  End(ctx, key, stream, changes);
}

// ---- command definitions

constexpr KeySpec kAcksAndDeletes[] = {{.flags = kKeyRW | kKeyUpdate | kKeyDelete, .index = 1}};
constexpr ArgSpec kXDelArgs[] = {{.name = "key", .type = ArgType::kKey, .key_spec = 0},
                                 {.name = "id", .flags = kMultiple}};
constexpr ArgSpec kDeletionReferences[] = {{.name = "keepref", .type = ArgType::kPureToken, .token = "KEEPREF"},
                                           {.name = "delref", .type = ArgType::kPureToken, .token = "DELREF"},
                                           {.name = "acked", .type = ArgType::kPureToken, .token = "ACKED"}};
constexpr ArgSpec kCountedIds[] = {{.name = "numids", .type = ArgType::kInteger}, {.name = "id", .flags = kMultiple}};
constexpr ArgSpec kDeletionCondition = {
    .name = "condition", .type = ArgType::kOneOf, .flags = kOptional, .children = kDeletionReferences};
constexpr ArgSpec kIds = {.name = "ids", .type = ArgType::kBlock, .token = "IDS", .children = kCountedIds};
constexpr ArgSpec kXDelExArgs[] = {{.name = "key", .type = ArgType::kKey, .key_spec = 0}, kDeletionCondition, kIds};
constexpr ArgSpec kXAckDelArgs[] = {
    {.name = "key", .type = ArgType::kKey, .key_spec = 0}, {.name = "group"}, kDeletionCondition, kIds};

constexpr CommandRow kStreamDeletionTable[] = {
    {.name = "xackdel",
     .arity = -6,
     .flags = kWrite | kFast,
     .acl = kAclStream,
     .handler = XAckDel,
     .keys = kAcksAndDeletes,
     .group = Group::kStream,
     .since = "8.2.0",
     .complexity = "O(1) per ID.",
     .summary = "Acknowledges entries for a group and deletes them.",
     .args = kXAckDelArgs},
    {.name = "xdel",
     .arity = -3,
     .flags = kWrite | kFast,
     .acl = kAclStream,
     .handler = XDel,
     .keys = kDeletesIn,
     .group = Group::kStream,
     .since = "5.0.0",
     .complexity = "O(1) per ID, however large the stream is.",
     .summary = "Deletes entries of a stream by their IDs.",
     .args = kXDelArgs},
    {.name = "xdelex",
     .arity = -5,
     .flags = kWrite | kFast,
     .acl = kAclStream,
     .handler = XDelEx,
     .keys = kDeletesIn,
     .group = Group::kStream,
     .since = "8.2.0",
     .complexity = "O(1) per ID, however large the stream is.",
     .summary = "Deletes entries of a stream, with control over their references in consumer groups.",
     .args = kXDelExArgs},
};

}  // namespace

std::span<const CommandRow> StreamDeletionCommands() { return kStreamDeletionTable; }

}  // namespace tessera
