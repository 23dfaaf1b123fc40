#include "server/cluster/effect_queue.h"

#include <algorithm>
#include <utility>

namespace tessera {
namespace {

using cluster::IsEffect;

bool CommandCouldNotice(const cluster::Effect& effect) {
  return !IsEffect<cluster::Send, cluster::OpenLink, cluster::CloseLink, cluster::SaveState, cluster::Note>(effect);
}

}  // namespace

void EffectQueue::Add(cluster::Effects effects) {
  for (cluster::Effect& effect : effects) queued_.push_back(std::move(effect));
  Run();
}

bool EffectQueue::delays_pause() const { return std::ranges::any_of(after_command_, IsEffect<cluster::PauseWrites>); }

void EffectQueue::Post(const cluster::Effects& effects) {
  if (effects.empty()) return;
  if (queued_.empty()) loop_.Post([this] { Run(); });
  queued_.insert(queued_.end(), effects.begin(), effects.end());
}

void EffectQueue::AddAfterCommand(cluster::Effect effect) {
  constexpr auto is_map = IsEffect<cluster::SlotMapChanged>;
  if (after_command_.empty()) loop_.Post([this] { Run(); });
  if (after_command_.empty() || !is_map(effect) || !is_map(after_command_.back()))
    after_command_.push_back(std::move(effect));
}

void EffectQueue::Run() {
  // An effect may cause an event, and so another call. Only the outermost one empties the queue.
  if (running_) return;
  running_ = true;
  const bool in_command = command_runs_();
  if (!in_command && !after_command_.empty()) {
    queued_.insert(queued_.begin(), after_command_.begin(), after_command_.end());
    after_command_.clear();
  }
  while (!queued_.empty()) {
    cluster::Effect effect = std::move(queued_.front());
    queued_.pop_front();
    if (in_command && CommandCouldNotice(effect))
      AddAfterCommand(std::move(effect));
    else
      carry_out_(effect);
  }
  running_ = false;
}

}  // namespace tessera
