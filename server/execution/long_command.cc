#include "server/execution/long_command.h"

#include <string>
#include <utility>

namespace tessera {

LongCommand::LongCommand(std::shared_ptr<SlicedTask> task, TimeLimit limit, std::shared_ptr<ByteBudget> budget,
                         std::unique_ptr<TaskInput> input)
    : input_(std::move(input)),
      budget_(std::move(budget)),
      task_(std::move(task)),
      deadline_us_(limit.timeout_ms == 0 ? INT64_MAX : MonotonicUs() + limit.timeout_ms * 1000),
      partial_(limit.partial),
      phase_(input_ != nullptr ? Phase::kPreparing : Phase::kRunning) {}

bool LongCommand::RunSlice() {
  if (phase_ == Phase::kPreparing) {
    if (const Error error = input_->Prepare()) {
      if (error.code() != ErrorCode::kTryAgain) return Fail(error.text());
      if (!IsPastDeadline()) return false;
      if (!partial_) return Fail(kTimeoutError);
      timed_out_ = true;  // the task gets one slice on the incomplete input
    }
    phase_ = Phase::kRunning;
  }
  if (input_ != nullptr)
    if (const Error error = input_->Check()) return Fail(error.text());

  const Slice slice;
  const bool ended = task_->Step([this, &slice] { return budget_->exceeded() || slice.IsOver(); });
  if (budget_->exceeded()) return Fail(budget_->error());
  if (ended) return true;
  if (phase_ == Phase::kStopped || !IsPastDeadline()) return false;
  if (!partial_) return Fail(kTimeoutError);
  timed_out_ = true;
  phase_ = Phase::kStopped;
  task_->Stop();
  return false;
}

void LongCommand::Reply(protocol::ReplyWriter& reply) {
  error_ ? reply.Error(error_.text()) : task_->Reply(reply, timed_out_);
}

bool LongCommand::Fail(std::string_view error) {
  error_ = std::string(error);
  return true;
}

}  // namespace tessera
