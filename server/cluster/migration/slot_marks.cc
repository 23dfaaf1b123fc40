#include "server/cluster/migration/slot_marks.h"

#include <algorithm>
#include <array>
#include <optional>
#include <string>
#include <utility>

#include "protocol/args.h"
#include "protocol/number.h"
#include "server/clients/clients.h"
#include "server/cluster/cluster_shell.h"
#include "server/execution/commit_tracker.h"
#include "server/execution/stream.h"
#include "server/replication/replication.h"

namespace tessera {
namespace {

using MarkKind = cluster::SlotMark::Kind;

// The actions of CLUSTER SETSLOT, in the order of SlotMark::Kind.
constexpr std::array<std::string_view, 3> kSetSlotActions = {"STABLE", "MIGRATING", "IMPORTING"};

std::optional<cluster::Slot> ParseMarkedSlot(std::string_view text) {
  const auto slot = protocol::ParseInt64(text);
  if (!slot || *slot < 0 || *slot >= cluster::kSlotCount) return std::nullopt;
  return static_cast<cluster::Slot>(*slot);
}

}  // namespace

void SlotMarks::Start() {
  started_ = true;
  services_.replication.OnNewHistory(
      [this](bool from_snapshot, std::string_view marks) { JoinHistory(from_snapshot, marks); });
}

void SlotMarks::Cron() {
  SendChanges();
  const cluster::MarksBySlot pending = std::exchange(pending_, {});
  if (!services_.cluster->core().me().is(cluster::kReplica)) return unrepeated_.clear();
  for (const auto& [slot, mark] : pending) Apply(slot, mark);
  // The primary admits a replica to the in-sync set only after it has sent the repetition.
  const cluster::InSyncState& in_sync = services_.cluster->core().in_sync();
  if (!in_sync.confirms || (in_sync.electable && services_.replication.primary_link_up())) DropUnrepeatedMarks();
}

void SlotMarks::DropUnrepeatedMarks() {
  while (!unrepeated_.empty()) Apply(*unrepeated_.begin(), {});
}

void SlotMarks::SendChanges() {
  if (!started_) return;
  const cluster::Core& core = services_.cluster->core();
  if (core.me().is(cluster::kReplica) || stream_.following()) return sent_.clear();
  // The offset must not move while a replica catches up for a manual failover. Cron tries again.
  if (services_.clients.paused_for(Clients::PauseReason::kFailover)) return;
  const bool repeat = std::exchange(repeat_, false);
  const cluster::MarksBySlot before = std::exchange(sent_, core.Marks());
  for (const auto& [slot, mark] : before)
    if (!sent_.contains(slot)) Send(slot, {});
  for (const auto& [slot, mark] : sent_)
    if (const auto known = before.find(slot); repeat || known == before.end() || known->second != mark)
      Send(slot, mark);
}

void SlotMarks::SendAll() {
  repeat_ = true;
  SendChanges();
}

void SlotMarks::SendStable(cluster::Slot slot) {
  if (!services_.clients.paused_for(Clients::PauseReason::kFailover)) Send(slot, {});
}

void SlotMarks::Send(cluster::Slot slot, const cluster::SlotMark& mark) {
  const std::string number = std::to_string(slot);
  const std::string_view command[] = {"CLUSTER", "SETSLOT", number, kSetSlotActions[static_cast<size_t>(mark.kind)],
                                      mark.node.view()};
  stream_.FeedControl(std::span(command).first(mark.kind == MarkKind::kStable ? 4 : 5));
  // No client may be sent to the target before the replicas know of the move.
  if (services_.commits.on()) services_.commits.ChangeSlot(slot);
}

void SlotMarks::Apply(std::span<const std::string_view> argv) {
  const auto slot = ParseMarkedSlot(argv[2]);
  const auto* const action = std::ranges::find_if(
      kSetSlotActions, [&](std::string_view name) { return protocol::EqualsIgnoreCase(argv[3], name); });
  if (!slot) return;
  // Valkey also sends NODE. That only closes the slot here, because owners are learned from the cluster bus.
  if (action == kSetSlotActions.end() || action == kSetSlotActions.begin()) return Apply(*slot, {});
  if (argv.size() < 5 || !cluster::NodeId::IsValid(argv[4])) return;
  Apply(*slot, {.kind = static_cast<MarkKind>(action - kSetSlotActions.begin()), .node = cluster::NodeId(argv[4])});
}

void SlotMarks::Apply(cluster::Slot slot, const cluster::SlotMark& mark) {
  pending_.erase(slot);
  unrepeated_.erase(slot);
  services_.cluster->RunDeferred([&](cluster::Core& core, int64_t now_ms, cluster::Effects& effects) {
    if (!core.CopyPrimaryMark(now_ms, slot, mark, effects)) pending_[slot] = mark;
  });
}

// Valkey's form: "3300>id," for a migrating slot, "3300<id," for an importing one.
void SlotMarks::ApplySnapshotMarks(std::string_view text) {
  while (!text.empty()) {
    const std::string_view entry = text.substr(0, text.find(','));
    text.remove_prefix(std::min(text.size(), entry.size() + 1));
    const size_t arrow = entry.find_first_of("<>");
    if (arrow == std::string_view::npos) continue;
    const std::string_view command[] = {"CLUSTER", "SETSLOT", entry.substr(0, arrow),
                                        entry[arrow] == '>' ? "MIGRATING" : "IMPORTING", entry.substr(arrow + 1)};
    Apply(command);
  }
}

void SlotMarks::JoinHistory(bool from_snapshot, std::string_view snapshot_marks) {
  pending_.clear();
  for (const auto& [slot, mark] : services_.cluster->core().Marks()) unrepeated_.insert(slot);
  if (from_snapshot || !services_.cluster->core().in_sync().confirms) DropUnrepeatedMarks();
  if (!from_snapshot) return;
  // The primary holds these keys now, whatever it has given away before.
  services_.cluster->RunDeferred([&](cluster::Core& core, int64_t now_ms, cluster::Effects& effects) {
    core.SetKeysStale(now_ms, services_.cluster->SlotsWithKeys(), false, effects);
  });
  ApplySnapshotMarks(snapshot_marks);
}

void SlotMarks::KeyImported(cluster::Slot slot) {
  services_.cluster->RunDeferred([&](cluster::Core& core, int64_t now_ms, cluster::Effects& effects) {
    core.SetKeysStale(now_ms, cluster::SlotSet().set(slot), false, effects);
  });
}

void SlotMarks::CopiesArrive(const cluster::SlotSet& slots) {
  services_.cluster->RunDeferred([&](cluster::Core& core, int64_t now_ms, cluster::Effects& effects) {
    core.SetKeysStale(now_ms, slots, true, effects);
  });
}

}  // namespace tessera
