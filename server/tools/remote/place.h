// Decides whether the place of a backup is in an object store or on this machine.
#pragma once

#include <string>

#include "protocol/error.h"

namespace tessera::tools {

// Sets `rclone_path` for s3://BUCKET/PATH, rclone:REMOTE:PATH and REMOTE:PATH, and leaves it empty for a local path.
// A name that looks like a remote is never local, or a backup would stay on the machine that it should outlive.
Error ParsePlace(const std::string& place, std::string& rclone_path);

}  // namespace tessera::tools
