// A primary drops the keys of other nodes' slots at its start. Its files may hold the only copy of these keys.
#pragma once

namespace tessera {

namespace config {
struct Config;
}

// Keeps the RDB file and the AOF under their names plus ".other-slots", and logs the result. It never replaces an
// earlier copy, and makes no second copy of the same contents. Blocks. Returns false if the keys must not be dropped.
bool KeepFilesWithOtherSlots(const config::Config& config);

}  // namespace tessera
