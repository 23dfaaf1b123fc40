#include "server/records/key_usage.h"

#include <utility>

#include "cluster/base/types.h"
#include "protocol/request_writer.h"

namespace tessera {

void KeyUsage::ResetSlotsExcept(const cluster::NodeId& primary, const cluster::SlotSet& owned) {
  if (std::exchange(counted_primary, primary) != primary) return ResetSlots();
  for (size_t slot = 0; slot < slots.size(); ++slot)
    if (!owned[slot]) slots[slot] = {};
}

void KeyUsage::CountShardMessage(uint16_t slot, std::string_view channel, std::string_view message,
                                 size_t subscribers) {
  const std::string_view frame[] = {"smessage", channel, message};
  slots[slot].bytes_out += protocol::RequestBytes(frame) * subscribers;
}

}  // namespace tessera
