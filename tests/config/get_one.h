// One option's value, as CONFIG GET returns it.
#pragma once

#include <string>
#include <string_view>

#include "server/config/options.h"

namespace tessera::config {

inline std::string GetOne(const Options& options, std::string_view name) {
  const std::string_view globs[] = {name};
  const auto pairs = options.Get(globs);
  return pairs.size() == 1 ? pairs[0].second : "(none)";
}

}  // namespace tessera::config
