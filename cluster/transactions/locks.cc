#include "cluster/transactions/locks.h"

#include <algorithm>
#include <utility>

namespace tessera::cluster::transactions {
namespace {

// The rows and the columns are in the order of Mode.
constexpr bool kConflicts[5][5] = {{false, true, false, true, true},
                                   {true, true, false, true, true},
                                   {false, false, false, false, true},
                                   {true, true, false, false, false},
                                   {true, true, true, false, false}};

}  // namespace

void Locks::Count(std::vector<Counts>& counts, const Request& request, int change) {
  counts.resize(kSlotCount);
  for (const Slot slot : request.slots)
    counts[slot][static_cast<size_t>(request.mode)] += static_cast<uint32_t>(change);
}

bool Locks::IsFree(const Request& request) const {
  const auto& conflicts = kConflicts[static_cast<size_t>(request.mode)];
  for (size_t mode = 0; mode < totals_.size(); ++mode) {
    const auto is_taken = [&](Slot slot) {
      return IsHeld(static_cast<Mode>(mode), slot) || IsWanted(static_cast<Mode>(mode), slot);
    };
    if (conflicts[mode] && std::ranges::any_of(request.slots, is_taken)) return false;
  }
  return true;
}

void Locks::Add(Request& request) {
  if (IsFree(request)) return Force(request);
  request.state = Request::State::kWaiting;
  Count(waiting_, request, 1);
  queue_.push_back(&request);
}

void Locks::Force(Request& request) {
  request.state = Request::State::kHeld;
  Count(held_, request, 1);
  ++totals_[static_cast<size_t>(request.mode)];
}

std::vector<Locks::Request*> Locks::Remove(Request& request) {
  if (request.state == Request::State::kNone) return {};
  if (std::exchange(request.state, Request::State::kNone) == Request::State::kHeld) {
    Count(held_, request, -1);
    --totals_[static_cast<size_t>(request.mode)];
    if (queue_.empty() || std::ranges::all_of(request.slots, [this](Slot slot) { return waiting_[slot] == Counts(); }))
      return {};
  }
  // The others line up again, so that each sees only the earlier ones.
  for (const Request* other : queue_) Count(waiting_, *other, -1);
  queue_.remove(&request);
  std::vector<Request*> granted;
  for (Request* other : queue_) IsFree(*other) ? Force(*granted.emplace_back(other)) : Count(waiting_, *other, 1);
  queue_.remove_if([](const Request* other) { return other->is_held(); });
  return granted;
}

}  // namespace tessera::cluster::transactions
