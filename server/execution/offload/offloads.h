// Runs the long part of commands while the loop serves other clients. The request stays in its client's input, as any
// held request does, and passes all gates again each time it is offered:
//
//   1. The handler calls Run, and the request gets a place in the order of arrival (arrival_queue.h).
//   2. Run builds the task (task.h), which captures the keys. A write first waits for a free worker, and its handler
//      then runs again.
//   3. The task runs on a worker.
//   4. Continue finishes the task in place of the handler. The command is counted and propagated now.
//
// A read shows the moment of step 2, and gives up its place then. A write takes place in step 4, if its keys are as
// they were in step 2. Correctness does not rest on its place: if a key changes in another way, such as by eviction,
// the result is dropped and the command starts again. Its last attempt makes all clients wait, as a command in MULTI or
// in a script does. The cluster bus is served even then.
//
// Owned by Parts. Loop thread.
#pragma once

#include <cstdint>
#include <functional>
#include <list>
#include <memory>

#include "protocol/byte_share.h"
#include "server/execution/context.h"
#include "server/execution/offload/arrival_queue.h"
#include "server/execution/offload/write_pacer.h"
#include "server/net/event_loop.h"
#include "server/threads/workers.h"

namespace tessera {

class OffloadTask;

class Offloads final : private store::ChangeObserver {
 public:
  // It gets a copy of the command's arguments, which outlives the task.
  using MakeTask = std::function<std::unique_ptr<OffloadTask>(Argv argv)>;

  // `services` may still be under construction.
  Offloads(EventLoop& loop, const Services& services);
  Offloads(const Offloads&) = delete;
  ~Offloads() override;

  // Whether other clients can be served during this command.
  static bool MayPostpone(const CommandContext& ctx);
  // For a handler whose work IsLong (work.h). It must return afterwards.
  void Run(CommandContext& ctx, uint64_t work, const MakeTask& make_task);
  // In place of the handler, if `session.offload` is set.
  void Continue(CommandContext& ctx);
  // The client has gone, or its request was refused.
  void Forget(Session& session);
  // The client of a long command, or of a request that waits for one, has closed its side of the connection. It may
  // still read replies, as `printf ... | nc` does. Then its read is dropped only if that runs very long.
  void OnEndOfInput(Session& session, bool reads_replies);

  // ---- for the gates
  ArrivalQueue& queue() { return queue_; }
  static bool HasStarted(const Session& session);

  // ---- for other long work on values
  Workers& workers() { return workers_; }
  // The allocator cannot report what the tasks hold, so this total is an upper bound. The memory outside the keyspace
  // may grow by that much without an eviction. Call MeasureMemory before a share is lowered.
  const protocol::ByteShare::Total& memory_bound() const { return memory_bound_; }
  void MeasureMemory();

  size_t size() const { return waiting_.size() + started_.size(); }

 private:
  using Job = OffloadJob;
  using Jobs = std::list<std::shared_ptr<Job>>;

  void RunWhileAllWait(CommandContext& ctx, const MakeTask& make_task);
  Job& Enqueue(Session& session, std::shared_ptr<ArrivalQueue::Place> place);
  void Admit();
  bool MayAdmitWrite(bool has_other_write);
  void Wait(CommandContext& ctx);
  void Wake(Job& job);
  void Capture(CommandContext& ctx, const MakeTask& make_task);
  void Launch(const std::shared_ptr<Job>& job, bool may_run_slice);
  void RunOnWorker(const std::shared_ptr<Job>& job);
  void OnDone(const std::shared_ptr<Job>& job);
  bool IsResultValid(CommandContext& ctx, const Job& job) const;
  void Finish(CommandContext& ctx, Job& job);
  void StartAgain(Session& session);
  void End(const std::shared_ptr<Job>& job);
  void Drop(Job& job);
  void Free(const std::shared_ptr<Job>& job);
  void SkipAbsentClients();
  void OnClientLeft(const Session& session, ArrivalQueue::Place& place);

  void OnChange(int db, uint16_t slot, std::string_view key, store::ChangeKind kind) override;
  void OnFlush(int db) override;
  void OnDropSlot(int db, uint16_t /*slot*/) override { OnFlush(db); }
  void OnSwap(int first, int second) override;

  EventLoop& loop_;
  const Services& services_;
  store::Keyspace& keyspace_;
  Clients& clients_;
  SliceScheduler& scheduler_;
  const ServerState& server_state_;
  const QueryMemory& queries_;
  BufferBudget& buffers_;
  MemoryMeter& meter_;
  const protocol::ByteShare::Total memory_bound_ = std::make_shared<size_t>();
  ArrivalQueue queue_;
  Jobs waiting_, started_;  // the first are in the order of their arrival, and the second are admitted and have a task
  Jobs captured_;           // all that have a task
  WritePacer pacer_;
  std::unique_ptr<EventLoop::Timer> end_of_pause_;
  Workers workers_;
};

}  // namespace tessera
