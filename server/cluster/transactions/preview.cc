#include "server/cluster/transactions/preview.h"

#include "protocol/raw_reply.h"
#include "server/execution/command_accounting.h"
#include "server/execution/dispatcher.h"

namespace tessera::transactions {

std::string Preview::Run(const Session& client, std::string_view items, size_t limit) {
  DetachedSession detached(client);
  Session& session = detached.session;
  const Scope scope(*this, session);
  keyspace_.SetNow(services_.keyspace.now_ms());
  keyspace_.SeedRandom(services_.keyspace.RandomBelow(UINT64_MAX));
  id_.clear();
  has_failed_ = false;
  std::string result;
  const bool is_complete = ForEachItem(items, keyspace_.database_count(), [&](Item item, int db, Argv argv) {
    session.db = db;
    if (item == Item::kOverlay) id_ = argv[0];
    if (item == Item::kSettings) session.reply.set_version(argv.back() == "3" ? 3 : 2);
    if (item == Item::kSeed) keyspace_.SeedRandom(protocol::ParseUint64(argv[0]).value_or(0));
    if (item == Item::kFetch) {
      Clone(db, argv[0]);
      CommandContext ctx = ContextOf(session, session.reply, *client.last_command, argv);
      return AppendCopy(ctx, argv[0], Excerpt::Parse(argv), limit, result);
    }
    if (item == Item::kScan && argv.size() > 2) {
      Clone(db, argv[2]);
      CommandContext ctx = ContextOf(session, session.reply, *client.last_command, argv);
      result = RunScanSteps(ctx);
    }
    if (item != Item::kEffect && item != Item::kRun) return true;
    const CommandRow* row = ExecutableRow(services_.commands.FindInLog(argv), argv.size());
    if (row == nullptr || row->group == Group::kScripting) return false;
    if (row->keys.empty() || row->has(kPubsub)) return item == Item::kEffect;
    CloneKeysOf(db, *row, argv);
    if (item == Item::kEffect) return Repeat(db, argv);
    result = RunCommand(session, *row, argv);
    return !detached.OutputFull();
  });
  outcome_ = {};
  if (id_.empty()) DropOverlays([](const std::string& id) { return id.empty(); });
  return is_complete && !has_failed_ ? result : "";
}

void Preview::DropOverlays(const std::function<bool(const std::string& id)>& has_ended) {
  const size_t dropped = std::erase_if(overlays_, [&](const auto& overlay) {
    if (!has_ended(overlay.first)) return false;
    for (const Key& key : overlay.second) {
      const auto clone = cloned_for_.find(key);
      if (clone == cloned_for_.end() || clone->second != overlay.first) continue;
      cloned_for_.erase(clone);
      keyspace_.db(key.db).Erase(key.name);
    }
    return true;
  });
  if (dropped != 0 && overlays_.empty()) Clear();
}

std::string Preview::RunCommand(Session& session, const CommandRow& row, Argv argv) {
  outcome_ = {};
  CommandContext ctx = ContextOf(session, session.reply, row, argv);
  Execute(ctx);
  RecordCommand(ctx, session, {.duration_us = MonotonicUs() - ctx.now.mono_us, .extent = Extent::kPart});
  std::string result;
  if (!session.link->OutputFull()) protocol::MoveOutput(session.out, session.out.size(), result);
  for (const auto& [db, words] : outcome_.propagated)
    AppendItem(result, Item::kEffect, db, std::vector<std::string_view>(words.begin(), words.end()));
  for (const auto& [slot, event] : outcome_.events) result += event;
  return result;
}

// The entry node has copies of all keys that an effect uses. It would miss what a new command does to other keys.
void Preview::OnOtherKey(int db, std::string_view key) {
  if (is_repeating()) return Clone(db, key);
  has_failed_ = true;
}

void Preview::CloneKeysOf(int db, const CommandRow& row, Argv argv) {
  for (const RequestKey& key : RequestKeys(row, argv, db, keyspace_.database_count())) Clone(key.db, key.name);
}

void Preview::Clone(int db, std::string_view key) {
  const auto [clone, is_new] = cloned_for_.try_emplace({db, std::string(key)});
  if (!is_new && clone->second == id_) return;
  // The other transaction has ended, or both only read.
  clone->second = id_;
  overlays_[id_].push_back(clone->first);
  keyspace_.db(db).Erase(key);
  has_failed_ |= !LoadClone(db, key);
}

}  // namespace tessera::transactions
