// MULTI, EXEC, DISCARD, WATCH, UNWATCH. Queueing itself happens in the dispatcher, for every command alike.
#include <optional>
#include <vector>

#include "server/clients/watches.h"
#include "server/commands/specs.h"
#include "server/commands/strings/value_condition.h"
#include "server/commands/table.h"
#include "server/execution/command_accounting.h"
#include "server/execution/context.h"
#include "server/execution/dispatcher.h"

namespace tessera {
namespace {

void Multi(CommandContext& ctx) {
  if (ctx.session.transaction.open) return ctx.reply.Error("ERR MULTI calls can not be nested");
  ctx.session.transaction.open = true;
  ctx.reply.Ok();
}

void EndTransaction(CommandContext& ctx) {
  ctx.services.watches.Unwatch(ctx.session);
  ctx.session.transaction = {};
}

void Discard(CommandContext& ctx) {
  if (!ctx.session.transaction.open) return ctx.reply.Error("ERR DISCARD without MULTI");
  EndTransaction(ctx);
  ctx.reply.Ok();
}

// A condition of EXEC: IFEQ or IFNE with a value, or else NX or XX.
struct ExecCondition {
  size_t key_at;
  ValueCondition value;
  bool must_exist;
};

// Nothing if they are malformed.
std::optional<std::vector<ExecCondition>> ReadConditions(Argv argv) {
  using Kind = ValueCondition::Kind;
  std::vector<ExecCondition> conditions;
  for (protocol::ArgReader args(argv); args.HasNext();) {
    const bool equal = args.Check("IFEQ", 2);
    const bool compares = equal || args.Check("IFNE", 2);
    const bool must_exist = !compares && args.Check("XX", 1);
    if (!compares && !must_exist && !args.Check("NX", 1)) return std::nullopt;
    conditions.push_back({.key_at = args.index(), .must_exist = must_exist});
    args.Skip();
    if (compares) conditions.back().value = {.kind = equal ? Kind::kEqual : Kind::kNotEqual, .text = args.Next()};
  }
  return conditions;
}

bool FindConditionKeys(Argv argv, std::vector<KeyPosition>& keys) {
  const auto conditions = ReadConditions(argv);
  if (!conditions) return false;
  for (const ExecCondition& condition : *conditions)
    keys.push_back({static_cast<int>(condition.key_at), kKeyRO | kKeyAccess});
  return true;
}

constexpr uint64_t kExecFlags = kNoScript | kLoading | kStale | kSkipSlowlog | kMovableKeys | kNoMandatoryKeys |
                                kTransactionControl | kEndsTransaction | kInStream;

// Conditions read the dataset, so they need a complete one.
uint64_t FindExecFlags(const Services&, Argv argv) {
  return argv.size() == 1 ? kExecFlags : kExecFlags & ~(kLoading | kStale);
}

void Abort(CommandContext& ctx, std::string_view why) {
  EndTransaction(ctx);
  ctx.reply.Error("EXECABORT Transaction discarded because of: " + std::string(why));
}

// Otherwise the transaction was discarded, and the reply written.
bool ConditionsHold(CommandContext& ctx, const std::vector<ExecCondition>& conditions) {
  bool hold = true;
  for (const ExecCondition& condition : conditions) {
    const store::EntryRef entry = ctx.Find(ctx.argv[condition.key_at]);
    if (!condition.value.given()) {
      hold &= static_cast<bool>(entry) == condition.must_exist;
    } else if (entry && entry.type() != store::Type::kString) {
      return Abort(ctx, kWrongType), false;
    } else {
      hold &= Judge(ctx, condition.value, entry) == Verdict::kMet;
    }
  }
  if (hold) return true;
  EndTransaction(ctx);
  ctx.reply.NullArray();
  return false;
}

void Exec(CommandContext& ctx) {
  Transaction& transaction = ctx.session.transaction;
  const auto conditions = ReadConditions(ctx.argv);
  if (!conditions) return Abort(ctx, "wrong number of arguments for 'exec' command");
  if (!transaction.open) return ctx.reply.Error("ERR EXEC without MULTI");
  if (transaction.failed) {
    EndTransaction(ctx);
    return ctx.reply.Error("EXECABORT Transaction discarded because of previous errors.");
  }
  if (transaction.watch_broken || ctx.services.watches.AnyExpired(ctx.session, ctx.now.unix_ms)) {
    EndTransaction(ctx);
    RecordClientError(ctx.services, ctx.session, {.code = kWatchFailure, .command = &ctx.row, .has_run = true});
    return ctx.reply.NullArray();
  }
  if (!ConditionsHold(ctx, *conditions)) return;
  // Unwatched first: the transaction's own changes concern nobody who waits for it.
  ctx.services.watches.Unwatch(ctx.session);
  ctx.services.dispatcher.RunTransaction(ctx);
}

void Watch(CommandContext& ctx) {
  if (ctx.session.transaction.open) return ctx.reply.Error("ERR WATCH inside MULTI is not allowed");
  if (!ctx.session.transaction.watch_broken)
    for (std::string_view key : ctx.argv.subspan(1)) ctx.services.watches.Watch(ctx.session, key, ctx.now.unix_ms);
  ctx.reply.Ok();
}

void Unwatch(CommandContext& ctx) {
  ctx.services.watches.Unwatch(ctx.session);
  ctx.reply.Ok();
}

constexpr KeySpec kWatchKeys[] = {{.flags = kKeyRO, .index = 1, .last_key = -1}};
constexpr KeySpec kExecKeys[] = {{.flags = kKeyRO | kKeyAccess,
                                  .begin = KeySpec::Begin::kUnknown,
                                  .find = KeySpec::Find::kUnknown,
                                  .notes = "Each condition names one key."}};
constexpr ArgSpec kKeyAndValue[] = {kOneKey[0], {.name = "value"}};
constexpr ArgSpec kConditionKinds[] = {
    {.name = "ifeq", .type = ArgType::kBlock, .token = "IFEQ", .children = kKeyAndValue},
    {.name = "ifne", .type = ArgType::kBlock, .token = "IFNE", .children = kKeyAndValue},
    {.name = "missing-key", .type = ArgType::kKey, .token = "NX", .key_spec = 0},
    {.name = "existing-key", .type = ArgType::kKey, .token = "XX", .key_spec = 0}};
constexpr ArgSpec kExecArgs[] = {{.name = "condition",
                                  .type = ArgType::kOneOf,
                                  .flags = kOptional | kMultiple,
                                  .since = "9.2.0",
                                  .children = kConditionKinds}};
constexpr uint64_t kControl = kNoScript | kLoading | kStale | kFast | kTransactionControl;

constexpr CommandRow kTransactionsTable[] = {
    {.name = "multi",
     .arity = 1,
     .flags = kControl | kAllowBusy | kInStream,
     .acl = kAclTransaction,
     .handler = Multi,
     .group = Group::kTransactions,
     .since = "1.2.0",
     .complexity = "O(1)",
     .summary = "Opens a transaction: the commands that follow are queued.",
     .across = {.forwarding = Forwarding::kStateless}},
    {.name = "exec",
     .arity = -1,
     .flags = kExecFlags,
     .acl = kAclTransaction,
     .handler = Exec,
     .keys = kExecKeys,
     .find_keys = FindConditionKeys,
     .find_flags = FindExecFlags,
     .group = Group::kTransactions,
     .since = "1.2.0",
     .complexity = "The sum of the queued commands.",
     .summary = "Executes the queued commands atomically, if all conditions hold.",
     .args = kExecArgs,
     .across = {.forwarding = Forwarding::kExec}},
    {.name = "discard",
     .arity = 1,
     .flags = kControl | kAllowBusy,
     .acl = kAclTransaction,
     .handler = Discard,
     .group = Group::kTransactions,
     .since = "2.0.0",
     .complexity = "O(N) in the number of queued commands.",
     .summary = "Drops the queued commands.",
     .across = {.forwarding = Forwarding::kEntryNode}},
    {.name = "watch",
     .arity = -2,
     .flags = kControl | kAllowBusy | kIgnoresValues,
     .acl = kAclTransaction,
     .handler = Watch,
     .keys = kWatchKeys,
     .group = Group::kTransactions,
     .since = "2.2.0",
     .complexity = "O(1) per key.",
     .summary = "Makes the next EXEC fail if any of these keys changes.",
     .args = kSomeKeys,
     .across = {.forwarding = Forwarding::kWatch}},
    {.name = "unwatch",
     .arity = 1,
     .flags = (kControl & ~kTransactionControl) | kAllowBusy,
     .acl = kAclTransaction,
     .handler = Unwatch,
     .group = Group::kTransactions,
     .since = "2.2.0",
     .complexity = "O(1)",
     .summary = "Stops watching all keys.",
     .across = {.forwarding = Forwarding::kEndsWatches}},
};

}  // namespace

std::span<const CommandRow> TransactionCommands() { return kTransactionsTable; }

}  // namespace tessera
