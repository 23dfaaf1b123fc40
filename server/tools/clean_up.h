// Cleans up after a command that a signal or a crash ends. A signal handler could not do that safely, because
// other threads and programs may still be writing.
#pragma once

#include "protocol/error.h"

namespace tessera::tools {

// The command continues in a child process. This process passes SIGTERM, SIGINT and SIGHUP on, calls `clean_up` if the
// child dies of a signal, and ends as the child did. Call it before any thread is started.
Error CleanUpAfterSignal(void (*clean_up)());

}  // namespace tessera::tools
