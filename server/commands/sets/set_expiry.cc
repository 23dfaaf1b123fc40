// Expiry of single members of a set, as in Redis 8.12. The commands propagate their effects as SADD, SREM, SPEXPIREAT
// and SPERSIST.
#include <fmt/format.h>

#include <algorithm>
#include <optional>
#include <vector>

#include "server/commands/hashes/hash_arguments.h"
#include "server/commands/hashes/hash_expiry.h"
#include "server/commands/sets/live_members.h"
#include "server/commands/specs.h"
#include "server/commands/table.h"
#include "server/values/limits.h"

namespace tessera {
namespace {

using protocol::ArgReader;
using store::EntryRef;
using store::kNoExpiry;
using store::Set;

struct TimeForm {
  int64_t BaseMs(const CommandContext& ctx) const { return relative ? ctx.now.unix_ms : 0; }

  std::string_view option;  // of SADDEX
  int64_t unit_ms;
  bool relative;
};
constexpr TimeForm kEx = {"EX", 1000, true}, kPx = {"PX", 1, true}, kExAt = {"EXAT", 1000, false},
                   kPxAt = {"PXAT", 1, false};

// Reads "MEMBERS count member ..." among options in any order. `read_option` returns false if it takes nothing.
template <typename ReadOption>
Argv ReadMembersAndOptions(const CommandContext& ctx, ArgReader& args, std::string_view count_error,
                           const ReadOption& read_option) {
  Argv members;
  while (args.HasNext()) {
    if (args.Check("MEMBERS")) {
      if (!members.empty()) args.Fail("ERR MEMBERS keyword specified multiple times");
      const auto count = static_cast<size_t>(args.NextIntBetween(1, INT32_MAX, count_error));
      if (count > args.Remaining()) args.Fail("ERR wrong number of arguments");
      if (!args.ok()) break;
      members = ctx.argv.subspan(args.index(), count);
      args.Skip(count);
    } else if (!read_option()) {
      args.Fail(fmt::format("ERR unknown argument: {}", args.Peek().substr(0, 128)));
    }
  }
  if (members.empty()) args.Fail("ERR missing MEMBERS argument");
  return members;
}

// For a command without options. Empty after an error reply.
Argv ReadOnlyMembers(CommandContext& ctx) {
  ArgReader args(ctx.argv, 2);
  if (!args.Check("MEMBERS")) args.Fail("ERR Mandatory argument MEMBERS is missing or not at the right position");
  const int64_t count = args.NextIntBetween(1, INT64_MAX, "ERR Number of members must be a positive integer");
  if (static_cast<size_t>(count) != args.Remaining())
    args.Fail("ERR The `nummembers` parameter must match the number of arguments");
  if (args.ok()) return ctx.argv.subspan(4);
  ctx.reply.Error(args.error());
  return {};
}

// One command's change of a set. It gives members one expiry, which may be kNoExpiry or lie in the past.
class ExpiryEdit {
 public:
  ExpiryEdit(CommandContext& ctx, EntryRef entry, int64_t expiry_ms)
      : ctx_(ctx),
        expiry_ms_(expiry_ms),
        deletes_(expiry_ms != kNoExpiry && IsAlreadyExpired(ctx, expiry_ms)),
        set_(ctx, ctx.argv[1], entry) {}

  const Set& set() { return *set_; }
  bool deletes() const { return deletes_; }
  size_t changes() const { return added_.size() + changed_.size(); }

  void Add(std::string_view member) {
    if (!deletes_ && set_->Add(member, SetLimitsOf(ctx_.config))) added_.push_back(member);
  }

  // Returns false if there was nothing to remove: no such member to delete, or no expiry.
  bool Apply(std::string_view member) {
    const bool changed = deletes_
                             ? set_->Erase(member)
                             : set_->SetExpiry(member, expiry_ms_, SetLimitsOf(ctx_.config)) || expiry_ms_ != kNoExpiry;
    if (changed) changed_.push_back(member);
    return changed;
  }

  // Returns false after an error reply.
  bool Commit() {
    if (!set_.Commit(changes())) return false;
    const std::string_view key = ctx_.argv[1];
    const NumberText count(std::ssize(changed_));
    Announce("sadd", {"SADD", key}, added_);
    if (deletes_)
      Announce("srem", {"SREM", key}, changed_);
    else if (expiry_ms_ == kNoExpiry)
      Announce("spersist", {"SPERSIST", key, "MEMBERS", count}, changed_);
    else
      Announce("sexpire", {"SPEXPIREAT", key, NumberText(expiry_ms_), "MEMBERS", count}, changed_);
    if (set_.removed()) ctx_.Notify('g', "del", key);
    return true;
  }

 private:
  using Names = std::vector<std::string_view>;

  void Announce(std::string_view event, Names command, const Names& members) {
    if (!members.empty()) ctx_.NotifyIn(ctx_.session.db, 's', event, ctx_.argv[1], members);
    PropagateFields(ctx_, std::move(command), members);
  }

  CommandContext& ctx_;
  const int64_t expiry_ms_;
  const bool deletes_;
  Edit<Set> set_;
  Names added_, changed_;
};

template <const TimeForm& kForm>
void SExpire(CommandContext& ctx) {
  const EntryRef entry = FindSetForWrite(ctx, ctx.argv[1], ctx.argv.subspan(3));
  int64_t expiry_ms = 0;
  if (!CheckType(ctx, entry, store::Type::kSet) ||
      !ReadFieldExpiry(ctx, ctx.argv[2], kForm.unit_ms, kForm.BaseMs(ctx), expiry_ms))
    return;
  ArgReader args(ctx.argv, 3);
  ExpiryConditions conditions;
  const Argv members = ReadMembersAndOptions(ctx, args, "ERR Parameter `numMembers` should be greater than 0", [&] {
    bool* condition = conditions.Called(args.Peek());
    if (condition == nullptr) return false;
    args.Skip();
    return *condition = true;
  });
  if (conditions.count() > 1) args.Fail("ERR Multiple condition flags specified");
  if (!args.ok()) return ctx.reply.Error(args.error());

  ExpiryEdit edit(ctx, entry, expiry_ms);
  ctx.reply.Array(std::ssize(members));
  for (const std::string_view member : members) {
    if (!edit.set().Contains(member)) {
      ctx.reply.Integer(kNoField);
    } else if (!conditions.Met(edit.set().ExpiryOf(member), expiry_ms)) {
      ctx.reply.Integer(kConditionNotMet);
    } else {
      edit.Apply(member);
      ctx.reply.Integer(edit.deletes() ? kFieldDeleted : kExpirySet);
    }
  }
  edit.Commit();
}

void SPersist(CommandContext& ctx) {
  const EntryRef entry = FindSetForWrite(ctx, ctx.argv[1], ctx.argv.subspan(4));
  const Argv members = CheckType(ctx, entry, store::Type::kSet) ? ReadOnlyMembers(ctx) : Argv();
  if (members.empty()) return;
  ExpiryEdit edit(ctx, entry, kNoExpiry);
  ctx.reply.Array(std::ssize(members));
  for (const std::string_view member : members)
    edit.set().Contains(member) ? ctx.reply.Integer(edit.Apply(member) ? 1 : kFieldWithoutExpiry)
                                : ctx.reply.Integer(kNoField);
  edit.Commit();
}

template <const TimeForm& kForm>
void STtl(CommandContext& ctx) {
  const EntryRef entry = ctx.Find(ctx.argv[1]);
  const Argv members = CheckType(ctx, entry, store::Type::kSet) ? ReadOnlyMembers(ctx) : Argv();
  if (members.empty()) return;
  const Set* set = ValueOf<Set>(entry);
  ctx.reply.Array(std::ssize(members));
  for (const std::string_view member : members) {
    if (!HasLiveMember(ctx, set, member))
      ctx.reply.Integer(kNoField);
    else if (const int64_t expiry_ms = set->ExpiryOf(member); expiry_ms == kNoExpiry)
      ctx.reply.Integer(kFieldWithoutExpiry);
    else
      ctx.reply.Integer((expiry_ms - kForm.BaseMs(ctx) + kForm.unit_ms - 1) / kForm.unit_ms);
  }
}

struct AddOptions {
  // Returns false if the next argument is no option.
  bool ReadNext(ArgReader& args) {
    if (const bool exist = args.Check("MXX"); exist || args.Check("MNX")) {
      if (must_exist) args.Fail("ERR Only one of MXX or MNX arguments can be specified");
      must_exist = exist;
      return true;
    }
    const TimeForm* given = nullptr;
    for (const TimeForm* one : {&kEx, &kPx, &kExAt, &kPxAt})
      if (given == nullptr && args.Check(one->option)) given = one;
    if (given == nullptr && !args.Check("KEEPTTL")) return false;
    if (keeps_expiry || form != nullptr)
      args.Fail("ERR Only one of EX, PX, EXAT, PXAT or KEEPTTL arguments can be specified");
    form = given;
    keeps_expiry = given == nullptr;
    if (keeps_expiry) return true;
    if (!args.HasNext()) args.Fail("ERR missing expire time");
    time = args.Next();
    return true;
  }

  std::optional<bool> must_exist;
  bool keeps_expiry = false;
  const TimeForm* form = nullptr;
  std::string_view time;
};

void SAddEx(CommandContext& ctx) {
  ArgReader args(ctx.argv, 2);
  AddOptions options;
  const Argv members =
      ReadMembersAndOptions(ctx, args, "ERR invalid number of members", [&] { return options.ReadNext(args); });
  if (!args.ok()) return ctx.reply.Error(args.error());
  int64_t expiry_ms = kNoExpiry;
  if (options.form != nullptr &&
      !ReadFieldExpiry(ctx, options.time, options.form->unit_ms, options.form->BaseMs(ctx), expiry_ms))
    return;
  const EntryRef entry = FindSetForWrite(ctx, ctx.argv[1], members);
  if (!CheckType(ctx, entry, store::Type::kSet)) return;
  const auto fits = [&](std::string_view member) {
    return (entry && ValueOf<Set>(entry)->Contains(member)) == options.must_exist;
  };
  if (options.must_exist && !std::ranges::all_of(members, fits)) return ctx.reply.Integer(0);

  ExpiryEdit edit(ctx, entry, expiry_ms);
  for (const std::string_view member : members) {
    edit.Add(member);
    if (!options.keeps_expiry) edit.Apply(member);
  }
  if (edit.Commit()) ctx.reply.Integer(edit.changes() > 0);
}

// ---- command definitions

constexpr ArgSpec kCountedMembers[] = {{.name = "nummembers", .type = ArgType::kInteger},
                                       {.name = "member", .flags = kMultiple}};
constexpr ArgSpec kMembersArg = {
    .name = "members", .type = ArgType::kBlock, .token = "MEMBERS", .children = kCountedMembers};
constexpr ArgSpec kMemberExpirations[] = {
    {.name = "seconds", .type = ArgType::kInteger, .token = "EX"},
    {.name = "milliseconds", .type = ArgType::kInteger, .token = "PX"},
    {.name = "unix-time-seconds", .type = ArgType::kUnixTime, .token = "EXAT"},
    {.name = "unix-time-milliseconds", .type = ArgType::kUnixTime, .token = "PXAT"},
    {.name = "keepttl", .type = ArgType::kPureToken, .token = "KEEPTTL"}};
constexpr ArgSpec kMemberConditions[] = {{.name = "mnx", .type = ArgType::kPureToken, .token = "MNX"},
                                         {.name = "mxx", .type = ArgType::kPureToken, .token = "MXX"}};

constexpr ArgSpec OptionalChoice(std::string_view name, std::span<const ArgSpec> choices) {
  return {.name = name, .type = ArgType::kOneOf, .flags = kOptional, .children = choices};
}

template <size_t kForm>
constexpr ArgSpec kMemberExpireArgs[4] = {
    kOneKey[0],
    {.name = kMemberExpirations[kForm].name, .type = kMemberExpirations[kForm].type},
    OptionalChoice("condition", kExpiryConditions),
    kMembersArg};
constexpr ArgSpec kMemberListArgs[] = {kOneKey[0], kMembersArg};
constexpr ArgSpec kAddExArgs[] = {kOneKey[0], OptionalChoice("condition", kMemberConditions),
                                  OptionalChoice("expiration", kMemberExpirations), kMembersArg};

constexpr CommandRow MemberCommand(std::string_view name, int arity, uint64_t flags, CommandHandler handler,
                                   std::span<const ArgSpec> args, std::string_view summary,
                                   decltype(CommandRow::tips) tips = {}) {
  return {.name = name,
          .arity = arity,
          .flags = flags | kFast,
          .acl = kAclSet,
          .handler = handler,
          .keys = (flags & kWrite) != 0 ? kUpdatesKey : kReadsKey,
          .group = Group::kSet,
          .since = "8.12.0",
          .complexity = "O(N) for N members given.",
          .summary = summary,
          .args = args,
          .tips = tips};
}

constexpr CommandRow kSetExpiryTable[] = {
    MemberCommand("saddex", -5, kWrite | kDenyOom, SAddEx, kAddExArgs, "Adds members to a set, and sets their expiry."),
    MemberCommand("sexpire", -6, kWrite, SExpire<kEx>, kMemberExpireArgs<0>,
                  "Sets the time to live of set members, in seconds."),
    MemberCommand("spexpire", -6, kWrite, SExpire<kPx>, kMemberExpireArgs<1>,
                  "Sets the time to live of set members, in milliseconds."),
    MemberCommand("sexpireat", -6, kWrite, SExpire<kExAt>, kMemberExpireArgs<2>,
                  "Sets the Unix time in seconds at which set members expire."),
    WithFlag(kSetsExpiryTime, MemberCommand("spexpireat", -6, kWrite, SExpire<kPxAt>, kMemberExpireArgs<3>,
                                            "Sets the Unix time in milliseconds at which set members expire.")),
    MemberCommand("spersist", -5, kWrite, SPersist, kMemberListArgs, "Removes the expiry of set members."),
    MemberCommand("sttl", -5, kReadOnly, STtl<kEx>, kMemberListArgs, "Returns how many seconds set members have left.",
                  kNondeterministic),
    MemberCommand("spttl", -5, kReadOnly, STtl<kPx>, kMemberListArgs,
                  "Returns how many milliseconds set members have left.", kNondeterministic),
    MemberCommand("sexpiretime", -5, kReadOnly, STtl<kExAt>, kMemberListArgs,
                  "Returns the Unix time in seconds at which set members expire."),
    MemberCommand("spexpiretime", -5, kReadOnly, STtl<kPxAt>, kMemberListArgs,
                  "Returns the Unix time in milliseconds at which set members expire."),
};

}  // namespace

std::span<const CommandRow> SetExpiryCommands() { return kSetExpiryTable; }

}  // namespace tessera
