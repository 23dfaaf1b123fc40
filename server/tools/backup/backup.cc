#include "server/tools/backup/backup.h"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <unordered_set>
#include <utility>

#include "persistence/files/file_system.h"
#include "server/base/one_line.h"
#include "server/status/units.h"
#include "server/tools/backup/backup_directory.h"
#include "server/tools/backup/download.h"
#include "server/tools/backup/ownership.h"
#include "server/tools/backup/shared_settings.h"
#include "server/tools/deployment/transaction_pause.h"
#include "server/tools/progress.h"
#include "server/tools/remote/remote_backups.h"
#include "server/tools/remote/staging_directory.h"

namespace tessera::tools {
namespace {

using status::BytesText;
using status::Counted;
using status::CountText;

constexpr std::chrono::milliseconds kDownloadPoll{200};
// Clients wait while transactions are paused, so a node that is busy with another snapshot is tried again later.
constexpr int kPausedStartS = 1;
constexpr std::chrono::seconds kRestAfterPause{5};

class Backup {
 public:
  // `name` is the backup's final place.
  Backup(const BackupJob& job, NewBackup& directory, std::string name)
      : arguments_(job.arguments),
        connector_(job.connector),
        directory_(directory),
        name_(std::move(name)),
        endpoint_(job.source) {}

  Error Run(const std::string& series) {
    WrittenFile settings = {.path = persistence::JoinPath(directory_.path(), kSettingsFile)};
    if (arguments_.with_settings) {
      Address address;
      if (Error error = endpoint_.FindAnyNode(address)) return error;
      Connection node(connector_, address);
      if (Error error = BackUpSettings(node, settings)) return error;
    }
    for (Deadline deadline(connector_.options.timeout_s); wanted_.any();) {
      const SlotSet wanted_before = wanted_;
      if (Error error = RunRound()) return error;
      if (wanted_ != wanted_before) {
        deadline = Deadline(connector_.options.timeout_s);
        continue;
      }
      const std::string slots = wanted_.all() ? "any slot" : SlotsText(wanted_);
      if (deadline.passed()) return fmt::format("cannot back up {}: {}", slots, obstacle_);
      progress_.Update(fmt::format("Waiting for {}: {}", slots, obstacle_));
      PauseBeforeRetry();
    }
    if (arguments_.with_settings) files_.push_back(settings);
    uint64_t keys = 0;
    for (const WrittenFile& file : files_) keys += file.keys;
    return directory_.Commit(files_, {OneLine(source_), series, endpoint_.identity().Encode(), keys});
  }

  Error Conclude(Report& report, const Error& of_pruning) const {
    uint64_t keys = 0, bytes = 0;
    for (const WrittenFile& file : files_) {
      keys += file.keys;
      bytes += file.bytes;
    }
    report.Line(fmt::format("Backed up {} to {} ({}, {})", Counted(keys, "key"), name_, Counted(files_.size(), "file"),
                            BytesText(bytes)));
    report.Set("backup", name_);
    report.Set("keys", keys);
    report.Set("files", files_.size());
    report.Set("bytes", bytes);
    return of_pruning ? "the backup is complete, but an old one remains: " + of_pruning.text() : "";
  }

 private:
  struct Part {
    Share share;
    std::string path;
    std::unique_ptr<Download> download;
  };

  // Saves some or all of the wanted slots.
  Error RunRound() {
    Primaries primaries = endpoint_.Locate();
    if (primaries.error) return primaries.error;
    if (std::exchange(was_busy_, false)) std::this_thread::sleep_for(kRestAfterPause);
    TransactionPause::Nodes proxied;  // a cluster without a proxy-port needs no pause
    for (const Primary& primary : primaries.reached)
      if (primary.info.Has("proxy_open_transactions")) proxied[primary.view.id] = primary.connection.get();
    TransactionPause pause(TransactionPause::Pause::Kind::kRequired);
    if (const Error error = pause.Begin(proxied)) {
      obstacle_ = error.text();
      return error.code() == ErrorCode::kTryAgain ? Error() : error;
    }
    if (pause.is_on())
      for (Primary& primary : primaries.reached) primary.Refresh();
    obstacle_ = primaries.missing.empty() ? "there is no owner, or the owner keeps changing" : primaries.missing;
    std::vector<SlotView> views;
    for (const Primary& primary : primaries.reached) views.push_back(primary.view);
    std::vector<Part> parts;
    for (const Share& share : PlanRound(views, wanted_)) parts.push_back({share, {}, nullptr});
    SlotSet covered;
    for (const Part& part : parts) covered |= part.share.stable | part.share.open;
    // Snapshots of different rounds could each hold a part of a transaction.
    const bool needs_all = pause.is_on();
    if (parts.empty() || (needs_all && covered != wanted_)) return {};
    if (source_.empty()) {
      source_ = primaries.Description();
      progress_.Note(fmt::format("Backing up {} to {}", source_, name_));
      if (!pause.warning().empty()) progress_.Note("Warning: " + pause.warning());
    }
    if (files_.empty()) {
      expected_keys_ = 0;
      for (const Primary& primary : primaries.reached)
        expected_keys_ += static_cast<uint64_t>(primary.info.Keys().value_or(0));
    }

    SlotSet postponed;
    if (Error error = StartSnapshots(primaries, parts, needs_all, postponed)) return error;
    for (size_t node = 0; node < views.size(); ++node) {
      primaries.reached[node].Refresh();
      postponed |= ChangedSlots(views[node], primaries.reached[node].view);
    }
    endpoint_.UpdateIdentity(primaries);  // its first snapshot gives a server a new replication ID
    if (!pause.End() || (needs_all && postponed.any())) postponed.set();
    Postpone(postponed, parts);
    for (const Part& part : parts) WarnIfNotServing(primaries.reached[part.share.node]);
    if (Error error = WaitForDownloads(parts)) return error;
    return Keep(parts);
  }

  // Adds the slots of nodes that cannot take a snapshot now to `postponed`.
  Error StartSnapshots(const Primaries& primaries, std::vector<Part>& parts, bool is_paused, SlotSet& postponed) {
    const Deadline deadline(kPausedStartS);
    for (const bool later : {false, true}) {
      for (Part& part : parts) {
        if (part.share.starts_later != later) continue;
        part.path = directory_.NextFile();
        part.download = std::make_unique<Download>(connector_, primaries.reached[part.share.node], part.path);
      }
      for (const Part& part : parts) {
        if (part.share.starts_later != later) continue;
        const Connection& node = *primaries.reached[part.share.node].connection;
        while (!part.download->WaitForStart(kDownloadPoll)) {
          progress_.Update(fmt::format("Waiting for {} to take a snapshot", node.address().Text()));
          if (!is_paused || !deadline.passed()) continue;
          obstacle_ = node.address().Text() + " is busy with another snapshot";
          postponed.set();
          was_busy_ = true;
          return {};
        }
        const Reply& reply = part.download->start_reply();
        if (!reply.IsError()) continue;
        obstacle_ = node.Describe(reply);
        if (!IsTemporary(reply) && !IsConnectionFailure(reply)) return obstacle_;
        postponed |= part.share.stable | part.share.open;
      }
    }
    return {};
  }

  // Takes the slots out of the shares, and cancels the downloads that provide nothing else.
  static void Postpone(const SlotSet& slots, std::vector<Part>& parts) {
    for (Part& part : parts) {
      part.share.stable &= ~slots;
      part.share.open &= ~slots;
      if (part.share.stable.any() || part.share.open.any()) continue;
      part.download.reset();
      unlink(part.path.c_str());
    }
    std::erase_if(parts, [](const Part& part) { return part.download == nullptr; });
  }

  // A backup of a cluster that is down is still useful. But a node that is cut off may have been replaced.
  void WarnIfNotServing(const Primary& node) {
    if (const std::string reason = node.info.Text("not_ready_because"); !reason.empty())
      progress_.Note(fmt::format("Warning: the data of {} may be old: {}", node.connection->address().Text(), reason));
  }

  Error WaitForDownloads(const std::vector<Part>& parts) {
    while (true) {
      const Download* running = nullptr;
      uint64_t keys = 0, bytes = 0;
      for (const Part& part : parts) {
        if (!part.download->WaitForEnd({}))
          running = part.download.get();
        else if (part.download->error())
          return part.download->error();
        keys += part.download->keys();
        bytes += part.download->bytes();
      }
      if (running == nullptr) return {};
      const std::string count = expected_keys_ == 0
                                    ? Counted(keys, "key")
                                    : fmt::format("{} of about {}", CountText(keys), Counted(expected_keys_, "key"));
      progress_.Update(files_.empty() ? fmt::format("Received {}, {}", count, BytesText(bytes))
                                      : fmt::format("Fetching slots that were moving: {}", BytesText(bytes)),
                       {Progress::Unit::kKeys, keys, files_.empty() ? expected_keys_ : 0});
      running->WaitForEnd(kDownloadPoll);
    }
  }

  // Reduces each file to its share.
  Error Keep(const std::vector<Part>& parts) {
    std::unordered_set<std::string> keys_of_open_slots;
    for (const Part& part : parts) {
      const Share& share = part.share;
      const auto belongs = [&](const RdbRecord& record) {
        const cluster::Slot slot = part.download->prefixes().SlotOf(record.entry.key);
        if (!share.open[slot]) return share.stable[slot];
        return keys_of_open_slots.insert(fmt::format("{} {}", record.database, record.entry.key)).second;
      };
      WrittenFile file = part.download->file();
      if ((part.download->slots_with_keys() & ~share.stable).any()) {
        progress_.Update("Removing duplicate keys from " + file.path);
        if (Error error = FilterRdb(file, belongs)) return error;
      }
      files_.push_back(file);
      wanted_ &= ~(share.stable | share.open);
    }
    return {};
  }

  const Arguments& arguments_;
  const Connector& connector_;
  NewBackup& directory_;
  const std::string name_;
  Endpoint& endpoint_;
  Progress progress_;
  SlotSet wanted_ = ~SlotSet();
  std::vector<WrittenFile> files_;
  std::string source_;
  std::string obstacle_;  // why the last round has left slots
  uint64_t expected_keys_ = 0;
  bool was_busy_ = false;  // a node has let the last pause run out
};

// Refuses the series of another deployment, and keeps `backup` from deleting single backups of others.
Error CheckSeries(const BackupJob& job, const Ownership& ownership, auto& backup) {
  if (!job.arguments.keep.is_series()) return {};
  Primaries source;
  if (Error error = job.source.FindAll(source)) return error;
  if (Error error = ownership.Check(job, job.source.identity())) return error;
  backup.Spare(ownership.ForeignBackups(job, source.Description()));
  return {};
}

Error BackUpIntoDirectory(const BackupJob& job) {
  NewBackup directory(job.arguments.operands[0], job.arguments.keep);
  if (Error error = job.arguments.dry_run ? directory.Check() : directory.Lock()) return error;
  Ownership ownership;
  if (Error error = ownership.ReadDirectory(job.arguments.operands[0])) return error;
  if (Error error = CheckSeries(job, ownership, directory)) return error;
  if (job.arguments.dry_run) {
    std::vector<std::string> obsolete = directory.Interrupted();
    for (const std::string& path : directory.Surplus()) obsolete.push_back(path);
    return DescribeBackup(job, obsolete);
  }
  Progress progress;
  if (Error error = directory.Open(progress)) return error;
  Backup backup(job, directory, directory.path());
  if (Error error = backup.Run(ownership.Series())) return error;
  return backup.Conclude(job.report, directory.Prune(progress));
}

// The snapshots go to the local disk first, so that a slow store does not make the nodes hold them for longer.
Error BackUpIntoStore(const BackupJob& job) {
  NewRemoteBackup remote(*job.store, job.arguments.keep);
  if (Error error = remote.Plan()) return error;
  Ownership ownership;
  if (Error error = ownership.ReadStore(*job.store, remote.objects())) return error;
  if (Error error = CheckSeries(job, ownership, remote)) return error;
  if (job.arguments.dry_run) return DescribeBackup(job, remote.Obsolete());
  Progress progress;
  StagingDirectory staging;
  if (Error error = staging.OpenTemporary()) return error;
  NewBackup directory(staging.path(), {});
  if (Error error = directory.Lock()) return error;
  if (Error error = directory.Open(progress)) return error;
  if (Error error = remote.Begin(progress)) return error;
  Backup backup(job, directory, remote.name());
  if (Error error = backup.Run(ownership.Series())) return error;
  if (Error error = remote.Upload(directory.path())) return error;
  return backup.Conclude(job.report, remote.Prune(progress));
}

}  // namespace

Error DescribeBackup(const BackupJob& job, const std::vector<std::string>& obsolete) {
  Primaries source;
  if (Error error = job.source.FindAll(source)) return error;
  job.report.Would(fmt::format("back up {} to {}", source.Description(), job.PlaceName()));
  for (const std::string& path : obsolete)
    job.report.Would("delete " + (job.store != nullptr ? job.store->NameOf(path) : path));
  return {};
}

Error RunBackup(const BackupJob& job) { return job.store != nullptr ? BackUpIntoStore(job) : BackUpIntoDirectory(job); }

}  // namespace tessera::tools
