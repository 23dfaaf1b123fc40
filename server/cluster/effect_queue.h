// Keeps the order of the effects that need not wait for a save (cluster/saving/held_effects.h). Loop thread.
//
// The bus is served while a script or another long atomic command runs. Effects that change the dataset, the role or
// the slots wait for its end.
#pragma once

#include <deque>
#include <functional>
#include <vector>

#include "cluster/base/effects.h"
#include "server/net/event_loop.h"

namespace tessera {

class EffectQueue {
 public:
  // `carry_out` may add further effects.
  EffectQueue(EventLoop& loop, std::function<bool()> command_runs,
              std::function<void(const cluster::Effect&)> carry_out)
      : loop_(loop), command_runs_(std::move(command_runs)), carry_out_(std::move(carry_out)) {}

  // Whether a pause of the writes waits for the end of a command.
  bool delays_pause() const;
  // Carries out all effects that need not wait.
  void Add(cluster::Effects effects);
  // The same, after the caller has returned to the loop.
  void Post(const cluster::Effects& effects);
  void AddAfterCommand(cluster::Effect effect);

 private:
  void Run();

  EventLoop& loop_;
  const std::function<bool()> command_runs_;
  const std::function<void(const cluster::Effect&)> carry_out_;
  std::deque<cluster::Effect> queued_;
  std::vector<cluster::Effect> after_command_;
  bool running_ = false;
};

}  // namespace tessera
