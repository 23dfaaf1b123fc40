// HIMPORT: a client declares field names once and then sends only values. The results are ordinary hashes, and replicas
// and the AOF receive them as DEL and HSET.
#include <algorithm>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "server/clients/clients.h"
#include "server/commands/edit.h"
#include "server/commands/help.h"
#include "server/commands/specs.h"
#include "server/commands/table.h"
#include "server/execution/execution_unit.h"
#include "server/store/hash_object.h"
#include "server/values/limits.h"

namespace tessera {
namespace {

// Scripts of all clients share one session, so a script uses the fieldsets of the client that runs it.
std::unique_ptr<Fieldsets>& FieldsetsOf(CommandContext& ctx) {
  const Session* client = ctx.services.unit.client();
  Session* caller = client != nullptr && client != &ctx.session ? ctx.services.clients.Find(client->id) : nullptr;
  return caller != nullptr ? caller->fieldsets : ctx.session.fieldsets;
}

size_t BytesOf(std::string_view name, const std::vector<std::string>& fields) {
  constexpr size_t kMapNodeBytes = 96;
  size_t bytes = kMapNodeBytes + name.size();
  for (const std::string& field : fields) bytes += sizeof(std::string) + field.size();
  return bytes;
}

bool Remove(Fieldsets& fieldsets, std::string_view name) {
  const auto found = fieldsets.by_name.find(name);
  if (found == fieldsets.by_name.end()) return false;
  fieldsets.bytes -= BytesOf(name, found->second);
  fieldsets.by_name.erase(found);
  return true;
}

void Prepare(CommandContext& ctx) {
  const std::string_view name = ctx.argv[2];
  const Argv fields = ctx.argv.subspan(3);
  std::vector<std::string_view> sorted(fields.begin(), fields.end());
  std::ranges::sort(sorted);
  if (std::ranges::adjacent_find(sorted) != sorted.end())
    return ctx.reply.Error("ERR duplicate field name in fieldset");
  std::unique_ptr<Fieldsets>& fieldsets = FieldsetsOf(ctx);
  if (fieldsets == nullptr) fieldsets = std::make_unique<Fieldsets>();
  Remove(*fieldsets, name);
  const auto added = fieldsets->by_name.try_emplace(std::string(name), fields.begin(), fields.end()).first;
  fieldsets->bytes += BytesOf(name, added->second);
  ctx.reply.Ok();
}

const std::vector<std::string>* FindFieldset(CommandContext& ctx, std::string_view name) {
  const Fieldsets* fieldsets = FieldsetsOf(ctx).get();
  if (fieldsets == nullptr) return nullptr;
  const auto found = fieldsets->by_name.find(name);
  return found == fieldsets->by_name.end() ? nullptr : &found->second;
}

void Set(CommandContext& ctx) {
  const std::string_view key = ctx.argv[2];
  const Argv values = ctx.argv.subspan(4);
  const std::vector<std::string>* fields = FindFieldset(ctx, ctx.argv[3]);
  // Client libraries recognise this text and prepare the fieldset again.
  if (fields == nullptr) return ctx.reply.Error("ERR no such fieldset");
  if (fields->size() != values.size()) return ctx.reply.Error("ERR value count does not match fieldset field count");

  const store::HashLimits limits = HashLimitsOf(ctx.config);
  auto hash = std::make_unique<store::Hash>(ctx.keyspace.object_seed());
  hash->Expect(values.size(), limits);
  std::vector<std::string_view> hset = {"HSET", key};
  hset.reserve(2 + 2 * values.size());
  for (size_t i = 0; i < values.size(); ++i) {
    (void)hash->Set((*fields)[i], values[i], limits);
    hset.insert(hset.end(), {(*fields)[i], values[i]});
  }
  const bool replaces = static_cast<bool>(ctx.FindForWrite(key));
  if (!ctx.db().SetObject(key, std::move(hash), store::Expiry::None())) return ctx.reply.Error(kOutOfMemory);
  if (replaces) ctx.Propagate({"DEL", key});
  ctx.PropagateIn(ctx.session.db, hset);
  ctx.NotifyFields("hset", key, Argv(hset).subspan(2), 2);
  ctx.reply.Ok();
}

void Discard(CommandContext& ctx) {
  Fieldsets* fieldsets = FieldsetsOf(ctx).get();
  ctx.reply.Integer(fieldsets != nullptr && Remove(*fieldsets, ctx.argv[2]) ? 1 : 0);
}

void DiscardAll(CommandContext& ctx) {
  const std::unique_ptr<Fieldsets> fieldsets = std::move(FieldsetsOf(ctx));
  ctx.reply.Integer(fieldsets == nullptr ? 0 : static_cast<int64_t>(fieldsets->by_name.size()));
}

constexpr ArgSpec kNameArgs[] = {{.name = "fieldset-name"}};
constexpr ArgSpec kPrepareArgs[] = {{.name = "fieldset-name"}, {.name = "field", .flags = kMultiple}};
constexpr KeySpec kSetKeys[] = {{.flags = kKeyOW | kKeyUpdate, .index = 2}};
constexpr ArgSpec kSetArgs[] = {{.name = "key", .type = ArgType::kKey, .key_spec = 0},
                                {.name = "fieldset-name"},
                                {.name = "value", .flags = kMultiple}};
constexpr std::string_view kOnAllShards[] = {"request_policy:all_shards"};

constexpr CommandRow kSubcommands[] = {
    {.name = "discard",
     .arity = 3,
     .acl = kAclHash,
     .handler = Discard,
     .group = Group::kHash,
     .since = "8.10.0",
     .complexity = "O(N) for N fields.",
     .summary = "Removes one fieldset of this connection.",
     .args = kNameArgs,
     .tips = kOnAllShards},
    {.name = "discardall",
     .arity = 2,
     .acl = kAclHash,
     .handler = DiscardAll,
     .group = Group::kHash,
     .since = "8.10.0",
     .complexity = "O(N) for N fields in all fieldsets.",
     .summary = "Removes all fieldsets of this connection.",
     .tips = kOnAllShards},
    HelpSubcommand(Group::kHash, "8.10.0", kAclHash),
    {.name = "prepare",
     .arity = -4,
     .flags = kDenyOom,
     .acl = kAclHash,
     .handler = Prepare,
     .group = Group::kHash,
     .since = "8.10.0",
     .complexity = "O(N*log(N)) for N fields.",
     .summary = "Gives a name to a list of field names, for this connection.",
     .args = kPrepareArgs,
     .tips = kOnAllShards},
    {.name = "set",
     .arity = -5,
     .flags = kWrite | kDenyOom,
     .acl = kAclHash,
     .handler = Set,
     .keys = kSetKeys,
     .group = Group::kHash,
     .since = "8.10.0",
     .complexity = "O(N) for N fields.",
     .summary = "Replaces a key with a hash that has the fields of a fieldset and the given values.",
     .args = kSetArgs,
     .across = {.forwarding = Forwarding::kWithFieldset, .needs = Needs::kFieldsets}},
};

constexpr CommandRow kHashImportTable[] = {
    With({.forwarding = Forwarding::kSession, .needs = Needs::kFieldsets},
         ContainerCommand("himport", Group::kHash, "8.10.0",
                          "Commands that create many hashes with the same field names.", kSubcommands)),
};

}  // namespace

std::span<const CommandRow> HashImportCommands() { return kHashImportTable; }

}  // namespace tessera
