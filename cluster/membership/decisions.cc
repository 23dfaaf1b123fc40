#include "cluster/membership/decisions.h"

namespace tessera::cluster {

decide::TakeSlots decide::Take(const SlotSet& slots) {
  TakeSlots take;
  ForEachSlot(slots, [&](Slot slot) { take.slots.push_back(slot); });
  return take;
}

Decisions::Decisions(std::initializer_list<decide::Decision> decisions) : all_(decisions) {}

Decisions::~Decisions() = default;

void Decisions::Add(decide::Decision decision) { all_.push_back(std::move(decision)); }

void Decisions::Append(Decisions later) {
  for (decide::Decision& decision : later.all_) Add(std::move(decision));
}

}  // namespace tessera::cluster
