#include "server/memory/buffer_policy.h"

#include <algorithm>
#include <functional>
#include <utility>

namespace tessera {
namespace {

// A pipeline may have this much in unread replies before it is paused.
constexpr uint64_t kHeadroomMin = 32 << 20;
constexpr uint64_t kSnapshotHeadroomMin = 4 << 20;

uint64_t Above(uint64_t bytes, uint64_t level) { return bytes - std::min(bytes, level); }

// Buffers may also use what the data leaves free.
uint64_t RoomByMaxmemory(const BufferPolicy::Memory& memory, uint64_t headroom_min) {
  if (memory.maxmemory == 0) return BufferPolicy::kNoLimit;
  const uint64_t maxmemory = std::min(memory.maxmemory, BufferPolicy::kNoLimit / 2);
  return std::max(std::max(maxmemory, memory.data) / 4, headroom_min) + Above(maxmemory, memory.data);
}

// The part of a container that stays free: for unused pages, the code, the stacks and the sockets.
struct Margin {
  uint64_t percent, bytes;
};
// The reserve lies between these two.
constexpr Margin kUsualMargin = {12, 32 << 20}, kLeastMargin = {8, 8 << 20};

uint64_t RoomInContainer(const BufferPolicy::Memory& memory, Margin margin = kUsualMargin) {
  constexpr uint64_t kRoomMin = 4 << 20;
  const uint64_t limit = memory.container_limit;
  if (limit == 0) return BufferPolicy::kNoLimit;
  const uint64_t usable = limit / 100 * (100 - margin.percent) - std::min(margin.bytes, limit / 4);
  return std::max({Above(usable, memory.data + memory.gaps), limit / 32, kRoomMin});
}

auto OfKind(auto... kinds) {
  return [=](const BufferHolder& holder) { return ((holder.kind == kinds) || ...); };
}

// The holders during one decision.
class RemainingHolders {
 public:
  using Size = uint64_t BufferHolder::*;

  RemainingHolders(BufferHolders holders, uint64_t total) : holders_(std::move(holders)), total_(total) {}

  uint64_t total() const { return total_; }
  BufferHolders TakeDropped() { return std::move(dropped_); }

  BufferBrake::Level LevelOf(const auto& matches, Size size = &BufferHolder::bytes) const {
    BufferBrake::Level level;
    for (const BufferHolder& holder : holders_) {
      if (!matches(holder)) continue;
      level.bytes += holder.*size;
      level.progress += holder.progress;
    }
    return level;
  }

  // Drops the largest of those that match, until they have freed `goal` bytes.
  void Drop(const auto& matches, uint64_t goal, Size size = &BufferHolder::bytes) {
    if (goal == 0) return;
    std::ranges::sort(holders_, std::greater(), size);
    for (BufferHolder& holder : std::exchange(holders_, {})) {
      const bool goes = goal != 0 && holder.*size != 0 && matches(holder);
      if (goes) {
        goal = Above(goal, holder.*size);
        total_ = Above(total_, holder.bytes);
      }
      (goes ? dropped_ : holders_).push_back(std::move(holder));
    }
  }

  // Holders that have only a small part of the room are not the cause of the excess.
  void DropIfCause(const auto& matches, uint64_t room) {
    if (total_ > room && LevelOf(matches).bytes > room / 4) Drop(matches, total_ - room);
  }

 private:
  BufferHolders holders_, dropped_;
  uint64_t total_;
};

}  // namespace

BufferBrake::State BufferBrake::Update(Level level, uint64_t allowance, int64_t now_ms) {
  // A wait must free this much. Otherwise a holder that hardly reads would set the pace of all clients.
  constexpr uint64_t kStepMax = 4 << 20;
  const uint64_t step = std::min(allowance / 4, kStepMax);
  tolerated_bytes_ = std::min(tolerated_bytes_, level.bytes);
  const uint64_t limit = std::max(allowance, tolerated_bytes_ + step);
  if (!at_start_) {
    if (level.bytes <= limit) return State::kOff;
    at_start_ = level;
    start_ms_ = now_ms;
  }
  const bool has_recovered = level.bytes + step <= limit;
  const bool still_grows = level.bytes > at_start_->bytes + allowance / 2;  // by a primary's stream, for example
  if (!has_recovered && !still_grows && now_ms - start_ms_ < patience_ms_) return State::kOn;
  // The memory of a huge value is freed only when all of it is sent.
  const bool is_working = !still_grows && level.progress >= at_start_->progress + step;
  at_start_.reset();
  if (has_recovered) return State::kOff;
  tolerated_bytes_ = level.bytes;
  return is_working ? State::kOff : State::kFailed;
}

uint64_t BufferPolicy::Budget(const Memory& memory) {
  return std::min(RoomByMaxmemory(memory, kHeadroomMin), RoomInContainer(memory));
}

void BufferPolicy::FollowProgress(const BufferHolders& holders, int64_t now_ms) {
  const std::map<std::string, LastProgress> before = std::exchange(progress_, {});
  for (const BufferHolder& holder : holders) {
    const auto last = before.find(holder.name);
    const bool is_idle = holder.may_be_stuck && last != before.end() && last->second.bytes == holder.progress;
    progress_[holder.name] = {holder.progress, is_idle ? last->second.at_ms : now_ms};
  }
}

// Every command adds to the output of MONITOR, so there is no time to wait for it.
bool BufferPolicy::IsStuck(const BufferHolder& holder, int64_t now_ms) const {
  const int64_t patience_ms = holder.is_forwarded ? 5 * kStuckMs : kStuckMs;
  return holder.kind == BufferHolder::Kind::kMonitor || now_ms - progress_.at(holder.name).at_ms >= patience_ms;
}

// A short peak ends when the allocator returns its pages.
bool BufferPolicy::KeepsRefusingWrites(uint64_t refused_writes, int64_t now_ms) {
  constexpr int64_t kGapMs = 2000, kPatienceMs = 5000;
  if (std::exchange(refused_writes_, refused_writes) == refused_writes) return false;
  if (now_ms - std::exchange(last_refusal_ms_, now_ms) > kGapMs) first_refusal_ms_ = now_ms;
  return now_ms - first_refusal_ms_ >= kPatienceMs;
}

BufferPolicy::Decision BufferPolicy::Decide(const Memory& memory, BufferHolders all, int64_t now_ms) {
  using enum BufferHolder::Kind;
  using Level = BufferBrake::Level;
  FollowProgress(all, now_ms);
  RemainingHolders holders(std::move(all), memory.buffers);
  const uint64_t room = RoomInContainer(memory), with_reserve = RoomInContainer(memory, kLeastMargin);

  holders.DropIfCause([&](const BufferHolder& holder) { return !holder.has_own_limit && IsStuck(holder, now_ms); },
                      RoomByMaxmemory(memory, kHeadroomMin));
  holders.DropIfCause([&](const BufferHolder& holder) { return IsStuck(holder, now_ms); }, room);
  // Waiting cannot shrink an incomplete request, so these may use a part of the reserve.
  const uint64_t requests = holders.LevelOf(OfKind(kSender)).bytes;
  const uint64_t others =
      std::min(holders.LevelOf(std::not_fn(OfKind(kSender))).bytes, Above(holders.total(), requests));
  holders.Drop(OfKind(kSender), Above(requests, Above(room, others) + memory.container_limit / 16));
  // The process may have more overhead than the margin of the reserve allows for.
  const uint64_t measured_room = memory.ceiling != 0 ? Above(memory.ceiling, memory.data + memory.gaps) : kNoLimit;
  holders.DropIfCause(OfKind(kNewReplica), std::min(with_reserve, std::max(room, measured_room)));
  // The container can be full before the reserve is used up. Without writes, the replica would never reach that limit.
  if (KeepsRefusingWrites(memory.refused_writes, now_ms)) holders.DropIfCause(OfKind(kNewReplica), room / 2);

  // A kind of buffer may use the room that the others leave, and always a third of it.
  const auto allowance_of = [&](Level level) { return std::max(Above(room + level.bytes, holders.total()), room / 3); };
  const auto brakes = [&](BufferBrake& brake, Level level, uint64_t allowance, const auto& may_drop,
                          RemainingHolders::Size size = &BufferHolder::bytes) {
    const BufferBrake::State state = brake.Update(level, allowance, now_ms);
    if (state == BufferBrake::State::kFailed && holders.LevelOf(may_drop, size).bytes > level.bytes / 4)
      holders.Drop(may_drop, Above(level.bytes, allowance / 2), size);
    return state != BufferBrake::State::kOff;
  };
  Decision decision;

  const Level snapshots = holders.LevelOf(OfKind(kSnapshot));
  const uint64_t for_snapshots = std::min(allowance_of(snapshots), RoomByMaxmemory(memory, kSnapshotHeadroomMin));
  decision.writes_wait |= brakes(snapshots_, snapshots, for_snapshots, OfKind(kSnapshot));

  const Level on_disk = holders.LevelOf(OfKind(kSnapshot), &BufferHolder::disk_bytes);
  decision.writes_wait |= brakes(disk_, on_disk, memory.free_disk, OfKind(kSnapshot), &BufferHolder::disk_bytes);

  Level replicas = holders.LevelOf(OfKind(kReplica));
  replicas.bytes = std::min(replicas.bytes, memory.replication);  // they share the backlog
  decision.writes_wait |= brakes(replication_, replicas, allowance_of(replicas), OfKind(kReplica));

  const Level retained = {.bytes = memory.retained};
  decision.writes_wait |= retained_.Update(retained, allowance_of(retained), now_ms) == BufferBrake::State::kOn;

  Level clients = holders.LevelOf(OfKind(kReader, kSubscriber));
  // A reply only refers to a long string.
  const uint64_t streams = std::min(holders.LevelOf(OfKind(kReplica, kNewReplica)).bytes, memory.replication);
  clients.bytes = std::min(clients.bytes, Above(holders.total(), snapshots.bytes + streams + retained.bytes));
  decision.pauses_pipelines = clients.bytes > allowance_of(clients);
  // This comes last, because it blocks a client that writes its whole pipeline before it reads.
  const uint64_t filled = holders.LevelOf([](const BufferHolder&) { return true; }).bytes;  // without spare capacity
  decision.pauses_input = decision.pauses_pipelines && std::min(filled, holders.total()) > with_reserve;
  decision.large_reads_wait = brakes(clients_, clients, allowance_of(clients), OfKind(kSubscriber));

  decision.dropped = holders.TakeDropped();
  return decision;
}

}  // namespace tessera
