// Copies of the series that match a query by label. They are collected in steps on the loop, and any thread can then
// read them.
//
// A series that changes between two steps is copied again. The selection therefore shows one moment, that of its last
// step, and never a part of a transaction.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>

#include "server/base/resumable.h"
#include "server/cluster/shards/part.h"
#include "server/types/time_series/label_query.h"

namespace tessera::time_series {

// The keys that a client may read. Its command is judged as if it named each key.
class KeyAccess {
 public:
  explicit KeyAccess(const CommandContext& ctx);
  bool Allows(std::string_view key) const;

 private:
  const Session& session_;
  const size_t command_;
};

class Selection final : private store::ChangeObserver {
 public:
  // `part` is optional. It, `query` and `budget` must outlive the selection.
  Selection(const CommandContext& ctx, const LabelQuery& query, const shards::ShardPart* part, ByteBudget& budget);
  ~Selection() override;

  Resumable Collect();
  // Whether Read takes milliseconds.
  bool is_large() const { return steps_ >= kLongQuerySteps; }
  // Call it once. The result is incomplete if the budget is exceeded.
  Found Read();

 private:
  struct Copy {
    Labels labels;
    Samples samples;
    std::optional<Sample> latest;
    bool allowed;
  };

  const Series* Peek(std::string_view key) const;
  std::optional<Sample> Latest(std::string_view key, const Series& series);
  void Update(const std::string& key);
  void UpdateChanged();
  void DropCopies();
  void Observe(bool on);

  void OnChange(int db, uint16_t slot, std::string_view key, store::ChangeKind kind) override;
  void OnFlush(int db) override { starts_again_ |= db == db_; }
  void OnSwap(int first, int second) override { starts_again_ |= first == db_ || second == db_; }

  Services& services_;
  const int db_;
  const KeyAccess access_;
  const LabelQuery& query_;
  const shards::ShardPart* const part_;
  ByteBudget& budget_;
  std::map<std::string, Copy, std::less<>> copies_;
  size_t copied_bytes_ = 0;
  uint64_t steps_ = 0;
  std::set<std::string> changed_;  // since the previous step
  bool observing_ = false, starts_again_ = false;
};

}  // namespace tessera::time_series
