#include "server/commands/keys/all_shards.h"

#include <set>
#include <string>
#include <vector>

#include "cluster/core.h"
#include "protocol/glob.h"
#include "server/cluster/shards/part.h"
#include "server/cluster/shards/query.h"
#include "server/commands/data.h"
#include "server/commands/pattern_slot.h"
#include "server/config/config.h"
#include "server/execution/execution_unit.h"
#include "server/memory/query_memory.h"
#include "server/store/hash.h"

namespace tessera::all_shards {
namespace {

constexpr int kSlotBits = 14, kPositionBits = 19, kTagBits = 20;
constexpr int kDroppedPositionBits = 32 - kPositionBits;

bool Matches(store::EntryRef entry, const ScanOptions& options) {
  return (options.pattern == "*" || protocol::GlobMatch(options.pattern, entry.key())) &&
         (!options.type || protocol::EqualsIgnoreCase(*options.type, entry.type_name()));
}

// A part is the number of its keys, followed by names. A moving part names all its keys, and another may repeat them.
class KeysMerge final : public shards::Merge {
 public:
  KeysMerge(store::Keyspace& keyspace, bool keeps_one) : keyspace_(keyspace), keeps_one_(keeps_one) {}

  Error Begin(shards::ShardTask& task) override {
    budget_ = task.budget;
    count_ = weight_ = 0;
    names_.clear();
    moving_.clear();
    return {};
  }

  bool Add(std::span<protocol::Reply> results, bool moving) override {
    if (results.empty() || results[0].integer < 0) return false;
    if (!moving) count_ += results[0].integer;
    for (protocol::Reply& name : results.subspan(1)) {
      if (!budget_->Take(moving ? 2 : 1, sizeof(std::string) + name.text.size())) break;
      if (moving && !moving_.insert(name.text).second) continue;
      count_ += moving;
      // Each name stands for this many keys.
      const auto weight = static_cast<uint64_t>(moving ? 1 : std::max<int64_t>(results[0].integer, 1));
      weight_ += weight;
      if (keeps_one_ && keyspace_.RandomBelow(weight_) >= weight) continue;
      if (keeps_one_) names_.clear();
      names_.push_back(std::move(name.text));
    }
    return true;
  }

  int64_t count() const { return count_; }
  const std::vector<std::string>& names() const { return names_; }

 private:
  store::Keyspace& keyspace_;
  const bool keeps_one_;
  std::shared_ptr<ByteBudget> budget_;
  int64_t count_ = 0;
  uint64_t weight_ = 0;
  std::vector<std::string> names_;
  std::set<std::string> moving_;
};

// `slot` is -1 for all slots.
void AskForKeys(CommandContext& ctx, int slot, const ScanOptions& options,
                std::function<void(protocol::ReplyWriter&, const KeysMerge&)> write) {
  const auto budget = std::make_shared<ByteBudget>(ctx.services.queries);
  budget->Allow(ByteBudget::kUnlimited);  // the dataset bounds the list, as on one server
  shards::ShardTask task = {
      .name = {"CLUSTER", "SHARDKEYS"},
      .arguments = {std::string(ctx.row.name), std::to_string(slot), std::string(options.pattern)},
      .db = ctx.session.db,
      .timeout_ms = ctx.config.cluster_node_timeout,
      .all_keys = true,
      .budget = budget};
  if (options.type) task.arguments.emplace_back(*options.type);
  const auto merge = std::make_shared<KeysMerge>(ctx.keyspace, ctx.row.across.merging == Merging::kAnyValue);
  shards::AskShards(
      ctx, std::move(task), merge,
      [merge, budget, write = std::move(write)](protocol::ReplyWriter& reply, const shards::Outcome& outcome) {
        if (outcome.error) return reply.Error(outcome.error.text());
        budget->exceeded() ? reply.Error(budget->error()) : write(reply, *merge);
      });
}

void ReplyToScan(protocol::ReplyWriter& reply, uint64_t cursor, const std::vector<std::string>& names,
                 std::optional<int64_t> count_left) {
  reply.Array(count_left ? 3 : 2);
  reply.Bulk(std::to_string(cursor));
  ReplyStrings(reply, names);
  if (count_left) reply.Integer(*count_left);
}

// Looks at about `left` keys from the position `start`. Returns the next position, or 0 at the end of the slot.
uint64_t ScanInSlot(CommandContext& ctx, uint16_t slot, uint64_t start, const ScanOptions& options, int64_t& left,
                    std::vector<std::string>& names) {
  store::Database& db = ctx.db();
  if (db.CountInSlot(slot) == 0) return 0;
  std::vector<std::string_view> keys;
  std::vector<std::string> expired;
  uint64_t exact = start << kDroppedPositionBits;
  do {
    exact = db.ScanSlot(slot, exact, static_cast<size_t>(std::max<int64_t>(left, 1)), [&](store::EntryRef entry) {
      --left;
      KeepAliveAt(ctx, static_cast<size_t>(options.count - left));
      if (!Matches(entry, options)) return;
      db.IsExpired(entry) ? void(expired.emplace_back(entry.key())) : keys.push_back(entry.key());
    });
  } while (exact != 0 && exact >> kDroppedPositionBits == start);
  // The positions are rounded down, so two calls may visit the same bucket. Each takes only its own keys.
  const uint64_t end = exact >> kDroppedPositionBits;
  for (const std::string_view key : keys) {
    const uint64_t own = store::PositionOf(store::HashKey(key, ctx.keyspace.hash_seed())) >> kDroppedPositionBits;
    if (own >= start && (end == 0 || own < end)) names.emplace_back(key);
  }
  for (const std::string& key : expired) db.Lookup(key, {.touch = store::Touch::kNo});  // which deletes it
  return end;
}

}  // namespace

bool AreNeeded(const CommandContext& ctx) {
  // A transaction runs the command on each shard.
  return ctx.session.is_forwarded() && !ctx.session.is_for_own_slots && !ctx.services.unit.nested() &&
         !ctx.services.shards.HasAllKeys();
}

void Query(CommandContext& ctx) {
  const std::string_view pattern = ctx.argv.size() > 1 ? ctx.argv[1] : "*";
  AskForKeys(ctx, SlotOfPattern(ctx.services.keyspace, pattern).value_or(-1), {.pattern = pattern},
             [command = ctx.row.name](protocol::ReplyWriter& reply, const KeysMerge& keys) {
               if (command == "dbsize") return reply.Integer(keys.count());
               if (command == "keys") return ReplyStrings(reply, keys.names());
               keys.names().empty() ? reply.Null() : reply.Bulk(keys.names()[0]);
             });
}

void Scan(CommandContext& ctx, const ScanOptions& options) {
  if (!ctx.services.shards.core().ok()) return ctx.reply.Error("CLUSTERDOWN The cluster is down");
  shards::ShardPart own;
  if (const Error error = own.Begin(ctx.services.shards, shards::Envelope())) return ctx.reply.Error(error.text());
  uint64_t cursor = std::strtoull(std::string(ctx.argv[1]).c_str(), nullptr, 10);
  uint64_t slot = cursor % cluster::kSlotCount;
  const auto count_left = [&ctx](int64_t count) {
    return ctx.session.transaction.running != 0 ? std::nullopt : std::optional(count);
  };
  const std::optional<int> only = SlotOfPattern(ctx.services.keyspace, options.pattern);
  const auto first = static_cast<uint64_t>(only.value_or(0));
  const uint64_t end = only ? first + 1 : cluster::kSlotCount;
  if (slot < first && own.slots()[first]) cursor = slot = first;
  if (slot < first || slot >= end)
    return ReplyToScan(ctx.reply, slot < first ? first : 0, {}, count_left(options.count));
  // The keys of a migrating slot are on two nodes, so it is read in one step.
  if (!own.slots()[slot])
    return AskForKeys(ctx, static_cast<int>(slot), options,
                      [slot, end](protocol::ReplyWriter& reply, const KeysMerge& keys) {
                        ReplyToScan(reply, (slot + 1) % end, keys.names(), 0);
                      });

  const uint64_t tag = store::HashKey("scan", ctx.keyspace.hash_seed()) % (1 << kTagBits);
  uint64_t position = cursor >> (kSlotBits + kPositionBits) == tag ? (cursor >> kSlotBits) % (1 << kPositionBits) : 0;
  int64_t left = options.count;
  std::vector<std::string> names;
  do {
    position = ScanInSlot(ctx, static_cast<uint16_t>(slot), position, options, left, names);
  } while (position == 0 && ++slot < end && left > 0 && own.slots()[slot]);
  const uint64_t place = position == 0 ? 0 : tag << kPositionBits | position;
  ReplyToScan(ctx.reply, place << kSlotBits | slot % end, names, count_left(position == 0 ? left : 0));
}

void AnswerPart(CommandContext& ctx) {
  shards::ShardPart part;
  if (const Error error = part.Begin(ctx.services.shards, shards::Envelope::Parse(ctx.argv.subspan(2))))
    return ctx.reply.Error(error.text());
  const Argv arguments = ctx.argv.subspan(2 + shards::Envelope::kArguments);
  const std::string_view command = arguments[0];
  const int64_t only = protocol::ParseInt64(arguments[1]).value_or(-1);
  ScanOptions options = {.pattern = arguments[2]};
  if (arguments.size() > 3) options.type = arguments[3];
  const bool names_all = part.moving() || (command != "dbsize" && command != "randomkey");

  store::Database& db = ctx.db();
  std::vector<std::string_view> names;
  size_t visited = 0;
  const store::EntryVisitor visit = [&](store::EntryRef entry) {
    KeepAliveAt(ctx, visited++);
    if (Matches(entry, options) && !db.IsExpired(entry)) names.push_back(entry.key());
  };
  uint64_t count = 0;
  for (size_t slot = part.slots()._Find_first(); slot < cluster::kSlotCount; slot = part.slots()._Find_next(slot)) {
    const uint64_t keys =
        only < 0 || static_cast<size_t>(only) == slot ? db.CountInSlot(static_cast<uint16_t>(slot)) : 0;
    count += keys;
    if (names_all && keys != 0) db.ScanSlot(static_cast<uint16_t>(slot), 0, SIZE_MAX, visit);
  }
  constexpr int kDrawsMax = 100;
  for (int draws = 0; !names_all && command == "randomkey" && count != 0 && names.empty() && draws < kDrawsMax;) {
    const store::EntryRef entry = db.RandomEntry();
    const bool is_own = entry && part.Includes(entry.key());
    // As RANDOMKEY on one server: it deletes expired keys until it finds another, or settles for one if it may not.
    if (is_own && db.IsExpired(entry) && ctx.keyspace.expiry_mode() == store::ExpiryMode::kDeleteExpired &&
        !ctx.keyspace.IsLocked(db.index(), entry.key()))
      db.Lookup(std::string(entry.key()), {.touch = store::Touch::kNo});
    else if (++draws; is_own && (!db.IsExpired(entry) || draws == kDrawsMax))
      names.push_back(entry.key());
  }
  if (!part.BeginReply(ctx.reply, 1 + names.size())) return;
  ctx.reply.Integer(static_cast<int64_t>(count));
  for (const std::string_view name : names) ctx.reply.Bulk(name);
}

}  // namespace tessera::all_shards
