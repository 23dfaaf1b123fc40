// `tessera-cluster copy`, `compare` and `cut-over`.
#pragma once

#include "server/tools/feed/endpoint.h"
#include "server/tools/progress.h"

namespace tessera::tools {

struct CopyJob {
  const Arguments& arguments;
  Endpoint source, target;
  Progress progress = {};
};

Error RunCopy(CopyJob& job);
// Prints the differences, and fails if there are any.
Error RunCompare(CopyJob& job);
Error RunCutOver(CopyJob& job);

// Waits until a running copy has applied all that the source has now. The error has the code kUnavailable if the
// target has no copy.
Error WaitForCopy(CopyJob& job);

}  // namespace tessera::tools
