// Hashes: fields and their values.
#include <algorithm>
#include <boost/container/small_vector.hpp>
#include <cmath>
#include <limits>
#include <string>
#include <vector>

#include "server/commands/edit.h"
#include "server/commands/element_scan.h"
#include "server/commands/hashes/hash_view.h"
#include "server/commands/specs.h"
#include "server/commands/table.h"
#include "server/store/hash_object.h"
#include "server/values/limits.h"

namespace tessera {
namespace {

using store::EntryRef;
using store::Hash;
using store::IntScratch;

// HRANDFIELD among fields that wait for their deletion.
constexpr int kDrawsMax = 100;
// Finding a field by its rank costs about as much as stepping over so many.
constexpr uint64_t kStepsPerSearch = 16;

void ReplyField(CommandContext& ctx, const HashView& view, std::string_view field) {
  const auto found = view.Find(field);
  if (!found.valid()) return ctx.reply.Null();
  IntScratch scratch;
  ctx.reply.Bulk(Hash::ValueOf(found.element()).Text(scratch));
}

// HSET and HMSET differ in their reply.
void SetFields(CommandContext& ctx, bool counts) {
  const Argv pairs = ctx.argv.subspan(2);
  if (pairs.size() % 2 != 0) return RefuseArity(ctx);
  const std::string_view key = ctx.argv[1];
  const EntryRef entry = FindHashForWrite(ctx, key);
  if (!CheckType(ctx, entry, store::Type::kHash)) return;
  Edit<Hash> hash(ctx, key, entry);
  const store::HashLimits limits = HashLimitsOf(ctx.config);
  hash->Expect(pairs.size() / 2, limits);
  int64_t added = 0;
  for (size_t i = 0; i < pairs.size(); i += 2) {
    added += hash->Set(pairs[i], pairs[i + 1], limits) == Hash::SetResult::kAdded;
    KeepAliveAt(ctx, i / 2);
  }
  if (!hash.Commit(pairs.size() / 2)) return;
  ctx.NotifyFields("hset", key, pairs, 2);
  if (counts) return ctx.reply.Integer(added);
  ctx.reply.Ok();
}

void HSet(CommandContext& ctx) { SetFields(ctx, true); }
void HMSet(CommandContext& ctx) { SetFields(ctx, false); }

void HGet(CommandContext& ctx) {
  const HashView view(ctx, ctx.argv[1], ctx.argv.subspan(2));
  if (!view.ok()) return;
  ReplyField(ctx, view, ctx.argv[2]);
}

void HDel(CommandContext& ctx) {
  const std::string_view key = ctx.argv[1];
  const EntryRef entry = FindHashForWrite(ctx, key);
  if (!CheckType(ctx, entry, store::Type::kHash)) return;
  if (!entry) return ctx.reply.Integer(0);
  Edit<Hash> hash(ctx, key, entry);
  boost::container::small_vector<std::string_view, 16> deleted;
  for (size_t i = 2; i < ctx.argv.size(); KeepAliveAt(ctx, i++))
    if (hash->Erase(ctx.argv[i])) deleted.push_back(ctx.argv[i]);
  if (!hash.Commit(deleted.size())) return;
  if (!deleted.empty()) ctx.NotifyFields("hdel", key, {deleted.data(), deleted.size()});
  if (hash.removed()) ctx.Notify('g', "del", key);
  ctx.reply.Integer(static_cast<int64_t>(deleted.size()));
}

void HLen(CommandContext& ctx) {
  const HashView view(ctx, ctx.argv[1]);
  if (!view.ok()) return;
  ctx.reply.Integer(static_cast<int64_t>(view.size()));
}

void HGetAll(CommandContext& ctx) {
  const HashView view(ctx, ctx.argv[1]);
  if (!view.ok()) return;
  if (view.size() != 0 && Offloaded(ctx, WorkOf(view.hash()))) return;
  ctx.reply.Map(static_cast<int64_t>(view.size()));
  view.ForEach([&ctx](const uint8_t* element) {
    IntScratch scratch;
    ctx.reply.Bulk(store::Unpack(element).Text(scratch));
    ctx.reply.Bulk(Hash::ValueOf(element).Text(scratch));
  });
}

void HSetNx(CommandContext& ctx) {
  const std::string_view key = ctx.argv[1];
  const EntryRef entry = FindHashForWrite(ctx, key);
  if (!CheckType(ctx, entry, store::Type::kHash)) return;
  if (entry && ValueOf<Hash>(entry)->Find(ctx.argv[2]).valid()) return ctx.reply.Integer(0);
  Edit<Hash> hash(ctx, key, entry);
  (void)hash->Set(ctx.argv[2], ctx.argv[3], HashLimitsOf(ctx.config));
  if (!hash.Commit()) return;
  ctx.NotifyFields("hset", key, ctx.argv.subspan(2, 1));
  ctx.reply.Integer(1);
}

void HMGet(CommandContext& ctx) {
  const HashView view(ctx, ctx.argv[1], ctx.argv.subspan(2));
  if (!view.ok()) return;
  const Argv fields = ctx.argv.subspan(2);
  ctx.reply.Array(static_cast<int64_t>(fields.size()));
  for (size_t i = 0; i < fields.size(); KeepAliveAt(ctx, i++)) ReplyField(ctx, view, fields[i]);
}

void HExists(CommandContext& ctx) {
  const HashView view(ctx, ctx.argv[1], ctx.argv.subspan(2));
  if (!view.ok()) return;
  ctx.reply.Integer(view.Find(ctx.argv[2]).valid());
}

void HStrLen(CommandContext& ctx) {
  const HashView view(ctx, ctx.argv[1], ctx.argv.subspan(2));
  if (!view.ok()) return;
  const auto found = view.Find(ctx.argv[2]);
  IntScratch scratch;
  ctx.reply.Integer(found.valid() ? static_cast<int64_t>(Hash::ValueOf(found.element()).Text(scratch).size()) : 0);
}

void HIncrBy(CommandContext& ctx) {
  const std::string_view key = ctx.argv[1], field = ctx.argv[2];
  int64_t amount, value = 0;
  if (!ReadInteger(ctx, ctx.argv[3], amount)) return;
  const EntryRef entry = FindHashForWrite(ctx, key);
  if (!CheckType(ctx, entry, store::Type::kHash)) return;
  if (const Hash* hash = ValueOf<Hash>(entry)) {
    if (const auto found = hash->Find(field); found.valid()) {
      const store::Unpacked stored = Hash::ValueOf(found.element());
      if (!stored.is_integer()) return ctx.reply.Error("ERR hash value is not an integer");
      value = stored.integer;
    }
  }
  if (__builtin_add_overflow(value, amount, &value))
    return ctx.reply.Error("ERR increment or decrement would overflow");
  Edit<Hash> hash(ctx, key, entry);
  (void)hash->Update(field, NumberText(value), HashLimitsOf(ctx.config));
  if (!hash.Commit()) return;
  ctx.NotifyFields("hincrby", key, {&field, 1});
  ctx.reply.Integer(value);
}

void HIncrByFloat(CommandContext& ctx) {
  const std::string_view key = ctx.argv[1], field = ctx.argv[2];
  const auto amount = protocol::ParseLongDouble(ctx.argv[3]);
  if (!amount) return ctx.reply.Error(kNotAFloat);
  if (std::isnan(*amount) || std::isinf(*amount)) return ctx.reply.Error("ERR value is NaN or Infinity");
  const EntryRef entry = FindHashForWrite(ctx, key);
  if (!CheckType(ctx, entry, store::Type::kHash)) return;
  long double sum = *amount;
  if (const Hash* hash = ValueOf<Hash>(entry)) {
    if (const auto found = hash->Find(field); found.valid()) {
      IntScratch scratch;
      const auto value = protocol::ParseLongDouble(Hash::ValueOf(found.element()).Text(scratch));
      if (!value) return ctx.reply.Error("ERR hash value is not a float");
      sum += *value;
    }
  }
  if (std::isnan(sum) || std::isinf(sum)) return ctx.reply.Error("ERR increment would produce NaN or Infinity");
  const std::string text = protocol::LongDoubleText(sum);
  Edit<Hash> hash(ctx, key, entry);
  (void)hash->Update(field, text, HashLimitsOf(ctx.config));
  const int64_t expiry_ms = hash->ExpiryOf(field);
  if (!hash.Commit()) return;
  ctx.NotifyFields("hincrbyfloat", key, {&field, 1});
  // The sum, not the amount: floating point may differ between machines. HSET ends the field's expiry, HINCRBYFLOAT
  // does not.
  ctx.Propagate({"HSET", key, field, text});
  if (expiry_ms != store::kNoExpiry) ctx.Propagate({"HPEXPIREAT", key, NumberText(expiry_ms), "FIELDS", "1", field});
  ctx.reply.Bulk(text);
}

// For reading at most `count` fields without their values, which may be far longer. The first field is the sample.
uint64_t WorkOfFields(const Hash& hash, uint64_t count) {
  return std::min(count, hash.size()) * (kWorkPerElement + store::PackedAt(hash.elements().Begin().element()).size());
}

enum class Wanted : uint8_t { kFields, kValues };

void ReplyAll(CommandContext& ctx, Wanted wanted) {
  const HashView view(ctx, ctx.argv[1]);
  if (!view.ok()) return;
  if (view.size() == 0) return ctx.reply.Array(0);
  if (Offloaded(ctx, wanted == Wanted::kFields ? WorkOfFields(view.hash(), UINT64_MAX) : WorkOf(view.hash()))) return;
  ctx.reply.Array(static_cast<int64_t>(view.size()));
  view.ForEach([&](const uint8_t* element) {
    IntScratch scratch;
    ctx.reply.Bulk((wanted == Wanted::kFields ? store::Unpack(element) : Hash::ValueOf(element)).Text(scratch));
  });
}

void HKeys(CommandContext& ctx) { ReplyAll(ctx, Wanted::kFields); }
void HVals(CommandContext& ctx) { ReplyAll(ctx, Wanted::kValues); }

void HScan(CommandContext& ctx) {
  const std::optional<uint64_t> cursor = ReadCursor(ctx, ctx.argv[2]);
  if (!cursor) return;
  const HashView view(ctx, ctx.argv[1]);
  if (!view.ok()) return;
  if (view.size() == 0) return ReplyEmptyScan(ctx);
  ElementScan scan{.cursor = *cursor};
  if (!ReadElementScan(ctx, scan, "NOVALUES")) return;
  ReplyElementScan(ctx, view.hash(), scan, [&](uint64_t position, int64_t& looked_at, int64_t& found) {
    return view.hash().elements().ScanLeaf(position, [&](const uint8_t* element) {
      ++looked_at;
      if (!view.Shows(element)) return;
      IntScratch scratch;
      const std::string_view field = store::Unpack(element).Text(scratch);
      if (!scan.Matches(field)) return;
      ctx.reply.Bulk(field);
      ++found;
      if (scan.bare) return;
      ctx.reply.Bulk(Hash::ValueOf(element).Text(scratch));
      ++found;
    });
  });
}

void HRandField(CommandContext& ctx) {
  constexpr int64_t kMax = std::numeric_limits<int64_t>::max();
  const bool one = ctx.argv.size() == 2;
  bool with_values = false;
  int64_t count = 1;
  if (!one) {
    protocol::ArgReader args(ctx.argv, 2);
    count = args.NextIntBetween(-kMax, kMax);
    if (args.HasNext()) {
      with_values = args.Check("WITHVALUES");
      if (!with_values) args.SyntaxError();
      args.ExpectEnd();
      if (args.ok() && (count < -kMax / 2 || count > kMax / 2)) args.Fail("ERR value is out of range");
    }
    if (!args.ok()) return ctx.reply.Error(args.error());
  }
  const HashView view(ctx, ctx.argv[1]);
  if (!view.ok()) return;
  const uint64_t size = view.size();
  if (size == 0) return one ? ctx.reply.Null() : ctx.reply.Array(0);
  const store::ElementTree& elements = view.hash().elements();
  const auto tell = [&](const uint8_t* element) {
    IntScratch scratch;
    if (with_values && ctx.reply.version() == 3) ctx.reply.Array(2);
    ctx.reply.Bulk(store::Unpack(element).Text(scratch));
    if (with_values) ctx.reply.Bulk(Hash::ValueOf(element).Text(scratch));
  };
  // Where fields wait for their deletion, a few draws mostly find one that is shown; otherwise those are gathered,
  // once.
  std::vector<const uint8_t*> shown;
  const auto gather = [&] {
    if (shown.empty()) view.ForEach([&shown](const uint8_t* element) { shown.push_back(element); });
  };
  const auto any = [&] {
    for (int draws = 0; shown.empty() && draws < kDrawsMax; ++draws) {
      const uint8_t* element = elements.At(ctx.keyspace.RandomBelow(elements.count())).element();
      if (view.Shows(element)) return element;
    }
    gather();
    return shown[ctx.keyspace.RandomBelow(size)];
  };
  if (one) return tell(any());
  // A negative count can repeat one long field, which a sample would miss.
  const uint64_t work = with_values || count < 0 ? WorkOfRandomElements(view.hash(), count)
                                                 : kHeavyWork * WorkOfFields(view.hash(), static_cast<uint64_t>(count));
  if (Offloaded(ctx, work)) return;
  const uint64_t told = count < 0 ? static_cast<uint64_t>(-count) : std::min(static_cast<uint64_t>(count), size);
  ctx.reply.Array(static_cast<int64_t>(with_values && ctx.reply.version() == 2 ? 2 * told : told));
  if (count < 0) {
    // The same field may come several times.
    for (uint64_t i = 0; i < told && !ctx.ReplyIsLost(static_cast<int64_t>(i)); ++i) tell(any());
  } else if (told == size) {
    view.ForEach(tell);
  } else {
    if (!view.shows_all() || told * kStepsPerSearch > size) gather();
    for (uint64_t index : ChooseIndexes(ctx.keyspace, size, told))
      tell(shown.empty() ? elements.At(index).element() : shown[index]);
  }
}

// ---- rows

constexpr ArgSpec kKeyAndField[] = {{.name = "key", .type = ArgType::kKey, .key_spec = 0}, {.name = "field"}};
constexpr ArgSpec kKeyAndFields[] = {{.name = "key", .type = ArgType::kKey, .key_spec = 0},
                                     {.name = "field", .flags = kMultiple}};
constexpr ArgSpec kFieldAndValue[] = {{.name = "field"}, {.name = "value"}};
constexpr ArgSpec kHSetArgs[] = {
    {.name = "key", .type = ArgType::kKey, .key_spec = 0},
    {.name = "data", .type = ArgType::kBlock, .flags = kMultiple, .children = kFieldAndValue}};
constexpr ArgSpec kFieldAndValueArgs[] = {
    {.name = "key", .type = ArgType::kKey, .key_spec = 0}, {.name = "field"}, {.name = "value"}};
constexpr ArgSpec kIncrByArgs[] = {{.name = "key", .type = ArgType::kKey, .key_spec = 0},
                                   {.name = "field"},
                                   {.name = "increment", .type = ArgType::kInteger}};
constexpr ArgSpec kIncrByFloatArgs[] = {{.name = "key", .type = ArgType::kKey, .key_spec = 0},
                                        {.name = "field"},
                                        {.name = "increment", .type = ArgType::kDouble}};
constexpr ArgSpec kScanArgs[] = {
    {.name = "key", .type = ArgType::kKey, .key_spec = 0},
    {.name = "cursor", .type = ArgType::kInteger},
    {.name = "pattern", .type = ArgType::kPattern, .flags = kOptional, .token = "MATCH"},
    {.name = "count", .type = ArgType::kInteger, .flags = kOptional, .token = "COUNT"},
    {.name = "novalues", .type = ArgType::kPureToken, .flags = kOptional, .token = "NOVALUES", .since = "7.4.0"}};
constexpr ArgSpec kRandOptions[] = {
    {.name = "count", .type = ArgType::kInteger},
    {.name = "withvalues", .type = ArgType::kPureToken, .flags = kOptional, .token = "WITHVALUES"}};
constexpr ArgSpec kRandArgs[] = {
    {.name = "key", .type = ArgType::kKey, .key_spec = 0},
    {.name = "options", .type = ArgType::kBlock, .flags = kOptional, .children = kRandOptions}};
constexpr HistoryEntry kHSetHistory[] = {{"4.0.0", "Accepts multiple `field` and `value` arguments."}};
constexpr HistoryEntry kHDelHistory[] = {{"2.4.0", "Accepts multiple `field` arguments."}};

constexpr CommandRow WholeHashCommand(std::string_view name, CommandHandler handler, std::string_view summary) {
  return {.name = name,
          .arity = 2,
          .flags = kReadOnly | kPlainRead,
          .acl = kAclHash,
          .handler = handler,
          .keys = kReadsKey,
          .group = Group::kHash,
          .since = "2.0.0",
          .complexity = "O(N) for N fields.",
          .summary = summary,
          .args = kOneKey,
          .tips = kUnordered};
}

constexpr CommandRow kHashesTable[] = {
    {.name = "hset",
     .arity = -4,
     .flags = kWrite | kDenyOom | kFast,
     .acl = kAclHash,
     .handler = HSet,
     .keys = kUpdatesKey,
     .group = Group::kHash,
     .since = "2.0.0",
     .complexity = "O(1) per field.",
     .summary = "Sets fields of a hash, creating it if needed.",
     .args = kHSetArgs,
     .history = kHSetHistory},
    {.name = "hget",
     .arity = 3,
     .flags = kReadOnly | kPlainRead | kFast,
     .acl = kAclHash,
     .handler = HGet,
     .keys = kReadsKey,
     .group = Group::kHash,
     .since = "2.0.0",
     .complexity = "O(1)",
     .summary = "Reads a field of a hash.",
     .args = kKeyAndField},
    {.name = "hdel",
     .arity = -3,
     .flags = kWrite | kFast,
     .acl = kAclHash,
     .handler = HDel,
     .keys = kDeletesIn,
     .group = Group::kHash,
     .since = "2.0.0",
     .complexity = "O(N) for N fields given.",
     .summary = "Removes fields of a hash, and deletes the hash if it becomes empty.",
     .args = kKeyAndFields,
     .history = kHDelHistory},
    {.name = "hlen",
     .arity = 2,
     .flags = kReadOnly | kPlainRead | kFast,
     .acl = kAclHash,
     .handler = HLen,
     .keys = kLooksKey,
     .group = Group::kHash,
     .since = "2.0.0",
     .complexity = "O(1)",
     .summary = "Counts the fields of a hash.",
     .args = kOneKey},
    WholeHashCommand("hgetall", HGetAll, "Reads all fields of a hash with their values."),
    {.name = "hsetnx",
     .arity = 4,
     .flags = kWrite | kDenyOom | kFast,
     .acl = kAclHash,
     .handler = HSetNx,
     .keys = kInsertsIn,
     .group = Group::kHash,
     .since = "2.0.0",
     .complexity = "O(1)",
     .summary = "Sets a field of a hash unless it exists.",
     .args = kFieldAndValueArgs},
    {.name = "hmset",
     .arity = -4,
     .flags = kWrite | kDenyOom | kFast,
     .acl = kAclHash,
     .handler = HMSet,
     .keys = kUpdatesKey,
     .group = Group::kHash,
     .since = "2.0.0",
     .complexity = "O(N) for N fields given.",
     .summary = "Sets several fields of a hash.",
     .args = kHSetArgs,
     .deprecated_since = "4.0.0",
     .replaced_by = "`HSET` with multiple field-value pairs"},
    {.name = "hmget",
     .arity = -3,
     .flags = kReadOnly | kPlainRead | kFast,
     .acl = kAclHash,
     .handler = HMGet,
     .keys = kReadsKey,
     .group = Group::kHash,
     .since = "2.0.0",
     .complexity = "O(N) for N fields requested.",
     .summary = "Reads several fields of a hash.",
     .args = kKeyAndFields},
    {.name = "hexists",
     .arity = 3,
     .flags = kReadOnly | kPlainRead | kFast,
     .acl = kAclHash,
     .handler = HExists,
     .keys = kLooksKey,
     .group = Group::kHash,
     .since = "2.0.0",
     .complexity = "O(1)",
     .summary = "Checks whether a hash has a field.",
     .args = kKeyAndField},
    {.name = "hstrlen",
     .arity = 3,
     .flags = kReadOnly | kPlainRead | kFast,
     .acl = kAclHash,
     .handler = HStrLen,
     .keys = kLooksKey,
     .group = Group::kHash,
     .since = "3.2.0",
     .complexity = "O(1)",
     .summary = "Returns the length of a field's value in bytes.",
     .args = kKeyAndField},
    {.name = "hincrby",
     .arity = 4,
     .flags = kWrite | kDenyOom | kFast,
     .acl = kAclHash,
     .handler = HIncrBy,
     .keys = kReadsAndUpdatesKey,
     .group = Group::kHash,
     .since = "2.0.0",
     .complexity = "O(1)",
     .summary = "Adds to the integer a field holds; a missing field counts as 0.",
     .args = kIncrByArgs},
    {.name = "hincrbyfloat",
     .arity = 4,
     .flags = kWrite | kDenyOom | kFast,
     .acl = kAclHash,
     .handler = HIncrByFloat,
     .keys = kReadsAndUpdatesKey,
     .group = Group::kHash,
     .since = "2.6.0",
     .complexity = "O(1)",
     .summary = "Adds to the number a field holds; a missing field counts as 0.",
     .args = kIncrByFloatArgs},
    WholeHashCommand("hkeys", HKeys, "Lists the fields of a hash."),
    WholeHashCommand("hvals", HVals, "Lists the values of a hash."),
    {.name = "hscan",
     .arity = -3,
     .flags = kReadOnly | kPlainRead,
     .acl = kAclHash,
     .handler = HScan,
     .keys = kReadsKey,
     .group = Group::kHash,
     .since = "2.8.0",
     .complexity = "O(1) per call, O(N) for a full iteration over N fields.",
     .summary = "Iterates over the fields and values of a hash in batches.",
     .args = kScanArgs,
     .tips = kNondeterministic},
    {.name = "hrandfield",
     .arity = -2,
     .flags = kReadOnly,
     .acl = kAclHash,
     .handler = HRandField,
     .keys = kReadsKey,
     .group = Group::kHash,
     .since = "6.2.0",
     .complexity = "O(N) for N fields returned.",
     .summary = "Returns random fields of a hash, optionally with their values.",
     .args = kRandArgs,
     .tips = kNondeterministic},
};

}  // namespace

std::span<const CommandRow> HashCommands() { return kHashesTable; }

}  // namespace tessera
