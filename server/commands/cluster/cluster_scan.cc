// CLUSTERSCAN: a walk over the keys of the whole cluster, slot by slot. A cursor is
//   <node>-{<tag>}-<position>
// where the tag's hash is the slot that comes next, so that a client finds the node by it as by a key's. A position
// means something only to the node that gave it, by its hash seed; another one starts the slot again.
#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <optional>
#include <string>

#include "cluster/base/slot.h"
#include "cluster/core.h"
#include "protocol/glob.h"
#include "server/cluster/cluster_shell.h"
#include "server/commands/cluster/cluster.h"
#include "server/commands/element_scan.h"
#include "server/commands/pattern_slot.h"
#include "server/store/hash.h"
#include "server/values/types.h"

namespace tessera::cluster_commands {
namespace {

using protocol::EqualsIgnoreCase;

constexpr std::string_view kDigits = "0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ";
constexpr std::string_view kNoNode = "0";

// The shortest text of digits and letters for each slot.
struct Tag {
  char text[3];
  uint8_t length = 0;
  std::string_view view() const { return {text, length}; }
};

const std::array<Tag, cluster::kSlotCount>& Tags() {
  static const std::array<Tag, cluster::kSlotCount> tags = [] {
    std::array<Tag, cluster::kSlotCount> found = {};
    const auto offer = [&found](Tag tag) {
      Tag& known = found[cluster::OrdinarySlotOf(tag.view())];
      if (known.length == 0) known = tag;
    };
    for (char a : kDigits) offer({{a}, 1});
    for (char a : kDigits)
      for (char b : kDigits) offer({{a, b}, 2});
    for (char a : kDigits)
      for (char b : kDigits)
        for (char c : kDigits) offer({{a, b, c}, 3});
    return found;
  }();
  return tags;
}

std::string NameOfNode(const CommandContext& ctx) {
  uint64_t hash = store::HashKey("clusterscan", ctx.keyspace.hash_seed());
  std::string name(6, '1');
  for (char& c : name) {
    c = kDigits[hash % kDigits.size()];
    hash /= kDigits.size();
  }
  return name;
}

struct Options {
  int64_t count = 10;
  std::string_view pattern = "*", type;
  std::optional<int> slot;
};

bool IsTypeName(TypeList types, std::string_view text) {
  for (const TypeDescriptor* type : types)
    if (EqualsIgnoreCase(text, type->name)) return true;
  using enum store::Type;
  constexpr store::Type kAll[] = {kString, kList, kSet, kZset, kHash, kStream, kArray};
  return std::ranges::any_of(kAll, [text](store::Type type) { return EqualsIgnoreCase(text, store::TypeName(type)); });
}

bool ReadOptions(CommandContext& ctx, Options& options) {
  protocol::ArgReader args(ctx.argv, 2);
  while (args.HasNext()) {
    if (args.Check("COUNT", 1)) {
      options.count = args.NextInt<int64_t>();
      if (args.ok() && options.count < 1) args.SyntaxError();
    } else if (args.Check("MATCH", 1)) {
      options.pattern = args.Next();
    } else if (args.Check("TYPE", 1)) {
      options.type = args.Next();
      if (!IsTypeName(ctx.services.types.list(), options.type))
        args.Fail(fmt::format("ERR unknown type name '{}'", options.type));
    } else if (args.Check("SLOT", 1)) {
      if (options.slot) args.Fail("ERR SLOT option can only be specified once");
      const auto slot = protocol::ParseInt64(args.Next());
      if (!slot || *slot < 0 || *slot >= cluster::kSlotCount) args.Fail("ERR Invalid or out of range slot");
      options.slot = static_cast<int>(slot.value_or(0));
    } else {
      args.SyntaxError();
    }
  }
  if (!args.ok()) ctx.reply.Error(args.error());
  return args.ok();
}

struct Place {
  int slot = 0;
  uint64_t position = 0;
};

std::optional<Place> ReadPlace(CommandContext& ctx, std::string_view cursor) {
  const size_t open = cursor.find("-{"), close = cursor.find("}-");
  if (open == std::string_view::npos || close == std::string_view::npos || close < open) {
    ctx.reply.Error("ERR Invalid cursor");
    return std::nullopt;
  }
  const std::string_view position = cursor.substr(close + 2);
  if (!protocol::ParseUint64(position)) {
    ctx.reply.Error("ERR Invalid cursor");
    return std::nullopt;
  }
  Place place = {.slot = cluster::OrdinarySlotOf(cursor.substr(open + 1, close - open))};
  if (cursor.substr(0, open) == NameOfNode(ctx)) place.position = ReadCursor(ctx, position).value_or(0);
  return place;
}

}  // namespace

void Scan(CommandContext& ctx, ClusterShell& shell) {
  Options options;
  if (!ReadOptions(ctx, options)) return;
  const auto cursor_at = [](int slot, std::string_view node, std::string_view position) {
    return fmt::format("{}-{{{}}}-{}", node, Tags()[static_cast<size_t>(slot)].view(), position);
  };
  const std::optional<int> only = options.slot ? options.slot : SlotOfPattern(ctx.services.keyspace, options.pattern);
  const auto send_to = [&](int slot) {
    ctx.reply.Array(2);
    ctx.reply.Bulk(cursor_at(slot, kNoNode, "0"));
    ctx.reply.Array(0);
  };
  if (ctx.argv[1] == "0") return send_to(only.value_or(0));
  std::optional<Place> place = ReadPlace(ctx, ctx.argv[1]);
  if (!place) return;
  if (options.slot && *options.slot != place->slot)
    return ctx.reply.Error("ERR Cursor slot mismatch with SLOT argument");
  if (only && place->slot < *only) return send_to(*only);

  store::Database& db = ctx.db();
  const cluster::NodeView* const owner = shell.core().OwnerOf(static_cast<cluster::Slot>(place->slot));
  int64_t looked_at = 0, found = 0;
  std::vector<std::string> expired;
  const auto visit = [&](store::EntryRef entry) {
    ++looked_at;
    if (options.pattern != "*" && !protocol::GlobMatch(options.pattern, entry.key())) return;
    if (!options.type.empty() && !EqualsIgnoreCase(options.type, entry.type_name())) return;
    if (db.IsExpired(entry)) return expired.emplace_back(entry.key()), void();
    ctx.reply.Bulk(entry.key());
    ++found;
  };
  ctx.reply.Array(2);
  const auto mark = ctx.reply.Defer();
  std::string next;
  while (next.empty()) {
    const auto slot = static_cast<uint16_t>(place->slot);
    if (db.CountInSlot(slot) != 0)
      place->position = db.ScanSlot(slot, place->position, static_cast<size_t>(options.count - looked_at), visit);
    if (db.CountInSlot(slot) == 0 || place->position == 0) {
      place = Place{.slot = place->slot + 1};
      if (only || place->slot == cluster::kSlotCount) {
        next = "0";
      } else if (shell.core().OwnerOf(static_cast<cluster::Slot>(place->slot)) != owner) {
        next = cursor_at(place->slot, kNoNode, "0");
      }
    }
    if (next.empty() && looked_at >= options.count)
      next = cursor_at(place->slot, NameOfNode(ctx), CursorText(ctx, place->position));
  }
  ctx.reply.EndArrayBehind(next, mark, found);
  // Looking at them deletes them where that is allowed; the walk itself must not change the keyspace.
  for (const std::string& key : expired) db.Lookup(key, {.touch = store::Touch::kNo});
}

}  // namespace tessera::cluster_commands
