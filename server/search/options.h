// The search-* options, and FT.CONFIG, which gives them their older names.
#pragma once

#include <cstdint>
#include <span>

#include "server/config/option.h"
#include "server/rows/command.h"

namespace tessera::search {

struct Settings {
  int64_t timeout_ms = 0;
  bool partial_on_timeout = false;
  int dialect = 1;
  size_t prefix_length_min = 0, expansions_max = 0;
};
Settings SettingsOf(const config::Config& config);
uint64_t SearchResultsMax(const config::Config& config);

std::span<const config::Option> Options();
std::span<const CommandRow> ConfigCommands();

}  // namespace tessera::search
