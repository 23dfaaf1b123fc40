// What several sets have in common, together, or apart: SINTER, SUNION, SDIFF, their STORE and CARD forms.
#include <algorithm>
#include <bit>
#include <functional>
#include <memory>
#include <optional>
#include <vector>

#include "server/commands/edit.h"
#include "server/commands/sets/live_members.h"
#include "server/commands/specs.h"
#include "server/commands/table.h"
#include "server/store/hyperloglog.h"
#include "server/store/set_object.h"
#include "server/values/limits.h"

namespace tessera {
namespace {

using store::EntryRef;
using store::IntScratch;
using store::Set;

// The sets under `keys`, null for missing ones. Replies and returns false when a key holds something else. Objects stay
// where they are while other keys are looked at.
bool CollectSets(CommandContext& ctx, Argv keys, LiveSets& live, std::vector<const Set*>& sets) {
  sets.reserve(keys.size());
  for (std::string_view key : keys) {
    const EntryRef entry = ctx.Find(key);
    if (!CheckType(ctx, entry, store::Type::kSet)) return false;
    sets.push_back(live.Of(ctx, key, entry));
  }
  return true;
}

// Of at most `members_max` members of each set.
uint64_t WorkOfUnion(const std::vector<const Set*>& sets, uint64_t members_max = UINT64_MAX) {
  uint64_t work = 0;
  for (const Set* set : sets) work += set != nullptr ? kHeavyWork * WorkOf(*set, members_max) : 0;
  return work;
}

uint64_t WorkOfIntersection(const std::vector<const Set*>& sets) {
  uint64_t smallest = UINT64_MAX;
  for (const Set* set : sets) smallest = std::min(smallest, set != nullptr ? set->size() : 0);
  return WorkOfUnion(sets, smallest) / 2;
}

uint64_t WorkOfDifference(const std::vector<const Set*>& sets) {
  return sets[0] != nullptr ? WorkOfUnion(sets, sets[0]->size()) : 0;
}

// Calls `visit` for members of the intersection until it returns false. O(smallest * sets). It tries about
// `tries_max` members at most.
template <typename Visit>
void Intersect(std::vector<const Set*> sets, Visit visit, uint64_t tries_max = UINT64_MAX) {
  if (std::find(sets.begin(), sets.end(), nullptr) != sets.end()) return;
  std::stable_sort(sets.begin(), sets.end(), [](const Set* a, const Set* b) { return a->size() < b->size(); });
  std::vector<Set::Finder> others;
  for (const Set* set : sets)
    if (set != sets[0]) others.emplace_back(*set);
  uint64_t tries = 0;
  for (Set::Walk walk(*sets[0]); walk.valid() && tries < tries_max; tries += store::kPrefetchMax) {
    const Set::Some members(walk);
    uint32_t everywhere = members.all();
    for (Set::Finder& other : others) everywhere = other.Contains(members, everywhere);
    for (; everywhere != 0; everywhere &= everywhere - 1)
      if (!visit(members[std::countr_zero(everywhere)])) return;
  }
}

using Result = std::unique_ptr<Set>;

bool CanStartUnionAsClone(const Set& set, const store::SetLimits& limits) {
  const bool is_large = set.size() > std::max(limits.intset_entries_max, limits.listpack_entries_max);
  return is_large && set.encoding() == "hashtable" && !set.some_expire();
}

Result Unite(CommandContext& ctx, const std::vector<const Set*>& sets) {
  auto result = std::make_unique<Set>(ctx.keyspace.object_seed());
  const store::SetLimits limits = SetLimitsOf(ctx.config);
  for (const Set* set : sets) {
    if (set == nullptr || IsAbandoned(ctx)) continue;
    if (result->size() == 0 && CanStartUnionAsClone(*set, limits)) {
      result.reset(static_cast<Set*>(set->Clone().release()));
    } else if (result->size() == 0) {
      for (Set::Walk walk(*set); walk.valid(); walk.Next()) result->AddNew(walk.value(), limits);
    } else {
      for (Set::Walk walk(*set); walk.valid(); walk.Next()) (void)result->Add(walk.value(), limits);
    }
  }
  return result;
}

Result Subtract(CommandContext& ctx, const std::vector<const Set*>& sets) {
  auto result = std::make_unique<Set>(ctx.keyspace.object_seed());
  const Set* first = sets[0];
  if (first == nullptr) return result;
  const store::SetLimits limits = SetLimitsOf(ctx.config);
  std::vector<const Set*> others;
  uint64_t members_of_others = 0;
  for (size_t i = 1; i < sets.size(); ++i) {
    if (sets[i] == first) return result;
    if (sets[i] == nullptr) continue;
    others.push_back(sets[i]);
    members_of_others += sets[i]->size();
  }
  // Asking all others about each member, or taking the members of the others away, whichever is less work.
  if (first->size() * (others.size() + 1) / 2 <= first->size() + members_of_others) {
    // The largest is most likely to hold a member.
    std::stable_sort(others.begin(), others.end(), [](const Set* a, const Set* b) { return a->size() > b->size(); });
    std::vector<Set::Finder> finders;
    for (const Set* set : others) finders.emplace_back(*set);
    for (Set::Walk walk(*first); walk.valid();) {
      const Set::Some members(walk);
      uint32_t nowhere = members.all();
      for (Set::Finder& other : finders) nowhere &= ~other.Contains(members, nowhere);
      for (; nowhere != 0; nowhere &= nowhere - 1) result->AddNew(members[std::countr_zero(nowhere)], limits);
    }
    return result;
  }
  for (Set::Walk walk(*first); walk.valid(); walk.Next()) result->AddNew(walk.value(), limits);
  for (const Set* set : others) {
    for (Set::Walk walk(*set); walk.valid() && result->size() > 0; walk.Next()) {
      IntScratch scratch;
      (void)result->Erase(walk.value().Text(scratch));
    }
  }
  return result;
}

Result IntersectAll(CommandContext& ctx, const std::vector<const Set*>& sets) {
  auto result = std::make_unique<Set>(ctx.keyspace.object_seed());
  const store::SetLimits limits = SetLimitsOf(ctx.config);
  Intersect(sets, [&](const store::Unpacked& member) {
    result->AddNew(member, limits);
    return true;
  });
  return result;
}

void ReplySet(CommandContext& ctx, const Set& set) {
  ctx.reply.Set(static_cast<int64_t>(set.size()));
  IntScratch scratch;
  for (Set::Walk walk(set); walk.valid(); walk.Next()) ctx.reply.Bulk(walk.value().Text(scratch));
}

using Operation = Result (*)(CommandContext&, const std::vector<const Set*>&);

uint64_t WorkOfOperation(Operation operation, const std::vector<const Set*>& sets) {
  if (operation == Unite) return WorkOfUnion(sets);
  return operation == Subtract ? WorkOfDifference(sets) : WorkOfIntersection(sets);
}

void Answer(CommandContext& ctx, Operation operation) {
  LiveSets live;
  std::vector<const Set*> sets;
  if (!CollectSets(ctx, ctx.argv.subspan(1), live, sets)) return;
  if (Offloaded(ctx, WorkOfOperation(operation, sets))) return;
  if (sets.size() == 1) return sets[0] == nullptr ? ctx.reply.Set(0) : ReplySet(ctx, *sets[0]);
  Result result = operation(ctx, sets);
  ReplySet(ctx, *result);
  ctx.keyspace.Discard(std::move(result));
}

void StoreResult(CommandContext& ctx, Operation operation, std::string_view event) {
  LiveSets live;
  std::vector<const Set*> sets;
  if (!CollectSets(ctx, ctx.argv.subspan(2), live, sets)) return;
  uint64_t work = WorkOfOperation(operation, sets);
  if (operation == Unite && sets[0] != nullptr && CanStartUnionAsClone(*sets[0], SetLimitsOf(ctx.config))) {
    // The clone shares the leaves of the first set. Each member of the others may cause a copy of one leaf.
    constexpr uint64_t kLeafCopyFactor = 16;
    work = std::min(work, kLeafCopyFactor * WorkOfUnion({sets.begin() + 1, sets.end()}));
  }
  if (Offloaded(ctx, work)) return;
  const std::string_view target = ctx.argv[1];
  Result result = operation(ctx, sets);
  const auto size = static_cast<int64_t>(result->size());
  if (size == 0) {
    EraseTarget(ctx, target);
    return ctx.reply.Integer(0);
  }
  if (!ctx.db().SetObject(target, std::move(result), store::Expiry::None())) return ctx.reply.Error(kOutOfMemory);
  ctx.Notify('s', event, target);
  ctx.reply.Integer(size);
}

void SInter(CommandContext& ctx) {
  LiveSets live;
  std::vector<const Set*> sets;
  if (!CollectSets(ctx, ctx.argv.subspan(1), live, sets)) return;
  if (Offloaded(ctx, WorkOfIntersection(sets))) return;
  const auto mark = ctx.reply.Defer();
  int64_t found = 0;
  Intersect(std::move(sets), [&](const store::Unpacked& member) {
    IntScratch scratch;
    ctx.reply.Bulk(member.Text(scratch));
    ++found;
    return true;
  });
  ctx.reply.EndSet(mark, found);
}

void SUnion(CommandContext& ctx) { Answer(ctx, Unite); }
void SDiff(CommandContext& ctx) { Answer(ctx, Subtract); }
void SInterStore(CommandContext& ctx) { StoreResult(ctx, IntersectAll, "sinterstore"); }
void SUnionStore(CommandContext& ctx) { StoreResult(ctx, Unite, "sunionstore"); }
void SDiffStore(CommandContext& ctx) { StoreResult(ctx, Subtract, "sdiffstore"); }

// ---- counting

// Looking each member up in the other sets needs no memory, but takes too long if there are many sets.
constexpr size_t kSetsLookedUpMax = 8;

struct CountQuery {
  LiveSets live;
  std::vector<const Set*> sets;
  int64_t limit = std::numeric_limits<int64_t>::max();
  bool approximate = false;
};

// numkeys key [key ...] [APPROX] [LIMIT limit]. Replies and returns nothing on an error.
std::optional<CountQuery> ReadCountQuery(CommandContext& ctx, bool takes_approx) {
  constexpr int64_t kMax = std::numeric_limits<int64_t>::max();
  protocol::ArgReader args(ctx.argv, 1);
  const int64_t key_count = args.NextIntBetween(1, kMax, "ERR numkeys should be greater than 0");
  if (args.ok() && static_cast<uint64_t>(key_count) > ctx.argv.size() - 2)
    args.Fail("ERR Number of keys can't be greater than number of args");
  if (args.ok()) args.Skip(static_cast<size_t>(key_count));
  CountQuery query;
  while (args.HasNext()) {
    if (args.Check("LIMIT", 1)) {
      query.limit = args.NextIntBetween(0, kMax, "ERR LIMIT can't be negative");
      if (query.limit == 0) query.limit = kMax;
    } else if (takes_approx && args.Check("APPROX")) {
      query.approximate = true;
    } else {
      args.SyntaxError();
    }
  }
  if (!args.ok()) return ctx.reply.Error(args.error()), std::nullopt;
  if (!CollectSets(ctx, ctx.argv.subspan(2, static_cast<size_t>(key_count)), query.live, query.sets))
    return std::nullopt;
  return query;
}

// The members of `set` that are in none of `others`, up to `limit`. Allocates no result.
int64_t CountOwnMembers(const Set& set, std::span<const Set* const> others, int64_t limit) {
  if (others.empty()) return std::min(static_cast<int64_t>(set.size()), limit);
  std::vector<Set::Finder> finders;
  for (const Set* other : others) finders.emplace_back(*other);
  int64_t count = 0;
  for (Set::Walk walk(set); walk.valid() && count < limit;) {
    const Set::Some members(walk);
    uint32_t nowhere = members.all();
    for (Set::Finder& other : finders) nowhere &= ~other.Contains(members, nowhere);
    count += std::popcount(nowhere);
  }
  return std::min(count, limit);
}

int64_t CountUnion(CommandContext& ctx, std::vector<const Set*> sets, int64_t limit) {
  int64_t count = 0;
  if (sets.size() <= kSetsLookedUpMax) {
    std::ranges::sort(sets, std::greater(), &Set::size);
    for (size_t i = 0; i < sets.size(); ++i)
      count += CountOwnMembers(*sets[i], std::span(sets).first(i), limit - count);
    return count;
  }
  auto seen = std::make_unique<Set>(ctx.keyspace.object_seed());
  const store::SetLimits limits = SetLimitsOf(ctx.config);
  for (const Set* set : sets) {
    for (Set::Walk walk(*set); walk.valid() && count < limit; walk.Next()) {
      (void)seen->Add(walk.value(), limits);
      count = static_cast<int64_t>(seen->size());
    }
  }
  ctx.keyspace.Discard(std::move(seen));
  return count;
}

int64_t EstimateUnion(const std::vector<const Set*>& sets, int64_t limit) {
  namespace hll = store::hyperloglog;
  constexpr int64_t kMembersBetweenEstimates = 4096;
  hll::Registers registers = {};
  const auto estimate = [&] { return std::min(static_cast<int64_t>(hll::Count(registers)), limit); };
  int64_t observed = 0;
  for (const Set* set : sets) {
    for (Set::Walk walk(*set); walk.valid(); walk.Next()) {
      IntScratch scratch;
      const hll::Observation seen = hll::Observe(walk.value().Text(scratch));
      registers[seen.index] = std::max(registers[seen.index], seen.run);
      ++observed;
      if (observed >= limit && observed % kMembersBetweenEstimates == 0 && estimate() == limit) return limit;
    }
  }
  return estimate();
}

void SInterCard(CommandContext& ctx) {
  std::optional<CountQuery> query = ReadCountQuery(ctx, false);
  if (!query) return;
  int64_t found = 0;
  const uint64_t work = WorkOfIntersection(query->sets);
  const bool only_probes = IsLong(ctx, work);
  const auto count = [&](const store::Unpacked&) { return ++found != query->limit; };
  Intersect(std::move(query->sets), count, only_probes ? ElementsToProbe(ctx) / kHeavyWork : UINT64_MAX);
  if (only_probes && found != query->limit) return Offload(ctx, work);
  ctx.reply.Integer(found);
}

void SUnionCard(CommandContext& ctx) {
  std::optional<CountQuery> query = ReadCountQuery(ctx, true);
  if (!query) return;
  std::erase(query->sets, nullptr);
  const bool walks = query->approximate || query->sets.size() > 1;
  if (walks && Offloaded(ctx, WorkOfUnion(query->sets, static_cast<uint64_t>(query->limit)))) return;
  ctx.reply.Integer(query->approximate ? EstimateUnion(query->sets, query->limit)
                                       : CountUnion(ctx, query->sets, query->limit));
}

void SDiffCard(CommandContext& ctx) {
  std::optional<CountQuery> query = ReadCountQuery(ctx, false);
  if (!query) return;
  std::vector<const Set*>& sets = query->sets;
  if (sets[0] == nullptr) return ctx.reply.Integer(0);
  std::erase(sets, nullptr);
  if (sets.size() > 1 && Offloaded(ctx, WorkOfDifference(sets))) return;
  if (sets.size() <= kSetsLookedUpMax)
    return ctx.reply.Integer(CountOwnMembers(*sets[0], std::span(sets).subspan(1), query->limit));
  Result result = Subtract(ctx, sets);
  ctx.reply.Integer(std::min(static_cast<int64_t>(result->size()), query->limit));
  ctx.keyspace.Discard(std::move(result));
}

// ---- rows

constexpr KeySpec kReadsKeys[] = {{.flags = kKeyRO | kKeyAccess, .index = 1, .last_key = -1}};
constexpr KeySpec kStores[] = {{.flags = kKeyOW | kKeyUpdate, .index = 1},
                               {.flags = kKeyRO | kKeyAccess, .index = 2, .last_key = -1}};
// Redis says of this one alone that it reads what it overwrites.
constexpr KeySpec kInterStores[] = {{.flags = kKeyRW | kKeyUpdate, .index = 1},
                                    {.flags = kKeyRO | kKeyAccess, .index = 2, .last_key = -1}};
constexpr KeySpec kCounts[] = {
    {.flags = kKeyRO | kKeyAccess, .index = 1, .find = KeySpec::Find::kKeyNum, .keynum_index = 0, .first_key = 1}};
constexpr ArgSpec kStoreArgs[] = {{.name = "destination", .type = ArgType::kKey, .key_spec = 0},
                                  {.name = "key", .type = ArgType::kKey, .flags = kMultiple, .key_spec = 1}};
constexpr ArgSpec kCardArgs[] = {{.name = "numkeys", .type = ArgType::kInteger},
                                 {.name = "key", .type = ArgType::kKey, .flags = kMultiple, .key_spec = 0},
                                 {.name = "limit", .type = ArgType::kInteger, .flags = kOptional, .token = "LIMIT"}};
constexpr ArgSpec kUnionCardArgs[] = {
    kCardArgs[0],
    kCardArgs[1],
    {.name = "approx", .type = ArgType::kPureToken, .flags = kOptional, .token = "APPROX"},
    kCardArgs[2]};

constexpr CommandRow SetAlgebraCommand(std::string_view name, CommandHandler handler, std::string_view complexity,
                                       std::string_view summary) {
  return {.name = name,
          .arity = -2,
          .flags = kReadOnly,
          .acl = kAclSet,
          .handler = handler,
          .keys = kReadsKeys,
          .group = Group::kSet,
          .since = "1.0.0",
          .complexity = complexity,
          .summary = summary,
          .args = kSomeKeys,
          .tips = kUnordered};
}

constexpr CommandRow SetCardCommand(std::string_view name, CommandHandler handler, std::string_view since,
                                    std::string_view complexity, std::string_view summary,
                                    std::span<const ArgSpec> args) {
  return {.name = name,
          .arity = -3,
          .flags = kReadOnly | kMovableKeys,
          .acl = kAclSet,
          .handler = handler,
          .keys = kCounts,
          .group = Group::kSet,
          .since = since,
          .complexity = complexity,
          .summary = summary,
          .args = args};
}

constexpr CommandRow SetStoreCommand(std::string_view name, CommandHandler handler, std::span<const KeySpec> keys,
                                     std::string_view complexity, std::string_view summary) {
  return {.name = name,
          .arity = -3,
          .flags = kWrite | kDenyOom,
          .acl = kAclSet,
          .handler = handler,
          .keys = keys,
          .group = Group::kSet,
          .since = "1.0.0",
          .complexity = complexity,
          .summary = summary,
          .args = kStoreArgs};
}

constexpr CommandRow kSetAlgebraTable[] = {
    SetAlgebraCommand("sinter", SInter, "O(N*M) for M sets, the smallest of N members.",
                      "Returns the members that are in all of the sets."),
    SetCardCommand("sintercard", SInterCard, "7.0.0", "O(N*M) for M sets, the smallest of N members.",
                   "Counts the members that are in all of the sets, up to a limit.", kCardArgs),
    SetStoreCommand("sinterstore", SInterStore, kInterStores, "O(N*M) for M sets, the smallest of N members.",
                    "Stores the members that are in all of the sets."),
    SetAlgebraCommand("sunion", SUnion, "O(N) for N members in all sets.",
                      "Returns the members that are in any of the sets."),
    SetCardCommand("sunioncard", SUnionCard, "8.10.0", "O(N) for N members in all sets.",
                   "Counts or estimates the members that are in any of the sets, up to a limit.", kUnionCardArgs),
    SetStoreCommand("sunionstore", SUnionStore, kStores, "O(N) for N members in all sets.",
                    "Stores the members that are in any of the sets."),
    SetAlgebraCommand("sdiff", SDiff, "O(N) for N members in all sets.",
                      "Returns the members that are only in the first set."),
    SetCardCommand("sdiffcard", SDiffCard, "8.10.0", "O(N) for N members in all sets.",
                   "Counts the members that are only in the first set, up to a limit.", kCardArgs),
    SetStoreCommand("sdiffstore", SDiffStore, kStores, "O(N) for N members in all sets.",
                    "Stores the members that are only in the first set."),
};

}  // namespace

std::span<const CommandRow> SetAlgebraCommands() { return kSetAlgebraTable; }

}  // namespace tessera
