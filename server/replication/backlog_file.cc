#include "server/replication/backlog_file.h"

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <utility>

#include "persistence/crc64.h"
#include "server/base/thread.h"
#include "server/net/event_loop.h"
#include "server/records/log.h"
#include "server/replication/scratch_file.h"
#include "server/threads/disk_thread.h"

namespace tessera {
namespace {

static_assert(ScratchFile::Padded(Backlog::kExtentBytes) <= tiering::kSegmentBytes);

// A write keeps its blocks in memory until it ends, even if no replica needs them any more.
constexpr int kBacklogWritesMax = 32;
constexpr int64_t kBacklogHangsAfterMs = 10'000, kBacklogRetryMs = 1000;

// Blocks.
persistence::Status RequireFreeSpace(uint64_t bytes) {
  std::error_code error;
  const uint64_t available = std::filesystem::space(".", error).available;
  if (error) return persistence::Status::FromErrno(error.value(), "measure the free space of", "dir");
  if (available < bytes)
    return persistence::Status::FromErrno(ENOSPC, "leave room for snapshots and the AOF in", "dir");
  return {};
}

}  // namespace

// Only the loop holds it. The threads share `file`, so that one of them closes it.
class BacklogSegment {
 public:
  explicit BacklogSegment(BacklogFile& owner) : owner_(owner) {}
  BacklogSegment(const BacklogSegment&) = delete;
  ~BacklogSegment() {
    owner_.bytes_ -= bytes_;
    owner_.writer_.thread->Run([file = std::move(file_)] {}, {});
  }

  // Returns the position.
  uint64_t Allocate(uint64_t bytes) {
    owner_.bytes_ += bytes;
    return std::exchange(bytes_, bytes_ + bytes);
  }
  uint64_t bytes() const { return bytes_; }
  const std::shared_ptr<ScratchFile>& file() const { return file_; }

 private:
  BacklogFile& owner_;
  std::shared_ptr<ScratchFile> file_ = std::make_shared<ScratchFile>();
  uint64_t bytes_ = 0;
};

BacklogFile::BacklogFile(EventLoop& loop, const config::Config& config, std::function<uint64_t()> snapshot_bytes)
    : loop_(loop), config_(config), snapshot_bytes_(std::move(snapshot_bytes)) {}

BacklogFile::~BacklogFile() = default;

bool BacklogFile::hangs() const {
  return std::max(writer_.wait.waited_ms(), reader_.wait.waited_ms()) >= kBacklogHangsAfterMs;
}

uint64_t BacklogFile::Reserve() const {
  constexpr uint64_t kMarginBytes = 128 << 20;
  return 2 * snapshot_bytes_() + kMarginBytes;
}

bool BacklogFile::StartThreads() {
  try {
    for (Lane* lane : {&writer_, &reader_})
      if (lane->thread == nullptr) lane->thread = std::make_unique<DiskThread>(loop_);
  } catch (const ThreadError& error) {
    Fail(persistence::Status::Invalid(error.what()));
    return false;
  }
  if (write_buffer_ == nullptr) write_buffer_ = tiering::NewSegmentBuffer();
  return true;
}

void BacklogFile::Run(Lane& lane, std::function<void()> job, std::function<void()> done) {
  ++lane.jobs;
  lane.thread->Run(std::move(job), [&lane, done = std::move(done)] {
    --lane.jobs;
    lane.wait.Reset();
    done();
  });
}

void BacklogFile::Collect(Backlog& backlog) {
  for (const EndedWrite& write : ended_)
    write.status.ok() ? backlog.EndWrite(write.id, write.checksum) : backlog.FailWrite(write.id);
  ended_.clear();
}

bool BacklogFile::Spill(Backlog& backlog, int64_t unread) {
  while (is_usable() && writer_.jobs < kBacklogWritesMax) {
    std::optional<Backlog::Write> write = backlog.NextWrite(unread);
    if (!write) break;
    if (bytes_ + ScratchFile::Padded(write->extent.size()) > limit()) {
      Warn("repl-backlog-file-size is reached");
      return false;
    }
    if (StartThreads()) StartWrite(backlog, std::move(*write));
  }
  return true;
}

void BacklogFile::StartWrite(Backlog& backlog, Backlog::Write write) {
  // Segments grow with the file. So they are few, and the one that is partly read wastes little.
  constexpr uint64_t kSegmentBytesMin = 8 << 20, kSegmentsWanted = 8;
  const uint64_t segment_bytes =
      std::max(bytes_, std::min(limit(), kSegmentsWanted * kSegmentBytesMin)) / kSegmentsWanted;
  Backlog::Extent extent = std::move(write.extent);
  extent.segment = last_segment_.lock();
  if (extent.segment == nullptr || extent.segment->bytes() >= segment_bytes)
    last_segment_ = extent.segment = std::make_shared<BacklogSegment>(*this);
  extent.id = ++last_id_;
  extent.position = extent.segment->Allocate(ScratchFile::Padded(extent.size()));

  // The replicas may catch up before the write ends. Its blocks must not count as data then.
  for (const auto& owner : write.owners) owner->kept.CountIn(loop_.link_bytes());

  const auto ended = std::make_shared<EndedWrite>(EndedWrite{.id = extent.id});
  auto job = [ended, file = extent.segment->file(), position = extent.position, parts = std::move(write.parts),
              buffer = write_buffer_.get(), free_bytes = Reserve() + bytes_] {
    size_t size = 0;
    for (const std::string_view part : parts) size += part.copy(buffer + size, part.size());
    ended->checksum = persistence::Crc64(0, {buffer, size});
    ended->status = RequireFreeSpace(free_bytes);
    if (ended->status.ok()) ended->status = file->Write(position, buffer, size);
  };
  Run(writer_, std::move(job), [this, ended, owners = std::move(write.owners)] {
    if (!ended->status.ok()) Fail(ended->status);
    ended_.push_back(*ended);
  });
  backlog.BeginWrite(std::move(extent));
}

void BacklogFile::Read(const Backlog::Extent& extent, ReadDone done) {
  struct Outcome {
    tiering::SegmentBuffer buffer;  // mapped by the thread, so that the reads that wait for a hung disk take no memory
    persistence::Status status;
  };
  const auto outcome = std::make_shared<Outcome>();
  const size_t size = extent.size();
  auto job = [outcome, file = extent.segment->file(), position = extent.position, size, checksum = extent.checksum] {
    outcome->buffer = tiering::NewSegmentBuffer();
    outcome->status = file->Read(position, outcome->buffer.get(), size);
    if (outcome->status.ok() && persistence::Crc64(0, {outcome->buffer.get(), size}) != checksum)
      outcome->status = persistence::Status::Invalid("wrong checksum");
  };
  Run(reader_, std::move(job), [outcome, size, done = std::move(done)] {
    outcome->status.ok() ? done(std::string_view(outcome->buffer.get(), size)) : done(outcome->status);
  });
}

void BacklogFile::Cron() {
  const int64_t now_ms = loop_.now().mono_ms();
  for (Lane* lane : {&writer_, &reader_}) lane->wait.Tick(now_ms, lane->jobs != 0);
  if (hangs()) Warn("the disk does not respond");
  is_tight_ &= bytes_ != 0;
  if (!is_checking_ && (bytes_ != 0 || (has_failed_ && now_ms >= next_try_ms_)) && StartThreads()) CheckDisk();
}

// After a failure, it also tests whether a write would succeed again.
void BacklogFile::CheckDisk() {
  struct Outcome {
    persistence::Status reserve, write;
  };
  const auto outcome = std::make_shared<Outcome>();
  const bool tries = has_failed_ && loop_.now().mono_ms() >= next_try_ms_;
  auto job = [outcome, tries, reserve = Reserve(), own = bytes_, buffer = write_buffer_.get()] {
    outcome->reserve = RequireFreeSpace(reserve);
    if (!tries) return;
    outcome->write = RequireFreeSpace(reserve + own + Backlog::kSurplusBytes);
    if (outcome->write.ok()) outcome->write = ScratchFile().Write(0, buffer, 1);
  };
  is_checking_ = true;
  Run(writer_, std::move(job), [this, outcome, tries] {
    is_checking_ = false;
    is_tight_ = outcome->reserve.code() == ENOSPC;
    if (tries) {
      has_failed_ = !outcome->write.ok();
      next_try_ms_ = loop_.now().mono_ms() + kBacklogRetryMs;
    } else if (is_tight_ && !has_failed_) {
      Fail(outcome->reserve);
    }
  });
}

void BacklogFile::Fail(const persistence::Status& status) {
  if (!std::exchange(has_failed_, true)) Warn(status.text());
  next_try_ms_ = loop_.now().mono_ms() + kBacklogRetryMs;
  last_segment_.reset();
}

void BacklogFile::Warn(std::string_view reason) {
  constexpr int64_t kRepeatMs = 600'000;
  const int64_t now_ms = loop_.now().mono_ms();
  if (reason == warned_of_ && now_ms - warned_ms_ < kRepeatMs) return;
  warned_of_ = reason;
  warned_ms_ = now_ms;
  log::Warning(
      "The replication backlog cannot continue on disk: {}. Replicas that are far behind or disconnected may need a "
      "full synchronisation",
      reason);
}

}  // namespace tessera
