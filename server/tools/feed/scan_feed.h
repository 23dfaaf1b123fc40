// A feed for a source that does not allow PSYNC. It scans the keys, and reads a key again after each keyspace event.
// Events are not stored, so every lost connection needs a new scan.
#pragma once

#include "server/tools/feed/feed.h"

namespace tessera::tools {

// Each round ends with a new position that begins with this.
inline constexpr std::string_view kScanPosition = "scan ";

// It uses events only if the job waits forever.
Error RunScanFeed(const FeedJob& job, const KeyFilter& filter);

}  // namespace tessera::tools
