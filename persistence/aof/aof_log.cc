#include "persistence/aof/aof_log.h"

#include <algorithm>
#include <cassert>
#include <cerrno>

#include "fmt/format.h"
#include "persistence/files/atomic_file.h"

namespace tessera::persistence {
namespace {

constexpr uint64_t kManifestBytesMax = 1 << 20;

bool Names(const std::vector<AofPart>& parts, std::string_view name) {
  return std::any_of(parts.begin(), parts.end(), [&](const AofPart& part) { return part.name == name; });
}

}  // namespace

std::string AofPaths::Directory() const { return JoinPath(data_directory, append_directory); }
std::string AofPaths::Part(std::string_view name) const { return JoinPath(Directory(), name); }
std::string AofPaths::Manifest() const { return Part(AofManifestName(append_file_name)); }
std::string AofPaths::UnfinishedBase() const { return Part("temp-rewrite-" + append_file_name); }
std::string AofPaths::SingleFile() const { return JoinPath(data_directory, append_file_name); }

std::string AofLog::DetachedIncrementPath() const { return paths_.Part("temp-incr-" + paths_.append_file_name); }

Result<AofManifest> ReadAofManifest(FileSystem& file_system, const AofPaths& paths, bool* single_file_pending) {
  *single_file_pending = false;
  Result<std::string> text = ReadFile(file_system, paths.Manifest(), kManifestBytesMax);
  if (!text.ok()) {
    if (text.status().code() == ENOENT) return AofManifest{};
    return text.status();
  }
  Result<AofManifest> manifest = ParseAofManifest(*text);
  if (!manifest.ok())
    return Status::Invalid(fmt::format("{}. Restore it from a copy, or move {} away to start without its data",
                                       manifest.status().text(), paths.Directory()),
                           paths.Manifest());
  // The manifest is written before the file is moved: moved first, a crash would leave a file that nobody names.
  if (manifest->base && manifest->base->name == paths.append_file_name && manifest->increments.empty()) {
    Result<bool> moved = file_system.Exists(paths.Part(manifest->base->name));
    if (!moved.ok()) return moved.status();
    Result<bool> single = file_system.Exists(paths.SingleFile());
    if (!single.ok()) return single.status();
    *single_file_pending = !*moved && *single;
  }
  return manifest;
}

Result<AofIncrement> OpenLastIncrement(FileSystem& file_system, const AofPaths& paths) {
  bool single_file_pending = false;
  const Result<AofManifest> manifest = ReadAofManifest(file_system, paths, &single_file_pending);
  if (!manifest.ok()) return manifest.status();
  if (manifest->increments.empty()) return Status::Invalid("it names no incremental file", paths.Manifest());
  const std::string path = paths.Part(manifest->increments.back().name);
  const Result<uint64_t> size = file_system.FileSize(path);
  if (!size.ok()) return size.status();
  Result<std::unique_ptr<File>> file = file_system.Open(path, OpenMode::kAppend);
  if (!file.ok()) return file.status();
  return AofIncrement(std::move(*file), path, *size);
}

Result<AofLog> AofLog::Open(FileSystem& file_system, AofPaths paths, bool may_have_writer) {
  AofLog log(file_system, std::move(paths));
  bool single_file_pending = false;
  Result<AofManifest> manifest = ReadAofManifest(file_system, log.paths_, &single_file_pending);
  if (!manifest.ok()) return manifest.status();
  log.manifest_ = std::move(*manifest);
  if (log.manifest_.empty()) {
    Result<bool> single = file_system.Exists(log.paths_.SingleFile());
    if (!single.ok()) return single.status();
    single_file_pending = *single;
  }
  // A checksum proves that a manifest is complete.
  if (!log.manifest_.has_checksum && !single_file_pending) {
    if (Status status = log.CheckNoStrayIncrement(); !status.ok()) return status;
  }
  if (single_file_pending) {
    if (Status status = log.TakeOverSingleFile(); !status.ok()) return status;
  }
  if (Status status = log.FinishActivation(); !status.ok()) return status;
  if (Status status = log.MeasureParts(); !status.ok()) return status;
  Result<bool> detached = file_system.Exists(log.DetachedIncrementPath());
  log.died_detached_ = detached.ok() && *detached;
  if (may_have_writer) return log;
  if (!log.manifest_.empty()) log.DeleteLeftovers();
  log.DeleteHistory();
  return log;
}

// Appends start only after the manifest is stored, so an increment with contents that comes after those in the manifest
// means that the manifest, or its end, was lost. Going on without it would lose the data silently.
Status AofLog::CheckNoStrayIncrement() {
  Result<std::vector<std::string>> names = file_system_->List(paths_.Directory());
  if (!names.ok()) return names.status().code() == ENOENT ? Status() : names.status();
  const uint64_t last = manifest_.increments.empty() ? 0 : manifest_.increments.back().sequence;
  for (const std::string& name : *names) {
    const std::optional<uint64_t> sequence = AofIncrementSequence(paths_.append_file_name, name);
    if (!sequence || *sequence <= last || Names(manifest_.history, name)) continue;
    Result<uint64_t> size = file_system_->FileSize(paths_.Part(name));
    if (!size.ok()) return size.status();
    if (*size == 0) continue;
    return Status::Invalid(fmt::format("contains data, but {} {}: restore the manifest or move the file away",
                                       paths_.Manifest(), manifest_.empty() ? "is missing" : "does not list it"),
                           paths_.Part(name));
  }
  return {};
}

// The manifest is put in force before the increment that was written beside it gets its name: the other way round a
// crash would leave data that nobody names.
Status AofLog::FinishActivation() {
  if (manifest_.increments.empty()) return {};
  const std::string path = paths_.Part(manifest_.increments.back().name);
  Result<bool> there = file_system_->Exists(path);
  if (!there.ok() || *there) return there.status();
  Result<bool> waits = file_system_->Exists(DetachedIncrementPath());
  if (!waits.ok() || !*waits) return waits.status();
  if (Status status = file_system_->Rename(DetachedIncrementPath(), path); !status.ok()) return status;
  return file_system_->SyncDirectory(paths_.Directory());
}

Status AofLog::TakeOverSingleFile() {
  if (Status status = MakeDirectory(); !status.ok()) return status;
  if (manifest_.empty()) {
    AofManifest next;
    next.base = AofPart{paths_.append_file_name, 1};
    Status status;
    if (StoreManifest(next, &status) != Stored::kYes) return status;
    manifest_ = next;
  }
  // Increments will follow it, so its end must not be lost any more.
  Result<std::unique_ptr<File>> file = file_system_->Open(paths_.SingleFile(), OpenMode::kAppend);
  if (!file.ok()) return file.status();
  if (Status status = (*file)->Sync(); !status.ok()) return status;
  if (Status status = file_system_->Rename(paths_.SingleFile(), paths_.Part(paths_.append_file_name)); !status.ok()) {
    return status;
  }
  if (Status status = file_system_->SyncDirectory(paths_.Directory()); !status.ok()) return status;
  return file_system_->SyncDirectory(paths_.data_directory);
}

// Bases that were never put in force and temporary files. Nothing here is named by the manifest just read, so failing
// to remove it costs only space.
void AofLog::DeleteLeftovers() {
  static_cast<void>(file_system_->Remove(paths_.UnfinishedBase()));
  if (!manifest_.base) return;
  for (AofBaseFormat format : {AofBaseFormat::kRdb, AofBaseFormat::kCommands}) {
    std::string name = AofBaseName(paths_.append_file_name, manifest_.base->sequence + 1, format);
    if (!Names(manifest_.history, name)) static_cast<void>(file_system_->Remove(paths_.Part(name)));
  }
}

Status AofLog::MeasureParts() {
  base_bytes_ = increment_bytes_ = 0;
  auto measure = [&](const AofPart& part, uint64_t* bytes) -> Status {
    Result<uint64_t> size = file_system_->FileSize(paths_.Part(part.name));
    if (!size.ok()) {
      if (size.status().code() != ENOENT) return size.status();
      return Status::Invalid(
          fmt::format("the manifest {} lists it, but it is missing: restore it from a copy", paths_.Manifest()),
          paths_.Part(part.name));
    }
    *bytes += *size;
    return {};
  };
  if (manifest_.base) {
    if (Status status = measure(*manifest_.base, &base_bytes_); !status.ok()) return status;
  }
  for (const AofPart& part : manifest_.increments) {
    if (Status status = measure(part, &increment_bytes_); !status.ok()) return status;
  }
  return {};
}

Status AofLog::MakeDirectory() {
  if (Status status = file_system_->MakeDirectory(paths_.Directory()); !status.ok()) return status;
  return file_system_->SyncDirectory(paths_.data_directory);
}

AofLog::Stored AofLog::StoreManifest(const AofManifest& manifest, Status* status) {
  // First the directory, so that the manifest never names a file whose creation a crash undid.
  *status = file_system_->SyncDirectory(paths_.Directory());
  if (!status->ok()) return Stored::kNo;
  std::string temporary_path = paths_.Part("temp-" + AofManifestName(paths_.append_file_name));
  Result<AtomicFile> file = AtomicFile::Create(*file_system_, paths_.Manifest(), temporary_path);
  *status = file.status();
  if (!file.ok()) return Stored::kNo;
  *status = file->Append(manifest.Format());
  if (!status->ok()) return Stored::kNo;
  *status = file->Commit();
  if (status->ok()) return Stored::kYes;
  return file->replaced() ? Stored::kUnsure : Stored::kNo;
}

// A name not in use even on disk: when storing a manifest ended unsure, files that memory does not know may be in
// force.
Result<AofPart> AofLog::NewBase(AofBaseFormat format) {
  AofPart part;
  part.sequence = manifest_.base ? manifest_.base->sequence : 0;
  while (true) {
    part.name = AofBaseName(paths_.append_file_name, ++part.sequence, format);
    Result<bool> taken = file_system_->Exists(paths_.Part(part.name));
    if (!taken.ok()) return taken.status();
    if (!*taken) return part;
  }
}

Result<AofPart> AofLog::NewIncrement() {
  AofPart part{.applied = true};
  part.sequence = manifest_.increments.empty() ? 0 : manifest_.increments.back().sequence;
  while (true) {
    part.name = AofIncrementName(paths_.append_file_name, ++part.sequence);
    Result<bool> taken = file_system_->Exists(paths_.Part(part.name));
    if (!taken.ok()) return taken.status();
    if (!*taken) return part;
  }
}

Result<AofIncrement> AofLog::StartAppending(std::string_view base, AofBaseFormat format) {
  assert(!rewriting());
  if (Status status = MakeDirectory(); !status.ok()) return status;
  AofManifest next = manifest_;
  if (manifest_.empty()) {
    Result<AofPart> part = NewBase(format);
    if (!part.ok()) return part.status();
    Result<AtomicFile> file = AtomicFile::Create(*file_system_, paths_.Part(part->name), paths_.UnfinishedBase());
    if (!file.ok()) return file.status();
    if (Status status = file->Append(base); !status.ok()) return status;
    if (Status status = file->Commit(); !status.ok()) return status;
    next.base = *part;
    next.base->bytes_min = base.size();
  }
  bool create = manifest_.increments.empty();
  if (create) {
    Result<AofPart> part = NewIncrement();
    if (!part.ok()) return part.status();
    next.increments.push_back(*part);
  }
  Result<std::unique_ptr<File>> file =
      file_system_->Open(paths_.Part(next.increments.back().name), create ? OpenMode::kCreate : OpenMode::kAppend);
  if (!file.ok()) return file.status();
  Result<uint64_t> size = (*file)->Size();
  if (!size.ok()) return size.status();
  if (create) {
    Status status;
    if (StoreManifest(next, &status) != Stored::kYes) return status;
  } else if (Status status = file_system_->SyncDirectory(paths_.Directory()); !status.ok()) {
    return status;  // the process before may have died between putting the manifest in place and making that durable
  }
  manifest_ = std::move(next);
  if (Status status = SyncIncrements(); !status.ok()) return status;
  // From now on this log is what there is; see died_detached.
  static_cast<void>(file_system_->Remove(DetachedIncrementPath()));
  // Again: loading may have cut off a torn end since Open.
  if (Status status = MeasureParts(); !status.ok()) return status;
  return AofIncrement(std::move(*file), paths_.Part(manifest_.increments.back().name), *size);
}

// What the process before wrote last may never have been synced.
Status AofLog::SyncIncrements() {
  AofManifest next = manifest_;
  for (AofPart& part : next.increments) {
    Result<std::unique_ptr<File>> file = file_system_->Open(paths_.Part(part.name), OpenMode::kAppend);
    if (Status status = file.ok() ? (*file)->Sync() : file.status(); !status.ok()) return status;
    const Result<uint64_t> size = (*file)->Size();
    if (size.ok() && std::exchange(part.open, false)) part.bytes_min = *size;
  }
  // A failure only leaves the check for damage weaker.
  if (Status status; next != manifest_ && StoreManifest(next, &status) == Stored::kYes) manifest_ = std::move(next);
  return {};
}

// An earlier file of this name is replaced, not emptied: a late write to it must not reach the new one.
Result<AofIncrement> AofLog::CreateDetachedIncrement() {
  const std::string path = DetachedIncrementPath(), temporary_path = path + ".new";
  Result<std::unique_ptr<File>> file = file_system_->Open(temporary_path, OpenMode::kCreate);
  if (!file.ok()) return file.status();
  if (Status status = file_system_->Rename(temporary_path, path); !status.ok()) return status;
  return AofIncrement(std::move(*file), path, 0);
}

Result<AofIncrement> AofLog::AddIncrement() {
  Result<AofPart> part = NewIncrement();
  if (!part.ok()) return part.status();
  Result<std::unique_ptr<File>> file = file_system_->Open(paths_.Part(part->name), OpenMode::kCreate);
  if (!file.ok()) return file.status();
  AofManifest next = manifest_;
  next.increments.back().open = true;
  next.increments.push_back(*part);
  Status status;
  const Stored stored = StoreManifest(next, &status);
  // When unsure, the manifest on disk may name it. Appends go on to the increment before it, which recovery allows
  // because this one is empty.
  if (stored == Stored::kNo) static_cast<void>(file_system_->Remove(paths_.Part(part->name)));
  if (stored != Stored::kYes) return status;
  manifest_ = std::move(next);
  return AofIncrement(std::move(*file), paths_.Part(part->name), 0);
}

// The next manifest must not name files that a second server has removed.
Status AofLog::FollowOtherRewrite(Appending* appending) {
  bool single_file_pending = false;
  Result<AofManifest> stored = ReadAofManifest(*file_system_, paths_, &single_file_pending);
  if (!stored.ok() || stored->empty() || stored->base == manifest_.base) return {};
  const std::string& own = manifest_.increments.back().name;
  if (!Names(stored->increments, own)) return Status::Invalid("another server has replaced it", paths_.Part(own));
  if (stored->increments.back().name != own) *appending = Appending::kYes;
  manifest_ = std::move(*stored);
  return {};
}

Result<AofLog::Rewrite> AofLog::StartRewrite(Appending appending) {
  assert(!rewriting());
  if (appending == Appending::kNo) {
    if (Status status = MakeDirectory(); !status.ok()) return status;
  } else if (Status status = FollowOtherRewrite(&appending); !status.ok()) {
    return status;
  }
  if (Status status = FinishActivation(); !status.ok()) return status;
  // Another server's rewrite must not write to the same file.
  static_cast<void>(file_system_->Remove(paths_.UnfinishedBase()));
  Result<std::unique_ptr<File>> base = file_system_->Open(paths_.UnfinishedBase(), OpenMode::kCreate);
  if (!base.ok()) return base.status();
  Rewrite rewrite = {.base = std::move(*base)};
  if (appending != Appending::kToEmptyIncrement) {
    Result<AofIncrement> increment = appending == Appending::kNo ? CreateDetachedIncrement() : AddIncrement();
    if (!increment.ok()) {
      static_cast<void>(file_system_->Remove(paths_.UnfinishedBase()));
      return increment.status();
    }
    rewrite.increment = std::move(*increment);
  }
  detached_ = appending == Appending::kNo;
  rewrite_file_ = rewrite.base;
  return rewrite;
}

void AofLog::EndPreviousIncrement(uint64_t bytes) {
  if (manifest_.increments.size() < 2) return;  // the rewrite has replaced it already
  AofManifest next = manifest_;
  AofPart& previous = next.increments[next.increments.size() - 2];
  previous.open = false;
  previous.bytes_min = bytes;
  // A failure only leaves the check for damage weaker.
  if (Status status; StoreManifest(next, &status) == Stored::kYes) manifest_ = std::move(next);
}

Status AofLog::FinishRewrite(AofBaseFormat format) {
  assert(rewriting());
  auto give_up = [&](Status status) {
    static_cast<void>(file_system_->Remove(paths_.UnfinishedBase()));
    AbortRewrite();
    return status;
  };
  if (Status status = rewrite_file_->Sync(); !status.ok()) return give_up(status);
  if (const Result<bool> named = rewrite_file_->HasName(); named.ok() && !*named)
    return give_up(Status::Invalid("another process has removed it", paths_.UnfinishedBase()));
  Result<uint64_t> base_bytes = rewrite_file_->Size();
  if (!base_bytes.ok()) return give_up(base_bytes.status());
  Result<AofPart> base = NewBase(format);
  if (!base.ok()) return give_up(base.status());
  AofManifest next;
  next.base = *base;
  next.base->bytes_min = *base_bytes;
  next.history = manifest_.history;
  if (manifest_.base) next.history.push_back(*manifest_.base);
  next.history.insert(next.history.end(), manifest_.increments.begin(), manifest_.increments.end());
  if (detached_) {
    Result<AofPart> increment = NewIncrement();
    if (!increment.ok()) return give_up(increment.status());
    next.increments = {*increment};
  } else {
    next.increments = {manifest_.increments.back()};
    next.history.pop_back();
  }

  std::string base_path = paths_.Part(base->name);
  rewrite_file_.reset();  // some network file systems cannot rename an open file
  if (Status status = file_system_->Rename(paths_.UnfinishedBase(), base_path); !status.ok()) return give_up(status);
  Status status;
  Stored stored = StoreManifest(next, &status);
  if (stored == Stored::kNo) static_cast<void>(file_system_->Remove(base_path));
  // When unsure, these may be in force after a power cut, just as the old ones may: keep both.
  if (stored == Stored::kUnsure && detached_)
    static_cast<void>(file_system_->Rename(DetachedIncrementPath(), paths_.Part(next.increments[0].name)));
  if (stored != Stored::kYes) return give_up(status);
  manifest_ = std::move(next);
  if (detached_) static_cast<void>(FinishActivation());  // should it fail, the next start or rewrite does it
  detached_ = false;
  base_bytes_ = *base_bytes;
  return {};
}

Status AofLog::FinishRewriteWith(std::unique_ptr<File> file, const std::string& path) {
  assert(rewriting() && detached_);
  Status status = file->Sync();  // only this handle is sure to report a failure of its earlier writes
  file.reset();                  // some network file systems cannot rename an open file
  rewrite_file_.reset();
  if (status.ok()) status = file_system_->Rename(path, paths_.UnfinishedBase());
  Result<std::unique_ptr<File>> base =
      status.ok() ? file_system_->Open(paths_.UnfinishedBase(), OpenMode::kAppend) : status;
  if (!base.ok()) {
    static_cast<void>(file_system_->Remove(path));
    AbortRewrite();
    return base.status();
  }
  rewrite_file_ = std::move(*base);
  return FinishRewrite(AofBaseFormat::kRdb);
}

void AofLog::AbortRewrite() {
  if (!rewriting() && !detached_) return;
  rewrite_file_.reset();
  static_cast<void>(file_system_->Remove(paths_.UnfinishedBase()));
  if (!std::exchange(detached_, false)) return;
  // Without bytes it goes on telling the next start that the files in force, if any, are older than what this process
  // has.
  static_cast<void>(file_system_->Open(DetachedIncrementPath(), OpenMode::kCreate).status());
}

void AofLog::DeleteHistory() {
  if (manifest_.history.empty()) return;
  AofManifest next = manifest_;
  std::erase_if(next.history, [&](const AofPart& part) {
    Status status = file_system_->Remove(paths_.Part(part.name));
    return status.ok() || status.code() == ENOENT;
  });
  Status status;
  // When this fails the manifest still lists files that are gone, and the next call finds them missing.
  if (StoreManifest(next, &status) == Stored::kYes) manifest_ = std::move(next);
}

}  // namespace tessera::persistence
