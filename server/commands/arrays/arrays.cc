// Arrays by index: what is set, read and deleted where the client says.
#include "server/commands/arrays/arrays.h"

#include <cstring>

#include "server/commands/specs.h"
#include "server/commands/table.h"

namespace tessera {

using protocol::EqualsIgnoreCase;
using store::Array;
using store::EntryRef;

bool ReadIndex(CommandContext& ctx, std::string_view text, uint64_t& index) {
  char terminated[64];
  if (text.size() < sizeof terminated) {
    memcpy(terminated, text.data(), text.size());
    terminated[text.size()] = '\0';
    if (ParseUnsigned(terminated, index) && index <= Array::kIndexMax) return true;
  }
  ctx.reply.Error("ERR invalid array index");
  return false;
}

void ReplyIndex(CommandContext& ctx, uint64_t index) {
  if (index <= static_cast<uint64_t>(std::numeric_limits<int64_t>::max()))
    return ctx.reply.Integer(static_cast<int64_t>(index));
  char text[protocol::kMaxIntegerChars];
  const std::string_view digits(text, protocol::WriteUint64(index, text));
  ctx.reply.version() > 2 ? ctx.reply.BigNumber(digits) : ctx.reply.Bulk(digits);
}

void ReplyValueAt(CommandContext& ctx, const Array* array, uint64_t index) {
  const uint8_t* value = array != nullptr ? array->Find(index) : nullptr;
  if (value == nullptr) return ctx.reply.Null();
  store::IntScratch scratch;
  ctx.reply.Bulk(store::Unpack(value).Text(scratch));
}

void ReplyElement(CommandContext& ctx, const Array::Reader& at) {
  store::IntScratch scratch;
  ctx.reply.Array(2);
  ReplyIndex(ctx, at.index());
  ctx.reply.Bulk(at.value().Text(scratch));
}

bool ReadLimit(CommandContext& ctx, std::string_view text, uint64_t& limit) {
  int64_t value;
  if (!ReadInteger(ctx, text, value)) return false;
  if (value <= 0) {
    ctx.reply.Error("ERR LIMIT must be positive");
    return false;
  }
  limit = static_cast<uint64_t>(value);
  return true;
}

namespace {

// ---- reading

void ArGet(CommandContext& ctx) {
  uint64_t index;
  const EntryRef entry = ctx.Find(ctx.argv[1]);
  if (!ReadIndex(ctx, ctx.argv[2], index)) return;
  if (CheckType(ctx, entry, store::Type::kArray)) ReplyValueAt(ctx, ValueOf<Array>(entry), index);
}

void ArMGet(CommandContext& ctx) {
  std::vector<uint64_t> indexes(ctx.argv.size() - 2);
  for (size_t i = 0; i < indexes.size(); ++i)
    if (!ReadIndex(ctx, ctx.argv[2 + i], indexes[i])) return;
  const EntryRef entry = ctx.Find(ctx.argv[1]);
  if (!CheckType(ctx, entry, store::Type::kArray)) return;
  ctx.reply.Array(static_cast<int64_t>(indexes.size()));
  for (const uint64_t index : indexes) ReplyValueAt(ctx, ValueOf<Array>(entry), index);
}

void ArGetRange(CommandContext& ctx) {
  uint64_t from, to;
  if (!ReadIndex(ctx, ctx.argv[2], from) || !ReadIndex(ctx, ctx.argv[3], to)) return;
  const EntryRef entry = ctx.Find(ctx.argv[1]);
  if (!CheckType(ctx, entry, store::Type::kArray)) return;
  const uint64_t distance = from < to ? to - from : from - to;
  if (distance >= kArrayRangeMax) return ctx.reply.Error(kArrayRangeTooLong);
  if (Offloaded(ctx, distance * sizeof(uint64_t) + (entry ? WorkOf(*ValueOf<Array>(entry), distance) : 0))) return;
  ctx.reply.Array(static_cast<int64_t>(distance + 1));
  uint64_t told = 0;
  const auto reply_holes_up_to = [&](uint64_t place) {
    for (; told < place; ++told) ctx.reply.Null();
  };
  if (entry) {
    for (Array::Reader at(*ValueOf<Array>(entry), from, to); at.Next() && !ctx.ReplyIsLost(static_cast<int64_t>(told));
         ++told) {
      reply_holes_up_to(from < to ? at.index() - from : from - at.index());
      store::IntScratch scratch;
      ctx.reply.Bulk(at.value().Text(scratch));
    }
  }
  reply_holes_up_to(distance + 1);
}

void ArScan(CommandContext& ctx) {
  uint64_t from, to, limit = std::numeric_limits<uint64_t>::max();
  if (ctx.argv.size() != 4 && ctx.argv.size() != 6) return RefuseArity(ctx);
  if (!ReadIndex(ctx, ctx.argv[2], from) || !ReadIndex(ctx, ctx.argv[3], to)) return;
  if (ctx.argv.size() == 6) {
    if (!EqualsIgnoreCase(ctx.argv[4], "LIMIT")) return ctx.reply.Error(kSyntaxError);
    if (!ReadLimit(ctx, ctx.argv[5], limit)) return;
  }
  const EntryRef entry = ctx.Find(ctx.argv[1]);
  if (!CheckType(ctx, entry, store::Type::kArray)) return;
  if (!entry) return ctx.reply.Array(0);
  if (Offloaded(ctx, WorkOfIndexes(*ValueOf<Array>(entry), from, to, limit))) return;
  const auto begin = ctx.reply.Defer();
  int64_t told = 0;
  for (Array::Reader at(*ValueOf<Array>(entry), from, to);
       static_cast<uint64_t>(told) < limit && !ctx.ReplyIsLost(told) && at.Next(); ++told)
    ReplyElement(ctx, at);
  ctx.reply.EndArray(begin, told);
}

void ArLen(CommandContext& ctx) {
  const EntryRef entry = ctx.Find(ctx.argv[1]);
  if (CheckType(ctx, entry, store::Type::kArray)) ReplyIndex(ctx, entry ? ValueOf<Array>(entry)->length() : 0);
}

void ArCount(CommandContext& ctx) {
  const EntryRef entry = ctx.Find(ctx.argv[1]);
  if (CheckType(ctx, entry, store::Type::kArray)) ReplyIndex(ctx, entry ? entry.object()->size() : 0);
}

// The blocks are our slices; there is no directory of them but the tree.
void ArInfo(CommandContext& ctx) {
  const bool full = ctx.argv.size() > 2;
  if (ctx.argv.size() > 3 || (full && !EqualsIgnoreCase(ctx.argv[2], "FULL"))) return ctx.reply.Error(kSyntaxError);
  const EntryRef entry = ctx.Find(ctx.argv[1]);
  if (!entry) return ctx.reply.Error(kNoSuchKey);
  if (!CheckType(ctx, entry, store::Type::kArray)) return;
  const Array& array = *ValueOf<Array>(entry);
  if (full && Offloaded(ctx, array.block_count() * kWorkPerElement)) return;
  const auto figure = [&ctx](std::string_view name, uint64_t value) {
    ctx.reply.Bulk(name);
    ReplyIndex(ctx, value);
  };
  ctx.reply.Map(full ? 12 : 7);
  figure("count", array.size());
  figure("len", array.length());
  figure("next-insert-index", array.next_insert);
  figure("slices", array.block_count());
  figure("directory-size", array.block_count());
  figure("super-dir-entries", 0);
  figure("slice-size", Array::kIndexes);
  if (!full) return;
  const Array::Fill fill = array.MeasureFill();
  const auto average = [&ctx](std::string_view name, uint64_t sum, uint64_t count) {
    ctx.reply.Bulk(name);
    ctx.reply.Double(count == 0 ? 0 : static_cast<double>(sum) / static_cast<double>(count));
  };
  figure("dense-slices", fill.dense_blocks);
  figure("sparse-slices", array.block_count() - fill.dense_blocks);
  average("avg-dense-size", fill.in_dense, fill.dense_blocks);
  average("avg-dense-fill", fill.in_dense, fill.dense_blocks * Array::kIndexes);
  average("avg-sparse-size", array.size() - fill.in_dense, array.block_count() - fill.dense_blocks);
}

// ---- writing

void ArSet(CommandContext& ctx) {
  const Argv values = ctx.argv.subspan(3);
  uint64_t index;
  if (!ReadIndex(ctx, ctx.argv[2], index)) return;
  if (values.size() - 1 > Array::kIndexMax - index) return ctx.reply.Error("ERR array index overflow");
  const std::string_view key = ctx.argv[1];
  const EntryRef entry = ctx.FindForWrite(key);
  if (!CheckType(ctx, entry, store::Type::kArray)) return;
  Edit<Array> array(ctx, key, entry);
  int64_t added = 0;
  for (const std::string_view value : values) added += array->Set(index++, value);
  if (!array.Commit(values.size())) return;
  ctx.Notify('a', "arset", key);
  ctx.reply.Integer(added);
}

void ArMSet(CommandContext& ctx) {
  const Argv pairs = ctx.argv.subspan(2);
  if (pairs.size() % 2 != 0) return RefuseArity(ctx);
  std::vector<uint64_t> indexes(pairs.size() / 2);
  for (size_t i = 0; i < indexes.size(); ++i)
    if (!ReadIndex(ctx, pairs[2 * i], indexes[i])) return;
  const std::string_view key = ctx.argv[1];
  const EntryRef entry = ctx.FindForWrite(key);
  if (!CheckType(ctx, entry, store::Type::kArray)) return;
  Edit<Array> array(ctx, key, entry);
  int64_t added = 0;
  for (size_t i = 0; i < indexes.size(); ++i) added += array->Set(indexes[i], pairs[2 * i + 1]);
  if (!array.Commit(indexes.size())) return;
  ctx.Notify('a', "armset", key);
  ctx.reply.Integer(added);
}

// Pairs of a first and a last index, in either order.
void Delete(CommandContext& ctx, const std::vector<std::pair<uint64_t, uint64_t>>& ranges, std::string_view event) {
  const std::string_view key = ctx.argv[1];
  const EntryRef entry = ctx.FindForWrite(key);
  if (!CheckType(ctx, entry, store::Type::kArray)) return;
  if (!entry) return ctx.reply.Integer(0);
  uint64_t work = 0;
  for (const auto& [from, to] : ranges) work += WorkOfIndexes(*ValueOf<Array>(entry), from, to) / kHeavyWork;
  if (Offloaded(ctx, work)) return;
  Edit<Array> array(ctx, key, entry);
  uint64_t gone = 0;
  for (const auto& [from, to] : ranges) gone += array->EraseRange(std::min(from, to), std::max(from, to));
  if (!array.Commit(gone)) return;
  if (gone > 0) ctx.Notify('a', event, key);
  if (array.removed()) ctx.Notify('g', "del", key);
  ctx.reply.Integer(static_cast<int64_t>(gone));
}

void ArDel(CommandContext& ctx) {
  std::vector<std::pair<uint64_t, uint64_t>> ranges;
  for (const std::string_view text : ctx.argv.subspan(2)) {
    uint64_t index;
    if (!ReadIndex(ctx, text, index)) return;
    ranges.emplace_back(index, index);
  }
  Delete(ctx, ranges, "ardel");
}

void ArDelRange(CommandContext& ctx) {
  const Argv ends = ctx.argv.subspan(2);
  if (ends.size() % 2 != 0) return RefuseArity(ctx);
  std::vector<std::pair<uint64_t, uint64_t>> ranges(ends.size() / 2);
  for (size_t i = 0; i < ranges.size(); ++i)
    if (!ReadIndex(ctx, ends[2 * i], ranges[i].first) || !ReadIndex(ctx, ends[2 * i + 1], ranges[i].second)) return;
  Delete(ctx, ranges, "ardelrange");
}

// ---- command definitions

constexpr ArgSpec kKey = {.name = "key", .type = ArgType::kKey, .key_spec = 0};
constexpr ArgSpec kIndex = {.name = "index", .type = ArgType::kInteger};
constexpr ArgSpec kIndexArgs[] = {kKey, kIndex};
constexpr ArgSpec kIndexesArgs[] = {kKey, {.name = "index", .type = ArgType::kInteger, .flags = kMultiple}};
constexpr ArgSpec kSetArgs[] = {kKey, kIndex, {.name = "value", .flags = kMultiple}};
constexpr ArgSpec kIndexAndValue[] = {kIndex, {.name = "value"}};
constexpr ArgSpec kMSetArgs[] = {
    kKey, {.name = "data", .type = ArgType::kBlock, .flags = kMultiple, .children = kIndexAndValue}};
constexpr ArgSpec kEnds[] = {{.name = "start", .type = ArgType::kInteger}, {.name = "end", .type = ArgType::kInteger}};
constexpr ArgSpec kRangesArgs[] = {kKey,
                                   {.name = "range", .type = ArgType::kBlock, .flags = kMultiple, .children = kEnds}};
constexpr ArgSpec kScanArgs[] = {
    kKey, kEnds[0], kEnds[1], {.name = "limit", .type = ArgType::kInteger, .flags = kOptional, .token = "LIMIT"}};
constexpr ArgSpec kInfoArgs[] = {kKey,
                                 {.name = "full", .type = ArgType::kPureToken, .flags = kOptional, .token = "FULL"}};

constexpr CommandRow kArraysTable[] = {
    ArrayCommand("arcount", 2, kReadOnly | kFast, ArCount, kReadsKey, kOneKey, "O(1)",
                 "Counts the values of an array."),
    ArrayCommand("ardel", -3, kWrite | kFast, ArDel, kDeletesIn, kIndexesArgs,
                 "O(N*log(M)) for N indexes and M values.", "Deletes the values at the given indexes of an array."),
    ArrayCommand("ardelrange", -4, kWrite, ArDelRange, kDeletesIn, kRangesArgs,
                 "O(log(N)) for each range, plus the values deleted.",
                 "Deletes the values in ranges of indexes of an array."),
    ArrayCommand("arget", 3, kReadOnly | kFast, ArGet, kReadsKey, kIndexArgs, "O(log(N))",
                 "Reads the value at an index of an array."),
    ArrayCommand("argetrange", 4, kReadOnly, ArGetRange, kReadsKey, kArrayRange, "O(N) for N indexes.",
                 "Reads a range of indexes of an array, with nulls where there is no value."),
    ArrayCommand("arinfo", -2, kReadOnly, ArInfo, kReadsKey, kInfoArgs, "O(log(N)); FULL: O(N).",
                 "Describes how an array is stored."),
    ArrayCommand("arlen", 2, kReadOnly | kFast, ArLen, kReadsKey, kOneKey, "O(log(N))",
                 "Returns the length of an array: its highest used index plus one."),
    ArrayCommand("armget", -3, kReadOnly | kFast, ArMGet, kReadsKey, kIndexesArgs,
                 "O(N*log(M)) for N indexes and M values.", "Reads the values at the given indexes of an array."),
    ArrayCommand("armset", -4, kWrite | kDenyOom | kFast, ArMSet, kUpdatesKey, kMSetArgs,
                 "O(N*log(M)) for N pairs and M values.", "Sets the values at the given indexes of an array."),
    ArrayCommand("arscan", -4, kReadOnly, ArScan, kReadsKey, kScanArgs, "O(N) for N values returned.",
                 "Reads the values in a range of indexes of an array, each with its index."),
    ArrayCommand("arset", -4, kWrite | kDenyOom | kFast, ArSet, kUpdatesKey, kSetArgs, "O(N*log(M)) for N of M values.",
                 "Sets consecutive values of an array, starting at an index."),
};

}  // namespace

std::span<const CommandRow> ArrayCommands() { return kArraysTable; }

}  // namespace tessera
