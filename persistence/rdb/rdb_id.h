// Tells RDB files apart by their contents, in a time that does not depend on their size. A copy has the same ID.
#pragma once

#include <string>

#include "persistence/files/file_system.h"

namespace tessera::persistence {

// The auxiliary field kSnapshotIdAux if the file has it. Otherwise a digest of the file's size and both its ends, which
// hold its time and its checksum. It is never empty, and has no spaces or commas.
std::string ReadRdbId(File& file);

}  // namespace tessera::persistence
