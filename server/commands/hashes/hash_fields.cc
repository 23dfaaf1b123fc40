// Fields of a hash together with their expiry: HSETEX, HGETEX, HGETDEL. In the stream they are HSET, HDEL, HPEXPIREAT
// and HPERSIST.
#include <fmt/format.h>

#include <vector>

#include "server/commands/hashes/hash_arguments.h"
#include "server/commands/hashes/hash_expiry.h"
#include "server/commands/specs.h"
#include "server/commands/table.h"
#include "server/values/limits.h"

namespace tessera {
namespace {

using protocol::EqualsIgnoreCase;
using store::EntryRef;
using store::Hash;

// ---- options, which come in any order

enum class Use : uint8_t { kSets, kReads };

// When the fields are to expire: which word says it.
enum class ExpiryKind : uint8_t { kNotGiven, kEx, kPx, kExAt, kPxAt, kStays };

struct Options {
  Argv fields;  // HSETEX: each with its value behind it
  ExpiryKind expiry_kind = ExpiryKind::kNotGiven;
  std::string_view time;
  int64_t expiry_ms = 0;
  bool nx = false, xx = false;                // of the key (Valkey)
  bool no_field = false, all_fields = false;  // FNX, FXX

  bool expires() const { return expiry_kind != ExpiryKind::kNotGiven && !stays(); }
  bool stays() const { return expiry_kind == ExpiryKind::kStays; }  // KEEPTTL, or PERSIST
  // NX, XX, FNX or FXX. `other`: what it does not go with.
  bool* Condition(std::string_view word, bool*& other) {
    const auto pair = [&](bool& first, bool& second) { return other = &second, &first; };
    return EqualsIgnoreCase(word, "FNX")   ? pair(no_field, all_fields)
           : EqualsIgnoreCase(word, "FXX") ? pair(all_fields, no_field)
           : EqualsIgnoreCase(word, "NX")  ? pair(nx, xx)
           : EqualsIgnoreCase(word, "XX")  ? pair(xx, nx)
                                           : nullptr;
  }
};

ExpiryKind ParseExpiryOption(std::string_view word, Use use) {
  return EqualsIgnoreCase(word, "EX")                                        ? ExpiryKind::kEx
         : EqualsIgnoreCase(word, "PX")                                      ? ExpiryKind::kPx
         : EqualsIgnoreCase(word, "EXAT")                                    ? ExpiryKind::kExAt
         : EqualsIgnoreCase(word, "PXAT")                                    ? ExpiryKind::kPxAt
         : EqualsIgnoreCase(word, use == Use::kSets ? "KEEPTTL" : "PERSIST") ? ExpiryKind::kStays
                                                                             : ExpiryKind::kNotGiven;
}

// Replies and returns false on an error.
bool ReadTime(CommandContext& ctx, Options& options) {
  if (!options.expires()) return true;
  const bool in_seconds = options.expiry_kind == ExpiryKind::kEx || options.expiry_kind == ExpiryKind::kExAt;
  const bool from_now = options.expiry_kind == ExpiryKind::kEx || options.expiry_kind == ExpiryKind::kPx;
  return ReadFieldExpiry(ctx, options.time, in_seconds ? 1000 : 1, from_now ? ctx.now.unix_ms : 0, options.expiry_ms);
}

// All but the time, which is looked at after the key.
bool ReadOptionsOfValkey(CommandContext& ctx, Use use, Options& options) {
  const auto take = [&](size_t& at, size_t end) {
    bool* other;
    if (bool* condition = use == Use::kSets ? options.Condition(ctx.argv[at], other) : nullptr; condition != nullptr) {
      *condition = true;
      return !*other;
    }
    const ExpiryKind expiry_kind = ParseExpiryOption(ctx.argv[at], use);
    if (expiry_kind == ExpiryKind::kNotGiven ||
        (options.expiry_kind != ExpiryKind::kNotGiven && options.expiry_kind != expiry_kind))
      return false;
    options.expiry_kind = expiry_kind;
    if (options.stays()) return true;
    if (++at == end) return false;
    options.time = ctx.argv[at];
    return true;
  };
  return ReadValkeyArguments(ctx, 2, use == Use::kSets ? 2 : 1, options.fields, [&](size_t& at, size_t end) {
    return take(at, end) || (ctx.reply.Error(kSyntaxError), false);
  });
}

bool ReadOptions(CommandContext& ctx, Use use, Options& options) {
  if (ctx.session.of_valkey) return ReadOptionsOfValkey(ctx, use, options);
  const auto refuse = [&ctx](std::string_view why) { return ctx.reply.Error(why), false; };
  for (size_t at = 2; at < ctx.argv.size(); ++at) {
    const std::string_view word = ctx.argv[at];
    bool* other;
    if (EqualsIgnoreCase(word, "FIELDS")) {
      const FieldsAnywhere wanted = {.width = use == Use::kSets ? 2u : 1u,
                                     .count_error = "ERR invalid number of fields"};
      if (!ReadFieldsAnywhere(ctx, wanted, at, options.fields)) return false;
    } else if (bool* condition = use == Use::kSets ? options.Condition(word, other) : nullptr; condition != nullptr) {
      const bool of_fields = condition == &options.no_field || condition == &options.all_fields;
      if (of_fields && (*condition || *other)) return refuse("ERR Only one of FXX or FNX arguments can be specified");
      if (*other) return refuse(kSyntaxError);
      *condition = true;
    } else if (const ExpiryKind expiry_kind = ParseExpiryOption(word, use); expiry_kind != ExpiryKind::kNotGiven) {
      // Valkey takes a repeated one, and logs it as what it was and PXAT.
      if (options.expiry_kind != ExpiryKind::kNotGiven && !IsReplay(ctx.session)) {
        return refuse(fmt::format("ERR Only one of EX, PX, EXAT, PXAT or {} arguments can be specified",
                                  use == Use::kSets ? "KEEPTTL" : "PERSIST"));
      }
      options.expiry_kind = expiry_kind;
      if (options.stays()) continue;
      if (++at == ctx.argv.size()) return refuse("ERR missing expire time");
      options.time = ctx.argv[at];
      if (!ReadTime(ctx, options)) return false;
    } else {
      return refuse(fmt::format("ERR unknown argument: {}", word.substr(0, word.find('\0'))));
    }
  }
  if (!options.fields.empty()) return true;
  return refuse("ERR Mandatory argument FIELDS is missing or not at the right position");
}

// ---- HSETEX

bool FieldConditionsHold(const Options& options, EntryRef entry) {
  if (!options.no_field && !options.all_fields) return true;
  for (size_t i = 0; i < options.fields.size(); i += 2) {
    const bool exists = entry && ValueOf<Hash>(entry)->Find(options.fields[i]).valid();
    if (exists ? options.no_field : options.all_fields) return false;
  }
  return true;
}

// Fields that were set to expire in the past.
void DeleteAtOnce(CommandContext& ctx, std::string_view key, const std::vector<std::string_view>& fields) {
  Edit<Hash> hash(ctx, key, ctx.db().Peek(key));
  for (std::string_view field : fields) (void)hash->Erase(field);
  if (!hash.Commit(fields.size())) return;
  FieldExpiryChange{.set = {}, .deleted = fields}.Announce(ctx, key, 0, hash.removed());
}

void HSetEx(CommandContext& ctx) {
  Options options;
  if (!ReadOptions(ctx, Use::kSets, options)) return;
  const std::string_view key = ctx.argv[1];
  const EntryRef entry = FindHashForWrite(ctx, key);
  if (!CheckType(ctx, entry, store::Type::kHash)) return;
  if (entry ? options.nx : options.xx) return ctx.reply.Integer(0);
  if (ctx.session.of_valkey && !ReadTime(ctx, options)) return;
  if (!FieldConditionsHold(options, entry)) return ctx.reply.Integer(0);

  const bool in_the_past = options.expires() && IsAlreadyExpired(ctx, options.expiry_ms);
  if (options.expires() && !in_the_past && !CheckReplicasStoreFieldExpiry(ctx)) return;
  const store::HashLimits limits = HashLimitsOf(ctx.config);
  const int64_t expiry_ms = options.expires() && !in_the_past ? options.expiry_ms : store::kNoExpiry;
  std::vector<std::string_view> names;
  names.reserve(options.fields.size() / 2);
  std::vector<int64_t> kept_ms;  // KEEPTTL: HSET would take the expiry off at the replicas
  Edit<Hash> hash(ctx, key, entry);
  hash->Expect(options.fields.size() / 2, limits);
  if (options.expires()) hash->ExpectExpiries();
  for (size_t i = 0; i < options.fields.size(); i += 2) {
    const std::string_view field = options.fields[i], value = options.fields[i + 1];
    (void)(options.stays() ? hash->Update(field, value, limits) : hash->Set(field, value, limits, expiry_ms));
    names.push_back(field);
    if (options.stays()) kept_ms.push_back(hash->ExpiryOf(field));
  }
  if (!hash.Commit(names.size())) return;
  ctx.NotifyFields("hset", key, names);
  ctx.reply.Integer(1);
  if (in_the_past) return DeleteAtOnce(ctx, key, names);
  PropagateFields(ctx, {"HSET", key}, {options.fields.begin(), options.fields.end()});
  if (options.expires()) FieldExpiryChange{.set = names, .deleted = {}}.Announce(ctx, key, options.expiry_ms, false);
  for (size_t i = 0; i < kept_ms.size(); ++i)
    if (kept_ms[i] != store::kNoExpiry)
      ctx.Propagate({"HPEXPIREAT", key, NumberText(kept_ms[i]), "FIELDS", "1", names[i]});
}

// ---- HGETEX, HGETDEL

// The value or null; whether there is one.
bool ReplyField(CommandContext& ctx, const store::ElementTree::Cursor& found) {
  if (!found.valid()) return ctx.reply.Null(), false;
  store::IntScratch scratch;
  ctx.reply.Bulk(Hash::ValueOf(found.element()).Text(scratch));
  return true;
}

void HGetEx(CommandContext& ctx) {
  const std::string_view key = ctx.argv[1];
  EntryRef entry;
  Options options;
  const auto find = [&] {
    entry = FindHashForWrite(ctx, key);
    return CheckType(ctx, entry, store::Type::kHash);
  };
  if (!CheckKeyAndArguments(ctx, find, [&] { return ReadOptions(ctx, Use::kReads, options); })) return;
  if (ctx.session.of_valkey && !ReadTime(ctx, options)) return;
  const bool in_the_past = options.expires() && IsAlreadyExpired(ctx, options.expiry_ms);
  if (entry && options.expires() && !in_the_past && !CheckReplicasStoreFieldExpiry(ctx)) return;
  ctx.reply.Array(static_cast<int64_t>(options.fields.size()));
  if (!entry) {
    for (size_t i = 0; i < options.fields.size(); ++i) ctx.reply.Null();
    return;
  }
  if (!options.expires() && !options.stays()) {
    for (std::string_view field : options.fields) (void)ReplyField(ctx, ValueOf<Hash>(entry)->Find(field));
    return;
  }

  FieldExpiryChange change;
  change.set.reserve(options.fields.size());
  std::vector<std::string_view> persisted;
  Edit<Hash> hash(ctx, key, entry);
  hash->ExpectExpiries();
  for (std::string_view field : options.fields) {
    const auto found = hash->Find(field);
    if (!ReplyField(ctx, found)) continue;
    if (options.stays()) {
      if (hash->ClearExpiry(found)) persisted.push_back(field);
    } else if (in_the_past) {
      (void)hash->Erase(field);
      change.deleted.push_back(field);
    } else {
      hash->SetExpiry(found, options.expiry_ms);
      change.set.push_back(field);
    }
  }
  if (!hash.Commit(change.count() + persisted.size())) return;
  change.Announce(ctx, key, options.expiry_ms, hash.removed());
  if (!persisted.empty()) ctx.NotifyFields("hpersist", key, persisted);
  const std::string count = fmt::to_string(persisted.size());
  PropagateFields(ctx, {"HPERSIST", key, "FIELDS", count}, persisted);
}

void HGetDel(CommandContext& ctx) {
  const std::string_view key = ctx.argv[1];
  EntryRef entry;
  Argv fields;
  if (!FindHashAndFields(ctx, entry, fields)) return;
  ctx.reply.Array(static_cast<int64_t>(fields.size()));
  if (!entry) {
    for (size_t i = 0; i < fields.size(); ++i) ctx.reply.Null();
    return;
  }
  FieldExpiryChange change;
  Edit<Hash> hash(ctx, key, entry);
  for (std::string_view field : fields) {
    if (!ReplyField(ctx, hash->Find(field))) continue;
    (void)hash->Erase(field);
    change.deleted.push_back(field);
  }
  if (hash.Commit(change.count())) change.Announce(ctx, key, 0, hash.removed());
}

// ---- command definitions

constexpr KeySpec kGetExKeys[] = {
    {.flags = kKeyRW | kKeyAccess | kKeyUpdate, .index = 1, .notes = "options also change the expiry"}};
constexpr ArgSpec kKeyArg = {.name = "key", .type = ArgType::kKey, .key_spec = 0};
constexpr ArgSpec kKeyConditions[] = {{.name = "nx", .type = ArgType::kPureToken, .token = "NX"},
                                      {.name = "xx", .type = ArgType::kPureToken, .token = "XX"}};
constexpr ArgSpec kFieldConditions[] = {{.name = "fnx", .type = ArgType::kPureToken, .token = "FNX"},
                                        {.name = "fxx", .type = ArgType::kPureToken, .token = "FXX"}};
constexpr ArgSpec kSeconds = {.name = "seconds", .type = ArgType::kInteger, .token = "EX"};
constexpr ArgSpec kMilliseconds = {.name = "milliseconds", .type = ArgType::kInteger, .token = "PX"};
constexpr ArgSpec kUnixSeconds = {.name = "unix-time-seconds", .type = ArgType::kUnixTime, .token = "EXAT"};
constexpr ArgSpec kUnixMilliseconds = {.name = "unix-time-milliseconds", .type = ArgType::kUnixTime, .token = "PXAT"};
constexpr ArgSpec kSetExpiries[] = {kSeconds,
                                    kMilliseconds,
                                    kUnixSeconds,
                                    kUnixMilliseconds,
                                    {.name = "keepttl", .type = ArgType::kPureToken, .token = "KEEPTTL"}};
constexpr ArgSpec kGetExpiries[] = {kSeconds,
                                    kMilliseconds,
                                    kUnixSeconds,
                                    kUnixMilliseconds,
                                    {.name = "persist", .type = ArgType::kPureToken, .token = "PERSIST"}};
constexpr ArgSpec kHsetexPair[] = {{.name = "field"}, {.name = "value"}};
constexpr ArgSpec kPairs[] = {{.name = "numfields", .type = ArgType::kInteger},
                              {.name = "data", .type = ArgType::kBlock, .flags = kMultiple, .children = kHsetexPair}};
constexpr ArgSpec kNames[] = {{.name = "numfields", .type = ArgType::kInteger}, {.name = "field", .flags = kMultiple}};
constexpr ArgSpec kHSetExArgs[] = {
    kKeyArg,
    {.name = "key-condition",
     .type = ArgType::kOneOf,
     .flags = kOptional,
     .since = "9.0.0",
     .children = kKeyConditions},
    {.name = "condition", .type = ArgType::kOneOf, .flags = kOptional, .children = kFieldConditions},
    {.name = "expiration", .type = ArgType::kOneOf, .flags = kOptional, .children = kSetExpiries},
    {.name = "fields", .type = ArgType::kBlock, .token = "FIELDS", .children = kPairs}};
constexpr ArgSpec kNamedFields = {.name = "fields", .type = ArgType::kBlock, .token = "FIELDS", .children = kNames};
constexpr ArgSpec kHGetExArgs[] = {
    kKeyArg,
    {.name = "expiration", .type = ArgType::kOneOf, .flags = kOptional, .children = kGetExpiries},
    kNamedFields};
constexpr ArgSpec kHGetDelArgs[] = {kKeyArg, kNamedFields};
constexpr std::string_view kPerField = "O(N) for N fields given.";

constexpr CommandRow kHashFieldsTable[] = {
    {.name = "hsetex",
     .arity = -6,
     .flags = kWrite | kDenyOom | kFast,
     .acl = kAclHash,
     .handler = HSetEx,
     .keys = kUpdatesKey,
     .group = Group::kHash,
     .since = "8.0.0",
     .complexity = kPerField,
     .summary = "Sets fields of a hash and their expiry, optionally only if all or none of them exist.",
     .args = kHSetExArgs},
    {.name = "hgetex",
     .arity = -5,
     .flags = kWrite | kFast,
     .acl = kAclHash,
     .handler = HGetEx,
     .keys = kGetExKeys,
     .group = Group::kHash,
     .since = "8.0.0",
     .complexity = kPerField,
     .summary = "Reads fields of a hash, and optionally changes their expiry.",
     .args = kHGetExArgs},
    {.name = "hgetdel",
     .arity = -5,
     .flags = kWrite | kFast,
     .acl = kAclHash,
     .handler = HGetDel,
     .keys = kPopsFrom,
     .group = Group::kHash,
     .since = "8.0.0",
     .complexity = kPerField,
     .summary = "Reads fields of a hash and deletes them.",
     .args = kHGetDelArgs},
};

}  // namespace

std::span<const CommandRow> HashFieldCommands() { return kHashFieldsTable; }

}  // namespace tessera
