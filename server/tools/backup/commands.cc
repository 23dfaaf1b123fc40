#include "server/tools/backup/commands.h"

#include <fmt/format.h>

#include <algorithm>
#include <climits>

#include "server/tools/backup/backup.h"
#include "server/tools/backup/backup_directory.h"
#include "server/tools/clean_up.h"
#include "server/tools/cli/shared_options.h"
#include "server/tools/deployment/proxy_port.h"
#include "server/tools/feed/metrics.h"
#include "server/tools/history/history.h"
#include "server/tools/history/times.h"
#include "server/tools/remote/fetch.h"
#include "server/tools/remote/place.h"
#include "server/tools/remote/remote_logs.h"
#include "server/tools/restore/restore.h"

namespace tessera::tools {
namespace {

constexpr const char* kBackupHeading = "Backups, in a directory or an object store";

OptionList BackupOptions(Arguments& arguments) {
  const OptionList own = {
      NumberOption("--keep", arguments.keep.last, 1, INT_MAX,
                   "Write into a new directory within PLACE, and keep the newest N backups"),
      NumberOption("--keep-daily", arguments.keep.daily, 1, INT_MAX, "Likewise, and keep the last backup of N days"),
      NumberOption("--keep-weekly", arguments.keep.weekly, 1, INT_MAX, "The same for N weeks"),
      NumberOption("--keep-monthly", arguments.keep.monthly, 1, INT_MAX, "The same for N months"),
      FlagOption("--with-settings", arguments.with_settings,
                 "Also back up the shared users and options, with their secrets"),
      FlagOption("--follow", arguments.follow, "Keep writing snapshots and all changes, for restore --until"),
      FlagOption("--accept-new-source", arguments.accept_new_source,
                 "Continue the backups of another deployment in PLACE, and delete them as they age"),
      DryRunOption(arguments),
      JsonOption(arguments)};
  const OptionList times = {
      DurationOption("--snapshot-every", arguments.snapshot_every_ms, "The time between snapshots (default 6h)"),
      DurationOption("--retention", arguments.retention_ms, "How far back a restore can go (default 3d)"),
      SecondsOption("--upload-every", arguments.upload_every_s,
                    "The time between uploads to an object store (default 10s)")};
  return Joined({own, Needing("--follow", Joined({times, FeedOptions(arguments)})), NodeOptions(arguments)});
}

OptionList RestoreOptions(Arguments& arguments) {
  const auto set_time = [&arguments](const std::string& value) -> Error {
    const Error error = ParseTime(value, UnixMs(), arguments.until_ms.emplace());
    return error ? fmt::format("'{}' {}", Shown(value), error.text()) : "";
  };
  const OptionList own = {
      {"--until", "TIME", "Restore the state at this time, from the files of backup --follow", set_time},
      FlagOption("--overwrite", arguments.overwrite, "Delete all data of the target first"),
      FlagOption("--check", arguments.only_check, "Only verify the files; it needs no target"),
      FlagOption("--accept-risks", arguments.accept_risks,
                 "Restore despite missing or overlapping files, lost compaction rules or little memory"),
      FlagOption("--force", arguments.accept_risks, ""),
      FlagOption("--without-settings", arguments.without_settings, "Do not restore the shared users and options"),
      DryRunOption(arguments),
      JsonOption(arguments)};
  return Joined({own, FilterOptions(arguments.filter), NodeOptions(arguments)});
}

// Sets `store` if the operand names an object store, and sees to it that the local copies of its files are deleted.
Error FindPlace(Arguments& arguments, std::optional<ObjectStore>& store) {
  if (Error error = TakeNodeOperand(arguments, OtherOperands::kPaths)) return error;
  for (const std::string& operand : arguments.operands) {
    std::string remote;
    if (Error error = ParsePlace(operand, remote)) return error;
    if (!remote.empty()) {
      if (arguments.operands.size() > 1) return "name only one place in an object store";
      store.emplace(remote, operand, arguments.node.connection.timeout_s);
    } else if (std::ranges::any_of(NamesIn(operand), IsPartsFolder)) {
      Progress().Note(
          fmt::format("Warning: {0} has files from an object store. To use them, name it rclone::local:{0}", operand));
    }
  }
  return store && !arguments.follow ? CleanUpAfterSignal(StagingDirectory::RemoveAbandoned) : Error();
}

Exit BackUp(Arguments& arguments, Report& report) {
  std::optional<ObjectStore> store;
  if (Error error = FindPlace(arguments, store)) return UsageError(error);
  if (arguments.operands.size() != 1) return UsageError("backup needs one directory");
  if (arguments.follow && (arguments.keep.is_series() || arguments.with_settings))
    return UsageError("--follow takes neither --keep nor --with-settings. Limit its files with --retention");
  Connector connector;
  if (Exit exit = PrepareNode(arguments, connector); exit.code != 0) return exit;
  if (Error error = LookBehindProxyPort(connector, arguments.node.location)) return error;
  Endpoint source(connector, arguments.node.location);
  if (arguments.follow && arguments.accept_new_source) source.set_replacement(Endpoint::Replacement::kAccepted);
  const BackupJob job = {arguments, connector, source, report, store ? &*store : nullptr};
  return arguments.follow ? RunContinuousBackup(job) : RunBackup(job);
}

Exit RestoreBackup(Arguments& arguments, Report& report) {
  std::optional<ObjectStore> store;
  if (Error error = FindPlace(arguments, store)) return UsageError(error);
  if (arguments.operands.empty()) return UsageError("restore needs a directory or RDB files");
  Connector connector;
  if (!arguments.only_check)
    if (Exit exit = PrepareNode(arguments, connector); exit.code != 0) return exit;
  if (arguments.node.database.value_or(0) != 0)
    return UsageError("a restore puts each key into the database that it came from. Remove the database from the URL");
  if (!arguments.only_check) LookBehindSharedPort(connector, arguments.node.location);
  StagingDirectory staging;
  if (store) {
    // Report a wrong address or password before the long download.
    if (!arguments.only_check)
      if (Error error = Endpoint(connector, arguments.node.location).Locate().error) return error;
    if (Error error = staging.OpenTemporary()) return error;
    if (Error error = FetchForRestore(*store, staging.path(), arguments)) return error;
  }
  return RestoresHistory(arguments) ? RunRestoreUntil(arguments, connector, report)
                                    : RunRestore(arguments, connector, report);
}

Exit ShowHistory(Arguments& arguments, Report& report) {
  std::optional<ObjectStore> store;
  if (Error error = FindPlace(arguments, store)) return UsageError(error);
  if (arguments.operands.size() != 1) return UsageError("history needs one directory");
  return store ? RunHistory(*store, report) : RunHistory(arguments.operands[0], report);
}

}  // namespace

const CommandDefinition kBackupCommand = {
    .name = "backup",
    .heading = kBackupHeading,
    .operands = "PLACE [URL]",
    .summary = "Back up a cluster, a failover group or a server",
    .examples =
        "tessera-cluster backup /backups/today -h db -p 6379\n"
        "tessera-cluster backup s3://backups/shop redis://db:6379 --keep 7\n"
        "tessera-cluster backup rclone:azure:backups/shop redis://db:6379 --follow --retention 1w\n",
    .options = BackupOptions,
    .run = BackUp};

const CommandDefinition kRestoreCommand = {
    .name = "restore",
    .heading = kBackupHeading,
    .operands = "PLACE|FILE... [URL]",
    .summary = "Verify a backup or RDB files, and write their data into a deployment",
    .examples =
        "tessera-cluster restore /backups/today -h db -p 6379\n"
        "tessera-cluster restore s3://backups/shop --check\n"
        "tessera-cluster restore dump.rdb redis://db:6379 --overwrite --dry-run\n"
        "tessera-cluster restore s3://backups/shop redis://db:6379 --until '10 minutes ago'\n"
        "tessera-cluster restore /backups/changes redis://db:6379 --until '2026-03-01 14:02:59'\n",
    .options = RestoreOptions,
    .run = RestoreBackup};

const CommandDefinition kHistoryCommand = {
    .name = "history",
    .heading = kBackupHeading,
    .operands = "PLACE",
    .summary = "List the backups, the times that can be restored, and the losses of data",
    .examples =
        "tessera-cluster history /backups/changes\n"
        "tessera-cluster history s3://backups/shop --json\n",
    .options = [](Arguments& arguments) { return OptionList{JsonOption(arguments)}; },
    .run = ShowHistory};

}  // namespace tessera::tools
