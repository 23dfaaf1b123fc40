// A ClonedRun that also reads keys which its command does not name, as SORT does with BY and GET. Cloning all of them
// would take as long as the command. So the worker lets the loop read them, in slices. A key that changes meanwhile is
// cloned first, so that the command still sees one moment.
#pragma once

#include <condition_variable>
#include <functional>
#include <mutex>
#include <set>
#include <string>
#include <vector>

#include "server/execution/offload/cloned_run.h"
#include "server/store/snapshot.h"

namespace tessera {

class RunWithOtherKeys final : public ClonedRun, private store::SnapshotVisitor {
 public:
  using Handler = std::function<void(CommandContext& ctx, RunWithOtherKeys& other_keys)>;
  // All names that begin with `prefix` and end with `suffix`.
  struct Names {
    std::string prefix, suffix;
  };

  // With any `names`, the command must be one that Offloads::MayPostpone.
  RunWithOtherKeys(CommandContext& ctx, tessera::Argv argv, std::vector<Names> names, Handler handler);
  ~RunWithOtherKeys() override;

  // For the handler. Calls `step` on the loop for each number below `count`, while the worker waits. It ends early if
  // the task is cancelled.
  void ForEachOnLoop(size_t count, const std::function<void(size_t)>& step);
  // These are for `step`. Find returns the key as it was when the command began.
  store::EntryRef Find(std::string_view key);
  store::Keyspace& keyspace() { return keyspace_; }
  store::Database& db() { return keyspace_.db(db_); }

  bool RunSlice() override;
  void Cancel() override;
  void FreeOnWorker() override;
  bool IsVoid(const CommandContext& ctx) const override { return is_void_ || ClonedRun::IsVoid(ctx); }
  bool ReadsOtherKey(std::string_view key) const override;

 private:
  struct Observer final : store::ChangeObserver {
    explicit Observer(RunWithOtherKeys& owner) : run(owner) {}
    void OnChange(int db, uint16_t slot, std::string_view key, store::ChangeKind kind) override;
    void OnFlush(int db) override { run.is_void_ |= db == run.db_; }
    void OnDropSlot(int db, uint16_t /*slot*/) override { OnFlush(db); }
    void OnSwap(int /*first*/, int /*second*/) override { run.is_void_ = true; }
    RunWithOtherKeys& run;
  };

  void CallHandler(CommandContext& ctx) override { handler_(ctx, *this); }
  bool OnEntry(int db, uint16_t slot, store::EntryRef entry) override;
  void StopWatching();

  const std::vector<Names> names_;
  const Handler handler_;
  store::Keyspace& keyspace_;
  Stats& lookups_;
  const int db_;
  const int64_t begin_ms_;
  const store::Touch touch_;
  const store::ExpiryMode expiry_mode_;
  Observer observer_{*this};
  std::optional<store::Snapshot> snapshot_;  // it is never walked, and only reports entries before they change
  std::optional<store::Keyspace> old_versions_;
  std::set<std::string, std::less<>> changed_;
  bool is_void_ = false;

  std::mutex mutex_;  // guards the rest
  std::condition_variable steps_ended_;
  const std::function<void(size_t)>* step_ = nullptr;
  size_t next_step_ = 0, step_count_ = 0;
};

}  // namespace tessera
