#include "cluster/base/copy.h"

#include <tuple>

namespace tessera::cluster {

bool IsBetter(const Copy& a, const Copy& b) {
  const auto worth = [](const Copy& copy) {
    return std::tuple(copy.caught_up(), copy.state == CopyState::kBehind, !copy.disk_fails, copy.offset);
  };
  return worth(a) > worth(b);
}

}  // namespace tessera::cluster
