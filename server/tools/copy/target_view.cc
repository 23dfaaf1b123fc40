#include "server/tools/copy/target_view.h"

#include <algorithm>
#include <utility>

#include "protocol/split_args.h"
#include "server/tools/copy/rehashing.h"
#include "server/tools/feed/key_reader.h"

namespace tessera::tools {

int TargetView::TargetDatabaseOf(int db) const {
  return is_whole_target() ? db : owners_->sources()[source_].TargetDatabaseOf(db);
}

std::vector<int> TargetView::Databases() const {
  std::vector<int> databases;
  for (int target_db = 0; target_db < target_.survey().databases; ++target_db)
    for (const int db :
         is_whole_target() ? std::vector{target_db} : owners_->sources()[source_].DatabasesInto(target_db))
      databases.push_back(db);
  return databases;
}

bool TargetView::IsVisible(int db, std::string_view key) const {
  const int target_db = TargetDatabaseOf(db);
  return is_whole_target() || !owners_->IsShared(target_db) || owners_->Find(target_db, key) == KeyOwner{source_, db};
}

bool TargetView::MustRewrite(const CommandKeys& command) const {
  if (is_whole_target()) return false;
  if (command.db_argument != 0 || !command.patterns.empty()) return true;
  // Only a command with several keys can change something although one of them is missing on the source.
  return command.keys.size() > 1 && std::ranges::any_of(command.keys, [this](const KeyUse& key) {
           const std::optional<KeyOwner> owner = owners_->Find(TargetDatabaseOf(key.db), key.key);
           return owner && *owner != KeyOwner{source_, key.db};
         });
}

std::string TargetView::Rehash(std::string_view changes) { return Rehashed(changes, target_.prefixes(), command_); }

void TargetView::Send(const SlotSet& slots, const std::string& position, std::string_view changes, bool of_valkey) {
  if (is_whole_target()) return target_.Send(source_, slots, position, changes, of_valkey, rehashes());
  Batch out = {.slots = slots, .position = position, .of_valkey = of_valkey};
  for (Change change; !target_.error() && copy::TakeChange(changes, change);)
    if (Admit(change, out)) copy::AppendChange(out.changes, change.slot, TargetDatabaseOf(change.db), command_.argv);
  target_.Send(source_, slots, position, out.changes, of_valkey, rehashes());
}

// Parses the change, and returns whether to send it.
bool TargetView::Admit(const Change& change, Batch& out) {
  const int target_db = TargetDatabaseOf(change.db);
  if (!command_.Parse(change) || !owners_->IsShared(target_db)) return true;
  if (DeletesKeys(command_.argv[0])) {
    // The feed has split a DEL with several keys, of which the source may have had only some.
    if (!IsVisible(change.db, command_.argv[1])) return false;
    owners_->Erase(target_db, command_.argv[1]);
    return true;
  }
  for (const KeyUse& key : command_.keys) TakeOwnership(key, out);
  return true;
}

void TargetView::TakeOwnership(const KeyUse& key, Batch& out) {
  const int target_db = TargetDatabaseOf(key.db);
  const KeyOwner self = {source_, key.db};
  const std::optional<KeyOwner> owner = owners_->Find(target_db, key.key);
  if (owner == self) return;
  if (owner) {
    // The key may have vanished without a DEL, as a list does with its last element.
    if (!out.changes.empty())
      target_.Send(source_, out.slots, kBusyPosition, std::exchange(out.changes, {}), out.of_valkey, rehashes());
    if (target_.Read(target_db, {"EXISTS", key.key}).integer != 0) return target_.Fail(ExplainConflict(key, *owner));
  } else if (owners_->has_old_keys) {
    copy::AppendChange(out.changes, target_.prefixes().SlotOf(key.key), target_db, {"UNLINK", key.key});
  }
  owners_->Set(target_db, key.key, self);
}

// The owner's deletion of the key may only be late. Its earlier changes may be late too, so that needs a new start.
Error TargetView::ExplainConflict(const KeyUse& key, KeyOwner owner) const {
  const CopySource& other = owners_->sources()[owner.source];
  Endpoint endpoint(other.connector, other.side.location);  // the feed uses the original on another thread
  KeyReader reader(endpoint);
  DumpedKeys missing;
  missing[{owner.db, std::string(key.key)}];
  if (reader.Open() || reader.RemoveExisting(missing) || missing.empty())
    return owners_->Conflict(key.key, owner, {source_, key.db});
  return {ErrorCode::kTryAgain,
          "a key has moved to another source or database: " + protocol::Quoted(key.key.substr(0, 256))};
}

Reply TargetView::Read(int db, std::initializer_list<std::string_view> command) {
  if (!IsVisible(db, command.begin()[1])) return {.type = Reply::Type::kNull};
  return target_.Read(TargetDatabaseOf(db), command);
}

// Send drops the deletions of other owners' keys anyway. Leaving them out here saves its empty requests.
void TargetView::ScanKeys(const SlotSet& slots, int db,
                          const std::function<void(const std::vector<Reply>& keys)>& on_keys) {
  if (slots.none()) return;
  if (is_whole_target() && !rehashes()) return target_.ScanKeys(slots, db, on_keys);
  target_.ScanKeys(rehashes() ? ~SlotSet() : slots, TargetDatabaseOf(db), [&](std::vector<Reply> keys) {
    std::erase_if(
        keys, [&](const Reply& key) { return !slots[source_prefixes_.SlotOf(key.text)] || !IsVisible(db, key.text); });
    on_keys(keys);
  });
}

void TargetView::DeleteKeysWithoutOwner(const std::function<void()>& keep_alive) {
  if (is_whole_target() || !std::exchange(owners_->has_old_keys, false)) return;
  const KeyFilter filter = TargetFilterOf(owners_->sources());
  for (const int db : owners_->shared_databases()) {
    target_.ScanKeys(~SlotSet(), db, [&](const std::vector<Reply>& keys) {
      if (keep_alive) keep_alive();
      std::string changes;
      for (const Reply& key : keys)
        if (filter.Has(db, key.text) && !owners_->Find(db, key.text))
          copy::AppendChange(changes, target_.prefixes().SlotOf(key.text), db, {"UNLINK", key.text});
      if (!changes.empty()) target_.Send(CopyTarget::kNoSource, ~SlotSet(), kBusyPosition, changes, false);
    });
  }
}

}  // namespace tessera::tools
