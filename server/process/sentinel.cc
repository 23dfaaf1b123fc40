#include "server/process/sentinel.h"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <vector>

namespace tessera {

std::string ExecSentinel(std::span<const std::string_view> args) {
  std::vector<std::string> arguments = {"redis-sentinel"};
  // With the flag, a redis-sentinel that is a link to this program would start itself without end.
  for (const std::string_view argument : args)
    if (argument != kSentinelFlag) arguments.emplace_back(argument);
  std::vector<char*> argv(arguments.size() + 1, nullptr);
  std::ranges::transform(arguments, argv.begin(), [](std::string& argument) { return argument.data(); });
  execvp(arguments[0].c_str(), argv.data());
  return fmt::format(
      "--sentinel needs Redis's program redis-sentinel, which cannot be started: {}. Install the package "
      "redis-sentinel. For a new setup, use a failover group (--failover-group), which needs no Sentinel",
      std::strerror(errno));
}

}  // namespace tessera
