// Logs a report when a fault ends the process (option crash-log-enabled): the signal, the address, the stack, the last
// command and INFO. It has Redis's header and footer, so that log searches find it. The process then dies by the same
// signal and dumps core. The signal handler may neither lock nor allocate, so the functions below prepare its data.
// There is one for the process. Loop thread.
#pragma once

#include <string>

namespace tessera {

class CommandTable;

namespace crash_report {

void Enable(bool enabled);
bool enabled();
// INFO as of now.
void SetInfo(std::string info);
// Where commands have their whole names from; null before it ends.
void SetCommands(const CommandTable* commands);

}  // namespace crash_report
}  // namespace tessera
