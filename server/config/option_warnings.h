// Settings that are valid, but cannot do what their author intended, mostly because they depend on another option. The
// server accepts them as Redis would, and warns.
#pragma once

#include <string>
#include <vector>

#include "server/config/config.h"

namespace tessera::config {

struct OptionWarning {
  std::string text;
  // Data, availability or access may depend on it. INFO and the status page show these; the log has all.
  bool is_serious = false;
  bool operator==(const OptionWarning&) const = default;
};

std::vector<OptionWarning> OptionWarnings(const Config& config);

}  // namespace tessera::config
