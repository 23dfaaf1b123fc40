// Lists: adding, taking and reading. Changes in the middle are in list_edit.cc, moves between lists and all that waits
// in list_moves.cc.
#include <algorithm>
#include <cstdlib>
#include <limits>
#include <utility>
#include <vector>

#include "server/commands/lists/lists.h"
#include "server/commands/specs.h"
#include "server/commands/table.h"

namespace tessera {

using store::EntryRef;
using store::IntScratch;

constexpr uint64_t kWorkPerComparison = 8;
using store::List;
using Side = List::Side;

std::optional<Side> ReadSide(CommandContext& ctx, std::string_view text) {
  if (protocol::EqualsIgnoreCase(text, "left")) return Side::kHead;
  if (protocol::EqualsIgnoreCase(text, "right")) return Side::kTail;
  ctx.reply.Error(kSyntaxError);
  return std::nullopt;
}

void ReplyElements(CommandContext& ctx, const List& list, Side side, uint64_t count) {
  if (count == 0) return;
  if (count == 1) {
    IntScratch scratch;
    return ctx.reply.Bulk(list.Last(side).value().Text(scratch));
  }
  const auto tell = [&ctx, &count](uint64_t, const uint8_t* element) {
    IntScratch scratch;
    ctx.reply.Bulk(store::Unpack(element).Text(scratch));
    return --count > 0;
  };
  if (side == Side::kHead) {
    list.Forwards(0, tell);
  } else {
    list.Backwards(list.size() - 1, tell);
  }
}

void RemoveElements(CommandContext& ctx, std::string_view key, EntryRef entry, Side side, uint64_t count) {
  Edit<List> list(ctx, key, entry);
  if (count == 1) {
    list->Pop(side);
  } else {
    list->EraseRange(side == Side::kHead ? 0 : list->size() - count, count);
  }
  if (list->size() != 0) list->Shrink(ListLimitsOf(ctx.config));
  if (!list.Commit(count)) return;
  ctx.Notify('l', side == Side::kHead ? "lpop" : "rpop", key);
  if (list.removed()) ctx.Notify('g', "del", key);
}

bool OffloadedSearch(CommandContext& ctx, const List& list, const ListSearch& search) {
  const uint64_t work = list.size() * kWorkPerComparison;
  if (!IsLong(ctx, work)) return false;
  store::PackBuffer wanted;
  store::AppendPacked(search.value, &wanted);
  uint64_t missing = search.matches, probes_left = ElementsToProbe(ctx);
  const auto probe = [&](uint64_t, const uint8_t* element) {
    missing -= store::EqualPacked(element, wanted);
    return missing != 0 && probes_left-- > missing;
  };
  search.from == Side::kHead ? list.Forwards(0, probe) : list.Backwards(list.size() - 1, probe);
  if (missing != 0) Offload(ctx, work);
  return missing != 0;
}

void PopAndReplyWithKey(CommandContext& ctx, std::string_view key, EntryRef entry, Side side, uint64_t count) {
  const List& list = *ValueOf<List>(entry);
  count = std::min(count, list.size());
  if (Offloaded(ctx, WorkOf(list, count))) return;
  ctx.reply.Array(2);
  ctx.reply.Bulk(key);
  ctx.reply.Array(static_cast<int64_t>(count));
  ReplyElements(ctx, list, side, count);
  RemoveElements(ctx, key, entry, side, count);
  ctx.Propagate({side == Side::kHead ? "LPOP" : "RPOP", key, NumberText(static_cast<int64_t>(count))});
}

namespace {

enum class Missing : uint8_t { kCreate, kLeave };

void Push(CommandContext& ctx, Side side, Missing missing) {
  const std::string_view key = ctx.argv[1];
  const Argv values = ctx.argv.subspan(2);
  const EntryRef entry = ctx.FindForWrite(key);
  if (!CheckType(ctx, entry, store::Type::kList)) return;
  if (!entry && missing == Missing::kLeave) return ctx.reply.Integer(0);
  Edit<List> list(ctx, key, entry);
  uint64_t bytes = 0;
  for (std::string_view value : values) bytes += value.size();
  list->Grow(bytes, values.size(), ListLimitsOf(ctx.config));
  for (size_t i = 0; i < values.size(); KeepAliveAt(ctx, i++)) list->Push(side, values[i]);
  const auto length = static_cast<int64_t>(list->size());
  if (!list.Commit(values.size())) return;
  ctx.Notify('l', side == Side::kHead ? "lpush" : "rpush", key);
  ctx.reply.Integer(length);
}

void LPush(CommandContext& ctx) { Push(ctx, Side::kHead, Missing::kCreate); }
void RPush(CommandContext& ctx) { Push(ctx, Side::kTail, Missing::kCreate); }
void LPushX(CommandContext& ctx) { Push(ctx, Side::kHead, Missing::kLeave); }
void RPushX(CommandContext& ctx) { Push(ctx, Side::kTail, Missing::kLeave); }

void Pop(CommandContext& ctx, Side side) {
  if (ctx.argv.size() > 3) return RefuseArity(ctx);
  const bool counted = ctx.argv.size() == 3;
  uint64_t count = 1;
  if (counted) {
    const auto wanted = protocol::ParseInt64(ctx.argv[2]);
    if (!wanted || *wanted < 0) return ctx.reply.Error(kNotPositive);
    count = static_cast<uint64_t>(*wanted);
  }
  const std::string_view key = ctx.argv[1];
  const EntryRef entry = ctx.FindForWrite(key);
  if (!entry) return counted ? ctx.reply.NullArray() : ctx.reply.Null();
  if (!CheckType(ctx, entry, store::Type::kList)) return;
  const List& list = *ValueOf<List>(entry);
  count = std::min(count, list.size());
  if (counted && Offloaded(ctx, WorkOf(list, count))) return;
  if (counted) ctx.reply.Array(static_cast<int64_t>(count));
  if (count == 0) return;
  ReplyElements(ctx, list, side, count);
  RemoveElements(ctx, key, entry, side, count);
}

void LPop(CommandContext& ctx) { Pop(ctx, Side::kHead); }
void RPop(CommandContext& ctx) { Pop(ctx, Side::kTail); }

void LLen(CommandContext& ctx) {
  const EntryRef entry = ctx.Find(ctx.argv[1]);
  if (!CheckType(ctx, entry, store::Type::kList)) return;
  ctx.reply.Integer(entry ? static_cast<int64_t>(entry.object()->size()) : 0);
}

void LIndex(CommandContext& ctx) {
  const EntryRef entry = ctx.Find(ctx.argv[1]);
  if (!entry) return ctx.reply.Null();
  if (!CheckType(ctx, entry, store::Type::kList)) return;
  int64_t index;
  if (!ReadInteger(ctx, ctx.argv[2], index)) return;
  const List& list = *ValueOf<List>(entry);
  const auto length = static_cast<int64_t>(list.size());
  if (index < 0) index += length;
  if (index < 0 || index >= length) return ctx.reply.Null();
  IntScratch scratch;
  const List::Reader at(list, static_cast<uint64_t>(index));
  ctx.reply.Bulk(store::Unpack(at.element()).Text(scratch));
}

void LRange(CommandContext& ctx) {
  int64_t start, stop;
  if (!ReadInteger(ctx, ctx.argv[2], start) || !ReadInteger(ctx, ctx.argv[3], stop)) return;
  const EntryRef entry = ctx.Find(ctx.argv[1]);
  if (!entry) return ctx.reply.Array(0);
  if (!CheckType(ctx, entry, store::Type::kList)) return;
  const List& list = *ValueOf<List>(entry);
  const auto length = static_cast<int64_t>(list.size());
  if (start < 0) start = std::max<int64_t>(0, start + length);
  if (stop < 0) stop += length;
  stop = std::min(stop, length - 1);
  if (start > stop) return ctx.reply.Array(0);
  if (Offloaded(ctx, WorkOfDraws(list, static_cast<uint64_t>(stop - start + 1)))) return;
  ctx.reply.Array(stop - start + 1);
  list.Forwards(static_cast<uint64_t>(start),
                [&ctx, last = static_cast<uint64_t>(stop)](uint64_t index, const uint8_t* element) {
                  IntScratch scratch;
                  ctx.reply.Bulk(store::Unpack(element).Text(scratch));
                  return index < last;
                });
}

struct PositionOptions {
  int64_t rank = 1;
  std::optional<int64_t> count;  // 0: all
  int64_t looked_at_max = 0;     // 0: no bound
};

// Replies and returns false when the options make no sense.
bool ReadPositionOptions(CommandContext& ctx, PositionOptions& options) {
  const auto refuse = [&ctx](std::string_view why) {
    ctx.reply.Error(why);
    return false;
  };
  protocol::ArgReader args(ctx.argv, 3);
  while (args.HasNext()) {
    if (args.Check("RANK", 1)) {
      if (!ReadInteger(ctx, args.Next(), options.rank)) return false;
      if (options.rank == std::numeric_limits<int64_t>::min())
        return refuse("ERR value is out of range, value must between -9223372036854775807 and 9223372036854775807");
      if (options.rank == 0)
        return refuse(
            "ERR RANK can't be zero: use 1 to start from the first match, 2 from the second ... or use negative "
            "to start from the end of the list");
    } else if (args.Check("COUNT", 1)) {
      options.count = protocol::ParseInt64(args.Next());
      if (!options.count || *options.count < 0) return refuse("ERR COUNT can't be negative");
    } else if (args.Check("MAXLEN", 1)) {
      const auto bound = protocol::ParseInt64(args.Next());
      if (!bound || *bound < 0) return refuse("ERR MAXLEN can't be negative");
      options.looked_at_max = *bound;
    } else {
      return refuse(kSyntaxError);
    }
  }
  return true;
}

// The search of LPOS. It may end early even in a huge list, so it begins on the loop, and a worker continues it.
class PositionSearch {
 public:
  PositionSearch(const PositionOptions& options, uint64_t size)
      : options_(options),
        to_skip_(std::abs(options.rank) - 1),
        end_(options.looked_at_max != 0 ? std::min(size, static_cast<uint64_t>(options.looked_at_max)) : size) {}

  uint64_t elements_left() const { return end_ - looked_at_; }

  [[gnu::flatten]] void Continue(const List& list, std::string_view value, uint64_t elements_max) {
    uint64_t left = std::min(elements_left(), elements_max);
    if (left == 0) return;
    const uint64_t first = std::exchange(looked_at_, looked_at_ + left);
    store::PackBuffer buffer;
    store::AppendPacked(value, &buffer);
    const store::PackedBytes wanted = buffer;  // stays in registers during the loop
    const auto look = [&](uint64_t index, const uint8_t* element) {
      return (!store::EqualPacked(element, wanted) || OnMatch(index)) && --left != 0;
    };
    options_.rank > 0 ? list.Forwards(first, look) : list.Backwards(list.size() - 1 - first, look);
  }

  void Reply(protocol::ReplyWriter& reply) const {
    if (!options_.count) return single_ ? reply.Integer(static_cast<int64_t>(*single_)) : reply.Null();
    reply.Array(static_cast<int64_t>(found_.size()));
    for (const uint64_t index : found_) reply.Integer(static_cast<int64_t>(index));
  }

 private:
  // Returns false if the search has ended.
  bool OnMatch(uint64_t index) {
    if (to_skip_ > 0) {
      --to_skip_;
      return true;
    }
    if (options_.count) {
      found_.push_back(index);
      if (static_cast<int64_t>(found_.size()) != *options_.count) return true;
    } else {
      single_ = index;
    }
    looked_at_ = end_;
    return false;
  }

  PositionOptions options_;
  int64_t to_skip_;
  uint64_t end_, looked_at_ = 0;
  std::vector<uint64_t> found_;     // with COUNT
  std::optional<uint64_t> single_;  // without COUNT, which then needs no allocation
};

void LPos(CommandContext& ctx) {
  PositionOptions options;
  if (!ReadPositionOptions(ctx, options)) return;
  const EntryRef entry = ctx.Find(ctx.argv[1]);
  if (!entry) return options.count ? ctx.reply.Array(0) : ctx.reply.Null();
  if (!CheckType(ctx, entry, store::Type::kList)) return;
  const List& list = *ValueOf<List>(entry);
  PositionSearch search(options, list.size());
  const uint64_t work = search.elements_left() * kWorkPerComparison;
  search.Continue(list, ctx.argv[2], IsLong(ctx, work) ? kHeavyWork * ElementsToProbe(ctx) : UINT64_MAX);
  if (search.elements_left() == 0) return search.Reply(ctx.reply);
  Offload(ctx, work, [search](CommandContext& worker) mutable {
    search.Continue(*ValueOf<List>(worker.db().Peek(worker.argv[1])), worker.argv[2], UINT64_MAX);
    search.Reply(worker.reply);
  });
}

constexpr ArgSpec kLpushArgs[] = {{.name = "key", .type = ArgType::kKey, .key_spec = 0},
                                  {.name = "element", .flags = kMultiple}};
constexpr HistoryEntry kLpushHistory[] = {{"2.4.0", "Takes several elements."}};
constexpr HistoryEntry kLpushxHistory[] = {{"4.0.0", "Takes several elements."}};
constexpr ArgSpec kLpopArgs[] = {{.name = "key", .type = ArgType::kKey, .key_spec = 0},
                                 {.name = "count", .type = ArgType::kInteger, .flags = kOptional, .since = "6.2.0"}};
constexpr HistoryEntry kLpopHistory[] = {{"6.2.0", "Takes a count."}};
constexpr ArgSpec kLindexArgs[] = {{.name = "key", .type = ArgType::kKey, .key_spec = 0},
                                   {.name = "index", .type = ArgType::kInteger}};
constexpr ArgSpec kLrangeArgs[] = {{.name = "key", .type = ArgType::kKey, .key_spec = 0},
                                   {.name = "start", .type = ArgType::kInteger},
                                   {.name = "stop", .type = ArgType::kInteger}};
constexpr ArgSpec kLposArgs[] = {
    {.name = "key", .type = ArgType::kKey, .key_spec = 0},
    {.name = "element"},
    {.name = "rank", .type = ArgType::kInteger, .flags = kOptional, .token = "RANK"},
    {.name = "num-matches", .type = ArgType::kInteger, .flags = kOptional, .token = "COUNT"},
    {.name = "len", .type = ArgType::kInteger, .flags = kOptional, .token = "MAXLEN"}};

constexpr CommandRow PushCommand(std::string_view name, CommandHandler handler, std::string_view since,
                                 std::string_view summary, std::span<const HistoryEntry> history) {
  return {.name = name,
          .arity = -3,
          .flags = kWrite | kDenyOom | kFast,
          .acl = kAclList,
          .handler = handler,
          .keys = kInsertsIn,
          .group = Group::kList,
          .since = since,
          .complexity = "O(N) for N elements given.",
          .summary = summary,
          .args = kLpushArgs,
          .history = history,
          .across = {.needs = Needs::kType, .owners_reply = true}};
}

constexpr CommandRow kListsTable[] = {
    PushCommand("lpush", LPush, "1.0.0", "Prepends elements to a list, creating it if needed.", kLpushHistory),
    PushCommand("rpush", RPush, "1.0.0", "Appends elements to a list, creating it if needed.", kLpushHistory),
    PushCommand("lpushx", LPushX, "2.2.0", "Prepends elements to a list only if it exists.", kLpushxHistory),
    PushCommand("rpushx", RPushX, "2.2.0", "Appends elements to a list only if it exists.", kLpushxHistory),
    {.name = "lpop",
     .arity = -2,
     .flags = kWrite | kFast,
     .acl = kAclList,
     .handler = LPop,
     .keys = kPopsFrom,
     .group = Group::kList,
     .since = "1.0.0",
     .complexity = "O(N) for N elements returned.",
     .summary = "Pops elements from the head of a list, and deletes the list if it becomes empty.",
     .args = kLpopArgs,
     .history = kLpopHistory,
     .across = {.needs = Needs::kFirstElements, .owners_reply = true}},
    {.name = "rpop",
     .arity = -2,
     .flags = kWrite | kFast,
     .acl = kAclList,
     .handler = RPop,
     .keys = kPopsFrom,
     .group = Group::kList,
     .since = "1.0.0",
     .complexity = "O(N) for N elements returned.",
     .summary = "Pops elements from the tail of a list, and deletes the list if it becomes empty.",
     .args = kLpopArgs,
     .history = kLpopHistory,
     .across = {.needs = Needs::kLastElements, .owners_reply = true}},
    {.name = "llen",
     .arity = 2,
     .flags = kReadOnly | kPlainRead | kFast,
     .acl = kAclList,
     .handler = LLen,
     .keys = kLooksKey,
     .group = Group::kList,
     .since = "1.0.0",
     .complexity = "O(1)",
     .summary = "Counts the elements of a list.",
     .args = kOneKey},
    {.name = "lindex",
     .arity = 3,
     .flags = kReadOnly | kPlainRead,
     .acl = kAclList,
     .handler = LIndex,
     .keys = kReadsKey,
     .group = Group::kList,
     .since = "1.0.0",
     .complexity = "O(log(N)) for N elements.",
     .summary = "Reads the element at an index.",
     .args = kLindexArgs},
    {.name = "lrange",
     .arity = 4,
     .flags = kReadOnly | kPlainRead,
     .acl = kAclList,
     .handler = LRange,
     .keys = kReadsKey,
     .group = Group::kList,
     .since = "1.0.0",
     .complexity = "O(log(N)+M) for N elements, M of them in the range.",
     .summary = "Reads a range of elements.",
     .args = kLrangeArgs},
    {.name = "lpos",
     .arity = -3,
     .flags = kReadOnly | kPlainRead,
     .acl = kAclList,
     .handler = LPos,
     .keys = kReadsKey,
     .group = Group::kList,
     .since = "6.0.6",
     .complexity = "O(N) for N elements examined.",
     .summary = "Finds the positions of an element in a list.",
     .args = kLposArgs},
};

}  // namespace

std::span<const CommandRow> ListCommands() { return kListsTable; }

}  // namespace tessera
