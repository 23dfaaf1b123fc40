// Arrays as logs and rings: an array remembers where the next value goes.
#include <algorithm>

#include "server/commands/arrays/arrays.h"
#include "server/commands/specs.h"
#include "server/commands/table.h"

namespace tessera {
namespace {

using protocol::EqualsIgnoreCase;
using store::Array;
using store::EntryRef;

// Visits the most recently inserted indexes, newest first. It goes backwards from before `next`, and wraps from index 0
// to the end of the array. It stops after `count` indexes, or when `visit` returns false.
template <typename Visit>
void VisitLastInserted(const Array& array, uint64_t next, uint64_t count, Visit visit) {
  const uint64_t length = array.length();
  uint64_t at = next;
  for (; count > 0; --count) {
    if (at == 0) at = length;
    if (!visit(--at)) return;
  }
}

void ArInsert(CommandContext& ctx) {
  const Argv values = ctx.argv.subspan(2);
  const std::string_view key = ctx.argv[1];
  const EntryRef entry = ctx.FindForWrite(key);
  if (!CheckType(ctx, entry, store::Type::kArray)) return;
  const uint64_t next = entry ? ValueOf<Array>(entry)->next_insert : 0;
  if (next > Array::kIndexMax || values.size() - 1 > Array::kIndexMax - next)
    return ctx.reply.Error("ERR insert index overflow");
  Edit<Array> array(ctx, key, entry);
  for (const std::string_view value : values) (void)array->Set(array->next_insert++, value);
  if (!array.Commit(values.size())) return;
  ctx.Notify('a', "arinsert", key);
  ReplyIndex(ctx, next + values.size() - 1);
}

bool NeedsResize(const Array& array, uint64_t size) {
  const uint64_t length = array.length();
  const bool grows = length < size && array.next_insert > 0 && array.next_insert < length;
  return length > size || grows;
}

// A ring of another size begins with its youngest values, oldest first; where one is missing, those before are given
// up. A ring that has not come round yet only grows.
void ResizeRing(Array& array, uint64_t size) {
  const uint64_t length = array.length();
  std::vector<std::string> kept;
  // A place beyond the end is meant to have come round.
  const uint64_t next = array.next_insert == 0 ? length : (array.next_insert - 1) % length + 1;
  VisitLastInserted(array, next, std::min(size, length), [&](uint64_t index) {
    store::IntScratch scratch;
    const uint8_t* value = array.Find(index);
    if (value != nullptr) kept.emplace_back(store::Unpack(value).Text(scratch));
    return value != nullptr;
  });
  (void)array.EraseRange(0, Array::kIndexMax);
  array.next_insert = 0;
  for (auto value = kept.rbegin(); value != kept.rend(); ++value) (void)array.Set(array.next_insert++, *value);
}

void ArRing(CommandContext& ctx) {
  const auto parsed = protocol::ParseInt64(ctx.argv[2]);
  if (!parsed) return ctx.reply.Error("ERR invalid size");
  if (*parsed <= 0) return ctx.reply.Error("ERR size must be positive");
  const auto size = static_cast<uint64_t>(*parsed);
  const std::string_view key = ctx.argv[1];
  const EntryRef entry = ctx.FindForWrite(key);
  if (!CheckType(ctx, entry, store::Type::kArray)) return;
  const bool resizes = entry && NeedsResize(*ValueOf<Array>(entry), size);
  if (resizes && Offloaded(ctx, kHeavyWork * WorkOf(*ValueOf<Array>(entry)))) return;
  Edit<Array> array(ctx, key, entry);
  if (resizes) ResizeRing(*array, size);
  const Argv values = ctx.argv.subspan(3);
  uint64_t index = 0;
  for (const std::string_view value : values) {
    index = array->next_insert % size;
    (void)array->Set(index, value);
    array->next_insert = index + 1;
  }
  if (!array.Commit(values.size())) return;
  ctx.Notify('a', "arring", key);
  ReplyIndex(ctx, index);
}

void ArNext(CommandContext& ctx) {
  const EntryRef entry = ctx.Find(ctx.argv[1]);
  if (!CheckType(ctx, entry, store::Type::kArray)) return;
  const uint64_t next = entry ? ValueOf<Array>(entry)->next_insert : 0;
  next > Array::kIndexMax ? ctx.reply.Null() : ReplyIndex(ctx, next);
}

void ArSeek(CommandContext& ctx) {
  // The client may seek past the last index, where no next index exists.
  constexpr std::string_view kNowhere = "18446744073709551615";
  uint64_t index = Array::kIndexMax + 1;
  if (ctx.argv[2] != kNowhere && !ReadIndex(ctx, ctx.argv[2], index)) return;
  const std::string_view key = ctx.argv[1];
  const EntryRef entry = ctx.FindForWrite(key);
  if (!CheckType(ctx, entry, store::Type::kArray)) return;
  if (!entry) return ctx.reply.Integer(0);
  Edit<Array> array(ctx, key, entry);
  array->next_insert = index;
  if (!array.Commit()) return;
  ctx.Notify('a', "arseek", key);
  ctx.reply.Integer(1);
}

void ArLastItems(CommandContext& ctx) {
  if (ctx.argv.size() > 4) return RefuseArity(ctx);
  const auto count = protocol::ParseInt64(ctx.argv[2]);
  if (!count) return ctx.reply.Error("ERR invalid COUNT");
  const bool youngest_first = ctx.argv.size() == 4;
  if (youngest_first && !EqualsIgnoreCase(ctx.argv[3], "REV")) return ctx.reply.Error(kSyntaxError);
  const EntryRef entry = ctx.Find(ctx.argv[1]);
  if (!CheckType(ctx, entry, store::Type::kArray)) return;
  if (!entry || *count <= 0) return ctx.reply.Array(0);
  const Array& array = *ValueOf<Array>(entry);
  // Gaps count, including one between the last value and the place of the next insertion.
  const uint64_t positions = std::min(static_cast<uint64_t>(*count), std::max(array.length(), array.next_insert));
  if (positions > array.size() + kArrayRangeMax) return ctx.reply.Error(kArrayRangeTooLong);
  if (Offloaded(ctx, kHeavyWork * WorkOfDraws(array, positions))) return;
  std::vector<uint64_t> indexes;
  VisitLastInserted(array, array.next_insert, positions, [&](uint64_t index) {
    indexes.push_back(index);
    return true;
  });
  if (!youngest_first) std::ranges::reverse(indexes);
  ctx.reply.Array(static_cast<int64_t>(indexes.size()));
  for (const uint64_t index : indexes) ReplyValueAt(ctx, &array, index);
}

// ---- command definitions

constexpr ArgSpec kInsertionKey = {.name = "key", .type = ArgType::kKey, .key_spec = 0};
constexpr ArgSpec kValues = {.name = "value", .flags = kMultiple};
constexpr ArgSpec kInsertArgs[] = {kInsertionKey, kValues};
constexpr ArgSpec kRingArgs[] = {kInsertionKey, {.name = "size", .type = ArgType::kInteger}, kValues};
constexpr ArgSpec kSeekArgs[] = {kInsertionKey, {.name = "index", .type = ArgType::kInteger}};
constexpr ArgSpec kLastItemsArgs[] = {kInsertionKey,
                                      {.name = "count", .type = ArgType::kInteger},
                                      {.name = "rev", .type = ArgType::kPureToken, .flags = kOptional, .token = "REV"}};

constexpr CommandRow kArrayInsertionTable[] = {
    ArrayCommand("arinsert", -3, kWrite | kDenyOom | kFast, ArInsert, kUpdatesKey, kInsertArgs,
                 "O(N*log(M)) for N of M values.", "Appends values to an array where the last insertion ended."),
    ArrayCommand("arlastitems", -3, kReadOnly, ArLastItems, kReadsKey, kLastItemsArgs, "O(N*log(M)) for N of M values.",
                 "Reads the most recently inserted values of an array."),
    ArrayCommand("arnext", 2, kReadOnly | kFast, ArNext, kReadsKey, kOneKey, "O(1)",
                 "Returns the index that ARINSERT would use next."),
    ArrayCommand("arring", -4, kWrite | kDenyOom, ArRing, kUpdatesKey, kRingArgs,
                 "O(N) for N values, plus the existing values when the ring is resized.",
                 "Appends values to an array used as a ring buffer of a given size."),
    ArrayCommand("arseek", 3, kWrite | kFast, ArSeek, kUpdatesKey, kSeekArgs, "O(1)",
                 "Sets the index at which ARINSERT and ARRING continue."),
};

}  // namespace

std::span<const CommandRow> ArrayInsertionCommands() { return kArrayInsertionTable; }

}  // namespace tessera
