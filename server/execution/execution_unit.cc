#include "server/execution/execution_unit.h"

#include "server/execution/stream.h"

namespace tessera {
namespace {

// The memory of one huge unit is not kept.
constexpr size_t kPendingKept = 64;
constexpr size_t kPendingBytesKept = 64 << 10;

}  // namespace

bool ExecutionUnit::has_audience() const { return stream_.active(); }

void ExecutionUnit::Propagate(int db, std::span<const std::string_view> command, Audience audience) {
  if (!stream_.active()) return;
  if (!to_file_ || !to_replicas_) [[unlikely]] {
    const bool for_file = to_file_ && audience != Audience::kReplicas;
    const bool for_replicas = to_replicas_ && audience != Audience::kFile;
    if (!for_file && !for_replicas) return;
    audience = !for_file ? Audience::kReplicas : !for_replicas ? Audience::kFile : Audience::kAll;
  }
  if (depth_ == 0 && audience == Audience::kAll) return stream_.Feed(db, command);
  if (pending_count_ == pending_.size()) pending_.emplace_back();
  Pending& pending = pending_[pending_count_++];
  pending.db = db;
  pending.audience = audience;
  pending.argc = command.size();
  if (pending.argv.size() < command.size()) pending.argv.resize(command.size());
  for (size_t i = 0; i < command.size(); ++i) {
    pending.argv[i].assign(command[i]);
    pending_bytes_ += command[i].size();
  }
}

void ExecutionUnit::Emit() {
  if (abandoned_) return;
  const bool several = pending_count_ > 1;
  if (several) stream_.FeedMulti(pending_[0].db);
  for (size_t i = 0; i < pending_count_; ++i) {
    const Pending& command = pending_[i];
    argv_scratch_.assign(command.argv.begin(), command.argv.begin() + static_cast<ptrdiff_t>(command.argc));
    switch (command.audience) {
      case Audience::kAll:
        stream_.Feed(command.db, argv_scratch_);
        break;
      case Audience::kReplicas:
        stream_.FeedReplicas(command.db, argv_scratch_);
        break;
      case Audience::kFile:
        stream_.FeedFile(command.db, argv_scratch_);
        break;
    }
  }
  if (several) stream_.FeedExec(pending_[pending_count_ - 1].db);
  if (pending_count_ > kPendingKept || pending_bytes_ > kPendingBytesKept) pending_.clear();
  pending_count_ = pending_bytes_ = 0;
}

}  // namespace tessera
