// Describes the clients with large buffers to the memory budget.
#pragma once

#include <functional>

#include "server/base/buffer_holder.h"
#include "server/clients/clients.h"
#include "server/config/config.h"

namespace tessera {

void ListClientBuffers(const config::Config& config, const Clients& clients, BufferHolders& holders);

// Whether the operator has chosen client-output-buffer-limit for this class.
bool HasExplicitOutputLimit(const config::Config& config, config::ClientClass client_class);
std::string NameAsHolder(const Session& session);
// For BufferHolder::drop.
std::function<void()> CloserOf(const Clients& clients, const Session& session);

}  // namespace tessera
