// The name of the machine on which this node runs.
#pragma once

#include <fstream>
#include <string>

#include "server/base/one_line.h"
#include "server/config/config.h"

namespace tessera {

// availability-host, or else the kernel's boot ID, which all containers on one machine share. Empty if both are
// missing.
inline std::string OwnHost(const config::Config& config) {
  static const std::string boot_id = [] {
    std::string id;
    std::getline(std::ifstream("/proc/sys/kernel/random/boot_id"), id);
    return id;
  }();
  return config.availability_host.empty() ? boot_id : OneLine(config.availability_host);
}

}  // namespace tessera
