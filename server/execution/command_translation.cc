#include "server/execution/command_translation.h"

#include "protocol/args.h"

namespace tessera {

std::span<const std::string_view> TranslateCommand(std::span<const std::string_view> command,
                                                   std::vector<std::string_view>& words) {
  using protocol::EqualsIgnoreCase;
  if (command.size() < 2 || !EqualsIgnoreCase(command[0], "CLUSTER") || !EqualsIgnoreCase(command[1], "SYNCSLOTS"))
    return command;
  words = {"PING"};
  return words;
}

}  // namespace tessera
