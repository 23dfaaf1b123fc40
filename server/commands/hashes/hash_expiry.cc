// Expiry of single fields of a hash, as Redis 7.4 has it: HEXPIRE and its relatives.
#include "server/commands/hashes/hash_expiry.h"

#include <fmt/format.h>

#include <algorithm>
#include <optional>
#include <string>

#include "server/commands/hashes/hash_arguments.h"
#include "server/commands/specs.h"
#include "server/commands/table.h"
#include "server/replication/replicas.h"
#include "server/replication/replication.h"

namespace tessera {

bool CheckReplicasStoreFieldExpiry(CommandContext& ctx) {
  // An import of slots can still fail, and then its source keeps the keys.
  const bool has_happened = IsDecided(ctx) && ctx.session.kind != SessionKind::kSlotSource;
  if (has_happened || ctx.trial != nullptr) return true;
  const std::string refusal = ctx.services.replication.replicas().RefusalOfFieldExpiry();
  if (!refusal.empty()) ctx.reply.Error(refusal);
  return refusal.empty();
}

void PropagateFields(CommandContext& ctx, std::vector<std::string_view> command,
                     const std::vector<std::string_view>& fields) {
  if (fields.empty()) return;
  command.insert(command.end(), fields.begin(), fields.end());
  ctx.PropagateIn(ctx.session.db, command);
}

void FieldExpiryChange::Announce(CommandContext& ctx, std::string_view key, int64_t expiry_ms,
                                 bool hash_removed) const {
  if (!set.empty()) ctx.NotifyFields("hexpire", key, set);
  if (!deleted.empty()) ctx.NotifyFields("hdel", key, deleted);
  if (hash_removed) ctx.Notify('g', "del", key);
  const std::string count = fmt::to_string(set.size());
  const NumberText expiry_text(expiry_ms);
  PropagateFields(ctx, {"HPEXPIREAT", key, expiry_text, "FIELDS", count}, set);
  PropagateFields(ctx, {"HDEL", key}, deleted);
}

namespace {

using store::EntryRef;
using store::Hash;

// What follows the time, in any order. Replies and returns false on an error.
bool ReadConditionsAndFields(CommandContext& ctx, ExpiryConditions& conditions, Argv& fields) {
  constexpr FieldsAnywhere kFields = {.count_error = "ERR Parameter `numFields` should be greater than 0",
                                      .nothing_error = "ERR FIELDS requires at least numfields and one field argument"};
  for (size_t at = 3; at < ctx.argv.size(); ++at) {
    const std::string_view word = ctx.argv[at];
    if (bool* condition = conditions.Called(word); condition != nullptr) {
      *condition = true;
    } else if (protocol::EqualsIgnoreCase(word, "FIELDS")) {
      if (!ReadFieldsAnywhere(ctx, kFields, at, fields)) return false;
    } else {
      ctx.reply.Error(fmt::format("ERR unknown argument: {}", word.substr(0, word.find('\0'))));
      return false;
    }
  }
  if (fields.empty()) return ctx.reply.Error("ERR missing FIELDS argument"), false;
  if (conditions.count() > 1) return ctx.reply.Error("ERR Multiple condition flags specified"), false;
  return true;
}

bool ReadConditionsAndFieldsOfValkey(CommandContext& ctx, ExpiryConditions& conditions, Argv& fields) {
  return ReadValkeyArguments(ctx, 3, 1, fields, [&](size_t& at, size_t) {
    const std::string_view word = ctx.argv[at];
    bool* condition = conditions.Called(word);
    if (condition == nullptr) {
      ctx.reply.Error(fmt::format("ERR Unsupported option {}", word.substr(0, word.find('\0'))));
      return false;
    }
    *condition = true;
    if (conditions.nx && conditions.count() > 1) {
      ctx.reply.Error("ERR NX and XX, GT or LT options at the same time are not compatible");
      return false;
    }
    if (conditions.gt && conditions.lt) {
      ctx.reply.Error("ERR GT and LT options at the same time are not compatible");
      return false;
    }
    return true;
  });
}

void Expire(CommandContext& ctx, int64_t unit_ms, int64_t base_ms) {
  const std::string_view key = ctx.argv[1];
  EntryRef entry;
  int64_t expiry_ms;
  ExpiryConditions conditions;
  Argv fields;
  const auto check_key = [&] {
    entry = FindHashForWrite(ctx, key);
    return CheckType(ctx, entry, store::Type::kHash);
  };
  const auto read_time = [&] { return ReadFieldExpiry(ctx, ctx.argv[2], unit_ms, base_ms, expiry_ms); };
  const bool right = ctx.session.of_valkey
                         ? ReadConditionsAndFieldsOfValkey(ctx, conditions, fields) && read_time() && check_key()
                         : check_key() && read_time() && ReadConditionsAndFields(ctx, conditions, fields);
  if (!right) return;
  const bool in_the_past = IsAlreadyExpired(ctx, expiry_ms);
  if (entry && !in_the_past && !CheckReplicasStoreFieldExpiry(ctx)) return;
  ctx.reply.Array(static_cast<int64_t>(fields.size()));
  if (!entry) {
    for (size_t i = 0; i < fields.size(); ++i) ctx.reply.Integer(kNoField);
    return;
  }

  FieldExpiryChange change;
  change.set.reserve(fields.size());
  Edit<Hash> hash(ctx, key, entry);
  hash->ExpectExpiries();
  for (std::string_view field : fields) {
    const auto found = hash->Find(field);
    if (!found.valid()) {
      ctx.reply.Integer(kNoField);
    } else if (conditions.count() != 0 && !conditions.Met(hash->ExpiryOf(found.element()), expiry_ms)) {
      ctx.reply.Integer(kConditionNotMet);
    } else if (in_the_past) {
      (void)hash->Erase(field);
      change.deleted.push_back(field);
      ctx.reply.Integer(kFieldDeleted);
    } else {
      hash->SetExpiry(found, expiry_ms);
      change.set.push_back(field);
      ctx.reply.Integer(kExpirySet);
    }
  }
  if (hash.Commit(change.count())) change.Announce(ctx, key, expiry_ms, hash.removed());
}

void HExpire(CommandContext& ctx) { Expire(ctx, 1000, ctx.now.unix_ms); }
void HPExpire(CommandContext& ctx) { Expire(ctx, 1, ctx.now.unix_ms); }
void HExpireAt(CommandContext& ctx) { Expire(ctx, 1000, 0); }
void HPExpireAt(CommandContext& ctx) { Expire(ctx, 1, 0); }

void TellExpiries(CommandContext& ctx, int64_t unit_ms, int64_t base_ms) {
  std::optional<HashView> view;
  Argv fields;
  const auto check_key = [&] { return view.emplace(ctx, ctx.argv[1], ctx.argv.subspan(2)).ok(); };
  if (!CheckKeyAndArguments(ctx, check_key, [&] { return ReadFields(ctx, fields, kSyntaxError); })) return;
  ctx.reply.Array(static_cast<int64_t>(fields.size()));
  for (std::string_view field : fields) {
    const int64_t expiry_ms = view->ExpiryOf(field);
    if (expiry_ms != store::kNoExpiry) {
      ctx.reply.Integer((expiry_ms - base_ms + unit_ms - 1) / unit_ms);
    } else {
      ctx.reply.Integer(view->Find(field).valid() ? kFieldWithoutExpiry : kNoField);
    }
  }
}

void HTtl(CommandContext& ctx) { TellExpiries(ctx, 1000, ctx.now.unix_ms); }
void HPTtl(CommandContext& ctx) { TellExpiries(ctx, 1, ctx.now.unix_ms); }
void HExpireTime(CommandContext& ctx) { TellExpiries(ctx, 1000, 0); }
void HPExpireTime(CommandContext& ctx) { TellExpiries(ctx, 1, 0); }

void HPersist(CommandContext& ctx) {
  const std::string_view key = ctx.argv[1];
  EntryRef entry;
  Argv fields;
  if (!FindHashAndFields(ctx, entry, fields)) return;
  ctx.reply.Array(static_cast<int64_t>(fields.size()));
  if (!entry) {
    for (size_t i = 0; i < fields.size(); ++i) ctx.reply.Integer(kNoField);
    return;
  }
  Edit<Hash> hash(ctx, key, entry);
  std::vector<std::string_view> changed;
  for (std::string_view field : fields) {
    const auto found = hash->Find(field);
    if (!found.valid()) {
      ctx.reply.Integer(kNoField);
    } else if (!hash->ClearExpiry(found)) {
      ctx.reply.Integer(kFieldWithoutExpiry);
    } else {
      changed.push_back(field);
      ctx.reply.Integer(1);
    }
  }
  if (hash.Commit(changed.size()) && !changed.empty()) ctx.NotifyFields("hpersist", key, changed);
}

// ---- command definitions

constexpr ArgSpec kFieldList[] = {{.name = "numfields", .type = ArgType::kInteger},
                                  {.name = "field", .flags = kMultiple}};
constexpr ArgSpec kExpiryKeyArg = {.name = "key", .type = ArgType::kKey, .key_spec = 0};
constexpr ArgSpec kConditionArg = {
    .name = "condition", .type = ArgType::kOneOf, .flags = kOptional, .children = kExpiryConditions};
constexpr ArgSpec kFieldsArg = {.name = "fields", .type = ArgType::kBlock, .token = "FIELDS", .children = kFieldList};
constexpr ArgSpec kSecondsArgs[] = {
    kExpiryKeyArg, {.name = "seconds", .type = ArgType::kInteger}, kConditionArg, kFieldsArg};
constexpr ArgSpec kMillisecondsArgs[] = {
    kExpiryKeyArg, {.name = "milliseconds", .type = ArgType::kInteger}, kConditionArg, kFieldsArg};
constexpr ArgSpec kInstantSecondsArgs[] = {
    kExpiryKeyArg, {.name = "unix-time-seconds", .type = ArgType::kUnixTime}, kConditionArg, kFieldsArg};
constexpr ArgSpec kInstantMillisecondsArgs[] = {
    kExpiryKeyArg, {.name = "unix-time-milliseconds", .type = ArgType::kUnixTime}, kConditionArg, kFieldsArg};
constexpr ArgSpec kAskArgs[] = {kExpiryKeyArg, kFieldsArg};
constexpr std::string_view kPerFieldGiven = "O(N) for N fields given.";

constexpr CommandRow Setter(std::string_view name, CommandHandler handler, std::span<const ArgSpec> args,
                            std::string_view summary) {
  return {.name = name,
          .arity = -6,
          .flags = kWrite | kFast,
          .acl = kAclHash,
          .handler = handler,
          .keys = kUpdatesKey,
          .group = Group::kHash,
          .since = "7.4.0",
          .complexity = kPerFieldGiven,
          .summary = summary,
          .args = args};
}

constexpr CommandRow Asker(std::string_view name, CommandHandler handler, std::string_view summary) {
  return {.name = name,
          .arity = -5,
          .flags = kReadOnly | kFast,
          .acl = kAclHash,
          .handler = handler,
          .keys = kReadsKey,
          .group = Group::kHash,
          .since = "7.4.0",
          .complexity = kPerFieldGiven,
          .summary = summary,
          .args = kAskArgs,
          .tips = kNondeterministic};
}

constexpr CommandRow kHashExpiryTable[] = {
    Setter("hexpire", HExpire, kSecondsArgs, "Sets the time to live of hash fields, in seconds."),
    Setter("hpexpire", HPExpire, kMillisecondsArgs, "Sets the time to live of hash fields, in milliseconds."),
    Setter("hexpireat", HExpireAt, kInstantSecondsArgs, "Sets the Unix time in seconds at which hash fields expire."),
    WithFlag(kSetsExpiryTime, Setter("hpexpireat", HPExpireAt, kInstantMillisecondsArgs,
                                     "Sets the Unix time in milliseconds at which hash fields expire.")),
    Asker("httl", HTtl, "Returns how many seconds fields of a hash have left."),
    Asker("hpttl", HPTtl, "Returns how many milliseconds fields of a hash have left."),
    Asker("hexpiretime", HExpireTime, "Returns the Unix time in seconds at which hash fields expire."),
    Asker("hpexpiretime", HPExpireTime, "Returns the Unix time in milliseconds at which hash fields expire."),
    {.name = "hpersist",
     .arity = -5,
     .flags = kWrite | kFast,
     .acl = kAclHash,
     .handler = HPersist,
     .keys = kUpdatesKey,
     .group = Group::kHash,
     .since = "7.4.0",
     .complexity = kPerFieldGiven,
     .summary = "Removes the expiry of hash fields.",
     .args = kAskArgs},
};

}  // namespace

std::span<const CommandRow> HashExpiryCommands() { return kHashExpiryTable; }

}  // namespace tessera
