#include "server/process/health_login.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/utsname.h>
#include <unistd.h>

#include <utility>

#include "server/base/random.h"

namespace tessera {

std::string CreateHealthLogin(const config::Config& config) {
  utsname system{};
  uname(&system);
  const std::string name =
      fmt::format("/tessera-health-{}-{}", system.nodename, config.port != 0 ? config.port : config.tls_port);
  shm_unlink(name.c_str());
  const int fd = shm_open(name.c_str(), O_WRONLY | O_CREAT | O_EXCL, S_IRUSR);
  if (fd < 0) return {};
  std::string password = RandomId();
  if (std::cmp_not_equal(write(fd, password.data(), password.size()), password.size())) password.clear();
  close(fd);
  return password;
}

}  // namespace tessera
