// The full synchronisation of PrimaryLink: it receives the primary's snapshot, and loads it.
#include <fmt/format.h>
#include <unistd.h>

#include <cassert>

#include "server/config/config.h"
#include "server/durability/durability.h"
#include "server/durability/left_files.h"
#include "server/execution/buffer_budget.h"
#include "server/memory/memory_meter.h"
#include "server/net/event_loop.h"
#include "server/records/log.h"
#include "server/replication/copy/target_state.h"
#include "server/replication/database_counts.h"
#include "server/replication/earlier_dataset.h"
#include "server/replication/primary_link.h"
#include "server/replication/replication.h"
#include "server/threads/disk_thread.h"
#include "server/values/types.h"

namespace tessera {
namespace {

constexpr size_t kImageHeaderMax = 4096;
constexpr uint64_t kSmallSnapshotBytes = 64 << 10;

}  // namespace

bool PrimaryLink::ReadImageHeader() {
  while (!input_.empty() && (input_[0] == '\n' || input_[0] == '\r')) input_.erase(0, 1);
  const size_t end = input_.find('\n');
  if (std::min(end, input_.size()) > kImageHeaderMax) return Drop("expected an RDB, got an unterminated line"), false;
  if (end == std::string::npos) return false;
  std::string line = input_.substr(0, end);
  input_.erase(0, end + 1);
  if (!line.empty() && line.back() == '\r') line.pop_back();
  using config::DisklessLoad;
  const DisklessLoad diskless = services_.config.repl_diskless_load;
  // The RDB of a compressed or tiered dataset can be several times as large as maxmemory.
  const bool is_tiered = services_.tiering != nullptr;
  const bool is_compressed = services_.config.value_compression && services_.config.maxmemory != 0;
  const bool fits_twice = services_.config.maxmemory <= services_.config.memory_limit / 3;
  const bool is_writable = access(".", W_OK) == 0;
  const bool needs_file = (is_tiered || is_compressed || !fits_twice) && is_writable;
  const bool wants_file =
      diskless == DisklessLoad::kDisabled || (diskless == DisklessLoad::kOnEmptyDb && services_.keyspace.size() != 0);
  const bool persists = services_.config.appendonly || !services_.config.save.empty();
  const bool in_memory = (!needs_file && !wants_file) || (!is_writable && !persists);
  // As in Redis, only an earlier state of the same history is served during the load. Staged values cannot
  // move to the disk.
  loads_aside_ = !is_tiered && diskless == DisklessLoad::kSwapDb && new_id_ == replication_.replication_id();
  image_ = std::make_unique<ReceivedRdb>(disk_, files_,
                                         ReceivedRdb::Options{.path = in_memory ? "" : TemporaryRdbName(),
                                                              .verify_checksum = services_.config.rdbchecksum,
                                                              .databases = services_.keyspace.database_count(),
                                                              .types = services_.types.list()});
  if (!image_->Begin(line)) return Drop(image_->error()), false;
  log::Notice("MASTER <-> REPLICA sync: receiving {} from master{} to {}",
              image_->diskless() ? "streamed RDB" : fmt::format("{} bytes", image_->total_bytes()),
              image_->diskless() ? " with EOF" : "", in_memory ? "parser" : "disk");
  return true;
}

bool PrimaryLink::ReadImage() {
  const size_t used = image_->complete() || input_.empty() ? 0 : image_->Receive(input_);
  const ReceivedRdb::FileState file = image_->error().empty() ? image_->CheckFile() : ReceivedRdb::FileState::kFailed;
  if (!image_->error().empty()) {
    if (!image_->unreadable()) return Drop(image_->error()), false;
    Drop(fmt::format("Failed trying to load the MASTER synchronization DB from {}: {}. Our dataset stays as it is",
                     image_->in_memory() ? "socket" : "disk", image_->error()),
         TryAgain::kLater);
    return false;
  }
  input_.erase(0, used);
  awaits_disk_ = file == ReceivedRdb::FileState::kFarBehind || image_->complete();
  link_->PauseReading(awaits_disk_);
  if (!image_->complete() || file != ReceivedRdb::FileState::kWritten) return false;
  BeginLoading();
  return true;
}

void PrimaryLink::BeginLoading() {
  EndStream();
  if (KeepEarlierDataset()) return;  // Work calls this again
  earlier_dataset_.reset();
  state_ = State::kLoading;
  link_->PauseReading(true);
  link_->ReadInPieces(false);
  if (!loads_aside_) DiscardDataset();
  log::Notice("MASTER <-> REPLICA sync: Loading DB in memory");
  loader_ = std::make_unique<RdbLoader>(services_, image_->file(), loop_.now().mono_ms() / 1000);
  if (loads_aside_) loader_->applier().BeginStaging();
  // No client gets LOADING because of a small snapshot, even if other processes have used up the slice.
  const bool is_small = image_->bytes() <= kSmallSnapshotBytes;
  for (bool more = true; more;) more = LoadSlice() && is_small;
}

bool PrimaryLink::KeepEarlierDataset() {
  // A primary that has lost its data may have accepted some writes since. Clusters and groups have their own guard.
  if (earlier_dataset_ == nullptr && services_.is_standalone() && new_id_ != replication_.replication_id() &&
      image_->keys() * 2 < services_.keyspace.size()) {
    log::Warning(
        "The primary has {} keys and another replication history, and this replica has {} keys. The primary may "
        "have lost its data. This replica follows it",
        image_->keys(), services_.keyspace.size());
    if (services_.config.appendonly || !services_.config.save.empty())
      earlier_dataset_ = std::make_unique<EarlierDataset>(disk_, files_, services_, stream_, loop_.now().unix_s());
  }
  return earlier_dataset_ != nullptr && earlier_dataset_->is_saving();
}

void PrimaryLink::DiscardDataset() {
  assert(image_->complete());  // a broken link must not cost the old data
  log::Notice("MASTER <-> REPLICA sync: Flushing old data: replacing it with the {} bytes received", image_->bytes());
  services_.durability.DatasetDiscarded();
  replication_.ForsakeHistory();
  services_.keyspace.FlushAll();
  services_.keyspace.ClearSections();
}

void PrimaryLink::SwapDatasets() {
  loads_aside_ = false;
  DiscardDataset();
  loader_->applier().CommitStaged(loop_.now().unix_ms);
}

bool PrimaryLink::LacksMemoryForTwoDatasets() const {
  constexpr uint64_t kUsablePercent = 80;
  const config::Config& config = services_.config;
  const uint64_t used = services_.memory.Estimate() + (image_->in_memory() ? image_->bytes() : 0);
  // Staged values are not compressed, so they could take several times maxmemory.
  const bool must_compress = config.value_compression && config.maxmemory != 0 && used > config.maxmemory;
  return must_compress || (config.memory_limit != 0 && used > config.memory_limit / 100 * kUsablePercent);
}

void PrimaryLink::FailLoading() {
  const std::string error = loader_->error();
  loader_.reset();  // it may still be reading the image
  if (!loads_aside_) {
    services_.keyspace.FlushAll();
    copy::TargetState(services_.keyspace).Clear();
  }
  state_ = State::kWaiting;
  Drop(fmt::format("Failed trying to load the MASTER synchronization DB from {}: {}. {}",
                   image_->in_memory() ? "socket" : "disk", error,
                   loads_aside_ ? "Our dataset stays as it is" : "The dataset is empty now"),
       TryAgain::kLater);
}

bool PrimaryLink::LoadSlice() {
  if (loads_aside_ && LacksMemoryForTwoDatasets()) {
    log::Warning(
        "The old and the new dataset do not fit into memory together: clients get LOADING until the load ends");
    SwapDatasets();
  }
  // The old keys go first, because a full node has no room for both datasets.
  const bool needs_room = services_.buffers.is_on() && image_->bytes() > kSmallSnapshotBytes;
  if (needs_room && services_.keyspace.doomed_keys() != 0 && services_.keyspace.FreeStep()) return true;
  if (loader_->Step(loop_.now().unix_ms)) return !loader_->resting();
  if (!loader_->error().empty()) {
    FailLoading();
    return false;
  }
  if (loads_aside_) SwapDatasets();
  const std::unique_ptr<RdbLoader> loader = std::move(loader_);
  loader->applier().End();
  loader->applier().LogKeys();
  log::Notice("MASTER <-> REPLICA sync: Finished with success: {} keys", loader->rdb().keys_loaded);
  refusals_ = 0;
  synchronised_fully_ = true;
  of_valkey_ = loader->rdb().of_valkey;
  replication_.AdoptHistory(new_id_, new_offset_, loader->rdb().stream_database, loader->rdb().slot_marks);
  StoreDataset(loader->rdb());
  if (link_ == nullptr) {
    state_ = State::kWaiting;
    if (resting_) return false;
    BeginStream();  // the part that has arrived behind the snapshot
    ReadStream();
    return false;
  }
  GoOnline();
  link_->PauseReading(false);
  ReadStream();
  return false;
}

// Whether a rewrite would make an equivalent file. That of another server may have a format that Redis 7 cannot read,
// or data that the load has converted or skipped.
bool PrimaryLink::FitsAsAofBase(const LoadedRdb& rdb) const {
  const config::Config& config = services_.config;
  const bool is_from_tessera = DatabasesIn(primary_databases_.substr(primary_databases_.find(' ') + 1)).has_value();
  return is_from_tessera && !image_->in_memory() && (image_->has_checksum() || !config.rdbchecksum) &&
         !config.short_back_lengths && rdb.keys_loaded == services_.keyspace.size();
}

void PrimaryLink::StoreDataset(const LoadedRdb& rdb) {
  Durability& durability = services_.durability;
  if (durability.CanAdoptRdb() && FitsAsAofBase(rdb)) {
    const std::unique_ptr<ReceivedRdb> image = std::move(image_);
    return durability.DatasetReplacedBy(image->Take(), image->path());
  }
  KeepImage();
  durability.DatasetReplaced();
}

// A file on disk is as good as a save of our own: it takes the place of the old one, once it is safely there.
void PrimaryLink::KeepImage() {
  const std::unique_ptr<ReceivedRdb> image = std::move(image_);
  if (image->in_memory()) return;
  const config::Config& config = services_.config;
  if (config.rdb_del_sync_files && config.save.empty() && !config.appendonly) {
    log::Notice("Removing the RDB file of the synchronisation (rdb-del-sync-files)");
    // The next start must not load the file of an earlier synchronisation either.
    return disk_.Run(
        [file = std::shared_ptr<persistence::File>(image->Take()), &files = files_,
         paths = std::vector{image->path(), config.dbfilename}] {
          for (const std::string& path : paths) static_cast<void>(files.Remove(path));
        },
        {});
  }
  services_.durability.KeepReceivedRdb(image->Take(), image->path());
}

}  // namespace tessera
