#include "server/tools/feed/shard_stream.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "cluster/base/text.h"
#include "protocol/split_args.h"
#include "server/tools/feed/snapshot_reader.h"

namespace tessera::tools {
namespace {

using protocol::EqualsIgnoreCase;

// The arguments from `first` on are pairs of a first and a last slot.
SlotSet RangesIn(const Words& words, size_t first) {
  SlotSet slots;
  for (size_t i = first; i + 1 < words.size(); i += 2)
    slots |= copy::DecodeSlots(fmt::format("{}-{}", words[i], words[i + 1])).value_or(SlotSet());
  return slots;
}

}  // namespace

ShardStream::ShardStream(ShardId id, Shared& shared) : id_(id), shared_(shared) {}
ShardStream::~ShardStream() { shared_.tracker.Remove(id_); }

void ShardStream::ResumeFrom(const SourcePosition& position, const SlotSet& slots) {
  const SlotSet used = position.used | position_.used;
  if (waiting_.empty() || position.offset < position_.offset) position_ = position;
  position_.used = used;
  waiting_[position.offset] |= slots;
  ahead_ |= slots;
  unknown_ = used & ~ahead_;
  shared_.tracker.Add(id_, slots, unknown_);
}

bool ShardStream::CanContinue(int64_t last_offset, const SlotSet& owned) const {
  return (waiting_.empty() ? position_.offset : waiting_.rbegin()->first) <= last_offset && (unknown_ & owned).none();
}

void ShardStream::Continue(std::string_view history, Node node) {
  if (!history.empty()) position_.history = history;
  node_ = node;
  batch_.of_valkey = node.is_valkey;
  shared_.tracker.SetValkey(id_, node.is_valkey);
  unknown_.reset();
  of_all_slots_.reset();
  original_names_.clear();
  input_.clear();
  parser_.Reset();
  read_ = scanned_ = 0;
  db_ = position_.db;
  AdmitSlots();
}

void ShardStream::BeginSnapshot(std::string_view history, int64_t offset, const SlotSet& owned, Node node) {
  shared_.tracker.Remove(id_);
  shared_.tracker.Add(id_, owned, {});
  waiting_.clear();
  ahead_.reset();
  position_ = {{}, offset};
  Continue(history, node);
  snapshot_keys_ = 0;
  const auto count = [this](int db, std::string_view key) {
    ++snapshot_keys_;
    if (shared_.counted.Has(db, key)) ++shared_.metrics.keys;
  };
  snapshot_ = std::make_unique<SnapshotReader>(
      shared_.prefixes, count,
      [this](uint16_t slot, int db, const Words& command) { AddOfSnapshot(slot, db, command); });
  shared_.sink.Write({Batch::Kind::kBeginReplace, ActiveSlots()});
}

Error ShardStream::Receive(std::string_view bytes) {
  if (is_loading()) return ReadSnapshot(bytes);
  input_.erase(0, std::exchange(read_, 0)).append(bytes);
  return {};
}

Error ShardStream::ReadSnapshot(std::string_view bytes) {
  if (const Error error = snapshot_->Read(bytes)) return {error.code(), "its snapshot cannot be read: " + error.text()};
  if (!snapshot_->has_ended()) return {};
  input_ = snapshot_->rest();
  if (position_.history.empty()) position_ = snapshot_->position();
  if (position_.history.empty() || position_.offset < 0)
    return "neither its reply nor its snapshot has a replication offset";
  db_ = position_.db = snapshot_->position().db;
  for (const std::string& warning : snapshot_->warnings()) shared_.progress.Note("Warning: " + warning);
  snapshot_.reset();
  WriteBatch(kLoadingPosition);
  shared_.sink.Write({Batch::Kind::kEndReplace, ActiveSlots()});
  Checkpoint();
  return {};
}

void ShardStream::AddOfSnapshot(uint16_t slot, int db, const Words& command) {
  if (slot == copy::kDefinition) return Define(command);
  const uint16_t slot_of_key = slot == copy::kSeveralSlots ? shared_.prefixes.SlotOf(command[1]) : slot;
  if (!shared_.tracker.IsDirect(id_, slot_of_key)) return shared_.tracker.Keep(id_, slot_of_key, db, command);
  copy::AppendChange(batch_.changes, slot, db, command);
  if (batch_.changes.size() >= kFullBatchBytes) WriteBatch(kLoadingPosition);
}

// Leaves `size` at 0 if the unit has not arrived completely.
Error ShardStream::FindEndOfUnit(size_t& size) {
  using Status = protocol::ParseResult::Status;
  while (size == 0 && read_ + scanned_ < input_.size()) {
    const protocol::ParseResult result = parser_.Parse(std::string_view(input_).substr(read_ + scanned_), words_);
    if (result.status == Status::kNeedMore) break;
    if (result.status == Status::kError) return fmt::format("its replication stream is malformed: {}", result.error);
    const std::string_view name = result.status == Status::kCommand ? words_[0] : "";
    const bool ends = scanned_ == 0 ? !EqualsIgnoreCase(name, "MULTI") : EqualsIgnoreCase(name, "EXEC");
    scanned_ += result.consumed;
    if (ends) size = std::exchange(scanned_, 0);
  }
  return {};
}

void ShardStream::SetPeriod(int64_t begin_ms, int64_t end_ms) {
  constexpr int64_t kExpiryErrorMaxMs = 250;
  period_end_ms_ = end_ms;
  is_period_short_ = end_ms - begin_ms <= kExpiryErrorMaxMs;
}

Error ShardStream::ReadUpTo(int64_t offset) {
  while (position_.offset < offset) {
    size_t size = 0;
    if (Error error = FindEndOfUnit(size); error || size == 0) return error;
    for (std::string_view unit = std::string_view(input_).substr(read_, size); !unit.empty();) {
      const protocol::ParseResult result = parser_.Parse(unit, words_);
      unit.remove_prefix(result.consumed);
      if (result.status == protocol::ParseResult::Status::kCommand)
        if (Error error = ReadCommand()) return error;
    }
    read_ += size;
    position_.offset += static_cast<int64_t>(size);
    position_.db = db_;
    batch_.changes += unit_;
    unit_.clear();
    doubtful_in_batch_.merge(std::exchange(doubtful_in_unit_, {}));
    AdmitSlots();
    if (batch_.changes.size() >= kFullBatchBytes) Checkpoint();
  }
  return {};
}

void ShardStream::AdmitSlots() {
  for (; !waiting_.empty() && waiting_.begin()->first <= position_.offset; waiting_.erase(waiting_.begin()))
    ahead_ &= ~waiting_.begin()->second;
}

Error ShardStream::ReadCommand() {
  CommandKeys& command = shared_.command;
  const bool is_known = command.Parse(db_, words_);
  if (command.keys.empty() && ReadSlotCommand()) return {};
  if (!is_known && !ParseRenamedCommand()) return RefuseCommand();
  if (command.row->group == Group::kScripting && !command.row->keys.empty()) return RefuseCommand();
  const CommandRow& row = *command.row;
  if (row.selects_database()) return cluster::ParseNumber(words_[1], db_) && db_ >= 0 ? "" : "it selects no database";
  if (!row.can_write() || row.has(kPubsub | kInStream) || EqualsIgnoreCase(words_[0], "SCRIPT")) return {};

  CountChange();
  ConvertExpiry();
  if (row.is_forwarded_as(Forwarding::kFlush)) {
    Flush(row.databases == NamedDatabases::kEvery ? kAllDatabases : db_);
  } else if (command.keys.empty() && command.patterns.empty()) {
    // The stream has the deletions of an index's documents too.
    Define(row.name.find("drop") != row.name.npos && words_.size() > 1 ? Words{"FT.DROPINDEX", words_[1]} : words_);
  } else if (const std::vector<Words> parts = command.Split(); !parts.empty()) {
    for (const Words& part : parts) Add(shared_.prefixes.SlotOf(part[1]), part);
  } else if (const uint16_t slot = command.Slot(shared_.prefixes); slot != copy::kSeveralSlots) {
    if (row.has(kAsking) && !ahead_[slot]) shared_.tracker.OnKeyArrival(id_, slot);
    const bool is_claim = row.name == "xclaim" && words_[words_.size() - 2] == "LASTID";
    if (node_.is_before_redis_7 && is_claim)
      AddOldClaim(slot);
    else
      Add(slot, words_);
  } else {
    return AddAcrossSlots();
  }
  return {};
}

// Redis replicates a command under the name that `rename-command` has given it.
bool ShardStream::ParseRenamedCommand() {
  if (!shared_.read_original_name) return false;
  std::string& name = original_names_[std::string(words_[0])];
  if (name.empty()) name = shared_.read_original_name(id_, words_[0]);
  if (name.empty()) return false;
  words_[0] = name;
  return shared_.command.Parse(db_, words_);
}

// Flushes are rare, so each may cost a snapshot. That would never end with the commands of an unknown module.
Error ShardStream::RefuseCommand() const {
  if (words_.size() == 1 ||
      (words_.size() == 2 && (EqualsIgnoreCase(words_[1], "SYNC") || EqualsIgnoreCase(words_[1], "ASYNC"))))
    return {ErrorCode::kTryAgain, "it has sent an unknown command, which may be a renamed flush"};
  return fmt::format("it has sent the command {}, which cannot be copied", protocol::Quoted(words_[0].substr(0, 64)));
}

void ShardStream::CountChange() {
  const auto counts = [this](const KeyUse& key) { return key.is_written && shared_.counted.Has(key.db, key.key); };
  if (shared_.command.keys.empty() || std::ranges::any_of(shared_.command.keys, counts)) ++shared_.metrics.changes;
}

void ShardStream::ConvertExpiry() {
  const CommandKeys& command = shared_.command;
  const bool is_estimated = MakeExpiryAbsolute(command.row->name, words_, period_end_ms_, expiry_argument_);
  // RENAME, MOVE and COPY pass an estimate on, and the source may no longer have the first key to correct it.
  const bool passes_expiry_on = node_.is_before_redis_7 && command.row->group == Group::kGeneric &&
                                command.keys.size() == 2 && command.keys[0].is_input;
  if ((is_estimated && !is_period_short_) || passes_expiry_on)
    doubtful_in_unit_[{command.keys.back().db, std::string(command.keys.back().key)}];
}

// The source may already report the result of a later command. That command then sets the expiry again.
void ShardStream::CorrectExpiries() {
  if (doubtful_in_batch_.empty()) return;
  Expiries expiries = std::exchange(doubtful_in_batch_, {});
  shared_.read_expiries(id_, expiries);
  const SlotSet active = ActiveSlots();
  for (const auto& [name, expiry_ms] : expiries)
    if (const cluster::Slot slot = shared_.prefixes.SlotOf(name.second); expiry_ms && active[slot])
      copy::AppendChange(batch_.changes, slot, name.first,
                         {"PEXPIREAT", name.second, std::to_string(*expiry_ms), "XX"});
}

// Redis 6 also claims an entry that was deleted, where later versions drop it from the group. The target keeps such an
// entry only if the claim has no LASTID, so a second claim, of no entry, carries that.
void ShardStream::AddOldClaim(uint16_t slot) {
  Add(slot, {words_.begin(), words_.end() - 2});
  Add(slot, {"XCLAIM", words_[1], words_[2], words_[3], "0", "0-0", "LASTID", words_.back()});
}

// Returns false for other commands. A node has no keys in the slots that it begins to import. When Tessera announces
// slots that do have keys, it spells the subcommand in lower case.
bool ShardStream::ReadSlotCommand() {
  SlotSet emptied;
  if (EqualsIgnoreCase(words_[0], "TRIMSLOTS"))
    emptied = RangesIn(words_, 3);
  else if (EqualsIgnoreCase(words_[0], "SFLUSH"))
    emptied = RangesIn(words_, 1);
  else if (!EqualsIgnoreCase(words_[0], "CLUSTER"))
    return false;
  else if (words_.size() > 2 && EqualsIgnoreCase(words_[1], "FLUSHSLOT"))
    emptied = RangesIn({words_[2], words_[2]}, 0);
  else if (words_.size() > 2 && words_[1] == "SYNCSLOTS" && words_[2] == "ESTABLISH")
    emptied = RangesIn(words_, 8);
  if (emptied.any()) shared_.tracker.OnEmptied(id_, emptied & ~ahead_);
  return true;
}

void ShardStream::Add(uint16_t slot, const Words& command) {
  if (ahead_[slot]) return;
  if (!shared_.tracker.IsDirect(id_, slot)) return shared_.tracker.Keep(id_, slot, db_, command);
  copy::AppendChange(unit_, slot, db_, command);
}

Error ShardStream::AddAcrossSlots() {
  // A sink would swap the keys of the other shards too. The swap also concerns the slots that this one imports.
  if (shared_.command.row->swaps_databases() && !shared_.tracker.Direct(id_).all() && !ahead_.all())
    return {ErrorCode::kTryAgain, "SWAPDB has changed all keys of the shard"};
  SlotSet slots = shared_.command.patterns.empty() ? SlotSet() : shared_.tracker.Direct(id_);
  for (const KeyUse& key : shared_.command.keys) slots.set(shared_.prefixes.SlotOf(key.key));
  if ((slots & ~ahead_).none()) return {};
  if ((slots & ~ActiveSlots()).any())
    return {ErrorCode::kTryAgain, fmt::format("{} has used slots at different positions", shared_.command.row->name)};
  copy::AppendChange(unit_, copy::kSeveralSlots, db_, words_);
  return {};
}

void ShardStream::Define(const Words& command) {
  if (!is_loading() && !batch_.changes.empty()) Checkpoint();
  of_all_slots_.reset();
  Batch batch = {.kind = Batch::Kind::kDefinitions, .of_valkey = node_.is_valkey};
  copy::AppendChange(batch.changes, copy::kDefinition, 0, command);
  shared_.sink.Write(batch);
}

void ShardStream::Flush(int db) {
  batch_.changes += std::exchange(unit_, {});
  WriteBatch(kBusyPosition);
  const SlotSet active = ActiveSlots(), others = ~active & ~ahead_;
  db == kAllDatabases ? shared_.tracker.OnEmptied(id_, others) : shared_.tracker.OnUnknownChange(id_, others);
  if (active.none()) return;
  shared_.sink.Write({.kind = Batch::Kind::kFlush, .slots = active, .number = db});
  if (db <= 0 && !node_.shares_indexes) Define({kDropAllIndexes});
}

void ShardStream::Checkpoint() {
  CorrectExpiries();
  position_.used = shared_.tracker.Used(id_);
  if (WriteSparseBatch()) return;
  WriteBatch(position_.Encode());
  of_all_slots_ = position_;
}

// A list of scattered slots can be far longer than the changes. A sparse batch names only the slots that it changes.
// The others keep their position until the stream has advanced by the length of the list. Returns false if all slots
// need a new position.
bool ShardStream::WriteSparseBatch() {
  constexpr int64_t kShortListBytes = 256;
  const int64_t list_bytes = std::ssize(batch_.position);
  if (!shared_.allows_sparse_batches || !of_all_slots_ || list_bytes <= kShortListBytes) return false;
  const bool has_same_slots =
      position_.used == of_all_slots_->used && position_.used == batch_.slots && ActiveSlots() == batch_.slots;
  if (!has_same_slots || position_.offset - of_all_slots_->offset >= list_bytes) return false;
  SourcePosition reached = {position_.history, position_.offset, position_.db};
  std::string_view changes = batch_.changes;
  for (Change change; copy::TakeChange(changes, change);) {
    if (change.slot >= copy::kSeveralSlots) return false;
    reached.used.set(change.slot);
  }
  if (reached.used.any())
    shared_.sink.Write({.slots = reached.used,
                        .position = reached.Encode(),
                        .changes = std::exchange(batch_.changes, {}),
                        .of_valkey = batch_.of_valkey});
  return true;
}

void ShardStream::WriteBatch(std::string position) {
  of_all_slots_.reset();
  const SlotSet slots = ActiveSlots();
  if (batch_.changes.empty() && batch_.position == position && batch_.slots == slots) return;
  batch_.slots = slots;
  batch_.position = std::move(position);
  if (slots.any()) shared_.sink.Write(batch_);
  batch_.changes.clear();
}

}  // namespace tessera::tools
