#include <fmt/format.h>

#include "persistence/files/posix_file_system.h"
#include "server/replication/copy/target_state.h"
#include "server/tools/backup/backup_directory.h"
#include "server/tools/copy/applier.h"
#include "server/tools/history/database_swaps.h"
#include "server/tools/history/history.h"
#include "server/tools/history/log_file.h"
#include "server/tools/history/timeline.h"
#include "server/tools/history/times.h"

namespace tessera::tools {
namespace {

class RestoreUntil {
 public:
  RestoreUntil(const Arguments& arguments, const Connector& connector)
      : arguments_(arguments), endpoint_(connector, {{arguments.address}}) {}

  Error Run() {
    if (Error error = FindTick()) return error;
    if (!arguments_.only_check)
      if (Error error = OpenTarget()) return error;
    Rewriter rewriter(arguments_.filter, target_.is_cluster(), progress_);
    if (Error error = Verify(rewriter)) return error;
    if (arguments_.only_check) {
      progress_.Conclude(fmt::format("{} is valid up to {}", path_, TimeText(tick_ms_)));
      return {};
    }
    if (Error error = OpenTarget()) return error;
    if (last_db_ >= target_.survey().databases)
      return fmt::format("the backup has keys in database {}. Raise databases or cluster-databases", last_db_);
    if (Error error = target_.CheckSize(largest_change_bytes_)) return error;
    if (const Error error = Write(rewriter))
      return error.text() + "\nThe restore is incomplete. Repeat it with --overwrite, or end it with cut-over --force.";
    progress_.Conclude(
        fmt::format("Restored the state of {} into {}", TimeText(tick_ms_), target_.primaries().Description()));
    return target_.failures() == 0 ? "" : "the target differs from the backup; see the warnings above";
  }

 private:
  Error FindTick() {
    if (arguments_.paths.size() != 1) return "--until, --match and --db need one directory of backup --follow";
    Timeline timeline;
    const std::string& directory = arguments_.paths[0];
    if (Error error = arguments_.until_ms ? timeline.ReadFor(*arguments_.until_ms, directory, progress_)
                                          : timeline.Read(directory, progress_))
      return error;
    const int64_t until_ms = arguments_.until_ms.value_or(timeline.last_ms());
    path_ = timeline.FileFor(until_ms);
    if (path_.empty())
      return fmt::format("the backup does not cover {}\n{}", TimeText(until_ms),
                         fmt::join(timeline.DescribeRanges(), "\n"));
    reader_.emplace(files_, path_);
    for (Batch batch; tick_ms_ < until_ms && reader_->Next(batch);) {
      if (batch.kind != Batch::Kind::kTick) continue;
      if (batch.number > until_ms) break;
      tick_ms_ = batch.number;
      end_ = reader_->end();
    }
    return reader_->error();
  }

  Error OpenTarget() {
    if (Error error = target_.Open()) return error;
    const Error has_data = target_.CheckEmpty();
    is_empty_ = !has_data && target_.survey().stamps.At("").all();
    return arguments_.overwrite ? Error() : has_data;
  }

  Error ForEachBatch(std::string_view doing, const std::function<Error(Batch&)>& visit) {
    reader_->Rewind();
    int64_t valid_ms = 0;
    for (Batch batch; reader_->end() < end_;) {
      if (!reader_->Next(batch) || !reader_->ReadChanges(batch))
        return (reader_->error() ? reader_->error().text() : path_ + " has changed") +
               (valid_ms != 0 ? ". It is valid up to " + TimeText(valid_ms) : "");
      if (batch.kind == Batch::Kind::kTick) valid_ms = batch.number;
      if (progress_.due()) progress_.Update(fmt::format("{} {}: {}%", doing, path_, reader_->end() * 100 / end_));
      if (ChangesData(batch))
        if (Error error = visit(batch)) return error;
    }
    return {};
  }

  Error ForEachUnswapped(std::string_view doing, const std::function<Error(const Batch&)>& visit) {
    swaps_.Rewind();
    return ForEachBatch(doing, [&](Batch& batch) {
      swaps_.Apply(batch);
      return visit(batch);
    });
  }

  // A key that the rewriter keeps may itself get its value from another one, so this can need several passes.
  Error Verify(Rewriter& rewriter) {
    const auto examine = [&](const Batch& batch) -> Error {
      std::string_view changes = batch.changes;
      for (Change change; batch.kind == Batch::Kind::kChanges && copy::TakeChange(changes, change);) {
        const Rewriter::Need need = rewriter.Examine(change);
        if (need == Rewriter::Need::kPass)
          largest_change_bytes_ = std::max(largest_change_bytes_, change.encoded.size());
        if (need == Rewriter::Need::kImpossible || need == Rewriter::Need::kRewrite) rewriter.KeepInputs();
        for (const KeyUse& key : rewriter.command().keys)
          if (key.db > last_db_ && arguments_.filter.Has(key.db, key.key)) last_db_ = key.db;
      }
      return {};
    };
    const auto collect = [this](const Batch& batch) {
      swaps_.Collect(batch);
      return Error();
    };
    if (Error error = ForEachBatch("Verifying", collect)) return error;
    for (size_t kept = SIZE_MAX; !arguments_.only_check && kept != rewriter.kept_count();) {
      kept = rewriter.kept_count();
      if (Error error = ForEachUnswapped("Examining", examine)) return error;
    }
    return {};
  }

  Error Write(Rewriter& rewriter) {
    // The mark of a cut-over must outlast the restore, because it keeps the old copy away.
    std::string cut_over_from;
    for (const std::string& mode : target_.survey().modes)
      if (mode.starts_with(copy::kCutOver)) cut_over_from = mode.substr(copy::kCutOver.size());
    if (!cut_over_from.empty())
      if (Error error = target_.End()) return error;
    target_.Begin({.stamp = {kRestoreSource, kRestoreSource}, .skips_failures = true});
    Applier applier(target_, rewriter, arguments_.filter, is_empty_);
    applier.DropLibrariesExcept({});
    applier.DropIndexesExcept({});
    const auto apply = [&](const Batch& batch) {
      if (batch.kind != Batch::Kind::kDefinitions || arguments_.filter.empty()) applier.Write(batch);
      return applier.error();
    };
    if (Error error = ForEachUnswapped("Restoring", apply)) return error;
    target_.Verify();
    return target_.End(cut_over_from);
  }

  const Arguments& arguments_;
  Progress progress_;
  Endpoint endpoint_;
  CopyTarget target_{endpoint_, progress_, false};
  persistence::PosixFileSystem files_;
  std::string path_;
  std::optional<LogReader> reader_;  // it stays open, because the retention may delete the file
  DatabaseSwaps swaps_;
  int64_t tick_ms_ = 0;
  uint64_t end_ = 0;
  size_t largest_change_bytes_ = 0;
  int last_db_ = 0;
  bool is_empty_ = false;
};

}  // namespace

bool RestoresHistory(const Arguments& arguments) {
  const std::string& path = arguments.paths[0];
  return arguments.until_ms || !arguments.filter.empty() ||
         (!LogFilesIn(path).empty() && !IsCompleteBackup(path) && CompleteBackupsIn(path).empty());
}

Error RunRestoreUntil(const Arguments& arguments, const Connector& connector) {
  return RestoreUntil(arguments, connector).Run();
}

}  // namespace tessera::tools
