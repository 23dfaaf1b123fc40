// nodes.conf on a disk that is slow, hangs, is full, fails to sync, or loses its power in the middle. As in the server,
// one save runs at a time beside the process, a failed one is repeated, and cluster::HeldEffects decides what waits.
#include <algorithm>
#include <iterator>
#include <utility>

#include "tests/sim/world.h"

namespace tessera::sim {
namespace {

constexpr Millis kRetryMs = 1000;
constexpr Millis kLookAgainMs = 50;

}  // namespace

void World::SetDisk(int node, bool full, bool sync_fails, Millis slow_ms) {
  Disk& d = servers_[node].disk;
  d.full = full;
  d.sync_fails = sync_fails;
  d.slow_ms = slow_ms;
  d.hung_since_ms = 0;
  if (slow_ms == 0) d.ends_at_ms = 0;
  Trace(node, full ? "disk is full" : sync_fails ? "syncs fail" : slow_ms > 0 ? "disk is slow" : "disk is well");
}

void World::HangDisk(int node) {
  if (servers_[node].disk.hung_since_ms == 0) servers_[node].disk.hung_since_ms = now();
  Trace(node, "disk hangs");
  Count("disks that hung");
}

// One replacement of nodes.conf as a whole; false = failed, and said so.
bool World::WriteOut(int node, const std::string& text) {
  Disk& d = servers_[node].disk;
  if (d.full) {
    Count("saves that found the disk full");
    return false;
  }
  if (d.sync_fails || random_.Chance(config_.save_failure)) {
    const bool renamed = random_.Chance(0.5);
    if (renamed) d.written = text;
    Count(renamed ? "saves whose directory sync failed" : "saves whose file sync failed");
    return false;
  }
  d.written = d.durable = text;
  checker_.OnSaved(node);
  return true;
}

void World::SaveEnded(int node, bool ok) {
  Disk& d = servers_[node].disk;
  d.last_try_ms = now();
  if (ok && d.failing) Trace(node, "could save again");
  d.failing = !ok;
}

// True = the power failed at one of the steps.
bool World::LosePowerDuringSave(int node, const std::string& text) {
  if (!random_.Chance(config_.effect_crash)) return false;
  switch (random_.Below(4)) {
    case 0:
      Count("power lost before a save");
      break;
    case 1:
      Count("power lost while nodes.conf was written");  // into a temporary file, which nobody reads
      break;
    case 2:
      Count("power lost before the rename of nodes.conf was synced");
      if (random_.Chance(0.5)) servers_[node].disk.durable = text;
      break;
    default:
      Count("power lost after a save");
      servers_[node].disk.durable = text;
      break;
  }
  Crash(node, Death::kPower);
  return true;
}

void World::WantSave(int node, Disk::Save save) {
  Disk& d = servers_[node].disk;
  d.wanted = std::max(d.wanted, save);
  StartSave(node);
}

void World::StartSave(int node) {
  Server& s = servers_[node];
  Disk& d = s.disk;
  if (d.wanted == Disk::Save::kNone || (d.failing && now() - d.last_try_ms < kRetryMs)) return;
  const bool is_healthy = d.slow_ms == 0 && d.hung_since_ms == 0;
  const bool is_durable = d.wanted == Disk::Save::kDurable;
  if (d.running == Disk::Save::kBackground && is_durable && is_healthy && (!steady_ || client_awaits_save_)) {
    // The server's background save ends within moments. Here its time includes the server's pause before it.
    d.running = Disk::Save::kNone;
    WriteOut(node, d.in_flight);
  }
  if (d.running != Disk::Save::kNone) return;
  d.running = std::exchange(d.wanted, Disk::Save::kNone);
  d.in_flight = s.core->StateText();
  ++s.costs.saves;
  Mix(d.in_flight.size());
  if (is_durable && LosePowerDuringSave(node, d.in_flight)) return;
  if (is_durable && is_healthy && (client_awaits_save_ || (!steady_ && random_.Chance(0.5)))) return EndSave(node);
  if (is_durable && !is_healthy) Count("slow saves");
  const Millis healthy_ms = is_durable ? 3 : random_.Chance(0.2) ? 2000 : 10;
  d.ends_at_ms = now() + random_.Between(1, d.slow_ms > 0 ? d.slow_ms : healthy_ms);
  if (steady_ && is_healthy) d.ends_at_ms = now() + steady_->save_ms;
  AwaitSave(node);
}

// The disk may recover or hang at any time.
void World::AwaitSave(int node) {
  const Server& s = servers_[node];
  const bool is_stuck = s.paused || s.disk.hung_since_ms != 0;
  const Millis wait_ms = is_stuck ? kLookAgainMs : std::clamp<Millis>(s.disk.ends_at_ms - now(), 1, kLookAgainMs);
  scheduler_.After(wait_ms, [this, node, life = s.life, number = ++servers_[node].disk.looks] {
    const Server& server = servers_[node];
    if (server.life != life || server.disk.looks != number || server.disk.running == Disk::Save::kNone) return;
    if (server.paused || server.disk.hung_since_ms != 0 || now() < server.disk.ends_at_ms) return AwaitSave(node);
    EndSave(node);
  });
}

void World::EndSave(int node) {
  Server& s = servers_[node];
  Disk& d = s.disk;
  const uint32_t life = s.life;
  const Disk::Save save = std::exchange(d.running, Disk::Save::kNone);
  const bool ok = WriteOut(node, std::exchange(d.in_flight, {}));
  SaveEnded(node, ok);
  if (!ok) {
    if (save == Disk::Save::kDurable) Count("durable saves that failed");
    d.wanted = std::max(d.wanted, save);
    return;
  }
  if (save == Disk::Save::kDurable && dies_after_save_ == node) {
    Count("takers killed before they told of a slot");
    return Crash(node, Death::kProcess);
  }
  if (save == Disk::Save::kDurable) CarryOutReleased(node, s.held_effects->OnSaved(LocalTime(node)));
  if (s.life == life) StartSave(node);
}

void World::TickDisk(int node) {
  Server& s = servers_[node];
  const uint32_t life = s.life;
  if (s.held_effects->IsSlow(LocalTime(node))) Count("ticks of a node that sends stand-ins");
  CarryOutReleased(node, s.held_effects->OnTick(LocalTime(node)));
  if (s.life == life) WantSave(node, s.disk.failing ? Disk::Save::kBackground : Disk::Save::kNone);
}

// What is left of nodes.conf when the process or the power goes.
void World::DiskDies(int node, Death death) {
  Disk& d = servers_[node].disk;
  if (!d.in_flight.empty() && !d.full && random_.Chance(0.5)) {
    Count("deaths in the middle of a save");
    d.written = d.in_flight;
    if (death == Death::kPower && random_.Chance(0.5)) d.durable = d.in_flight;
  }
  if (death == Death::kPower)
    d.written = d.durable;
  else
    d.durable = d.written;  // the page cache outlives the process
  d.in_flight.clear();
  d.running = d.wanted = Disk::Save::kNone;
  d.failing = false;
}

// ---- effects ----

void World::CarryOut(int node, Effects effects) {
  for (const cluster::Effect& effect : effects) Mix(effect.index());
  CarryOutReleased(node, servers_[node].held_effects->Add(LocalTime(node), std::move(effects)));
}

bool World::CarryOutCommand(int node, Effects effects) {
  const bool saves = std::ranges::any_of(effects, cluster::IsEffect<cluster::SaveState>);
  // An operator's next step comes after the reply. On a healthy disk, the wait for it takes no virtual time.
  const bool outer = std::exchange(client_awaits_save_, saves);
  CarryOut(node, std::move(effects));
  const Disk& d = servers_[node].disk;
  if (saves && d.running == Disk::Save::kDurable && d.slow_ms == 0 && d.hung_since_ms == 0) EndSave(node);
  client_awaits_save_ = outer;
  return !saves || !servers_[node].saving();
}

// An effect may cause an event, and so another call. The queue keeps the order.
void World::CarryOutReleased(int node, Effects effects) {
  Server& s = servers_[node];
  const uint32_t life = s.life;
  std::ranges::move(effects, std::back_inserter(s.queued));
  while (s.life == life && !s.queued.empty()) {
    cluster::Effect effect = std::move(s.queued.front());
    s.queued.pop_front();
    CarryOutOne(node, effect);
  }
}

}  // namespace tessera::sim
