#include "server/proxy/one_shard.h"

#include <cassert>

#include "server/proxy/cross_slot/patterns.h"
#include "server/proxy/proxy.h"

namespace tessera::proxy {

OneShard::OneShard(Proxy& proxy) : proxy_(proxy) { proxy.links().Refresh(); }

void OneShard::AddKeys(const CommandRow& row, Argv argv) {
  needs_several_ |= row.has(kShowsAnyKey) && cross_slot::PatternsOf(row, argv);
  for (const RequestKey& key : proxy_.spare_keys().Find(row, argv))
    if (!needs_several_) AddSlot(proxy_.hash_prefixes().SlotOf(key.name));
}

void OneShard::AddSlot(cluster::Slot slot) {
  const OutboundLink* owner = proxy_.links().OwnerOf(slot);
  if (slots_.empty()) node_ = owner;
  needs_several_ |= owner == nullptr || owner != node_ || (!owner->is_up() && owner->is_too_old());
  slots_.push_back(slot);
}

int OneShard::Conclude() {
  assert(node() != nullptr);
  cross_slot::SortUnique(slots_);
  proxy_.CountSlotsUsedTogether(slots_);
  return slots_[0];
}

}  // namespace tessera::proxy
