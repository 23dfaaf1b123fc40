#include "server/execution/offload/other_keys.h"

#include <algorithm>
#include <utility>

#include "server/base/slice.h"
#include "server/store/compressed_values.h"

namespace tessera {

RunWithOtherKeys::RunWithOtherKeys(CommandContext& ctx, tessera::Argv argv, std::vector<Names> names, Handler handler)
    : ClonedRun(ctx, argv),
      names_(std::move(names)),
      handler_(std::move(handler)),
      keyspace_(ctx.keyspace),
      lookups_(ctx.stats),
      db_(ctx.session.db),
      begin_ms_(ctx.keyspace.now_ms()),
      touch_(ctx.session.no_touch ? store::Touch::kNo : store::Touch::kYes),
      expiry_mode_(ctx.keyspace.expiry_mode()) {
  if (names_.empty()) return;
  old_versions_.emplace(PrivateKeyspaceFor(ctx));
  snapshot_.emplace(keyspace_, static_cast<store::SnapshotVisitor&>(*this)).LimitTo(db_);
  keyspace_.AddObserver(&observer_);
}

RunWithOtherKeys::~RunWithOtherKeys() { StopWatching(); }

void RunWithOtherKeys::StopWatching() {
  if (snapshot_) keyspace_.RemoveObserver(&observer_);
  snapshot_.reset();
}

bool RunWithOtherKeys::ReadsOtherKey(std::string_view key) const {
  return std::ranges::any_of(
      names_, [key](const Names& names) { return key.starts_with(names.prefix) && key.ends_with(names.suffix); });
}

bool RunWithOtherKeys::OnEntry(int /*db*/, uint16_t /*slot*/, store::EntryRef entry) {
  if (is_void_ || !ReadsOtherKey(entry.key())) return true;
  const store::ExpansionScope scope(keyspace_);
  is_void_ = entry.is_on_disk() || !CloneInto(old_versions_->db(0), entry);
  return true;
}

void RunWithOtherKeys::Observer::OnChange(int db, uint16_t /*slot*/, std::string_view key, store::ChangeKind kind) {
  if (db == run.db_ && kind != store::ChangeKind::kForm && run.ReadsOtherKey(key)) run.changed_.emplace(key);
}

store::EntryRef RunWithOtherKeys::Find(std::string_view key) {
  store::Database& db = keyspace_.db(db_);
  const store::KeyRef prepared = keyspace_.Prepare(key);
  store::EntryRef entry = db.Lookup(prepared, {.touch = touch_});  // which may delete an expired key
  if (changed_.contains(key))
    entry = old_versions_->db(0).Peek(key);
  else if (!entry)
    entry = db.Peek(prepared);  // a replica may only hide it
  if (entry && entry.has_expiry() && begin_ms_ > entry.expiry_ms()) entry = {};
  ++(entry ? lookups_.keyspace_hits : lookups_.keyspace_misses);
  return entry;
}

void RunWithOtherKeys::ForEachOnLoop(size_t count, const std::function<void(size_t)>& step) {
  std::unique_lock lock(mutex_);
  if (is_cancelled()) return;
  step_ = &step;
  next_step_ = 0;
  step_count_ = count;
  lock.unlock();  // the loop may preempt this thread as soon as it is woken
  request_slices();
  lock.lock();
  steps_ended_.wait(lock, [this] { return step_ == nullptr; });
}

bool RunWithOtherKeys::RunSlice() {
  constexpr size_t kStepsPerClockReading = 16;
  const std::lock_guard lock(mutex_);
  if (step_ == nullptr) return false;
  // During a pause, an expired key is not deleted. A replica that repeats the command would then see it.
  is_void_ |= keyspace_.expiry_mode() != expiry_mode_;
  const Slice slice(MonotonicUs(), kOffloadSliceUs);
  while (next_step_ < step_count_) {
    (*step_)(next_step_++);
    if (next_step_ % kStepsPerClockReading == 0 && slice.IsOver()) break;
  }
  keyspace_.EndCommand();
  if (next_step_ < step_count_ && !is_void_) return true;
  step_ = nullptr;
  steps_ended_.notify_one();
  return false;
}

void RunWithOtherKeys::Cancel() {
  StopWatching();
  const std::lock_guard lock(mutex_);
  ClonedRun::Cancel();
  step_ = nullptr;
  steps_ended_.notify_one();
}

void RunWithOtherKeys::FreeOnWorker() {
  ClonedRun::FreeOnWorker();
  old_versions_.reset();
  changed_.clear();
}

}  // namespace tessera
