// Sets, one at a time; what several sets have in common is in set_algebra.cc.
#include <algorithm>
#include <string>
#include <vector>

#include "server/commands/edit.h"
#include "server/commands/element_scan.h"
#include "server/commands/sets/live_members.h"
#include "server/commands/specs.h"
#include "server/commands/table.h"
#include "server/store/set_object.h"
#include "server/values/limits.h"

namespace tessera {
namespace {

using store::EntryRef;
using store::IntScratch;
using store::Set;

[[gnu::flatten]] void SAdd(CommandContext& ctx) {
  const std::string_view key = ctx.argv[1];
  const EntryRef entry = FindSetForWrite(ctx, key, ctx.argv.subspan(2));
  if (!CheckType(ctx, entry, store::Type::kSet)) return;
  Edit<Set> set(ctx, key, entry);
  const store::SetLimits limits = SetLimitsOf(ctx.config);
  const Argv members = ctx.argv.subspan(2);
  if (set.creates()) {
    set->Begin(members[0], members.size(), limits);
  } else {
    set->Expect(members.size(), limits);
  }
  int64_t added = 0;
  for (size_t i = 0; i < members.size(); KeepAliveAt(ctx, i++)) added += set->Add(members[i], limits);
  if (!set.Commit(added)) return;
  if (added > 0) ctx.Notify('s', "sadd", key);
  ctx.reply.Integer(added);
}

[[gnu::flatten]] void SRem(CommandContext& ctx) {
  const std::string_view key = ctx.argv[1];
  const EntryRef entry = FindSetForWrite(ctx, key, ctx.argv.subspan(2));
  if (!CheckType(ctx, entry, store::Type::kSet)) return;
  if (!entry) return ctx.reply.Integer(0);
  Edit<Set> set(ctx, key, entry);
  int64_t removed = 0;
  for (size_t i = 2; i < ctx.argv.size(); KeepAliveAt(ctx, i++)) removed += set->Erase(ctx.argv[i]);
  if (!set.Commit(removed)) return;
  if (removed > 0) ctx.Notify('s', "srem", key);
  if (set.removed()) ctx.Notify('g', "del", key);
  ctx.reply.Integer(removed);
}

void SMove(CommandContext& ctx) {
  const std::string_view from = ctx.argv[1], to = ctx.argv[2], member = ctx.argv[3];
  const EntryRef source = FindSetForWrite(ctx, from, {&member, 1});
  if (!source) return ctx.reply.Integer(0);
  const store::Type source_type = source.type();
  const bool held = source_type == store::Type::kSet && ValueOf<Set>(source)->Contains(member);
  const int64_t expiry_ms = held ? ValueOf<Set>(source)->ExpiryOf(member) : store::kNoExpiry;
  const EntryRef target = FindSetForWrite(ctx, to, {&member, 1});
  if (source_type != store::Type::kSet) return ctx.reply.Error(kWrongType);
  if (!CheckType(ctx, target, store::Type::kSet)) return;
  if (from == to || !held) return ctx.reply.Integer(held);
  {
    Edit<Set> set(ctx, from, ctx.FindForWrite(from));
    (void)set->Erase(member);
    if (!set.Commit()) return;
    ctx.Notify('s', "srem", from);
    if (set.removed()) ctx.Notify('g', "del", from);
  }
  Edit<Set> set(ctx, to, ctx.FindForWrite(to));
  const bool added = set->Add(member, SetLimitsOf(ctx.config));
  const bool expiry_changed = set->SetExpiry(member, expiry_ms, SetLimitsOf(ctx.config));
  if (!set.Commit(added || expiry_changed)) return;
  if (added) ctx.Notify('s', "sadd", to);
  ctx.reply.Integer(1);
}

void SIsMember(CommandContext& ctx) {
  const bool xx = ctx.argv.size() == 4 && protocol::EqualsIgnoreCase(ctx.argv[3], "XX");
  if (ctx.argv.size() > 3 && !xx) return RefuseArity(ctx);
  const EntryRef entry = ctx.Find(ctx.argv[1]);
  if (!CheckType(ctx, entry, store::Type::kSet)) return;
  if (!entry && xx) return ctx.reply.Integer(-1);
  ctx.reply.Integer(HasLiveMember(ctx, ValueOf<Set>(entry), ctx.argv[2]));
}

void SMIsMember(CommandContext& ctx) {
  const EntryRef entry = ctx.Find(ctx.argv[1]);
  if (!CheckType(ctx, entry, store::Type::kSet)) return;
  const Argv members = ctx.argv.subspan(2);
  ctx.reply.Array(static_cast<int64_t>(members.size()));
  for (std::string_view member : members) ctx.reply.Integer(HasLiveMember(ctx, ValueOf<Set>(entry), member));
}

void SCard(CommandContext& ctx) {
  const EntryRef entry = ctx.Find(ctx.argv[1]);
  if (!CheckType(ctx, entry, store::Type::kSet)) return;
  const Set* set = ValueOf<Set>(entry);
  ctx.reply.Integer(set != nullptr ? static_cast<int64_t>(set->size() - set->CountDue(ctx.keyspace.now_ms())) : 0);
}

void SMembers(CommandContext& ctx) {
  const EntryRef entry = ctx.Find(ctx.argv[1]);
  if (!CheckType(ctx, entry, store::Type::kSet)) return;
  LiveSets live;
  const Set* found = live.Of(ctx, ctx.argv[1], entry);
  if (found == nullptr) return ctx.reply.Set(0);
  const Set& set = *found;
  if (Offloaded(ctx, WorkOf(set))) return;
  ctx.reply.Set(static_cast<int64_t>(set.size()));
  IntScratch scratch;
  for (Set::Walk walk(set); walk.valid(); walk.Next()) ctx.reply.Bulk(walk.value().Text(scratch));
}

void SScan(CommandContext& ctx) {
  const std::optional<uint64_t> cursor = ReadCursor(ctx, ctx.argv[2]);
  if (!cursor) return;
  const EntryRef entry = ctx.Find(ctx.argv[1]);
  if (!entry) return ReplyEmptyScan(ctx);
  if (!CheckType(ctx, entry, store::Type::kSet)) return;
  ElementScan scan{.cursor = *cursor};
  if (!ReadElementScan(ctx, scan)) return;
  const Set& set = *ValueOf<Set>(entry);
  ReplyElementScan(ctx, set, scan, [&](uint64_t position, int64_t& looked_at, int64_t& found) {
    return set.Scan(position, [&](const store::Unpacked& member) {
      ++looked_at;
      IntScratch scratch;
      const std::string_view text = member.Text(scratch);
      if (!scan.Matches(text) || IsDueMember(ctx, set, text)) return;
      ctx.reply.Bulk(text);
      ++found;
    });
  });
}

void PopOne(CommandContext& ctx) {
  const std::string_view key = ctx.argv[1];
  const EntryRef entry = FindSetForWrite(ctx, key);
  if (!CheckType(ctx, entry, store::Type::kSet)) return;
  if (!entry) return ctx.reply.Null();
  Edit<Set> set(ctx, key, entry);
  IntScratch scratch;
  const std::string member(set->At(ctx.keyspace.RandomBelow(set->size())).Text(scratch));
  (void)set->Erase(member);
  if (!set.Commit()) return;
  ctx.Notify('s', "spop", key);
  ctx.Propagate({"SREM", key, member});
  if (set.removed()) ctx.Notify('g', "del", key);
  ctx.reply.Bulk(member);
}

void SPop(CommandContext& ctx) {
  if (ctx.argv.size() == 2) return PopOne(ctx);
  if (ctx.argv.size() > 3) return ctx.reply.Error(kSyntaxError);
  const std::string_view key = ctx.argv[1];
  const auto count = protocol::ParseInt64(ctx.argv[2]);
  if (!count || *count < 0) return ctx.reply.Error(kNotPositive);
  const EntryRef entry = FindSetForWrite(ctx, key);
  if (!CheckType(ctx, entry, store::Type::kSet)) return;
  if (!entry || *count == 0) return ctx.reply.Set(0);
  if (Offloaded(ctx, kHeavyWork * WorkOf(*ValueOf<Set>(entry), static_cast<uint64_t>(*count)))) return;

  const uint64_t size = entry.object()->size();
  IntScratch scratch;
  if (static_cast<uint64_t>(*count) >= size) {
    ctx.reply.Set(static_cast<int64_t>(size));
    for (Set::Walk walk(*ValueOf<Set>(entry)); walk.valid(); walk.Next()) ctx.reply.Bulk(walk.value().Text(scratch));
    ctx.db().Erase(key);
    ctx.CountAs(size);
    ctx.Notify('s', "spop", key);
    ctx.Notify('g', "del", key);
    return ctx.Propagate({ctx.config.lazyfree_lazy_server_del ? "UNLINK" : "DEL", key});
  }

  std::vector<std::string> popped;
  popped.reserve(static_cast<size_t>(*count));
  for (uint64_t index : ChooseIndexes(ctx.keyspace, size, static_cast<uint64_t>(*count))) {
    popped.emplace_back(ValueOf<Set>(entry)->At(index).Text(scratch));
  }
  Edit<Set> set(ctx, key, entry);
  for (const std::string& member : popped) (void)set->Erase(member);
  if (set->size() * 5 <= popped.size()) set->ChooseFormAnew(SetLimitsOf(ctx.config));  // Redis makes a new set of few
  if (!set.Commit(popped.size())) return;
  ctx.Notify('s', "spop", key);
  constexpr size_t kMembersPerCommand = 1024;
  for (size_t i = 0; i < popped.size(); i += kMembersPerCommand) {
    std::vector<std::string_view> command = {"SREM", key};
    command.insert(command.end(), popped.begin() + static_cast<ptrdiff_t>(i),
                   popped.begin() + static_cast<ptrdiff_t>(std::min(popped.size(), i + kMembersPerCommand)));
    ctx.PropagateIn(ctx.session.db, command);
  }
  ctx.reply.Set(*count);
  for (const std::string& member : popped) ctx.reply.Bulk(member);
}

void SRandMember(CommandContext& ctx) {
  if (ctx.argv.size() > 3) return ctx.reply.Error(kSyntaxError);
  const bool one = ctx.argv.size() == 2;
  int64_t count = 1;
  if (!one) {
    constexpr int64_t kMax = std::numeric_limits<int64_t>::max();
    protocol::ArgReader args(ctx.argv, 2);
    count = args.NextIntBetween(-kMax, kMax);
    if (!args.ok()) return ctx.reply.Error(args.error());
  }
  const EntryRef entry = ctx.Find(ctx.argv[1]);
  if (!CheckType(ctx, entry, store::Type::kSet)) return;
  LiveSets live;
  const Set* found = live.Of(ctx, ctx.argv[1], entry);
  if (found == nullptr) return one ? ctx.reply.Null() : ctx.reply.Array(0);
  const Set& set = *found;
  const uint64_t size = set.size();
  IntScratch scratch;
  if (one) return ctx.reply.Bulk(set.At(ctx.keyspace.RandomBelow(size)).Text(scratch));
  if (Offloaded(ctx, WorkOfRandomElements(set, count))) return;
  if (count < 0) {
    // The same member may come several times.
    ctx.reply.Array(-count);
    for (; count < 0 && !ctx.ReplyIsLost(count); ++count)
      ctx.reply.Bulk(set.At(ctx.keyspace.RandomBelow(size)).Text(scratch));
    return;
  }
  if (static_cast<uint64_t>(count) >= size) {
    ctx.reply.Array(static_cast<int64_t>(size));
    for (Set::Walk walk(set); walk.valid(); walk.Next()) ctx.reply.Bulk(walk.value().Text(scratch));
    return;
  }
  ctx.reply.Array(count);
  for (uint64_t index : ChooseIndexes(ctx.keyspace, size, static_cast<uint64_t>(count))) {
    ctx.reply.Bulk(set.At(index).Text(scratch));
  }
}

// ---- rows

constexpr KeySpec kMoves[] = {{.flags = kKeyRW | kKeyAccess | kKeyDelete, .index = 1},
                              {.flags = kKeyRW | kKeyInsert, .index = 2}};

constexpr ArgSpec kIsMemberArgs[] = {{.name = "key", .type = ArgType::kKey, .key_spec = 0},
                                     {.name = "member"},
                                     {.name = "xx",
                                      .type = ArgType::kPureToken,
                                      .flags = kOptional,
                                      .token = "XX",
                                      .since = "9.2.0",
                                      .summary = "Replies with -1 if the key does not exist."}};
constexpr ArgSpec kMoveArgs[] = {{.name = "source", .type = ArgType::kKey, .key_spec = 0},
                                 {.name = "destination", .type = ArgType::kKey, .key_spec = 1},
                                 {.name = "member"}};
constexpr ArgSpec kPopArgs[] = {{.name = "key", .type = ArgType::kKey, .key_spec = 0},
                                {.name = "count", .type = ArgType::kInteger, .flags = kOptional, .since = "3.2.0"}};
constexpr ArgSpec kRandArgs[] = {{.name = "key", .type = ArgType::kKey, .key_spec = 0},
                                 {.name = "count", .type = ArgType::kInteger, .flags = kOptional, .since = "2.6.0"}};
constexpr ArgSpec kScanArgs[] = {{.name = "key", .type = ArgType::kKey, .key_spec = 0},
                                 {.name = "cursor", .type = ArgType::kInteger},
                                 {.name = "pattern", .type = ArgType::kPattern, .flags = kOptional, .token = "MATCH"},
                                 {.name = "count", .type = ArgType::kInteger, .flags = kOptional, .token = "COUNT"}};
constexpr HistoryEntry kManyMembers[] = {{"2.4.0", "Accepts multiple `member` arguments."}};
constexpr HistoryEntry kPopHistory[] = {{"3.2.0", "Added the `count` argument."}};
constexpr HistoryEntry kRandHistory[] = {{"2.6.0", "Added the optional `count` argument."}};

constexpr CommandRow kSetsTable[] = {
    {.name = "sadd",
     .arity = -3,
     .flags = kWrite | kDenyOom | kFast,
     .acl = kAclSet,
     .handler = SAdd,
     .keys = kInsertsIn,
     .group = Group::kSet,
     .since = "1.0.0",
     .complexity = "O(1) per member.",
     .summary = "Adds members to a set, creating it if needed.",
     .args = kKeyAndMembers,
     .history = kManyMembers,
     .across = {.needs = Needs::kMembers, .owners_reply = true}},
    {.name = "srem",
     .arity = -3,
     .flags = kWrite | kFast,
     .acl = kAclSet,
     .handler = SRem,
     .keys = kDeletesIn,
     .group = Group::kSet,
     .since = "1.0.0",
     .complexity = "O(N) for N members given.",
     .summary = "Removes members from a set, and deletes the set if it becomes empty.",
     .args = kKeyAndMembers,
     .history = kManyMembers,
     .across = {.needs = Needs::kMembers, .owners_reply = true}},
    {.name = "smove",
     .arity = 4,
     .flags = kWrite | kFast,
     .acl = kAclSet,
     .handler = SMove,
     .keys = kMoves,
     .group = Group::kSet,
     .since = "1.0.0",
     .complexity = "O(1)",
     .summary = "Moves a member between two sets.",
     .args = kMoveArgs,
     .across = {.needs = Needs::kMovedMember, .repetition = Repetition::kSetMove}},
    {.name = "sismember",
     .arity = -3,
     .flags = kReadOnly | kPlainRead | kFast,
     .acl = kAclSet,
     .handler = SIsMember,
     .keys = kLooksKey,
     .group = Group::kSet,
     .since = "1.0.0",
     .complexity = "O(1)",
     .summary = "Checks whether a set has a member.",
     .args = kIsMemberArgs},
    {.name = "smismember",
     .arity = -3,
     .flags = kReadOnly | kPlainRead | kFast,
     .acl = kAclSet,
     .handler = SMIsMember,
     .keys = kReadsKey,
     .group = Group::kSet,
     .since = "6.2.0",
     .complexity = "O(N) for N members given.",
     .summary = "Checks for each of several members whether a set has it.",
     .args = kKeyAndMembers},
    {.name = "scard",
     .arity = 2,
     .flags = kReadOnly | kPlainRead | kFast,
     .acl = kAclSet,
     .handler = SCard,
     .keys = kLooksKey,
     .group = Group::kSet,
     .since = "1.0.0",
     .complexity = "O(1)",
     .summary = "Counts the members of a set.",
     .args = kOneKey},
    {.name = "smembers",
     .arity = 2,
     .flags = kReadOnly | kPlainRead,
     .acl = kAclSet,
     .handler = SMembers,
     .keys = kReadsKey,
     .group = Group::kSet,
     .since = "1.0.0",
     .complexity = "O(N) for N members.",
     .summary = "Reads all members of a set.",
     .args = kOneKey,
     .tips = kUnordered},
    {.name = "sscan",
     .arity = -3,
     .flags = kReadOnly | kPlainRead,
     .acl = kAclSet,
     .handler = SScan,
     .keys = kReadsKey,
     .group = Group::kSet,
     .since = "2.8.0",
     .complexity = "O(1) per call, O(N) for a full iteration over N members.",
     .summary = "Iterates over the members of a set in batches.",
     .args = kScanArgs,
     .tips = kNondeterministic},
    {.name = "spop",
     .arity = -2,
     .flags = kWrite | kFast,
     .acl = kAclSet,
     .handler = SPop,
     .keys = kPopsFrom,
     .group = Group::kSet,
     .since = "1.0.0",
     .complexity = "O(N) for N members removed.",
     .summary = "Removes random members from a set and returns them.",
     .args = kPopArgs,
     .tips = kNondeterministic,
     .history = kPopHistory},
    {.name = "srandmember",
     .arity = -2,
     .flags = kReadOnly,
     .acl = kAclSet,
     .handler = SRandMember,
     .keys = kReadsKey,
     .group = Group::kSet,
     .since = "1.0.0",
     .complexity = "O(N) for N members returned.",
     .summary = "Returns random members of a set without removing them.",
     .args = kRandArgs,
     .tips = kNondeterministic,
     .history = kRandHistory},
};

}  // namespace

std::span<const CommandRow> SetCommands() { return kSetsTable; }

}  // namespace tessera
