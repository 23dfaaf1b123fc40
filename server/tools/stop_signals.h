// How SIGINT and SIGTERM end a command. They need handlers, because the first process of a container ignores a signal
// without one. Each command can be repeated after any kind of end. clean_up.h deletes temporary files.
#pragma once

namespace tessera::tools {

// The process dies of the signal, so that a calling shell stops too. Process 1 cannot, and exits as below.
void DieOnStopSignals();
// The process exits with 128 plus the number of the signal.
void ExitOnStopSignals();

// The exit waits for FinishStop, but not beyond a second signal or 25 seconds.
void DelayStopSignals();
bool IsStopRequested();
void FinishStop();

}  // namespace tessera::tools
