#include "server/execution/value_waits.h"

#include <algorithm>
#include <set>
#include <utility>

#include "server/base/one_line.h"
#include "server/clients/clients.h"
#include "server/config/config.h"
#include "server/config/wait_limit.h"
#include "server/execution/blocked_keys.h"
#include "server/execution/command_read_ahead.h"
#include "server/memory/query_memory.h"
#include "server/memory/tiering/tiering.h"
#include "server/net/event_loop.h"
#include "server/records/log.h"
#include "server/rows/command_table.h"
#include "server/store/compressed_values.h"

namespace tessera {
namespace {

// Other values of a request can leave the memory while it waits. After so many waits it blocks the loop for the rest.
constexpr int kWaitRoundsMax = 16;
constexpr int kWaitTickMs = 100;
constexpr int kIdleTicksMax = 5;
constexpr size_t kValuesOfBulkRead = 512;
// Large requests share an eighth of query-memory-limit for their reads. One of them is always admitted.
constexpr size_t kLargeRequestBytes = 16 << 10;
// One command may read so much, or query-memory-limit if that is higher.
constexpr size_t kNeededBytesMax = 512 << 20;

Obstacle ObstacleOf(uint64_t session_id) { return {Obstacle::Reason::kValues, std::to_string(session_id)}; }

}  // namespace

ValueWaits::ValueWaits(EventLoop& loop, const config::Config& config, store::Keyspace& keyspace,
                       const CommandTable& commands, Clients& clients, const BlockedKeys& blocked_keys,
                       const QueryMemory& queries, Tiering& tiering, FootprintBuilder footprints)
    : loop_(loop),
      config_(config),
      keyspace_(keyspace),
      commands_(commands),
      clients_(clients),
      blocked_keys_(blocked_keys),
      queries_(queries),
      tiering_(tiering),
      footprints_(std::move(footprints)) {
  loop.AddBackgroundWork([this] {
    passed_ = Values();
    if (std::exchange(progress_seen_, tiering_.progress()) != tiering_.progress()) ReleaseReady();
    AdmitNext();
    return false;
  });
  loop.Every(kWaitTickMs, [this] { Tick(); });
}

// ---- what a request needs

// The value of an expired key is read only where a primary's command could still change it.
void ValueWaits::Need(int db, std::string_view key) {
  const store::Database& database = keyspace_.db(db);
  const store::EntryRef entry = database.Peek(key);
  if (!entry || !entry.is_on_disk()) return;
  if (!database.IsExpired(entry) || keyspace_.expiry_mode() != store::ExpiryMode::kDeleteExpired)
    needed_.push_back(entry);
}

void ValueWaits::Need(const Footprint& footprint) {
  for (const Footprint::Key& key : footprint.keys)
    if (key.reads_value) Need(key.db, key.name);
}

// The fast path for a single command.
void ValueWaits::NeedKeysOf(int db, const CommandRow& row, Argv argv) {
  if (row.keys.empty() || row.has(kIgnoresValues)) return;
  FindKeys(row, argv, positions_);
  for (const KeyPosition& key : positions_)
    if (ReadsValue(row, key.flags, /*has_followers=*/false)) Need(db, argv[static_cast<size_t>(key.index)]);
}

bool ValueWaits::FindNeeds(const Session& session, const CommandRow& row, Argv argv) {
  const Transaction& transaction = session.transaction;
  uint64_t flags = row.flags;
  bool has_writing_script = row.is_script() && row.can_write();
  if (!transaction.open) {
    NeedKeysOf(session.db, row, argv);
  } else if (row.has(kEndsTransaction)) {
    const Footprint& footprint = footprints_.Of(session, row, argv);
    if (!transaction.failed && !transaction.watch_broken) Need(footprint);
    flags = footprint.flags.of_definitions;
    has_writing_script = footprint.script == KeyAccess::kWrite;
  } else {
    return false;
  }
  // Even HDEL needs memory if its value is on disk.
  return (flags & kDenyOom) != 0 || has_writing_script || ((flags & (kWrite | kMayReplicate)) != 0 && !needed_.empty());
}

size_t ValueWaits::NeededBytes() const {
  size_t bytes = 0;
  for (const store::EntryRef entry : needed_) bytes += store::CompressedValues::OriginalBytesOf(entry);
  return bytes;
}

// A script or a transaction reads the values beyond the limit one command at a time. Returns false for another command.
bool ValueWaits::LimitNeeds(const Session& session, const CommandRow& row) {
  has_merged_needs_ = false;
  const bool has_steps =
      row.is_script() || row.has(kEndsTransaction | kCarriesCommands) || session.kind != SessionKind::kNormal;
  const size_t limit = has_steps ? queries_.limit() : std::max(queries_.limit(), kNeededBytesMax);
  if (NeededBytes() <= limit) return true;
  std::set<const uint8_t*> seen;
  has_merged_needs_ =
      std::erase_if(needed_, [&seen](store::EntryRef entry) { return !seen.insert(entry.block()).second; }) != 0;
  size_t bytes = 0;
  const auto beyond = std::ranges::find_if(needed_, [&](store::EntryRef entry) {
    bytes += store::CompressedValues::OriginalBytesOf(entry);
    return bytes > limit;
  });
  needed_.erase(beyond, needed_.end());
  return has_steps || bytes <= limit;
}

// A woken client runs directly after the write that wakes it. So that write waits for the values of both.
void ValueWaits::NeedForWokenClients(const Session& session, const CommandRow& row, Argv argv) {
  const bool is_exec = session.transaction.open && row.has(kEndsTransaction);
  if (!is_exec && (session.transaction.open || !row.can_write() || row.has(kBlocking))) return;
  // A guess of the number of new elements.
  const size_t clients = is_exec ? session.transaction.commands.size() : std::max<size_t>(argv.size(), 3) - 2;
  size_t bytes = 0;
  for (const Footprint::Key& key : footprints_.Of(session, row, argv).keys) {
    if (key.access != KeyAccess::kWrite) continue;
    blocked_keys_.ForEachWaiting(key.db, key.name, clients, [&](const CommandRow& waiting, Argv arguments) {
      size_t added = needed_.size();
      if (bytes < store::ReadAhead::kBytesMax) NeedKeysOf(key.db, waiting, arguments);
      for (; added < needed_.size(); ++added) bytes += store::CompressedValues::OriginalBytesOf(needed_[added]);
    });
  }
}

[[gnu::noinline]] bool ValueWaits::NeedsDisk(int db, const CommandRow& row, Argv argv) {
  NeedKeysOf(db, row, argv);
  const bool needs_disk = !needed_.empty();
  needed_.clear();
  return needs_disk;
}

// ---- reading

ValueWaits::Values ValueWaits::StartReads() {
  const auto priority = needed_.size() < kValuesOfBulkRead ? store::ReadPriority::kClient : store::ReadPriority::kBulk;
  Values values;
  values.reserve(needed_.size());
  for (const store::EntryRef entry : needed_) values.emplace_back(entry).StartReading(priority);
  return values;
}

std::string_view ValueWaits::FirstError(std::span<const store::DiskValue> values) {
  constexpr size_t kKeyBytesShown = 200;
  for (size_t i = 0; i < values.size(); ++i) {
    const std::string_view error = values[i].error();
    if (error.empty()) continue;
    if (const int64_t now_ms = loop_.now().mono_ms(); now_ms >= next_warning_ms_) {
      next_warning_ms_ = now_ms + 1000;
      log::Warning("Cannot read the key '{}': {}",
                   config_.hide_user_data_from_log ? "*redacted*" : OneLine(needed_[i].key().substr(0, kKeyBytesShown)),
                   error);
    }
    return error;
  }
  return {};
}

void ValueWaits::ReadAhead(const Session& session, std::string_view input) const {
  CommandReadAhead(keyspace_, commands_, session.kind).AddInput(session.db, input);
}

void ValueWaits::ReadAheadOnMiss(const Session& session, Argv argv, std::string_view input) const {
  if (CommandReadAhead(keyspace_, commands_, session.kind).Misses(session.db, argv)) ReadAhead(session, input);
}

std::string_view ValueWaits::ReadNow(int db, const CommandRow& row, Argv argv, Values& values) {
  if (row.is_script()) return {};
  NeedKeysOf(db, row, argv);
  values = StartReads();
  for (store::DiskValue& value : values) value.Await();
  const std::string_view error = FirstError(values);
  needed_.clear();
  return error;
}

void ValueWaits::FreeRead(store::EntryRef entry) {
  if (next_freed_ >= passed_.size() || !entry || !entry.is_on_disk()) return;
  if (!passed_[next_freed_].IsValueOf(entry)) return;
  const store::DiskValue freed = std::move(passed_[next_freed_++]);
}

// ---- waiting

ValueWaits::Verdict ValueWaits::Judge(Session& session, const CommandRow& row, Argv argv, Error& refusal) {
  if (session.link == nullptr) tiering_.AwaitWrites();
  const Tiering::Writes writes = FindNeeds(session, row, argv) ? tiering_.writes() : Tiering::Writes::kRun;
  Verdict verdict = Verdict::kRefuse;
  if (writes == Tiering::Writes::kFail) {
    refusal = Tiering::kFailedWriteError;
  } else if (writes == Tiering::Writes::kWait && session.link != nullptr) {
    verdict = Hold(session, Wait::For::kWriting, 0, {});
  } else if (!needed_.empty() && !LimitNeeds(session, row)) {
    refusal = std::string(kOverBudget);
  } else {
    verdict = JudgeNeeds(session, row, argv, refusal);
  }
  needed_.clear();
  if (verdict == Verdict::kRefuse && !refusal) refusal = "IOERR The disk of tiering-dir is too slow";
  // An overdue wait stays for a moment, so that a pipeline waits once, and not once for each request.
  if (const auto wait = waits_.find(session.id); verdict != Verdict::kHoldBack && wait != waits_.end())
    if (!IsOverdue(session.id, wait->second)) waits_.erase(wait);
  return verdict;
}

ValueWaits::Verdict ValueWaits::JudgeReplayed(Session& session, Argv argv, Error& refusal) {
  const CommandRow* row = ExecutableRow(commands_.FindInLog(argv), argv.size());
  return row != nullptr ? Judge(session, *row, argv, refusal) : Verdict::kPass;
}

ValueWaits::Verdict ValueWaits::JudgeNeeds(Session& session, const CommandRow& row, Argv argv, Error& refusal) {
  const size_t own_values = needed_.size();
  if (blocked_keys_.key_count() != 0) NeedForWokenClients(session, row, argv);
  if (needed_.empty()) return Verdict::kPass;
  const size_t needed_bytes = NeededBytes(), bytes = needed_bytes >= kLargeRequestBytes ? needed_bytes : 0;
  const bool needs_admission = bytes != 0 && session.link != nullptr && waits_[session.id].bytes == 0;
  if (needs_admission && !(unadmitted_.empty() && HasMemoryFor(bytes))) {
    unadmitted_.push_back(session.id);
    return Hold(session, Wait::For::kAdmission, bytes, {});
  }
  Values values = StartReads();
  if (std::ranges::any_of(values, &store::DiskValue::is_pending)) {
    if (session.link != nullptr && ++waits_[session.id].rounds <= kWaitRoundsMax)
      return Hold(session, Wait::For::kReads, bytes, std::move(values));
    for (store::DiskValue& value : values) value.Await();
  }
  if (const std::string_view error = FirstError(std::span(values).first(own_values)); !error.empty()) {
    refusal = std::string(error);
    return Verdict::kRefuse;
  }
  passed_ = std::move(values);
  // The values of a small request stay, so that they can return to the memory.
  next_freed_ = needed_bytes > store::kHeldExpansionBytesMax && !has_merged_needs_ ? 0 : SIZE_MAX;
  return Verdict::kPass;
}

ValueWaits::Verdict ValueWaits::Hold(Session& session, Wait::For reason, size_t bytes, Values values) {
  Wait& wait = waits_[session.id];
  if (IsOverdue(session.id, wait)) {
    wait = {.waited_ms = wait.waited_ms, .idle_ticks = wait.idle_ticks};
    return Verdict::kRefuse;
  }
  wait = {.reason = reason,
          .values = std::move(values),
          .bytes = bytes,
          .rounds = wait.rounds,
          .waited_ms = wait.waited_ms};
  clients_.held().Hold(session, ObstacleOf(session.id), loop_.now().mono_us);
  return Verdict::kHoldBack;
}

// The commands of a primary or of a migration have no client to which an error could go.
bool ValueWaits::IsOverdue(uint64_t session_id, const Wait& wait) const {
  if (wait.waited_ms < WaitLimitMs(config_.cluster_node_timeout)) return false;
  const Session* session = clients_.Find(session_id);
  return session != nullptr && session->kind == SessionKind::kNormal;
}

bool ValueWaits::IsWaiting(const Session& session) const {
  const auto wait = waits_.find(session.id);
  return wait != waits_.end() && wait->second.reason != Wait::For::kNothing;
}

void ValueWaits::Forget(Session& session) {
  waits_.erase(session.id);
  clients_.held().Release(ObstacleOf(session.id));
}

void ValueWaits::Release(uint64_t session_id, Wait& wait) {
  wait.reason = Wait::For::kNothing;
  clients_.held().Release(ObstacleOf(session_id));
  if (wait.bytes != 0 && clients_.Find(session_id) == nullptr) wait = {};
}

void ValueWaits::ReleaseReady() {
  const bool writes_wait = tiering_.writes() == Tiering::Writes::kWait;
  std::vector<std::pair<int64_t, uint64_t>> writers;
  for (auto& [session_id, wait] : waits_) {
    while (wait.ended < wait.values.size() && !wait.values[wait.ended].is_pending()) ++wait.ended;
    const bool has_values = wait.reason == Wait::For::kReads && wait.ended == wait.values.size();
    if (has_values) Release(session_id, wait);
    if (wait.reason == Wait::For::kWriting && !writes_wait) writers.emplace_back(wait.waited_ms, session_id);
  }
  // The first writers may take all the space, so the longest wait ends first.
  std::ranges::sort(writers, std::greater());
  for (const auto& [waited_ms, session_id] : writers) Release(session_id, waits_.at(session_id));
}

bool ValueWaits::HasMemoryFor(size_t bytes) const {
  size_t admitted = 0;
  for (const auto& [session_id, wait] : waits_) admitted += wait.reason != Wait::For::kAdmission ? wait.bytes : 0;
  return admitted == 0 || admitted + bytes <= queries_.limit() / 8;
}

void ValueWaits::AdmitNext() {
  for (; !unadmitted_.empty(); unadmitted_.pop_front()) {
    const auto next = waits_.find(unadmitted_.front());
    if (next == waits_.end() || next->second.reason != Wait::For::kAdmission) continue;
    if (!HasMemoryFor(next->second.bytes)) return;
    Release(next->first, next->second);
    loop_.Post([] {});  // the stream of a primary is checked in the next iteration
  }
}

// A released request may not come back: its client has left, or another gate has stopped it.
void ValueWaits::Tick() {
  ReleaseReady();
  for (auto& [session_id, wait] : waits_) {
    if (wait.reason == Wait::For::kNothing) {
      ++wait.idle_ticks;
      continue;
    }
    wait.waited_ms += kWaitTickMs;
    if (IsOverdue(session_id, wait)) Release(session_id, wait);
  }
  std::erase_if(waits_, [](const auto& wait) { return wait.second.idle_ticks > kIdleTicksMax; });
  needed_.shrink_to_fit();
  positions_ = std::vector<KeyPosition>();
}

}  // namespace tessera
