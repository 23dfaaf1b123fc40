#include "cluster/transactions/locks.h"

#include <algorithm>
#include <cassert>
#include <iterator>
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

bool Locks::IsAnyHeld(Mode mode, Databases databases) const {
  return std::ranges::any_of(tables_, [&](const Table& table) {
    return (table.databases & databases) != 0 && table.totals[static_cast<size_t>(mode)] != 0;
  });
}

bool Locks::IsHeld(Mode mode, Slot slot, Databases databases) const {
  const auto index = static_cast<size_t>(mode);
  return std::ranges::any_of(tables_, [&](const Table& table) {
    return (table.databases & databases) != 0 && table.totals[index] != 0 && table.held[slot][index] != 0;
  });
}

bool Locks::IsWanted(Mode mode, Slot slot) const {
  return std::ranges::any_of(tables_, [&](const Table& table) {
    return !table.waiting.empty() && table.waiting[slot][static_cast<size_t>(mode)] != 0;
  });
}

bool Locks::AreInConflict(const Request& first, const Request& second) {
  if (!kConflicts[static_cast<size_t>(first.mode)][static_cast<size_t>(second.mode)]) return false;
  SlotSet slots;
  for (const Slot slot : first.slots) slots.set(slot);
  return (first.databases & second.databases) != 0 &&
         std::ranges::any_of(second.slots, [&slots](Slot slot) { return slots.test(slot); });
}

void Locks::Register(Request& request) {
  constexpr size_t kTablesMax = 32;
  auto table = std::ranges::find(tables_, request.databases, &Table::databases);
  if (table == tables_.end()) table = std::ranges::find(tables_, size_t{0}, &Table::requests);
  if (table == tables_.end() && tables_.size() >= kTablesMax) {
    request.databases = kAllDatabases;
    table = std::ranges::find(tables_, kAllDatabases, &Table::databases);
  }
  if (table == tables_.end()) table = tables_.emplace(table);
  table->databases = request.databases;
  ++table->requests;
  request.number = ++last_number_;
}

Locks::Table& Locks::TableOf(const Request& request) {
  return *std::ranges::find(tables_, request.databases, &Table::databases);
}

void Locks::Count(std::vector<Counts>& counts, const Request& request, int change) {
  counts.resize(kSlotCount);
  for (const Slot slot : request.slots)
    counts[slot][static_cast<size_t>(request.mode)] += static_cast<uint32_t>(change);
}

void Locks::CountWaiting(const Request& request, int change) {
  const auto has_slow_holder = [&](Slot slot) { return first_slow_[slot] < request.number; };
  if (first_slow_.empty() || std::ranges::none_of(request.slots, has_slow_holder))
    return Count(TableOf(request).waiting, request, change);
  Request slow_part = {.mode = request.mode};
  std::ranges::copy_if(request.slots, std::back_inserter(slow_part.slots), has_slow_holder);
  Count(TableOf(request).waiting, slow_part, change);
}

bool Locks::IsFree(const Request& request, bool may_overtake) const {
  const auto& conflicts = kConflicts[static_cast<size_t>(request.mode)];
  for (const Table& table : tables_) {
    if (table.requests == 0 || (table.databases & request.databases) == 0) continue;
    const bool yields = !may_overtake && !queue_.empty() && !table.waiting.empty();
    for (size_t mode = 0; mode < table.totals.size(); ++mode) {
      const bool is_held = table.totals[mode] != 0;
      const auto is_taken = [&](Slot slot) {
        return (is_held && table.held[slot][mode] != 0) || (yields && table.waiting[slot][mode] != 0);
      };
      if (conflicts[mode] && (is_held || yields) && std::ranges::any_of(request.slots, is_taken)) return false;
    }
  }
  return true;
}

void Locks::Add(Request& request) {
  assert(request.state == Request::State::kNone);
  Register(request);
  request.state = Request::State::kWaiting;
  if (IsFree(request)) return Force(request);
  CountWaiting(request, 1);
  queue_.push_back(&request);
}

bool Locks::TryAdd(Request& request) {
  assert(request.state == Request::State::kNone);
  Register(request);
  if (IsFree(request)) {
    request.state = Request::State::kWaiting;
    Force(request);
  } else {
    --TableOf(request).requests;
  }
  return request.is_held();
}

bool Locks::TryExtend(Request& request, const std::vector<Slot>& slots) {
  assert(request.is_held());
  const Request extension = {.slots = slots, .mode = request.mode, .databases = request.databases};
  if (request.slots.size() + slots.size() > kSlotCount || !IsFree(extension, /*may_overtake=*/true)) return false;
  Count(TableOf(request).held, extension, 1);
  if (request.slots.empty() && !slots.empty()) ++TableOf(request).totals[static_cast<size_t>(request.mode)];
  request.slots.insert(request.slots.end(), slots.begin(), slots.end());
  return true;
}

void Locks::Force(Request& request) {
  assert(!request.is_held());
  if (request.state == Request::State::kNone) Register(request);
  request.state = Request::State::kHeld;
  Count(TableOf(request).held, request, 1);
  // A lock without slots delays no other lock, so a request that waited for it would never be woken.
  if (!request.slots.empty()) ++TableOf(request).totals[static_cast<size_t>(request.mode)];
}

std::vector<Locks::Request*> Locks::Remove(Request& request) {
  if (request.state == Request::State::kNone) return {};
  --TableOf(request).requests;
  if (std::exchange(request.state, Request::State::kNone) == Request::State::kHeld) {
    assert(request.slots.empty() || IsHeld(request.mode));
    Count(TableOf(request).held, request, -1);
    if (!request.slots.empty()) --TableOf(request).totals[static_cast<size_t>(request.mode)];
    const auto is_unwanted = [this](Slot slot) {
      return std::ranges::all_of(
          tables_, [slot](const Table& table) { return table.waiting.empty() || table.waiting[slot] == Counts(); });
    };
    if (slow_.empty() && (queue_.empty() || std::ranges::all_of(request.slots, is_unwanted))) return {};
  }
  EmptyWaitingCounts();
  queue_.remove(&request);
  if (std::erase(slow_, &request) != 0) {
    FindSlowSlots();
    if (request.route != 0)
      std::stable_partition(queue_.begin(), queue_.end(),
                            [&](const Request* other) { return other->route != request.route; });
  }
  return LineUpAgain();
}

std::vector<Locks::Request*> Locks::SetLate(std::span<Request* const> late) {
  if (late.empty() && slow_.empty()) return {};
  EmptyWaitingCounts();
  slow_.clear();
  for (Request* request : late) {
    if (request->is_held()) {
      if (request->mode != Mode::kPin) slow_.push_back(request);
    } else if (request->is_turn) {
      assert(request->state == Request::State::kWaiting);
      queue_.splice(queue_.begin(), queue_, std::ranges::find(queue_, request));
    }
  }
  FindSlowSlots();
  return LineUpAgain();
}

void Locks::FindSlowSlots() {
  first_slow_.assign(slow_.empty() ? 0 : kSlotCount, UINT64_MAX);
  for (const Request* holder : slow_)
    for (const Slot slot : holder->slots) first_slow_[slot] = std::min(first_slow_[slot], holder->number);
}

size_t Locks::CountWaitingTransactions() const {
  const auto is_transaction = [](const Request* request) { return request->mode <= Mode::kWrite; };
  return static_cast<size_t>(std::ranges::count_if(queue_, is_transaction));
}

void Locks::EmptyWaitingCounts() {
  for (const Request* request : queue_) CountWaiting(*request, -1);
}

// Each request sees only those before it.
std::vector<Locks::Request*> Locks::LineUpAgain() {
  std::vector<Request*> granted;
  for (Request* other : queue_) {
    if (IsFree(*other)) {
      Force(*granted.emplace_back(other));
    } else {
      CountWaiting(*other, 1);
    }
  }
  queue_.remove_if([](const Request* other) { return other->is_held(); });
  return granted;
}

}  // namespace tessera::cluster::transactions
