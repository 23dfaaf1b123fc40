// ZMOVE, BZMOVE and ZMOVEMEMBER: members move to another sorted set with their scores. Replicas and the AOF receive
// ZADD and ZREM.
#include <algorithm>
#include <limits>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "server/commands/sorted_sets/sorted_sets.h"
#include "server/commands/table.h"
#include "server/execution/blocked_keys.h"

namespace tessera {
namespace {

using store::EntryRef;
using store::SortedSet;

constexpr int64_t kNoLimit = std::numeric_limits<int64_t>::max();

struct Member {
  std::string name;
  double score;
};

struct Operands {
  const SortedSet* source = nullptr;  // null if it is missing, or if it is the destination too
  const SortedSet* destination = nullptr;
};

// Replies and returns nothing if a key has another type. The destination's type matters only if the source exists.
std::optional<Operands> FindOperands(CommandContext& ctx) {
  const EntryRef source = ctx.FindForWrite(ctx.argv[1]);
  if (!CheckType(ctx, source, store::Type::kZset)) return std::nullopt;
  if (!source || ctx.argv[1] == ctx.argv[2]) return Operands();
  const auto* source_set = ValueOf<SortedSet>(source);  // the next lookup may move the entry, but not its value
  const EntryRef destination = ctx.FindForWrite(ctx.argv[2]);
  if (!CheckType(ctx, destination, store::Type::kZset)) return std::nullopt;
  return Operands{.source = source_set, .destination = ValueOf<SortedSet>(destination)};
}

// False if memory is short, which was replied.
bool AddMembers(CommandContext& ctx, std::string_view key, const std::vector<Member>& members) {
  const store::SortedSetLimits limits = SortedSetLimitsOf(ctx.config);
  Edit<SortedSet> set(ctx, key, ctx.db().Peek(key));
  size_t changes = 0;
  for (const Member& member : members) {
    const SortedSet::Place place = set->Find(member.name);
    if (place.there() && place.score() == member.score) continue;  // as ZADD does on a replica, for 0 and -0 too
    if (place.there()) {
      set->SetScore(place, member.score);
    } else {
      set->Insert(place, member.score, limits);
    }
    ++changes;
  }
  if (!set.Commit(changes)) return false;
  if (changes != 0) ctx.Notify('z', "zadd", key);
  return true;
}

void RemoveMembers(CommandContext& ctx, std::string_view key, const std::vector<Member>& members,
                   std::string_view event) {
  Edit<SortedSet> set(ctx, key, ctx.db().Peek(key));
  for (const Member& member : members) set->Erase(member.name);
  if (!set.Commit(members.size())) return;  // never: removing takes no memory
  ctx.Notify('z', event, key);
  if (set.removed()) ctx.Notify('g', "del", key);
}

void PropagateMove(CommandContext& ctx, const std::vector<Member>& members) {
  std::vector<std::string> scores;
  scores.reserve(members.size());  // zadd has views of them
  std::vector<std::string_view> zadd = {"ZADD", ctx.argv[2]}, zrem = {"ZREM", ctx.argv[1]};
  for (const Member& member : members) {
    zadd.emplace_back(scores.emplace_back(protocol::DoubleText(member.score)));
    zadd.emplace_back(member.name);
    zrem.emplace_back(member.name);
  }
  ctx.PropagateIn(ctx.session.db, zadd);
  ctx.PropagateIn(ctx.session.db, zrem);
}

// Moves members of the source and replies with them. `event` is the keyspace event of the source.
void MoveMembers(CommandContext& ctx, const std::vector<Member>& members, std::string_view event) {
  if (members.empty()) return ctx.reply.NullArray();
  // The destination comes first, because only that step can fail.
  if (!AddMembers(ctx, ctx.argv[2], members)) return;
  RemoveMembers(ctx, ctx.argv[1], members, event);
  PropagateMove(ctx, members);
  ctx.reply.Array(static_cast<int64_t>(members.size()));
  for (const Member& member : members) {
    ctx.reply.Array(2);
    ctx.reply.Bulk(member.name);
    ctx.reply.Double(member.score);
  }
}

// ---- ZMOVE and BZMOVE

struct Selection {
  bool highest = false;
  std::optional<store::ScoreRange> scores;
  int64_t count = 1;
};

template <typename Cursor>
std::vector<Member> CopyMembers(Cursor at, uint64_t count) {
  std::vector<Member> members;
  members.reserve(count);
  for (; count > 0; --count, at.Next()) {
    store::IntScratch scratch;
    members.push_back({std::string(SortedSet::MemberOf(at.element()).Text(scratch)), SortedSet::ScoreOf(at.element())});
  }
  return members;
}

void MoveSelection(CommandContext& ctx, const SortedSet& source, const Selection& selection) {
  const store::RankRange range =
      selection.scores ? source.InScores(*selection.scores) : store::RankRange{.first = 0, .last = source.size()};
  const uint64_t count = std::min(range.count(), static_cast<uint64_t>(selection.count));
  if (count == 0) return ctx.reply.NullArray();
  if (Offloaded(ctx, 2 * kHeavyWork * WorkOf(source, count))) return;
  if (selection.highest) {
    const store::ElementTree::BackwardCursor last(source.elements().At(range.last - 1));
    return MoveMembers(ctx, CopyMembers(last, count), "zpopmax");
  }
  MoveMembers(ctx, CopyMembers(source.elements().At(range.first), count),
              selection.scores ? "zremrangebyscore" : "zpopmin");
}

void ReadEnd(protocol::ArgReader& args, Selection& selection) {
  selection.highest = args.Check("MAX");
  if (!selection.highest && !args.Check("MIN")) args.SyntaxError();
}

void ZMove(CommandContext& ctx) {
  protocol::ArgReader args(ctx.argv, 3);
  Selection selection;
  if (args.Check("BYSCORE", 2)) {
    const std::string_view min = args.Next();
    if (!ReadScoreRange(min, args.Next(), selection.scores.emplace())) args.Fail(kBadScoreRange);
    selection.count = kNoLimit;
  } else {
    ReadEnd(args, selection);
  }
  if (args.Check("COUNT", 1)) selection.count = args.NextIntBetween(0, kNoLimit, kNotPositive);
  args.ExpectEnd();
  if (!args.ok()) return ctx.reply.Error(args.error());
  const std::optional<Operands> sets = FindOperands(ctx);
  if (!sets) return;
  if (sets->source == nullptr) return ctx.reply.NullArray();
  MoveSelection(ctx, *sets->source, selection);
}

void BZMove(CommandContext& ctx) {
  protocol::ArgReader args(ctx.argv, 3);
  Selection selection;
  ReadEnd(args, selection);
  const std::string_view timeout = args.Next();
  if (args.Check("COUNT", 1)) selection.count = args.NextIntBetween(1, kNoLimit, "ERR count should be greater than 0");
  args.ExpectEnd();
  if (!args.ok()) return ctx.reply.Error(args.error());
  int64_t deadline_us = 0;
  if (!ReadTimeout(ctx, timeout, TimeoutUnit::kSeconds, deadline_us)) return;
  const std::optional<Operands> sets = FindOperands(ctx);
  if (!sets) return;
  if (sets->source != nullptr) return MoveSelection(ctx, *sets->source, selection);
  if (ctx.argv[1] == ctx.argv[2]) return ctx.reply.NullArray();
  ctx.BlockOnKeys({.keys = ctx.argv.subspan(1, 1), .type = store::Type::kZset, .deadline_us = deadline_us});
}

// ---- ZMOVEMEMBER

void ZMoveMember(CommandContext& ctx) {
  protocol::ArgReader args(ctx.argv, 3);
  bool nx = false, xx = false;
  Argv names;
  while (args.HasNext()) {
    if (args.Check("NX")) {
      nx = true;
    } else if (args.Check("XX")) {
      xx = true;
    } else if (names.empty() && args.Check("MEMBERS", 1)) {
      const auto count =
          static_cast<size_t>(args.NextIntBetween(1, kNoLimit, "ERR num-members should be greater than 0"));
      if (count > args.Remaining()) args.Fail("ERR num-members is greater than the number of members given");
      if (args.ok()) names = ctx.argv.subspan(args.index(), count);
      args.Skip(names.size());
    } else {
      args.SyntaxError();
    }
  }
  if (names.empty()) args.SyntaxError();
  if (nx && xx) args.Fail("ERR XX and NX options at the same time are not compatible");
  if (!args.ok()) return ctx.reply.Error(args.error());
  const std::optional<Operands> sets = FindOperands(ctx);
  if (!sets) return;
  if (sets->source == nullptr) return ctx.reply.NullArray();

  std::vector<Member> members;
  std::set<std::string_view> taken;
  for (const std::string_view name : names) {
    const std::optional<double> score = sets->source->Score(name);
    if (!score) continue;
    const bool in_destination = (nx || xx) && sets->destination != nullptr && sets->destination->Score(name);
    if (in_destination == xx && taken.insert(name).second) members.push_back({std::string(name), *score});
  }
  MoveMembers(ctx, members, "zrem");
}

constexpr KeySpec kMoveKeys[] = {{.flags = kKeyRW | kKeyAccess | kKeyDelete, .index = 1},
                                 {.flags = kKeyRW | kKeyUpdate, .index = 2}};
constexpr ArgSpec kSource = {.name = "source", .type = ArgType::kKey, .key_spec = 0};
constexpr ArgSpec kDestination = {.name = "destination", .type = ArgType::kKey, .key_spec = 1};
constexpr ArgSpec kCount = {.name = "count", .type = ArgType::kInteger, .flags = kOptional, .token = "COUNT"};
constexpr ArgSpec kEnds[] = {{.name = "min", .type = ArgType::kPureToken, .token = "MIN"},
                             {.name = "max", .type = ArgType::kPureToken, .token = "MAX"}};
constexpr ArgSpec kScoreRange[] = {{.name = "byscore", .type = ArgType::kPureToken, .token = "BYSCORE"},
                                   {.name = "score-min", .type = ArgType::kDouble},
                                   {.name = "score-max", .type = ArgType::kDouble}};
constexpr ArgSpec kSelections[] = {
    kEnds[0], kEnds[1], {.name = "score-range", .type = ArgType::kBlock, .children = kScoreRange}};
constexpr ArgSpec kMoveArgs[] = {
    kSource, kDestination, {.name = "selection", .type = ArgType::kOneOf, .children = kSelections}, kCount};
constexpr ArgSpec kBlockingMoveArgs[] = {kSource,
                                         kDestination,
                                         {.name = "where", .type = ArgType::kOneOf, .children = kEnds},
                                         {.name = "timeout", .type = ArgType::kDouble},
                                         kCount};
constexpr ArgSpec kConditions[] = {{.name = "nx", .type = ArgType::kPureToken, .token = "NX"},
                                   {.name = "xx", .type = ArgType::kPureToken, .token = "XX"}};
constexpr ArgSpec kMembers[] = {{.name = "num-members", .type = ArgType::kInteger},
                                {.name = "member", .flags = kMultiple}};
constexpr ArgSpec kMoveMemberArgs[] = {
    kSource,
    kDestination,
    {.name = "condition", .type = ArgType::kOneOf, .flags = kOptional, .children = kConditions},
    {.name = "members", .type = ArgType::kBlock, .token = "MEMBERS", .children = kMembers}};
constexpr std::string_view kComplexity = "O(K*log(N)) for K members moved and N members in the larger set.";

constexpr CommandRow kSortedSetMovesTable[] = {
    {.name = "zmove",
     .arity = -4,
     .flags = kWrite | kDenyOom,
     .acl = kAclSortedSet,
     .handler = ZMove,
     .keys = kMoveKeys,
     .group = Group::kSortedSet,
     .since = "8.12.0",
     .complexity = kComplexity,
     .summary = "Moves the lowest or highest members, or those in a range of scores, to another sorted set.",
     .args = kMoveArgs,
     .across = {.needs = Needs::kMovedMembers}},
    {.name = "bzmove",
     .arity = -5,
     .flags = kWrite | kDenyOom | kBlocking,
     .acl = kAclSortedSet,
     .handler = BZMove,
     .keys = kMoveKeys,
     .group = Group::kSortedSet,
     .since = "8.12.0",
     .complexity = kComplexity,
     .summary = "Like ZMOVE with MIN or MAX, but waits for a member if there is none.",
     .args = kBlockingMoveArgs,
     .across = {.needs = Needs::kMovedMembers}},
    {.name = "zmovemember",
     .arity = -6,
     .flags = kWrite | kDenyOom,
     .acl = kAclSortedSet,
     .handler = ZMoveMember,
     .keys = kMoveKeys,
     .group = Group::kSortedSet,
     .since = "8.12.0",
     .complexity = kComplexity,
     .summary = "Moves the given members to another sorted set.",
     .args = kMoveMemberArgs,
     .across = {.needs = Needs::kMovedMember}},
};

}  // namespace

std::span<const CommandRow> SortedSetMoveCommands() { return kSortedSetMovesTable; }

}  // namespace tessera
