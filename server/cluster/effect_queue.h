// Keeps the order of the core's effects, and holds back those that must wait. Loop thread.
//
// If a save that must be durable fails, the node is "silenced": it sends nothing on the bus until a retry succeeds, but
// goes on serving clients. To look dead to its peers is safer than to promise something that it may forget.
//
// The bus is served while a script or another long atomic command runs. Effects that change the dataset, the role or
// the slots wait for its end.
#pragma once

#include <deque>
#include <functional>
#include <vector>

#include "cluster/base/effects.h"
#include "server/cluster/files/nodes_saver.h"
#include "server/net/event_loop.h"

namespace tessera {

class EffectQueue {
 public:
  // `carry_out` may add further effects. It does not get the saves: they go to `saver`, each after `before_save`.
  EffectQueue(EventLoop& loop, NodesSaver& saver, std::function<bool()> command_runs,
              std::function<void(const cluster::Effect&)> carry_out, std::function<void()> before_save)
      : loop_(loop),
        saver_(saver),
        command_runs_(std::move(command_runs)),
        carry_out_(std::move(carry_out)),
        before_save_(std::move(before_save)) {}

  bool silenced() const { return silenced_; }
  // Whether a pause of the writes waits for the end of a command.
  bool delays_pause() const;
  // Carries out all effects that need not wait.
  void Add(cluster::Effects effects);
  // The same, after the caller has returned to the loop.
  void Post(const cluster::Effects& effects);
  void AddAfterCommand(cluster::Effect effect);
  // While silenced, retries the save if it is time to.
  void Run();

 private:
  bool HandleWhileSilenced(const cluster::Effect& effect);
  bool Save(const cluster::SaveState& save);

  EventLoop& loop_;
  NodesSaver& saver_;
  const std::function<bool()> command_runs_;
  const std::function<void(const cluster::Effect&)> carry_out_;
  const std::function<void()> before_save_;
  std::deque<cluster::Effect> queued_;
  std::vector<cluster::Effect> after_command_;
  bool running_ = false;
  bool silenced_ = false;  // the failed save is at the front of the queue
};

}  // namespace tessera
