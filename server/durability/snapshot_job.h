// A snapshot of the keyspace as a byte stream, made while commands go on. It is the one source of RDB files, AOF bases,
// full synchronisations and atomic migrations.
//
//   loop                          the job's thread            loop
//   SnapshotCapture -- batches --> SnapshotEncoder -- bytes --> sink
//
// The thread works in runs. During a run, it owns the encoder and reads some closed batches. The end of a run wakes the
// loop, which takes the output and starts the next run. The consumer pushes back by not reporting bytes as consumed.
//
// All functions are for the loop's thread.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "persistence/result.h"
#include "server/base/buffer_holder.h"
#include "server/durability/snapshot_capture.h"
#include "server/durability/snapshot_encoder.h"
#include "server/durability/snapshot_options.h"

namespace tessera {

class DiskThread;
class Reactor;

class SnapshotJob {
 public:
  // Gets the bytes in order, in pieces of about 64 KiB. Only Step calls it.
  using Sink = std::function<void(std::string_view chunk)>;

  // The calling thread does all the work if `loop` is null, if there are no keys, or if no thread can be started.
  SnapshotJob(Reactor* loop, store::Keyspace& keyspace, const SnapshotOptions& options, Sink sink);
  // Interrupts a run, and waits for the thread.
  ~SnapshotJob();

  // A whole snapshot at once.
  static persistence::Status RunToEnd(store::Keyspace& keyspace, const SnapshotOptions& options, Sink sink);

  // Works for a slice of time. Returns true while another call would do something now. Returns false if it is complete,
  // or waits for its thread, its consumer, tiering-dir or the time of the next key.
  bool Step();
  // Waits for the current run. Step does all the work from now on.
  void EndThread();
  // Everything was handed to the sink.
  bool complete() const { return complete_; }
  // In the format kCommands: whether the sink has got only whole commands so far.
  bool between_commands() const { return between_commands_; }
  // Once complete: whether what was handed over can be read back.
  persistence::Status status() const;
  void Consumed(size_t bytes);
  // Its cost beyond what every snapshot needs. `unsent_bytes` are consumed, but still in the buffer of a socket.
  BufferHolder AsBufferHolder(std::string name, std::function<void()> drop, size_t unsent_bytes = 0) const;

  // The memory of queued entries and of output that is not consumed. Large values are not counted.
  size_t held_bytes() const { return capture_.held_bytes(); }
  size_t held_bytes_max() const { return held_bytes_max_; }

  uint64_t keys_done() const { return capture_.snapshot().visited(); }
  uint64_t keys_total() const { return capture_.snapshot().total(); }

 private:
  enum class Run : uint8_t { kNone, kRunning, kEnded };

  // `scale` is 1 on an idle loop. A busy loop comes by less often, so each run must do more.
  void StartRun(size_t scale);
  bool Capture(size_t scale);
  void CollectRun();
  bool HandOver();
  void CountOutput();

  const Sink sink_;
  const SliceBudget budget_;
  const std::function<bool()> saves_memory_;
  SnapshotCapture capture_;
  SnapshotEncoder encoder_;
  std::vector<const SnapshotBatch*> run_batches_;
  std::atomic<Run> run_ = Run::kNone;
  std::atomic<bool> is_cancelled_ = false;

  SnapshotEncoder::Output output_;  // of the last run
  std::string_view undelivered_;    // the part of it that the sink has not got
  size_t unconsumed_ = 0, held_bytes_max_ = 0;
  uint64_t consumed_ = 0;
  bool complete_ = false, between_commands_ = true;
  int64_t ended_cpu_us_ = 0;            // the loop's CPU time after the last slice
  std::unique_ptr<DiskThread> thread_;  // last, because it uses the other members
};

}  // namespace tessera
