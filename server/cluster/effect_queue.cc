#include "server/cluster/effect_queue.h"

#include <algorithm>
#include <utility>

#include "server/records/log.h"

namespace tessera {
namespace {

template <typename... Kinds>
bool IsEffect(const cluster::Effect& effect) {
  return (std::holds_alternative<Kinds>(effect) || ...);
}

bool CommandCouldNotice(const cluster::Effect& effect) {
  return !IsEffect<cluster::Send, cluster::OpenLink, cluster::CloseLink, cluster::SaveState, cluster::Note>(effect);
}

}  // namespace

void EffectQueue::Add(cluster::Effects effects) {
  for (cluster::Effect& effect : effects)
    if (!silenced_ || !HandleWhileSilenced(effect)) queued_.push_back(std::move(effect));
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

// The disk may fail for days. Messages would be outdated by then, and the waiting save will write the latest state.
// Returns false if the effect must wait for that save.
bool EffectQueue::HandleWhileSilenced(const cluster::Effect& effect) {
  if (IsEffect<cluster::Send>(effect)) return true;
  if (IsEffect<cluster::SaveState>(effect)) {
    before_save_();
    return true;
  }
  if (command_runs_() && CommandCouldNotice(effect)) {
    AddAfterCommand(effect);
    return true;
  }
  // A promotion cancels any change of primary that was waiting.
  if (IsEffect<cluster::StopFollowing>(effect)) std::erase_if(queued_, IsEffect<cluster::FollowPrimary>);
  // These promise nothing to other nodes.
  if (!IsEffect<cluster::OpenLink, cluster::CloseLink, cluster::SlotMapChanged, cluster::Publish,
                cluster::StopFollowing, cluster::EmptyDataset, cluster::Note>(effect))
    return false;
  carry_out_(effect);
  return true;
}

void EffectQueue::Run() {
  // An effect may cause an event, and so another call. Only the outermost one empties the queue.
  if (running_ || (silenced_ && !saver_.MayTry())) return;
  running_ = true;
  const bool in_command = command_runs_();
  if (!in_command && !after_command_.empty()) {
    queued_.insert(queued_.begin(), after_command_.begin(), after_command_.end());
    after_command_.clear();
  }
  while (!queued_.empty()) {
    cluster::Effect effect = std::move(queued_.front());
    queued_.pop_front();
    if (const auto* save = std::get_if<cluster::SaveState>(&effect)) {
      if (Save(*save)) continue;
      queued_.push_front(std::move(effect));
      break;
    }
    if (in_command && CommandCouldNotice(effect))
      AddAfterCommand(std::move(effect));
    else
      carry_out_(effect);
  }
  running_ = false;
}

bool EffectQueue::Save(const cluster::SaveState& save) {
  before_save_();
  if (!save.must_sync) {
    saver_.SaveSoon();
    return true;
  }
  // Votes and the like go straight to nodes.conf, where other servers and older versions find them too.
  const bool saved = (save.slot_moved ? saver_.SaveByJournal() : saver_.Save()).ok();
  if (saved && silenced_) log::Notice("This node is responding on the cluster bus again");
  if (!saved && !silenced_)
    log::Warning("This node stops responding on the cluster bus until its configuration can be saved");
  silenced_ = !saved;
  return saved;
}

}  // namespace tessera
