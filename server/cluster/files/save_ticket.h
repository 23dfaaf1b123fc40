// The saves of nodes.conf that cover a change. SaveWaits holds a reply until they have ended.
#pragma once

#include <cstdint>

namespace tessera {

struct SaveTicket {
  uint64_t durable = 0;       // see HeldEffects::last_requested
  uint64_t before_reply = 0;  // see NodesSaver::Save
};

}  // namespace tessera
