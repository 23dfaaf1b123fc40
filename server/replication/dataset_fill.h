// The size of this node's data, and the size up to which it fits (memory/tiering/capacity.h). A replica never evicts,
// so this is also the only sign that it is too small for the data of its primary. Loop thread.
#pragma once

#include "server/execution/services.h"
#include "server/memory/tiering/capacity.h"

namespace tessera {

DatasetFill MeasureFill(const Services& services);

}  // namespace tessera
