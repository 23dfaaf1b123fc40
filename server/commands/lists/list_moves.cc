// Lists: moves from one to another, pops from the first of several, and the forms of these that wait for an element.
// What waits tries again from the beginning when a list has come (server/execution/blocked_keys.h), and is propagated
// as what it did: LPOP, LMOVE and the like.
#include <algorithm>
#include <limits>
#include <string>
#include <vector>

#include "server/commands/data.h"
#include "server/commands/lists/lists.h"
#include "server/commands/table.h"
#include "server/execution/blocked_keys.h"

namespace tessera {
namespace {

using store::EntryRef;
using store::IntScratch;
using store::List;
using Side = List::Side;

void NotifyPush(CommandContext& ctx, Side side, std::string_view key) {
  ctx.Notify('l', side == Side::kHead ? "lpush" : "rpush", key);
}

// Adds to a list that exists or not; false when memory is short, which was answered.
bool PushTo(CommandContext& ctx, std::string_view key, EntryRef entry, Side side, std::string_view value) {
  Edit<List> list(ctx, key, entry);
  list->Grow(value.size(), 1, ListLimitsOf(ctx.config));
  list->Push(side, value);
  if (!list.Commit()) return false;
  NotifyPush(ctx, side, key);
  return true;
}

// The element goes round within one list.
void Rotate(CommandContext& ctx, std::string_view key, EntryRef entry, Side from, Side to, std::string_view value) {
  const store::ListLimits limits = ListLimitsOf(ctx.config);
  Edit<List> list(ctx, key, entry);
  list->Pop(from);
  list->Grow(value.size(), 1, limits);
  list->Push(to, value);
  list->Shrink(limits);
  if (!list.Commit()) return;
  NotifyPush(ctx, to, key);
  ctx.Notify('l', from == Side::kHead ? "lpop" : "rpop", key);
}

// Moves an element and replies with it. False when nothing was done: an error was replied, or `found` says that there
// is no source.
bool Move(CommandContext& ctx, Side from, Side to, bool& found) {
  const std::string_view source = ctx.argv[1], target = ctx.argv[2];
  EntryRef entry = ctx.FindForWrite(source);
  found = static_cast<bool>(entry);
  if (!entry || !CheckType(ctx, entry, store::Type::kList)) return false;
  IntScratch scratch;
  const std::string value(ValueOf<List>(entry)->Last(from).value().Text(scratch));
  if (source == target) {
    Rotate(ctx, source, entry, from, to, value);
  } else {
    const EntryRef target_entry = ctx.FindForWrite(target);
    if (!CheckType(ctx, target_entry, store::Type::kList)) return false;
    if (!PushTo(ctx, target, target_entry, to, value)) return false;
    RemoveElements(ctx, source, ctx.db().Peek(source), from, 1);
    ctx.CountAs(0);  // a move is one change, and the push was that
  }
  ctx.reply.Bulk(value);
  return true;
}

void LMove(CommandContext& ctx) {
  const auto from = ReadSide(ctx, ctx.argv[3]);
  if (!from) return;
  const auto to = ReadSide(ctx, ctx.argv[4]);
  if (!to) return;
  bool found;
  if (!Move(ctx, *from, *to, found) && !found) ctx.reply.Null();
}

void RPopLPush(CommandContext& ctx) {
  bool found;
  if (!Move(ctx, Side::kTail, Side::kHead, found) && !found) ctx.reply.Null();
}

void WaitForSource(CommandContext& ctx, int64_t deadline_us) {
  ctx.BlockOnKeys({.keys = ctx.argv.subspan(1, 1),
                   .type = store::Type::kList,
                   .deadline_us = deadline_us,
                   .denied = KeyWait::Denied::kNull});
}

void BLMove(CommandContext& ctx) {
  const auto from = ReadSide(ctx, ctx.argv[3]);
  if (!from) return;
  const auto to = ReadSide(ctx, ctx.argv[4]);
  if (!to) return;
  int64_t deadline_us;
  if (!ReadTimeout(ctx, ctx.argv[5], TimeoutUnit::kSeconds, deadline_us)) return;
  bool found;
  if (Move(ctx, *from, *to, found)) return ctx.Propagate({"LMOVE", ctx.argv[1], ctx.argv[2], ctx.argv[3], ctx.argv[4]});
  if (!found) WaitForSource(ctx, deadline_us);
}

void BRPopLPush(CommandContext& ctx) {
  int64_t deadline_us;
  if (!ReadTimeout(ctx, ctx.argv[3], TimeoutUnit::kSeconds, deadline_us)) return;
  bool found;
  if (Move(ctx, Side::kTail, Side::kHead, found)) return ctx.Propagate({"RPOPLPUSH", ctx.argv[1], ctx.argv[2]});
  if (!found) WaitForSource(ctx, deadline_us);
}

// ---- LMOVEM and BLMOVEM

struct ManyMove {
  Side from = Side::kHead, to = Side::kHead;
  uint64_t count_min = 1, count_max = 1;
  bool one_by_one = false;
};

// The sides, and [COUNT|EXACTLY count OBO|BULK] from argv[first] on. Otherwise replies and returns nothing.
std::optional<ManyMove> ReadManyMove(CommandContext& ctx, size_t first) {
  const auto from = ReadSide(ctx, ctx.argv[3]);
  if (!from) return std::nullopt;
  const auto to = ReadSide(ctx, ctx.argv[4]);
  if (!to) return std::nullopt;
  ManyMove move = {.from = *from, .to = *to};
  protocol::ArgReader args(ctx.argv, first);
  const bool exactly = args.Check("EXACTLY", 2);
  if (exactly || args.Check("COUNT", 2)) {
    move.count_max = static_cast<uint64_t>(
        args.NextIntBetween(1, std::numeric_limits<int64_t>::max(), "ERR count should be greater than 0"));
    if (exactly) move.count_min = move.count_max;
    move.one_by_one = args.Check("OBO");
    if (!move.one_by_one && !args.Check("BULK")) args.SyntaxError();
  }
  args.ExpectEnd();
  if (!args.ok()) return ctx.reply.Error(args.error()), std::nullopt;
  return move;
}

// The elements that move, in the order in which they are pushed.
std::vector<std::string> ElementsToPush(const List& list, const ManyMove& move) {
  const uint64_t count = std::min(move.count_max, list.size());
  std::vector<std::string> values;
  values.reserve(count);
  list.Forwards(move.from == Side::kHead ? 0 : list.size() - count, [&](uint64_t, const uint8_t* element) {
    IntScratch scratch;
    values.emplace_back(store::Unpack(element).Text(scratch));
    return values.size() < count;
  });
  // OBO pushes them as they are popped. BULK pushes them so that they keep their order.
  if (move.one_by_one ? move.from == Side::kTail : move.to == Side::kHead) std::ranges::reverse(values);
  return values;
}

// Pushes to the destination, which first loses as many elements if it is the source too. False when memory is short,
// which was replied.
bool PushMoved(CommandContext& ctx, const ManyMove& move, const std::vector<std::string>& values) {
  const std::string_view target = ctx.argv[2];
  const bool within = ctx.argv[1] == target;
  const store::ListLimits limits = ListLimitsOf(ctx.config);
  Edit<List> list(ctx, target, ctx.db().Peek(target));
  if (within) list->EraseRange(move.from == Side::kHead ? 0 : list->size() - values.size(), values.size());
  uint64_t bytes = 0;
  for (const std::string& value : values) bytes += value.size();
  list->Grow(bytes, values.size(), limits);
  for (const std::string& value : values) list->Push(move.to, value);
  if (within) list->Shrink(limits);
  if (!list.Commit(values.size())) return false;
  NotifyPush(ctx, move.to, target);
  return true;
}

// Only Redis 8.10 knows LMOVEM, so replicas get a pop and a push.
void PropagateManyMove(CommandContext& ctx, const ManyMove& move, const std::vector<std::string>& values) {
  const std::string_view source = ctx.argv[1], target = ctx.argv[2];
  const NumberText count(static_cast<int64_t>(values.size()));
  // Popping all elements first would delete the key with its expiry, and the push would create a new one.
  const bool pops_last = source == target && ctx.db().Peek(target).object()->size() == values.size();
  if (!pops_last) ctx.Propagate({move.from == Side::kHead ? "LPOP" : "RPOP", source, count});
  std::vector<std::string_view> push = {move.to == Side::kHead ? "LPUSH" : "RPUSH", target};
  push.insert(push.end(), values.begin(), values.end());
  ctx.PropagateIn(ctx.session.db, push);
  if (pops_last) ctx.Propagate({move.to == Side::kHead ? "RPOP" : "LPOP", source, count});
}

// False if the source has too few elements. Otherwise it has replied.
bool MoveMany(CommandContext& ctx, const ManyMove& move) {
  const std::string_view source = ctx.argv[1], target = ctx.argv[2];
  const EntryRef entry = ctx.FindForWrite(source);
  if (!CheckType(ctx, entry, store::Type::kList)) return true;
  const List* list = ValueOf<List>(entry);
  if (list == nullptr || list->size() < move.count_min) return false;
  if (!CheckType(ctx, ctx.FindForWrite(target), store::Type::kList)) return true;
  if (Offloaded(ctx, kHeavyWork * WorkOf(*list, move.count_max))) return true;
  std::vector<std::string> values = ElementsToPush(*list, move);
  if (!PushMoved(ctx, move, values)) return true;
  if (source == target) {
    ctx.Notify('l', move.from == Side::kHead ? "lpop" : "rpop", source);
  } else {
    RemoveElements(ctx, source, ctx.db().Peek(source), move.from, values.size());
  }
  PropagateManyMove(ctx, move, values);
  if (move.to == Side::kHead) std::ranges::reverse(values);  // as they stand in the destination
  ReplyStrings(ctx.reply, values);
  return true;
}

void LMoveM(CommandContext& ctx) {
  const auto move = ReadManyMove(ctx, 5);
  if (move && !MoveMany(ctx, *move)) ctx.reply.NullArray();
}

void BLMoveM(CommandContext& ctx) {
  const auto move = ReadManyMove(ctx, 6);
  int64_t deadline_us;
  if (!move || !ReadTimeout(ctx, ctx.argv[5], TimeoutUnit::kSeconds, deadline_us) || MoveMany(ctx, *move)) return;
  ctx.BlockOnKeys({.keys = ctx.argv.subspan(1, 1),
                   .type = store::Type::kList,
                   .size_min = move->count_min,
                   .deadline_us = deadline_us});
}

// ---- pops

// The first key that exists decides: true when it was popped from, or refused as no list.
template <typename Pop>
bool PopFromFirst(CommandContext& ctx, Argv keys, Pop pop) {
  for (std::string_view key : keys) {
    const EntryRef entry = ctx.FindForWrite(key);
    if (!entry) continue;
    if (CheckType(ctx, entry, store::Type::kList)) pop(key, entry);
    return true;
  }
  return false;
}

void BlockingPop(CommandContext& ctx, Side side) {
  int64_t deadline_us;
  if (!ReadTimeout(ctx, ctx.argv.back(), TimeoutUnit::kSeconds, deadline_us)) return;
  const Argv keys = ctx.argv.subspan(1, ctx.argv.size() - 2);
  const bool done = PopFromFirst(ctx, keys, [&](std::string_view key, EntryRef entry) {
    ctx.reply.Array(2);
    ctx.reply.Bulk(key);
    ReplyElements(ctx, *ValueOf<List>(entry), side, 1);
    RemoveElements(ctx, key, entry, side, 1);
    ctx.Propagate({side == Side::kHead ? "LPOP" : "RPOP", key});
  });
  if (!done) ctx.BlockOnKeys({.keys = keys, .type = store::Type::kList, .deadline_us = deadline_us});
}

void BLPop(CommandContext& ctx) { BlockingPop(ctx, Side::kHead); }
void BRPop(CommandContext& ctx) { BlockingPop(ctx, Side::kTail); }

struct ManyPop {
  Argv keys;
  Side side = Side::kHead;
  uint64_t count = 1;
};

// numkeys key [key ...] LEFT|RIGHT [COUNT count], from argv[first] on. Otherwise replies and returns nothing.
std::optional<ManyPop> ReadManyPop(CommandContext& ctx, size_t first) {
  const auto numkeys = protocol::ParseInt64(ctx.argv[first]);
  if (!numkeys || *numkeys < 1) return ctx.reply.Error("ERR numkeys should be greater than 0"), std::nullopt;
  if (static_cast<uint64_t>(*numkeys) >= ctx.argv.size() - first - 1)
    return ctx.reply.Error(kSyntaxError), std::nullopt;
  const auto key_count = static_cast<size_t>(*numkeys);
  const auto side = ReadSide(ctx, ctx.argv[first + 1 + key_count]);
  if (!side) return std::nullopt;
  ManyPop pop{.keys = ctx.argv.subspan(first + 1, key_count), .side = *side};
  protocol::ArgReader args(ctx.argv, first + 2 + key_count);
  if (args.Check("COUNT", 1)) {
    const auto count = protocol::ParseInt64(args.Next());
    if (!count || *count < 1) return ctx.reply.Error("ERR count should be greater than 0"), std::nullopt;
    pop.count = static_cast<uint64_t>(*count);
  }
  args.ExpectEnd();
  if (!args.ok()) return ctx.reply.Error(args.error()), std::nullopt;
  return pop;
}

bool PopMany(CommandContext& ctx, const ManyPop& pop) {
  return PopFromFirst(ctx, pop.keys, [&](std::string_view key, EntryRef entry) {
    PopAndReplyWithKey(ctx, key, entry, pop.side, pop.count);
  });
}

void LMPop(CommandContext& ctx) {
  const auto pop = ReadManyPop(ctx, 1);
  if (pop && !PopMany(ctx, *pop)) ctx.reply.NullArray();
}

void BLMPop(CommandContext& ctx) {
  const auto pop = ReadManyPop(ctx, 2);
  if (!pop) return;
  int64_t deadline_us;
  if (!ReadTimeout(ctx, ctx.argv[1], TimeoutUnit::kSeconds, deadline_us)) return;
  if (PopMany(ctx, *pop)) return;
  ctx.BlockOnKeys({.keys = pop->keys, .type = store::Type::kList, .deadline_us = deadline_us});
}

constexpr KeySpec kLmoveKeys[] = {{.flags = kKeyRW | kKeyAccess | kKeyDelete, .index = 1},
                                  {.flags = kKeyRW | kKeyInsert, .index = 2}};
constexpr ArgSpec kSides[] = {{.name = "left", .type = ArgType::kPureToken, .token = "LEFT"},
                              {.name = "right", .type = ArgType::kPureToken, .token = "RIGHT"}};
constexpr ArgSpec kLmoveArgs[] = {{.name = "source", .type = ArgType::kKey, .key_spec = 0},
                                  {.name = "destination", .type = ArgType::kKey, .key_spec = 1},
                                  {.name = "wherefrom", .type = ArgType::kOneOf, .children = kSides},
                                  {.name = "whereto", .type = ArgType::kOneOf, .children = kSides}};
constexpr ArgSpec kRpoplpushArgs[] = {{.name = "source", .type = ArgType::kKey, .key_spec = 0},
                                      {.name = "destination", .type = ArgType::kKey, .key_spec = 1}};
constexpr KeySpec kLmpopKeys[] = {{.flags = kKeyRW | kKeyAccess | kKeyDelete,
                                   .index = 1,
                                   .find = KeySpec::Find::kKeyNum,
                                   .keynum_index = 0,
                                   .first_key = 1}};
constexpr ArgSpec kLmpopArgs[] = {{.name = "numkeys", .type = ArgType::kInteger},
                                  {.name = "key", .type = ArgType::kKey, .flags = kMultiple, .key_spec = 0},
                                  {.name = "where", .type = ArgType::kOneOf, .children = kSides},
                                  {.name = "count", .type = ArgType::kInteger, .flags = kOptional, .token = "COUNT"}};
constexpr KeySpec kBlpopKeys[] = {{.flags = kKeyRW | kKeyAccess | kKeyDelete, .index = 1, .last_key = -2}};
constexpr ArgSpec kBlpopArgs[] = {{.name = "key", .type = ArgType::kKey, .flags = kMultiple, .key_spec = 0},
                                  {.name = "timeout", .type = ArgType::kDouble}};
constexpr HistoryEntry kBlpopHistory[] = {{"6.0.0", "The timeout may be a fraction."}};
constexpr ArgSpec kBlmoveArgs[] = {{.name = "source", .type = ArgType::kKey, .key_spec = 0},
                                   {.name = "destination", .type = ArgType::kKey, .key_spec = 1},
                                   {.name = "wherefrom", .type = ArgType::kOneOf, .children = kSides},
                                   {.name = "whereto", .type = ArgType::kOneOf, .children = kSides},
                                   {.name = "timeout", .type = ArgType::kDouble}};
constexpr ArgSpec kSelectors[] = {{.name = "count", .type = ArgType::kInteger, .token = "COUNT"},
                                  {.name = "exactly", .type = ArgType::kInteger, .token = "EXACTLY"}};
constexpr ArgSpec kOrderings[] = {{.name = "obo", .type = ArgType::kPureToken, .token = "OBO"},
                                  {.name = "bulk", .type = ArgType::kPureToken, .token = "BULK"}};
constexpr ArgSpec kHowManyParts[] = {{.name = "selector", .type = ArgType::kOneOf, .children = kSelectors},
                                     {.name = "ordering", .type = ArgType::kOneOf, .children = kOrderings}};
constexpr ArgSpec kHowMany = {
    .name = "how-many", .type = ArgType::kBlock, .flags = kOptional, .children = kHowManyParts};
constexpr ArgSpec kLmovemArgs[] = {kLmoveArgs[0], kLmoveArgs[1], kLmoveArgs[2], kLmoveArgs[3], kHowMany};
constexpr ArgSpec kBlmovemArgs[] = {kBlmoveArgs[0], kBlmoveArgs[1], kBlmoveArgs[2],
                                    kBlmoveArgs[3], kBlmoveArgs[4], kHowMany};
constexpr ArgSpec kBrpoplpushArgs[] = {{.name = "source", .type = ArgType::kKey, .key_spec = 0},
                                       {.name = "destination", .type = ArgType::kKey, .key_spec = 1},
                                       {.name = "timeout", .type = ArgType::kDouble}};
constexpr KeySpec kBlmpopKeys[] = {{.flags = kKeyRW | kKeyAccess | kKeyDelete,
                                    .index = 2,
                                    .find = KeySpec::Find::kKeyNum,
                                    .keynum_index = 0,
                                    .first_key = 1}};
constexpr ArgSpec kBlmpopArgs[] = {{.name = "timeout", .type = ArgType::kDouble},
                                   {.name = "numkeys", .type = ArgType::kInteger},
                                   {.name = "key", .type = ArgType::kKey, .flags = kMultiple, .key_spec = 0},
                                   {.name = "where", .type = ArgType::kOneOf, .children = kSides},
                                   {.name = "count", .type = ArgType::kInteger, .flags = kOptional, .token = "COUNT"}};

constexpr CommandRow kListMovesTable[] = {
    {.name = "lmove",
     .arity = 5,
     .flags = kWrite | kDenyOom,
     .acl = kAclList,
     .handler = LMove,
     .keys = kLmoveKeys,
     .group = Group::kList,
     .since = "6.2.0",
     .complexity = "O(1)",
     .summary = "Pops an element from one list, pushes it to another, and returns it.",
     .args = kLmoveArgs,
     .across = {.needs = Needs::kMovedElements, .repetition = Repetition::kListMove}},
    {.name = "lmovem",
     .arity = -5,
     .flags = kWrite | kDenyOom,
     .acl = kAclList,
     .handler = LMoveM,
     .keys = kLmoveKeys,
     .group = Group::kList,
     .since = "8.10.0",
     .complexity = "O(N) for N elements moved.",
     .summary = "Moves several elements from one list to another, and returns them.",
     .args = kLmovemArgs,
     .across = {.needs = Needs::kMovedElements}},
    {.name = "blmovem",
     .arity = -6,
     .flags = kWrite | kDenyOom | kBlocking,
     .acl = kAclList,
     .handler = BLMoveM,
     .keys = kLmoveKeys,
     .group = Group::kList,
     .since = "8.10.0",
     .complexity = "O(N) for N elements moved.",
     .summary = "Like LMOVEM, but waits until there are enough elements.",
     .args = kBlmovemArgs,
     .across = {.needs = Needs::kMovedElements}},
    {.name = "rpoplpush",
     .arity = 3,
     .flags = kWrite | kDenyOom,
     .acl = kAclList,
     .handler = RPopLPush,
     .keys = kLmoveKeys,
     .group = Group::kList,
     .since = "1.2.0",
     .complexity = "O(1)",
     .summary = "Pops the last element of a list, prepends it to another, and returns it.",
     .args = kRpoplpushArgs,
     .deprecated_since = "6.2.0",
     .replaced_by = "`LMOVE` with the `RIGHT` and `LEFT` arguments",
     .across = {.needs = Needs::kLastOfSource, .repetition = Repetition::kListMove}},
    {.name = "lmpop",
     .arity = -4,
     .flags = kWrite | kMovableKeys,
     .acl = kAclList,
     .handler = LMPop,
     .keys = kLmpopKeys,
     .group = Group::kList,
     .since = "7.0.0",
     .complexity = "O(N+M) for N keys given and M elements returned.",
     .summary = "Pops elements from the first non-empty list.",
     .args = kLmpopArgs,
     .across = {.needs = Needs::kPoppedElements}},
    {.name = "blpop",
     .arity = -3,
     .flags = kWrite | kBlocking,
     .acl = kAclList,
     .handler = BLPop,
     .keys = kBlpopKeys,
     .group = Group::kList,
     .since = "2.0.0",
     .complexity = "O(N) for N keys given.",
     .summary = "Pops the first element of the first non-empty list, or waits for one.",
     .args = kBlpopArgs,
     .history = kBlpopHistory,
     .across = {.needs = Needs::kFirstElement}},
    {.name = "brpop",
     .arity = -3,
     .flags = kWrite | kBlocking,
     .acl = kAclList,
     .handler = BRPop,
     .keys = kBlpopKeys,
     .group = Group::kList,
     .since = "2.0.0",
     .complexity = "O(N) for N keys given.",
     .summary = "Pops the last element of the first non-empty list, or waits for one.",
     .args = kBlpopArgs,
     .history = kBlpopHistory,
     .across = {.needs = Needs::kLastElement}},
    {.name = "blmove",
     .arity = 6,
     .flags = kWrite | kDenyOom | kBlocking,
     .acl = kAclList,
     .handler = BLMove,
     .keys = kLmoveKeys,
     .group = Group::kList,
     .since = "6.2.0",
     .complexity = "O(1)",
     .summary = "Like LMOVE, but waits for an element if there is none.",
     .args = kBlmoveArgs,
     .across = {.needs = Needs::kMovedElements}},
    {.name = "brpoplpush",
     .arity = 4,
     .flags = kWrite | kDenyOom | kBlocking,
     .acl = kAclList,
     .handler = BRPopLPush,
     .keys = kLmoveKeys,
     .group = Group::kList,
     .since = "2.2.0",
     .complexity = "O(1)",
     .summary = "Like RPOPLPUSH, but waits for an element if there is none.",
     .args = kBrpoplpushArgs,
     .history = kBlpopHistory,
     .deprecated_since = "6.2.0",
     .replaced_by = "`BLMOVE` with the `RIGHT` and `LEFT` arguments",
     .across = {.needs = Needs::kLastOfSource}},
    {.name = "blmpop",
     .arity = -5,
     .flags = kWrite | kBlocking | kMovableKeys,
     .acl = kAclList,
     .handler = BLMPop,
     .keys = kBlmpopKeys,
     .group = Group::kList,
     .since = "7.0.0",
     .complexity = "O(N+M) for N keys given and M elements returned.",
     .summary = "Pops elements from the first non-empty list, or waits for one.",
     .args = kBlmpopArgs,
     .across = {.needs = Needs::kPoppedElements}},
};

}  // namespace

std::span<const CommandRow> ListMoveCommands() { return kListMovesTable; }

}  // namespace tessera
