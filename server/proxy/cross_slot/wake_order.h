// One server gives a blocked client the first element that arrives. Across shards, the client needs a few round trips
// to take it, and a key that the command names earlier may get an element meanwhile. So the next attempt names the key
// first that has woken the client.
#pragma once

#include <optional>
#include <span>
#include <string_view>

#include "server/clients/session.h"
#include "server/proxy/client_stream.h"

namespace tessera::proxy::cross_slot {

// From the replies to CLUSTER TXN WAIT. Nothing if the order of the pushes is unknown.
std::optional<std::string_view> FirstPushedKey(std::span<const Part> waits);
// The other keys keep their order.
QueuedCommand WithKeyFirst(QueuedCommand command, std::string_view key);

}  // namespace tessera::proxy::cross_slot
