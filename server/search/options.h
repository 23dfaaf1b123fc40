// The search-* options, and FT.CONFIG, which gives them their older names.
#pragma once

#include <cstdint>
#include <span>

#include <optional>
#include "server/config/module_arguments.h"
#include "server/config/option.h"
#include "server/rows/command.h"
#include "server/search/engine/query.h"

namespace tessera::search {

struct Settings {
  int64_t timeout_ms = 0;
  bool partial_on_timeout = false;
  int dialect = 1;
  size_t prefix_length_min = 0, expansions_max = 0;
  Scorer scorer = Scorer::kBm25Std;
  double tanh_factor = 0;
};
Settings SettingsOf(const config::Config& config);
// Whether redis-version is at least this. It decides where versions of Redis differ.
bool ReportsVersion(const config::Config& config, int major, int minor);
uint64_t SearchResultsMax(const config::Config& config);
std::optional<uint64_t> AggregateResultsMax(const config::Config& config);
uint64_t AggregateGroupsMax(const config::Config& config);
bool ProfilesHaveTimes(const config::Config& config);
WordRules WordRulesOf(const config::Config& config);

struct CursorLimits {
  int64_t idle_ms = 0;
  size_t per_index = 0;
};
CursorLimits CursorLimitsOf(const config::Config& config);

std::span<const config::ModuleArgument> ModuleArguments();
size_t WorkerCount(const config::Config& config, size_t cores);

std::span<const config::Option> Options();
std::span<const CommandRow> ConfigCommands();

}  // namespace tessera::search
