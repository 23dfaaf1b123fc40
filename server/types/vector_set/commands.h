// The commands of vector sets.
#pragma once

#include <span>

#include "server/rows/command.h"

namespace tessera::vector_set {

std::span<const CommandRow> Commands();

}  // namespace tessera::vector_set
