#include "server/tools/copy/applier.h"

#include <xxhash.h>

#include <algorithm>
#include <utility>

#include "cluster/catalog/ledger.h"
#include "server/cluster/shards/shared_catalog.h"
#include "server/tools/feed/metrics.h"

namespace tessera::tools {
namespace {

bool CrossesSlots(std::string_view changes) {
  for (Change change; copy::TakeChange(changes, change);)
    if (change.slot >= copy::kSeveralSlots) return true;
  return false;
}

void MoveToFile(std::vector<uint64_t>& hashes, TemporaryFile& file) {
  file.Append({reinterpret_cast<const char*>(hashes.data()), hashes.size() * sizeof(uint64_t)});
  hashes.clear();
}

}  // namespace

void Applier::Write(const Batch& batch) {
  if (error()) return;
  if (keep_alive) keep_alive();
  MakeRoomFor(batch);
  switch (batch.kind) {
    case Batch::Kind::kChanges:
      return view_.rehashes() ? Apply(batch, view_.Rehash(batch.changes)) : Apply(batch, batch.changes);
    case Batch::Kind::kBeginReplace:
      return BeginReplace(batch.slots);
    case Batch::Kind::kEndReplace:
      return EndReplace(batch.slots);
    case Batch::Kind::kFlush:
      rewriter_.ClearKept(view_.source_prefixes(), batch.slots, static_cast<int>(batch.number));
      return DeleteKeys(batch.slots, static_cast<int>(batch.number), {});
    case Batch::Kind::kDefinitions:
      return Define(batch);
    case Batch::Kind::kHashPrefixes:
      return;
    case Batch::Kind::kTick:
      target_.Drain();
      if (next_check_.passed()) {
        target_.Verify();
        next_check_ = Deadline(1);
      }
      if (!error()) complete_ms_ = batch.number;
  }
}

void Applier::MakeRoomFor(const Batch& batch) {
  // A value can take many times the size of its command. A reading waits for the target, so it must be rare.
  constexpr int64_t kGrowthMax = 16, kUsualGrowth = 2, kReserveBytes = 1 << 20;
  if (replacements_.empty() || batch.changes.empty()) return;
  const int64_t bytes = std::ssize(batch.changes);
  if (free_bytes_ < kGrowthMax * bytes + kReserveBytes) free_bytes_ = target_.FreeBytes();
  if (free_bytes_ < kUsualGrowth * bytes + kReserveBytes) {
    progress_.Note("The target is nearly full. Deleting its old keys before the new ones arrive");
    DeleteOldKeys();
    DeleteKeysWithoutOwner();
  }
  free_bytes_ -= kGrowthMax * bytes;
  target_.set_fails_when_full(!replacements_.empty());
}

// `changes` are those of the batch, with the slots of the target.
void Applier::Apply(const Batch& batch, std::string_view changes) {
  if (HasWholeTarget() && replacements_.empty() && !rewriter_.has_cache() &&
      !(target_.is_cluster() && CrossesSlots(changes)))
    return view_.Send(batch.slots, batch.position, changes, batch.of_valkey);
  constexpr size_t kUnsentBytesMax = 8 * kFullBatchBytes;  // results can be far larger than their commands
  std::string out;
  // A copy cannot resume in the middle of a batch, so parts are sent only if necessary.
  const auto send_part = [&] { view_.Send(batch.slots, kBusyPosition, std::exchange(out, {}), batch.of_valkey); };
  const TargetReader read = [&](int db, std::initializer_list<std::string_view> command) {
    if (const std::string_view key = command.begin()[1]; out.find(key) != out.npos) send_part();
    return view_.Read(db, command);
  };
  for (Change change; !error() && copy::TakeChange(changes, change);) {
    using Need = Rewriter::Need;
    const Need need =
        rewriter_.Examine(change, [this](const CommandKeys& command) { return view_.MustRewrite(command); });
    if (need == Need::kSkip) continue;
    for (const KeyUse& key : rewriter_.command().keys) NoteKey(key);
    if (need == Need::kPass) {
      out += change.encoded;
      rewriter_.OnPassed();
      continue;
    }
    if (keep_alive) keep_alive();
    if (out.size() > kUnsentBytesMax) send_part();
    if (const Error error = need == Need::kRewrite ? rewriter_.Rewrite(read, out) : rewriter_.WhyImpossible()) {
      // Only a new snapshot has the result.
      view_.Send(batch.slots, kBusyPosition, {}, false);
      target_.Drain();
      return target_.Fail({ErrorCode::kTryAgain, error.text()});
    }
  }
  view_.Send(batch.slots, batch.position, out, batch.of_valkey);
}

void Applier::Define(const Batch& batch) {
  std::string out;
  std::string_view changes = batch.changes;
  Words command;
  for (Change change; copy::TakeChange(changes, change) && change.Arguments(command);) {
    if (command[0] == kDropAllIndexes) return DropIndexesExcept({});
    // The target may have libraries of its own.
    if (!HasWholeTarget() && command.size() > 1 && protocol::EqualsIgnoreCase(command[0], "FUNCTION")) {
      if (protocol::EqualsIgnoreCase(command[1], "FLUSH")) continue;
      if (protocol::EqualsIgnoreCase(command[1], "RESTORE") && command.size() == 4) command[3] = "REPLACE";
    }
    // The source's versions of its search definitions mean nothing on the target.
    version_ms_ = std::max(version_ms_ + 1, UnixMs());
    const std::string version =
        std::to_string(cluster::catalog::Ledger(shards::StableHash).NextVersion(version_ms_, cluster::NodeId()));
    for (size_t i = 2; command[0] == "FT._APPLY" && i + 2 < command.size(); i += 4) {
      command[i] = version;
      command[i + 2] = "KEEP";
    }
    copy::AppendChange(out, copy::kDefinition, 0, command);
  }
  target_.Define(out, batch.of_valkey);
}

void Applier::DropLibrariesExcept(const std::set<std::string>& names) {
  target_.Verify();
  DropExcept(LibrariesOf(target_.primaries().reached), names, {"FUNCTION", "DELETE", ""});
}

void Applier::DropIndexesExcept(const std::set<std::string>& names) {
  target_.Verify();
  DropExcept(IndexesOf(target_.primaries().reached), names, {"FT.DROPINDEX", ""});
}

void Applier::DropExcept(const NameList& present, const std::set<std::string>& names, Words drop) {
  if (!HasWholeTarget()) return;
  if (present.refusal) progress_.Note("Warning: old functions or indexes may remain: " + present.refusal.text());
  std::string changes;
  for (const std::string& name : present.names) {
    drop.back() = name;
    if (!names.contains(name)) copy::AppendChange(changes, copy::kDefinition, 0, drop);
  }
  if (!changes.empty()) target_.Define(changes, false);
}

void Applier::BeginReplace(const SlotSet& slots) {
  replacements_.remove_if([&](Replacement& unfinished) { return (unfinished.slots &= ~slots).none(); });
  if ((slots & ~empty_).any()) replacements_.emplace_back().slots = slots;
  empty_ &= ~slots;
  free_bytes_ = 0;
  rewriter_.ClearKept(view_.source_prefixes(), slots, kAllDatabases);
  view_.Send(slots, kBusyPosition, {}, false);
}

uint64_t Applier::HashOf(int db, std::string_view key) const {
  return XXH64(key.data(), key.size(), seed_ * (2 * static_cast<uint64_t>(db) + 1));
}

void Applier::NoteKey(const KeyUse& key) {
  constexpr size_t kHashesInMemory = 32 << 10;
  for (Replacement& replacement : replacements_) {
    if (!replacement.slots[view_.source_prefixes().SlotOf(key.key)]) continue;
    replacement.hashes.push_back(HashOf(key.db, key.key));
    if (replacement.hashes.size() >= kHashesInMemory) MoveToFile(replacement.hashes, replacement.file);
  }
}

void Applier::EndReplace(const SlotSet& slots) {
  replacements_.remove_if([&](Replacement& replacement) {
    if ((replacement.slots & slots).none()) return false;
    std::span<uint64_t> kept = replacement.hashes;
    if (replacement.file.size() > 0) {
      MoveToFile(replacement.hashes, replacement.file);
      const std::span<char> bytes = replacement.file.Map();
      kept = {reinterpret_cast<uint64_t*>(bytes.data()), bytes.size() / sizeof(uint64_t)};
    }
    target_.Fail(replacement.file.error());
    std::sort(kept.begin(), kept.end());
    DeleteKeys(replacement.slots & slots, kAllDatabases, kept);
    return true;
  });
  if (replacements_.empty()) target_.set_fails_when_full(false);
}

void Applier::DeleteKeys(const SlotSet& slots, int only_db, std::span<const uint64_t> kept) {
  rewriter_.ClearCache();
  for (const int db : view_.Databases()) {
    if ((only_db != kAllDatabases && db != only_db) || !filter_.Has(db)) continue;
    view_.ScanKeys(slots, db, [&](const std::vector<Reply>& keys) {
      if (keep_alive) keep_alive();
      std::string changes;
      for (const Reply& key : keys)
        if (filter_.Has(db, key.text) && !std::binary_search(kept.begin(), kept.end(), HashOf(db, key.text)))
          copy::AppendChange(changes, target_.prefixes().SlotOf(key.text), db, {"UNLINK", key.text});
      if (!changes.empty()) view_.Send(slots, kBusyPosition, changes, false);
    });
  }
}

}  // namespace tessera::tools
