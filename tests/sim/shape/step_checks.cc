// What no step of the plan may do. The checks read the hosts themselves, and not their reports.
#include <fmt/format.h>

#include "tests/sim/shape/fleet.h"

namespace tessera::sim {

// A step must not discard or disown the last copy of a slot. It cannot know of a death after its report.
void Fleet::CheckCopies(int loser, const shape::Step& step) {
  if (loser < 0) return;
  SlotSet only = hosts[loser].volume.data;
  for (const Host& host : hosts) {
    if (&host == &hosts[loser]) continue;
    if (host.stopped_ms + 2 * kFleetRequestTimeoutMs >= step.report_ms && host.volume.offset == 0) return;
    only &= ~host.volume.data;
  }
  if (only.any()) Violate(fmt::format("a step gives up the only copy of {} slots, on n{}", only.count(), loser));
}

void Fleet::CheckClaim(int node, const SlotSet& slots) {
  for (const Host& host : hosts)
    if (&host != &hosts[node] && (slots & (host.core != nullptr ? host.core->me().slots : host.volume.owned)).any())
      Violate(fmt::format("a second cluster: n{} claims slots that {} owns", node, host.name));
}

// Faults take a node timeout to be noticed.
bool Fleet::WasCalm(const shape::Step& step) const {
  return disturbed_ms + config.options.node_timeout_ms + 2 * kFleetRequestTimeoutMs < step.report_ms;
}

void Fleet::CheckFunctions(int node, const shape::Step& step) {
  if (WasCalm(step) && hosts[node].volume.functions != functions_loaded_ && !functions_may_differ)
    Violate(fmt::format("n{} gets slots without the cluster's functions", node));
}

void Fleet::CheckWritesGoOn(int leaver, const shape::Step& step) {
  const int primary = hosts[leaver].linked_to;
  if (primary < 0 || !WasCalm(step) || hosts[primary].core->me().slot_count == 0) return;
  if (!hosts[primary].core->in_sync().may_write) return;
  int others = 0;
  for (const Host& host : hosts) others += &host != &hosts[leaver] && host.linked_to == primary && host.sync_eligible;
  if (others < hosts[primary].in_sync.min) Violate(fmt::format("n{} refuses writes without n{}", primary, leaver));
}

void Fleet::CheckNewHolder(int from, int to, int slots_there, const shape::Step& step) {
  if (from < 0 || !WasCalm(step)) return;
  const Host &before = hosts[from], &after = hosts[to];
  if (before.in_sync.target != 0 && (after.in_sync.target == 0 || after.in_sync.min < before.in_sync.min))
    Violate(fmt::format("slots go from n{} to n{}, which promises less", from, to));
  const bool as_full_as_before = step.kind == shape::Step::Kind::kFailOver && before.capacity_slots != 0 &&
                                 after.capacity_slots >= before.capacity_slots;
  if (after.capacity_slots != 0 && slots_there > after.capacity_slots && !as_full_as_before)
    Violate(fmt::format("n{} has to evict keys", to));
}

}  // namespace tessera::sim
