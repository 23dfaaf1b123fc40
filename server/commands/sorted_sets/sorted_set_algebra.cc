// What several sorted sets have in common, together, or apart: ZINTER, ZUNION, ZDIFF, their STORE forms, ZINTERCARD.
// Plain sets take part with a score of 1 for each member.
#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <boost/unordered/unordered_flat_map.hpp>
#include <cmath>
#include <memory>
#include <optional>
#include <span>
#include <utility>
#include <vector>

#include "server/commands/sets/live_members.h"
#include "server/commands/sorted_sets/sorted_sets.h"
#include "server/commands/table.h"
#include "server/store/hash.h"
#include "server/store/set_object.h"

namespace tessera {
namespace {

using store::EntryRef;
using store::IntScratch;
using store::Set;
using store::SortedSet;
using store::Unpacked;

enum class Operation : uint8_t { kUnion, kInter, kDiff };
enum class Aggregate : uint8_t { kSum, kMin, kMax };

// To search a set for one member costs about as much as to look at so many of its members in passing.
constexpr uint64_t kPassedPerSearch = 4;

// A sorted set, a set, or nothing under a key. Objects stay where they are while other keys are looked at.
struct Input {
  const SortedSet* sorted = nullptr;
  const Set* plain = nullptr;
  double weight = 1;
  bool counts = false;  // each member as 1, whatever its score

  uint64_t size() const { return sorted != nullptr ? sorted->size() : plain != nullptr ? plain->size() : 0; }
  // Of at most kPrefetchMax members those that are there, moved to the front.
  std::span<Unpacked> Keep(std::span<Unpacked> members) const {
    std::optional<double> scores[store::kPrefetchMax];
    if (sorted != nullptr) sorted->Scores(members, scores);
    size_t kept = 0;
    for (size_t i = 0; i < members.size(); ++i)
      if (scores[i] || (plain != nullptr && plain->Contains(members[i]))) members[kept++] = members[i];
    return members.first(kept);
  }
  // The scores of those that are there.
  std::vector<std::optional<double>> Find(const std::vector<Unpacked>& members) const {
    std::vector<std::optional<double>> scores(members.size());
    if (sorted != nullptr) {
      sorted->Scores(members, scores.data());
      for (auto& score : scores) score = score && counts ? 1.0 : score;
    } else if (plain != nullptr) {
      for (size_t i = 0; i < members.size(); ++i)
        if (plain->Contains(members[i])) scores[i] = 1.0;
    }
    return scores;
  }
  // Calls `visit(member, score)` until it returns false.
  template <typename Visit>
  void ForEach(Visit visit) const {
    if (sorted != nullptr) {
      for (auto at = sorted->elements().Begin(); at.valid(); at.Next()) {
        if (!visit(SortedSet::MemberOf(at.element()), counts ? 1.0 : SortedSet::ScoreOf(at.element()))) return;
      }
    } else if (plain != nullptr) {
      for (Set::Walk walk(*plain); walk.valid(); walk.Next()) {
        if (!visit(walk.value(), 1.0)) return;
      }
    }
  }
};

struct Query {
  LiveSets live;
  std::vector<Input> inputs;
  Aggregate aggregate = Aggregate::kSum;
  bool counts = false;  // AGGREGATE COUNT: the sum of the weights
  Scores with_scores = Scores::kNo;
  int64_t limit = 0;       // ZINTERCARD
  uint64_t hash_seed = 0;  // members come from users
  // Zero times infinity counts as 0. Redis applies this only to the first input of an intersection, and so did the
  // writers of some stored AOFs. Their commands must keep that result, and Redis cannot compute ours.
  bool keeps_nan_products = false;
  bool had_nan_product = false;
};

enum class Form : uint8_t { kReply, kStore, kCount };

// From the number of keys on. Replies and returns false when something is wrong.
bool ReadQuery(CommandContext& ctx, Operation operation, Form form, Query& query) {
  query.hash_seed = ctx.keyspace.hash_seed();
  protocol::ArgReader args(ctx.argv, form == Form::kStore ? 2 : 1);
  const auto count = args.NextInt<int64_t>();
  if (args.ok() && count < 1) {
    args.Fail(fmt::format("ERR at least 1 input key is needed for '{}' command", ctx.row.name));
  }
  if (args.ok() && static_cast<uint64_t>(count) > args.Remaining()) args.SyntaxError();
  for (int64_t i = 0; args.ok() && i < count; ++i) {
    const std::string_view key = args.Next();
    const EntryRef entry = ctx.Find(key);
    Input input;
    if (entry && entry.type() == store::Type::kZset) {
      input.sorted = ValueOf<SortedSet>(entry);
    } else if (entry && entry.type() == store::Type::kSet) {
      input.plain = query.live.Of(ctx, key, entry);
    } else if (entry) {
      args.Fail(kWrongType);
    }
    query.inputs.push_back(input);
  }
  const bool combines = operation != Operation::kDiff && form != Form::kCount;
  while (args.HasNext()) {
    if (combines && args.Check("WEIGHTS", query.inputs.size())) {
      for (Input& input : query.inputs) input.weight = args.NextDouble("ERR weight value is not a float");
    } else if (combines && args.Check("AGGREGATE", 1)) {
      query.counts = args.Check("COUNT");
      if (query.counts || args.Check("SUM"))
        query.aggregate = Aggregate::kSum;
      else if (args.Check("MIN"))
        query.aggregate = Aggregate::kMin;
      else if (args.Check("MAX"))
        query.aggregate = Aggregate::kMax;
      else
        args.SyntaxError();
    } else if (form == Form::kReply && args.Check("WITHSCORES")) {
      query.with_scores = Scores::kYes;
    } else if (form == Form::kCount && args.Check("LIMIT", 1)) {
      query.limit = args.NextIntBetween(0, std::numeric_limits<int64_t>::max(), "ERR LIMIT can't be negative");
    } else {
      args.SyntaxError();
    }
  }
  if (!args.ok()) {
    ctx.reply.Error(args.error());
    return false;
  }
  for (Input& input : query.inputs) input.counts = query.counts;
  // From the smallest on: fewer members to look for, and the order in which scores are summed up.
  if (operation != Operation::kDiff) {
    std::stable_sort(query.inputs.begin(), query.inputs.end(),
                     [](const Input& a, const Input& b) { return a.size() < b.size(); });
  }
  return true;
}

uint64_t WorkOfQuery(const Query& query, Operation operation) {
  const uint64_t members_max = operation == Operation::kUnion ? UINT64_MAX : query.inputs.front().size();
  uint64_t work = 0;
  for (const Input& input : query.inputs) {
    if (input.sorted != nullptr) work += kHeavyWork * WorkOf(*input.sorted, members_max);
    if (input.plain != nullptr) work += kHeavyWork * WorkOf(*input.plain, members_max);
  }
  return work;
}

double Weighted(double score, double weight) {
  const double product = score * weight;
  return std::isnan(product) ? 0 : product;
}

double Combine(Aggregate aggregate, double score, double other) {
  switch (aggregate) {
    case Aggregate::kSum:
      score += other;
      return std::isnan(score) ? 0 : score;  // infinities of both signs
    case Aggregate::kMin:
      return other < score ? other : score;
    case Aggregate::kMax:
      return other > score ? other : score;
  }
  return score;
}

struct MemberHash {
  using is_avalanching = void;  // so that the table does not mix it again
  uint64_t seed;
  size_t operator()(const Unpacked& member) const {
    if (!member.is_integer()) return store::HashKey(member.text, seed);
    return store::HashKey({reinterpret_cast<const char*>(&member.integer), sizeof(member.integer)}, ~seed);
  }
};
struct SameMember {
  bool operator()(const Unpacked& a, const Unpacked& b) const {
    return a.form == b.form && a.integer == b.integer && a.text == b.text;
  }
};

// Where members stand in a vector.
using Places = boost::unordered_flat_map<Unpacked, size_t, MemberHash, SameMember>;

// Calls `visit(i, score)` for each members[i] that `input` has, once, in any order.
template <typename Visit>
void ForEachIn(const Input& input, const std::vector<Scored>& members, uint64_t hash_seed, Visit visit) {
  if (input.size() / kPassedPerSearch >= members.size()) {
    std::vector<Unpacked> wanted;
    wanted.reserve(members.size());
    for (const Scored& scored : members) wanted.push_back(scored.member);
    const std::vector<std::optional<double>> scores = input.Find(wanted);
    for (size_t i = 0; i < members.size(); ++i)
      if (scores[i]) visit(i, *scores[i]);
    return;
  }
  Places places(members.size(), MemberHash{hash_seed});
  for (size_t i = 0; i < members.size(); ++i) places.emplace(members[i].member, i);
  input.ForEach([&](const Unpacked& member, double score) {
    if (const auto place = places.find(member); place != places.end()) visit(place->second, score);
    return true;
  });
}

std::vector<Scored> MembersOf(const Input& input) {
  std::vector<Scored> members;
  members.reserve(input.size());
  input.ForEach([&](const Unpacked& member, double score) {
    members.push_back({Weighted(score, input.weight), member});
    return true;
  });
  return members;
}

std::vector<Scored> Unite(const CommandContext& ctx, const Query& query) {
  std::vector<Scored> result;
  Places places(query.inputs.back().size(), MemberHash{query.hash_seed});
  for (const Input& input : query.inputs) {
    if (IsAbandoned(ctx)) return {};
    input.ForEach([&](const Unpacked& member, double score) {
      const double weighted = Weighted(score, input.weight);
      const auto [place, is_new] = places.try_emplace(member, result.size());
      if (is_new) {
        result.push_back({weighted, member});
      } else {
        double& sum = result[place->second].score;
        sum = Combine(query.aggregate, sum, weighted);
      }
      return true;
    });
  }
  return result;
}

std::vector<Scored> Intersect(Query& query) {
  std::vector<Scored> members = MembersOf(query.inputs.front());
  for (auto input = query.inputs.begin() + 1; input != query.inputs.end() && !members.empty(); ++input) {
    std::vector<Scored> common;
    common.reserve(members.size());
    ForEachIn(*input, members, query.hash_seed, [&](size_t i, double score) {
      const double product = score * input->weight;
      query.had_nan_product |= std::isnan(product);
      const double weighted = query.keeps_nan_products ? product : Weighted(score, input->weight);
      common.push_back({Combine(query.aggregate, members[i].score, weighted), members[i].member});
    });
    members = std::move(common);
  }
  return members;
}

std::vector<Scored> Subtract(const Query& query) {
  std::vector<Scored> members = MembersOf(query.inputs.front());
  for (auto input = query.inputs.begin() + 1; input != query.inputs.end() && !members.empty(); ++input) {
    std::vector<bool> elsewhere(members.size());
    ForEachIn(*input, members, query.hash_seed, [&](size_t i, double) { elsewhere[i] = true; });
    std::vector<Scored> left;
    for (size_t i = 0; i < members.size(); ++i) {
      if (!elsewhere[i]) left.push_back(members[i]);
    }
    members = std::move(left);
  }
  return members;
}

// In the order of a sorted set.
std::vector<Scored> Compute(const CommandContext& ctx, Query& query, Operation operation) {
  std::vector<Scored> result = operation == Operation::kUnion   ? Unite(ctx, query)
                               : operation == Operation::kInter ? Intersect(query)
                                                                : Subtract(query);
  if (IsAbandoned(ctx)) return {};
  SortScored(result);
  return result;
}

void ReplyComputed(CommandContext& ctx, Operation operation) {
  Query query;
  if (!ReadQuery(ctx, operation, Form::kReply, query)) return;
  if (Offloaded(ctx, WorkOfQuery(query, operation))) return;
  const std::vector<Scored> result = Compute(ctx, query, operation);
  BeginElements(ctx, result.size(), query.with_scores);
  for (const Scored& scored : result) {
    if (query.with_scores == Scores::kYes && ctx.reply.version() > 2) ctx.reply.Array(2);
    IntScratch scratch;
    ctx.reply.Bulk(scored.member.Text(scratch));
    if (query.with_scores == Scores::kYes) ctx.reply.Double(scored.score);
  }
}

void StoreComputed(CommandContext& ctx, Operation operation, std::string_view event) {
  Query query;
  if (!ReadQuery(ctx, operation, Form::kStore, query)) return;
  if (Offloaded(ctx, WorkOfQuery(query, operation))) return;
  query.keeps_nan_products = IsReplay(ctx.session);
  auto result = MakeSortedSet(ctx, Compute(ctx, query, operation));
  StoreSortedSet(ctx, ctx.argv[1], std::move(result), event,
                 query.counts || query.had_nan_product ? OnReplicated::kMembers : OnReplicated::kCommand);
}

void ZUnion(CommandContext& ctx) { ReplyComputed(ctx, Operation::kUnion); }
void ZInter(CommandContext& ctx) { ReplyComputed(ctx, Operation::kInter); }
void ZDiff(CommandContext& ctx) { ReplyComputed(ctx, Operation::kDiff); }
void ZUnionStore(CommandContext& ctx) { StoreComputed(ctx, Operation::kUnion, "zunionstore"); }
void ZInterStore(CommandContext& ctx) { StoreComputed(ctx, Operation::kInter, "zinterstore"); }
void ZDiffStore(CommandContext& ctx) { StoreComputed(ctx, Operation::kDiff, "zdiffstore"); }

// Some members at a time, to stop soon when there are enough.
[[gnu::flatten]] int64_t CountCommon(const Query& query, uint64_t tries_max = UINT64_MAX) {
  const int64_t limit = query.limit == 0 ? std::numeric_limits<int64_t>::max() : query.limit;
  std::array<Unpacked, store::kPrefetchMax> members;
  size_t gathered = 0;
  int64_t count = 0;
  const auto count_gathered = [&] {
    std::span<Unpacked> common(members.data(), std::exchange(gathered, 0));
    for (const Input& input : std::span(query.inputs).subspan(1)) common = input.Keep(common);
    count += static_cast<int64_t>(common.size());
  };
  query.inputs.front().ForEach([&](const Unpacked& member, double) {
    members[gathered++] = member;
    if (gathered == members.size()) count_gathered();
    return count < limit && tries_max-- > 0;
  });
  count_gathered();
  return std::min(count, limit);
}

void ZInterCard(CommandContext& ctx) {
  Query query;
  if (!ReadQuery(ctx, Operation::kInter, Form::kCount, query)) return;
  if (const uint64_t work = WorkOfQuery(query, Operation::kInter); IsLong(ctx, work)) {
    const bool ends_soon = query.limit != 0 && CountCommon(query, ElementsToProbe(ctx) / kHeavyWork) == query.limit;
    return ends_soon ? ctx.reply.Integer(query.limit) : Offload(ctx, work);
  }
  const bool alike = query.inputs.back().size() / kPassedPerSearch < query.inputs.front().size();
  ctx.reply.Integer(query.limit == 0 && alike ? static_cast<int64_t>(Intersect(query).size()) : CountCommon(query));
}

// ---- rows

constexpr KeySpec kReadsKeys[] = {
    {.flags = kKeyRO | kKeyAccess, .index = 1, .find = KeySpec::Find::kKeyNum, .first_key = 1}};
constexpr ArgSpec kAggregateChoice[] = {
    {.name = "sum", .type = ArgType::kPureToken, .token = "SUM"},
    {.name = "min", .type = ArgType::kPureToken, .token = "MIN"},
    {.name = "max", .type = ArgType::kPureToken, .token = "MAX"},
    {.name = "count", .type = ArgType::kPureToken, .token = "COUNT", .since = "8.8.0"}};
constexpr HistoryEntry kCombineHistory[] = {{"8.8.0", "Added `COUNT` aggregate option."}};
constexpr ArgSpec kCombineArgs[] = {
    {.name = "numkeys", .type = ArgType::kInteger},
    {.name = "key", .type = ArgType::kKey, .flags = kMultiple, .key_spec = 0},
    {.name = "weight", .type = ArgType::kInteger, .flags = kOptional | kMultiple, .token = "WEIGHTS"},
    {.name = "aggregate",
     .type = ArgType::kOneOf,
     .flags = kOptional,
     .token = "AGGREGATE",
     .children = kAggregateChoice},
    {.name = "withscores", .type = ArgType::kPureToken, .flags = kOptional, .token = "WITHSCORES"}};
constexpr ArgSpec kDiffArgs[] = {
    {.name = "numkeys", .type = ArgType::kInteger},
    {.name = "key", .type = ArgType::kKey, .flags = kMultiple, .key_spec = 0},
    {.name = "withscores", .type = ArgType::kPureToken, .flags = kOptional, .token = "WITHSCORES"}};
constexpr KeySpec kStores[] = {
    {.flags = kKeyOW | kKeyUpdate, .index = 1},
    {.flags = kKeyRO | kKeyAccess, .index = 2, .find = KeySpec::Find::kKeyNum, .first_key = 1}};
constexpr ArgSpec kCombineStoreArgs[] = {
    {.name = "destination", .type = ArgType::kKey, .key_spec = 0},
    {.name = "numkeys", .type = ArgType::kInteger},
    {.name = "key", .type = ArgType::kKey, .flags = kMultiple, .key_spec = 1},
    {.name = "weight", .type = ArgType::kInteger, .flags = kOptional | kMultiple, .token = "WEIGHTS"},
    {.name = "aggregate",
     .type = ArgType::kOneOf,
     .flags = kOptional,
     .token = "AGGREGATE",
     .children = kAggregateChoice}};
constexpr ArgSpec kDiffStoreArgs[] = {{.name = "destination", .type = ArgType::kKey, .key_spec = 0},
                                      {.name = "numkeys", .type = ArgType::kInteger},
                                      {.name = "key", .type = ArgType::kKey, .flags = kMultiple, .key_spec = 1}};
constexpr ArgSpec kCardArgs[] = {{.name = "numkeys", .type = ArgType::kInteger},
                                 {.name = "key", .type = ArgType::kKey, .flags = kMultiple, .key_spec = 0},
                                 {.name = "limit", .type = ArgType::kInteger, .flags = kOptional, .token = "LIMIT"}};

constexpr CommandRow SortedAlgebraCommand(std::string_view name, CommandHandler handler, std::string_view since,
                                          std::string_view complexity, std::string_view summary,
                                          std::span<const ArgSpec> args, std::span<const HistoryEntry> history = {}) {
  return {.name = name,
          .arity = -3,
          .flags = kReadOnly | kMovableKeys,
          .acl = kAclSortedSet,
          .handler = handler,
          .keys = kReadsKeys,
          .group = Group::kSortedSet,
          .since = since,
          .complexity = complexity,
          .summary = summary,
          .args = args,
          .history = history};
}

constexpr CommandRow SortedStoreCommand(std::string_view name, CommandHandler handler, std::string_view since,
                                        std::string_view complexity, std::string_view summary,
                                        std::span<const ArgSpec> args, std::span<const HistoryEntry> history = {}) {
  return {.name = name,
          .arity = -4,
          .flags = kWrite | kDenyOom | kMovableKeys,
          .acl = kAclSortedSet,
          .handler = handler,
          .keys = kStores,
          .group = Group::kSortedSet,
          .since = since,
          .complexity = complexity,
          .summary = summary,
          .args = args,
          .history = history};
}

constexpr CommandRow kSortedSetAlgebraTable[] = {
    SortedAlgebraCommand("zunion", ZUnion, "6.2.0", "O(N + M*log(M)) for N members of all sets, M different ones.",
                         "Returns the union of sorted sets, with combined scores.", kCombineArgs, kCombineHistory),
    SortedAlgebraCommand(
        "zinter", ZInter, "6.2.0", "O(N*K*log(N) + M*log(M)) for K sets, the smallest of N members, M in common.",
        "Returns the intersection of sorted sets, with combined scores.", kCombineArgs, kCombineHistory),
    SortedAlgebraCommand("zdiff", ZDiff, "6.2.0",
                         "O(N*K*log(N) + M*log(M)) for K sets, the first of N members, M of them nowhere else.",
                         "Returns the members that are only in the first sorted set.", kDiffArgs),
    SortedStoreCommand("zunionstore", ZUnionStore, "2.0.0",
                       "O(N + M*log(M)) for N members of all sets, M different ones.",
                       "Stores the union of sorted sets, with combined scores.", kCombineStoreArgs, kCombineHistory),
    SortedStoreCommand("zinterstore", ZInterStore, "2.0.0",
                       "O(N*K*log(N) + M*log(M)) for K sets, the smallest of N members, M in common.",
                       "Stores the intersection of sorted sets, with combined scores.", kCombineStoreArgs,
                       kCombineHistory),
    SortedStoreCommand("zdiffstore", ZDiffStore, "6.2.0",
                       "O(N*K*log(N) + M*log(M)) for K sets, the first of N members, M of them nowhere else.",
                       "Stores the members that are only in the first sorted set.", kDiffStoreArgs),
    SortedAlgebraCommand("zintercard", ZInterCard, "7.0.0", "O(N*K*log(N)) for K sets, the smallest of N members.",
                         "Counts the members that are in all of the sorted sets, up to a limit.", kCardArgs),
};

}  // namespace

std::span<const CommandRow> SortedSetAlgebraCommands() { return kSortedSetAlgebraTable; }

}  // namespace tessera
