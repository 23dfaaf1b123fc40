// Runs long commands between the commands of other clients. They get one slice each in rotation, and one slice runs per
// loop iteration, so other clients wait no longer however many there are. Owned by Parts. Loop thread.
#pragma once

#include <deque>
#include <functional>
#include <utility>

#include "server/execution/long_command.h"

namespace tessera {

struct CommandContext;
class EventLoop;

// False inside MULTI or a script, and for a primary's commands.
bool MayBlock(const CommandContext& ctx);

class SliceScheduler {
 public:
  explicit SliceScheduler(EventLoop& loop);
  SliceScheduler(const SliceScheduler&) = delete;
  SliceScheduler& operator=(const SliceScheduler&) = delete;

  // Runs the first slice at once. If that is not enough, the client is blocked until the command replies. The command
  // is destroyed if the client disconnects or is unblocked. If the client cannot be blocked, the command runs to its
  // end or its deadline at once, and the cluster bus is served between its slices.
  void Run(CommandContext& ctx, LongCommand command);

  // For other work. `slice` is called until it returns false.
  void Add(std::function<bool()> slice) { slices_.push_back(std::move(slice)); }

 private:
  bool RunNext();

  EventLoop& loop_;
  std::deque<std::function<bool()>> slices_;
};

}  // namespace tessera
