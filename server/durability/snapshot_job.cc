#include "server/durability/snapshot_job.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "server/base/thread.h"
#include "server/records/log.h"
#include "server/threads/disk_thread.h"

namespace tessera {
namespace {

constexpr size_t kChunkBytes = (64 << 10) - 64;  // a copy with its header fits a size class of the allocator
// The loop sends a chunk after the slice. That takes about this long, which counts as a part of the slice.
constexpr int64_t kChunkSendUs = 50;
constexpr size_t kUnconsumedMax = 4 << 20;
// When a disk catches up, slowed writers take the memory of the written output. In a small container, 4 MB of new
// output could then get the snapshot dropped.
constexpr size_t kUnconsumedMaxInDanger = 1 << 20;
constexpr size_t kRunOutputBytes = 256 << 10;
constexpr int64_t kSliceUsPerScale = 100, kRunScaleMax = 4;
// The walk pauses while this much is queued.
constexpr size_t kWalkAheadBytes = 3 << 20;
// So this much means that clients change keys faster than their old entries are encoded. The loop then waits for the
// thread as long as the clients took, and longer for each multiple.
constexpr size_t kBehindBytes = 6 << 20, kBehindShareMax = 8;

}  // namespace

SnapshotJob::SnapshotJob(Reactor* loop, store::Keyspace& keyspace, const SnapshotOptions& options, Sink sink)
    : sink_(std::move(sink)),
      budget_(options.budget),
      saves_memory_(options.saves_memory),
      capture_(keyspace, options),
      encoder_(keyspace, options),
      ended_cpu_us_(ThreadUs()) {
  try {
    if (loop != nullptr && keys_total() > 0) thread_ = std::make_unique<DiskThread>(*loop);
  } catch (const ThreadError& error) {
    log::Warning("The main thread encodes this snapshot: {}", error.what());
  }
}

SnapshotJob::~SnapshotJob() { is_cancelled_ = true; }

void SnapshotJob::EndThread() { thread_.reset(); }

persistence::Status SnapshotJob::RunToEnd(store::Keyspace& keyspace, const SnapshotOptions& options, Sink sink) {
  SnapshotJob job(nullptr, keyspace, options, std::move(sink));
  while (!job.complete_) {
    if (!job.Step() && !job.complete_) job.capture_.Await();
    job.Consumed(job.unconsumed_);
  }
  return job.status();
}

bool SnapshotJob::Step() {
  if (complete_) return false;
  CountOutput();
  const auto behind = static_cast<int64_t>(std::min(capture_.queued_bytes() / kBehindBytes, kBehindShareMax));
  const SliceBudget budget =
      behind == 0 ? budget_ : SliceBudget{.min_us = 100, .max_us = 5 * kSliceUs, .own_share = behind};
  // By the thread's clock, because the time that the loop has slept is no sign of load.
  int64_t left_us = budget.LengthUs(ThreadUs() - ended_cpu_us_);
  const auto scale = static_cast<size_t>(std::clamp<int64_t>(left_us / kSliceUsPerScale, 1, kRunScaleMax));
  bool more = true;
  for (int64_t end_us = MonotonicUs() + left_us; more && !complete_ && left_us > 0; left_us = end_us - MonotonicUs()) {
    if (run_ == Run::kEnded && undelivered_.empty()) CollectRun();
    if (run_ == Run::kNone && !output_.is_last && capture_.closed_batches() > 0) StartRun(scale);
    if (HandOver()) {
      end_us -= kChunkSendUs;
    } else if (Capture(scale)) {
      continue;
    } else if (behind > 0 && run_ == Run::kRunning) {
      thread_->DrainFor(std::chrono::microseconds(left_us));
    } else {
      more = run_ == Run::kEnded && undelivered_.empty();
    }
  }
  ended_cpu_us_ = ThreadUs();
  return more && !complete_;
}

// Returns false if there is nothing to do now.
bool SnapshotJob::Capture(size_t scale) {
  if (run_ == Run::kNone) {
    if (capture_.Step()) return true;
    const bool has_entries = capture_.entries_in_open_batch() > 0;
    capture_.CloseBatch();
    return has_entries;
  }
  // Small keys take longer to capture than to encode. An idle loop should still sleep during a run, because the kernel
  // makes a thread that never sleeps queue for its core.
  constexpr size_t kEntriesDuringRun = 512;
  if (scale == 1 && capture_.entries_in_open_batch() >= kEntriesDuringRun) return false;
  return capture_.closed_batches() < 2 * scale && capture_.queued_bytes() < kWalkAheadBytes && capture_.Step();
}

void SnapshotJob::StartRun(size_t scale) {
  run_batches_.clear();
  for (size_t i = 0; i < std::min(capture_.closed_batches(), scale); ++i) run_batches_.push_back(&capture_.batch(i));
  if (thread_ == nullptr) {
    encoder_.Encode(run_batches_, kChunkBytes, [slice = Slice()] { return slice.IsOver(); });
    run_ = Run::kEnded;
    return;
  }
  run_ = Run::kRunning;
  const auto run = [this, scale] {
    encoder_.Encode(run_batches_, scale * kRunOutputBytes, [this] { return is_cancelled_.load(); });
    run_ = Run::kEnded;
  };
  thread_->Run(run, [] {});  // the completion only wakes the loop
}

void SnapshotJob::CollectRun() {
  run_ = Run::kNone;
  encoder_.TakeOutput(output_);
  undelivered_ = output_.bytes;
  CountOutput();
  for (size_t i = 0; i < output_.finished_batches; ++i) capture_.PopBatch();
}

// Returns false if there is nothing to do now.
bool SnapshotJob::HandOver() {
  if (!capture_.error().empty()) {
    complete_ = true;
    sink_({});  // readers reject an RDB without its end
    return true;
  }
  if (undelivered_.empty() && !output_.is_last) return false;
  if (unconsumed_ >= (saves_memory_() ? kUnconsumedMaxInDanger : kUnconsumedMax)) return false;
  // A small rest is not worth a system call of its own.
  const std::string_view chunk =
      undelivered_.size() < kChunkBytes + kChunkBytes / 2 ? undelivered_ : undelivered_.substr(0, kChunkBytes);
  undelivered_.remove_prefix(chunk.size());
  complete_ = undelivered_.empty() && output_.is_last;
  between_commands_ = undelivered_.empty() && output_.ends_between_commands;
  unconsumed_ += chunk.size();
  CountOutput();
  sink_(chunk);
  return true;
}

void SnapshotJob::Consumed(size_t bytes) {
  unconsumed_ -= bytes;
  consumed_ += bytes;
  CountOutput();
}

void SnapshotJob::CountOutput() {
  capture_.set_output_bytes(output_.memory_bytes + unconsumed_);
  held_bytes_max_ = std::max(held_bytes_max_, held_bytes());
}

BufferHolder SnapshotJob::AsBufferHolder(std::string name, std::function<void()> drop, size_t unsent_bytes) const {
  const auto [copies, values] = capture_.snapshot().held();
  const size_t output = unconsumed_ + unsent_bytes;
  const size_t usual = std::min(output, kUnconsumedMax + kUnconsumedMax / 4) +
                       std::min(output_.memory_bytes, kUnconsumedMax) +
                       std::min(copies - unconsumed_ - output_.memory_bytes, 2 * kRunOutputBytes);
  return {.kind = BufferHolder::Kind::kSnapshot,
          .name = std::move(name),
          .bytes = copies + unsent_bytes - usual,
          .shared_bytes = values,
          .disk_bytes = capture_.bytes_on_disk(),
          .progress = consumed_ - std::min<uint64_t>(consumed_, unsent_bytes),
          .done_percent = keys_total() != 0 ? std::min<uint64_t>(100 * keys_done() / keys_total(), 100) : 100,
          .drop = std::move(drop)};
}

persistence::Status SnapshotJob::status() const {
  if (!capture_.error().empty()) return persistence::Status::Invalid(capture_.error());
  if (!output_.has_failed) return {};
  return persistence::Status::Invalid(
      "a stream has 100 consecutive entries of more than 4 GiB, which the RDB format cannot hold");
}

}  // namespace tessera
