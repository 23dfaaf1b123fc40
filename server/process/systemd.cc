#include "server/process/systemd.h"

#include <fmt/format.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <cerrno>
#include <cstddef>
#include <cstdlib>
#include <cstring>

#include "server/records/log.h"

namespace tessera {
namespace {

constexpr const char* kSocket = "NOTIFY_SOCKET";

}  // namespace

bool IsUnderSystemd(const config::Config& config) {
  using config::Supervised;
  return (config.supervised == Supervised::kSystemd || config.supervised == Supervised::kAuto) &&
         std::getenv(kSocket) != nullptr;
}

void TellSystemd(const config::Config& config, const char* state) {
  if (!IsUnderSystemd(config)) return;
  const char* path = std::getenv(kSocket);
  sockaddr_un address{.sun_family = AF_UNIX, .sun_path = {}};
  if (path == nullptr || std::strlen(path) >= sizeof address.sun_path) return;
  std::strcpy(address.sun_path, path);
  const auto length = static_cast<socklen_t>(offsetof(sockaddr_un, sun_path) + std::strlen(path));
  if (path[0] == '@') address.sun_path[0] = '\0';  // an abstract one
  const int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
  if (fd < 0) return;
  if (sendto(fd, state, std::strlen(state), MSG_NOSIGNAL, reinterpret_cast<sockaddr*>(&address), length) < 0)
    log::Warning("Cannot notify systemd of '{}': {}", state, std::strerror(errno));
  close(fd);
}

void ExtendSystemdTimeout(const config::Config& config, int64_t ms) {
  TellSystemd(config, fmt::format("EXTEND_TIMEOUT_USEC={}", ms * 1000).c_str());
}

}  // namespace tessera
