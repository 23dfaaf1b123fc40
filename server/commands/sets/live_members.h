// Keeps expired members of a set away from commands. A primary deletes them, and a node that may not delete hides them.
// Commands from the primary or the AOF see every member. A set without expiries needs one quick check.
#pragma once

#include <memory>
#include <string_view>
#include <vector>

#include "server/commands/edit.h"
#include "server/store/compressed_values.h"
#include "server/store/set_object.h"

namespace tessera {

// Deletes the expired ones among `members`, or all expired members if that is empty. Returns the key's entry after
// that. It may be missing or of another type.
inline store::EntryRef DeleteDueMembers(CommandContext& ctx, std::string_view key, store::EntryRef entry,
                                        Argv members = {}) {
  if (!entry || store::CompressedValues::FirstElementExpiryMs(entry) == store::kNoExpiry) [[likely]]
    return entry;
  if (entry.type() != store::Type::kSet || IsReplay(ctx.session)) return entry;
  constexpr size_t kOthersAtOnce = 100, kMembersPerStep = 100'000;
  for (;; ServeBusIfDue(ctx)) {
    const uint64_t size = entry.object()->size();
    (void)ctx.db().ExpireElements(key, members.empty() ? kMembersPerStep : kOthersAtOnce, members);
    entry = ctx.db().Peek(key);
    if (!entry || !members.empty() || size - entry.object()->size() < kMembersPerStep) return entry;
  }
}

inline store::EntryRef FindSetForWrite(CommandContext& ctx, std::string_view key, Argv members = {}) {
  return DeleteDueMembers(ctx, key, ctx.FindForWrite(key), members);
}

inline bool IsDueMember(const CommandContext& ctx, const store::Set& set, std::string_view member) {
  const int64_t expiry_ms = set.some_expire() ? set.ExpiryOf(member) : store::kNoExpiry;
  return expiry_ms != store::kNoExpiry && expiry_ms < ctx.keyspace.now_ms();
}

// For a command that only reads. `set` may be null.
inline bool HasLiveMember(const CommandContext& ctx, const store::Set* set, std::string_view member) {
  return set != nullptr && set->Contains(member) && !IsDueMember(ctx, *set, member);
}

// For commands that read whole sets. It owns the copies that hide expired members.
class LiveSets {
 public:
  // `entry` is missing or a set, and is invalid afterwards. Returns null if no member is left.
  const store::Set* Of(CommandContext& ctx, std::string_view key, store::EntryRef entry) {
    const auto* set = ValueOf<store::Set>(entry);
    return set != nullptr && set->some_expire() ? WithoutDueMembers(ctx, key, entry) : set;
  }

 private:
  [[gnu::noinline]] const store::Set* WithoutDueMembers(CommandContext& ctx, std::string_view key,
                                                        store::EntryRef entry) {
    const auto* set = ValueOf<store::Set>(DeleteDueMembers(ctx, key, entry));
    // A write must see what a replica will see.
    if (set == nullptr || !set->HasDue(ctx.keyspace.now_ms()) || ctx.row.can_write()) return set;
    auto& copy = static_cast<store::Set&>(*copies_.emplace_back(set->Clone()));
    copy.EraseDue(ctx.keyspace.now_ms(), SIZE_MAX);
    return copy.size() > 0 ? &copy : nullptr;
  }

  std::vector<std::unique_ptr<store::Object>> copies_;
};

}  // namespace tessera
