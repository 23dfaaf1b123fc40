// What the families of sorted set commands share, geo included.
#pragma once

#include <memory>
#include <optional>
#include <vector>

#include "server/commands/edit.h"
#include "server/store/sorted_set_object.h"
#include "server/values/limits.h"

namespace tessera {

inline constexpr std::string_view kScoreIsNaN = "ERR resulting score is not a number (NaN)";
inline constexpr std::string_view kBadScoreRange = "ERR min or max is not a float";

// The bounds of BYSCORE. False if one is no number.
bool ReadScoreRange(std::string_view min, std::string_view max, store::ScoreRange& range);

// A member, with its score where the client wants it: RESP3 then pairs the two, RESP2 puts one after the other.
enum class Scores : uint8_t { kNo, kYes };
inline void BeginElements(CommandContext& ctx, uint64_t count, Scores scores) {
  ctx.reply.Array(static_cast<int64_t>(scores == Scores::kYes && ctx.reply.version() == 2 ? 2 * count : count));
}
inline void ReplyElement(CommandContext& ctx, const uint8_t* element, Scores scores) {
  if (scores == Scores::kYes && ctx.reply.version() > 2) ctx.reply.Array(2);
  store::IntScratch scratch;
  ctx.reply.Bulk(store::SortedSet::MemberOf(element).Text(scratch));
  if (scores == Scores::kYes) ctx.reply.Double(store::SortedSet::ScoreOf(element));
}

// ZADD once its options are known: a score and a member each, the members being every `member_step`-th of a list.
// False when nothing changed.
struct AddOptions {
  bool nx = false, xx = false, gt = false, lt = false, ch = false, incr = false;
};
bool AddToSortedSet(CommandContext& ctx, const AddOptions& options, std::span<const double> scores, Argv members,
                    size_t member_step);

// A member on its way into a result; a view of another value.
struct Scored {
  double score;
  store::Unpacked member;
};
void SortScored(std::vector<Scored>& members);
// Of different members in the order that SortScored makes.
std::unique_ptr<store::SortedSet> MakeSortedSet(CommandContext& ctx, const std::vector<Scored>& members);

// Ends a command that stores a result: the key then holds it, or nothing if it is empty. Replies the number of
// elements. Replicas get the command, or its outcome if Redis 7.2 could not compute it.
enum class OnReplicated : uint8_t { kCommand, kMembers };
void StoreSortedSet(CommandContext& ctx, std::string_view key, std::unique_ptr<store::SortedSet> result,
                    std::string_view event, OnReplicated told = OnReplicated::kCommand);

}  // namespace tessera
