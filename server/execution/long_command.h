// A command that works in slices, under a deadline and a budget of bytes. Its handler writes the work as a SlicedTask:
//
//   ctx.services.scheduler.Run(ctx, LongCommand(std::move(task), {.timeout_ms = 500}, std::move(budget)));
//
// LongCommand decides when the task pauses, stops or fails. slice_scheduler.h decides when it runs. Loop thread.
#pragma once

#include <cstdint>
#include <memory>
#include <string_view>

#include "protocol/error.h"
#include "protocol/reply_writer.h"
#include "server/base/byte_budget.h"
#include "server/base/slice.h"

namespace tessera {

inline constexpr std::string_view kTimeoutError = "Timeout limit was reached";

// The functions may be called in later loop iterations, after the handler has returned, so a task owns all that it
// needs. They must not change the keyspace.
class SlicedTask {
 public:
  virtual ~SlicedTask() = default;
  // Works until `pause` returns true. Returns true when the reply is ready.
  virtual bool Step(const Pause& pause) = 0;
  // The time is up, and partial results are wanted. The remaining steps only complete those.
  virtual void Stop() {}
  // Called once, unless the command fails or the client disconnects.
  virtual void Reply(protocol::ReplyWriter& reply, bool timed_out) = 0;
};

// Data that a task reads, if it may be incomplete at first or be deleted between two slices. An error is the reply.
class TaskInput {
 public:
  virtual ~TaskInput() = default;
  // Works for one slice to complete the data. It is called again after kTryAgain, until the deadline.
  virtual Error Prepare() = 0;
  // Called before each step of the task.
  virtual Error Check() const = 0;
};

struct TimeLimit {
  int64_t timeout_ms = 0;  // 0: none
  bool partial = false;    // a timeout gives the results so far instead of an error
};

class LongCommand {
 public:
  // The time limit starts now. The command fails as soon as `budget` is exceeded. `input` outlives `task`.
  LongCommand(std::shared_ptr<SlicedTask> task, TimeLimit limit, std::shared_ptr<ByteBudget> budget,
              std::unique_ptr<TaskInput> input = nullptr);

  // Returns true when the command has ended. Then call Reply, once.
  bool RunSlice();
  void Reply(protocol::ReplyWriter& reply);

 private:
  enum class Phase : uint8_t { kPreparing, kRunning, kStopped };

  bool IsPastDeadline() const { return MonotonicUs() >= deadline_us_; }
  bool Fail(std::string_view error);

  std::unique_ptr<TaskInput> input_;
  std::shared_ptr<ByteBudget> budget_;
  std::shared_ptr<SlicedTask> task_;  // it may refer to the two above, so it is destroyed first
  int64_t deadline_us_;
  bool partial_;
  Phase phase_;
  bool timed_out_ = false;
  Error error_;
};

}  // namespace tessera
