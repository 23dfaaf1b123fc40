// Commands on all keys among the commands on copies. All slots are locked. The owners list their keys as they were
// before the transaction, and the copies show which of them it has deleted, and which it has created.
#include <fmt/format.h>

#include "protocol/ascii.h"
#include "protocol/request_writer.h"
#include "server/proxy/cross_slot/copies.h"

namespace tessera::proxy::cross_slot {
namespace {

using transactions::AppendItem;
using transactions::Item;

bool IsValidFlush(Argv argv) {
  return argv.size() == 1 || (argv.size() == 2 && (protocol::EqualsIgnoreCase(argv[1], "SYNC") ||
                                                   protocol::EqualsIgnoreCase(argv[1], "ASYNC")));
}

void ReplyWithNames(protocol::ReplyWriter& reply, const std::vector<std::string>& names) {
  reply.Array(std::ssize(names));
  for (const std::string& name : names) reply.Bulk(name);
}

}  // namespace

void Copies::RunOnAllKeys(CommandContext& ctx) {
  if (!RequireAllSlots(ctx)) return ctx.reply.Null();
  if (ctx.row.has(kWrite)) return Flush(ctx);
  if (flushed_.contains(ctx.session.db)) return Execute(ctx);
  if (ctx.row.is_forwarded_as(Forwarding::kScan)) return Scan(ctx);
  if (ctx.row.across.merging == Merging::kSum) return ctx.reply.Integer(CountKeys(ctx));
  if (ctx.row.across.merging == Merging::kJoinAggregates) return ReplyWithNames(ctx.reply, ListKeys(ctx, ctx.argv[1]));
  ReplyWithRandomKey(ctx);
}

// The indexes have the keys as they were before the transaction. The first shard keeps the cursors of search.
void Copies::RunQuery(CommandContext& ctx) {
  if (!has_changed_keys_ && !RequireAllSlots(ctx)) return ctx.reply.Null();
  if (has_changed_keys_ || ctx.session.db != plan_->commands[0].db)
    Fail(
        fmt::format("ERR '{}' is not allowed after a write or SELECT in a script with keys of several shards. "
                    "The script has changed nothing",
                    services_.commands.FullName(ctx.row)));
  Question question = {.slot = 0, .is_query = true};
  AppendDirective(question.items, Directive::kQuery, {ctx.reply.version() == 3 ? "3" : "2"});
  protocol::AppendCommand(ctx.argv, &question.items);
  const std::string reply = Ask(std::move(question));
  if (MustStop()) return ctx.reply.Null();
  loops_.keys.AddReply(reply);
  ReplyWithBytes(ctx, reply);
}

// Each key has the same chance, whether its shard has few keys or many, and also if the commands have created it.
void Copies::ReplyWithRandomKey(CommandContext& ctx) {
  constexpr int kDrawsMax = 8;
  const int db = ctx.session.db;
  const std::string of_shards = RunOnShards(kEveryShard, db, Words{"DBSIZE"});
  Words sizes;
  AppendReplies(of_shards, sizes);
  std::vector<std::string> names;
  AddCreatedKeys(db, ReadCopies(ctx, Words{"KEYS", "*"}), names);
  const uint64_t total = names.size() + static_cast<uint64_t>(SumOf(sizes));
  for (int draws = 0; draws < kDrawsMax && total != 0; ++draws) {
    auto rank = static_cast<int64_t>(keyspace_.RandomBelow(total));
    size_t shard = 0;
    while (shard < sizes.size() && rank >= protocol::RawInteger(sizes[shard]))
      rank -= protocol::RawInteger(sizes[shard++]);
    if (shard == sizes.size()) return ctx.reply.Bulk(names[static_cast<size_t>(rank)]);
    const std::string reply = RunOnShards(shards_->all()[shard].slots[0], db, ctx.argv);
    if (MustStop()) return ctx.reply.Null();
    const std::string name(protocol::RawText(reply));
    if (!protocol::IsRawNull(reply) && Exists({db, name})) return ctx.reply.Bulk(name);
  }
  // The commands have deleted most keys.
  names = ListKeys(ctx, "*");
  if (names.empty()) return ctx.reply.Null();
  ctx.reply.Bulk(names[keyspace_.RandomBelow(names.size())]);
}

// The handler would also save this node's dataset.
void Copies::Flush(CommandContext& ctx) {
  if (!IsValidFlush(ctx.argv)) return ctx.reply.Error(kSyntaxError);
  const auto is_flushed = [&ctx](int db) {
    return db == ctx.session.db || ctx.row.databases == NamedDatabases::kEvery;
  };
  for (int db = 0; db < keyspace_.database_count(); ++db) {
    if (!is_flushed(db)) continue;
    flushed_.insert(db);
    has_changed_keys_ = true;
    result_.has_flushed_indexes |= db == 0;
    keyspace_.db(db).Flush();
  }
  for (auto& [key, copy] : plan_->copies) {
    if (is_flushed(key.db)) {
      copy.state = Copy::State::kWhole;
      DeleteFromOverlay(key);
      NoteChange(key);
    }
    if (Stays(key)) FetchWholeValue(key);
  }
  AppendItem(command_->effects.emplace_back(kEveryShard, "").second, Item::kEffect, ctx.session.db, ctx.argv);
  CountEffects(command_->effects.size() - 1);
  ctx.reply.Ok();
}

// commands/keys/all_shards.h describes the cursor and the reply. The created keys come in the last step.
void Copies::Scan(CommandContext& ctx) {
  const auto slot = static_cast<int>(NumberIn(ctx.argv[1]) % cluster::kSlotCount);
  const auto request = [&](std::string_view item) {
    Question question = {slot, std::string(item)};
    AppendItem(question.items, Item::kPermit, ctx.session.db, ctx.argv);
    return std::string(protocol::RawText(Ask(std::move(question))));
  };
  const std::string reply = TakeScanStep(ctx, /*changes=*/0, request);
  if (MustStop()) return ctx.reply.Null();
  if (protocol::IsRawError(reply)) return ctx.reply.Error(protocol::RawText(reply));
  const std::string_view cursor = protocol::RawText(ElementAt(reply, 0));
  std::vector<std::string> names;
  AddRemainingKeys(ctx.session.db, ElementAt(reply, 1), names);
  if (cursor == "0") {
    Words whole_scan = {"SCAN", "0"};
    whole_scan.insert(whole_scan.end(), ctx.argv.begin() + 2, ctx.argv.end());
    whole_scan.insert(whole_scan.end(), {"COUNT", "1000000000"});
    AddCreatedKeys(ctx.session.db, ElementAt(ReadCopies(ctx, whole_scan), 1), names);
  }
  ctx.reply.Array(2);
  ctx.reply.Bulk(cursor);
  ReplyWithNames(ctx.reply, names);
}

std::vector<std::string> Copies::ListKeys(const CommandContext& ctx, std::string_view pattern) {
  const Words command = {"KEYS", pattern};
  const std::string of_shards = RunOnShards(kEveryShard, ctx.session.db, command);
  Words replies;
  AppendReplies(of_shards, replies);
  std::vector<std::string> names;
  for (const std::string_view reply : replies) AddRemainingKeys(ctx.session.db, reply, names);
  loops_.keys.AddList(Words(names.begin(), names.end()));
  AddCreatedKeys(ctx.session.db, ReadCopies(ctx, command), names);
  return names;
}

int64_t Copies::CountKeys(const CommandContext& ctx) {
  const std::string of_shards = RunOnShards(kEveryShard, ctx.session.db, ctx.argv);
  Words replies;
  AppendReplies(of_shards, replies);
  int64_t count = SumOf(replies);
  for (const auto& [key, copy] : plan_->copies)
    if (key.db == ctx.session.db) count += int{Exists(key)} - int{copy.is_at_owner};
  return count;
}

// Empty if the run must stop.
std::string Copies::RunOnShards(int slot, int db, Argv argv) {
  Question question = {slot};
  AppendItem(question.items, Item::kRun, db, argv);
  return Ask(std::move(question));
}

std::string Copies::Ask(Question question) {
  std::vector<Question> answered = Await({std::move(question)});
  return answered.empty() ? std::string() : std::move(answered[0].reply);
}

// Without a copy, its owner must have listed it.
bool Copies::Exists(const Key& key) {
  if (!plan_->copies.contains(key)) return true;
  if (!Stays(key)) return static_cast<bool>(keyspace_.db(key.db).Peek(key.name));
  if (plan_->copies.at(key).changes == 0) return true;
  std::string exists;
  AppendItem(exists, Item::kRun, key.db, {"EXISTS", key.name});
  return Preview(key, exists) == kYes;
}

void Copies::AddRemainingKeys(int db, std::string_view array, std::vector<std::string>& names) {
  for (const std::string_view element : protocol::RawElements(array)) {
    Key key = {db, std::string(protocol::RawText(element))};
    if (Exists(key)) names.push_back(std::move(key.name));
  }
}

void Copies::AddCreatedKeys(int db, std::string_view array, std::vector<std::string>& names) const {
  for (const std::string_view element : protocol::RawElements(array)) {
    Key key = {db, std::string(protocol::RawText(element))};
    const auto copy = plan_->copies.find(key);
    if (copy == plan_->copies.end() || !copy->second.is_at_owner) names.push_back(std::move(key.name));
  }
}

}  // namespace tessera::proxy::cross_slot
