// json-auto-create-deep-paths: a write creates the objects that its path lacks.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "server/config/option_builders.h"
#include "server/types/json/request.h"

namespace tessera::json {

inline constexpr config::Option kCreatePathsOption =
    config::Heading("JSON", config::Bool<config::kReadAsText>("json-auto-create-deep-paths", "no", config::kImmutable))
        .Described("Whether a write creates the objects that are missing in its path.");

struct MissingPaths {
  bool empty() const { return starts.size() == 0; }

  Locations starts;  // call Document::AddPath there, with these labels
  std::vector<std::string> labels;
  // For PropagateResult: a replica can set a path of so many steps without the option.
  size_t steps_max = SIZE_MAX;
};

// Nothing after an error reply. `growth` describes the value at the end of the path.
std::optional<MissingPaths> FindMissingPaths(CommandContext& ctx, const Path& path, View root, Growth growth);

}  // namespace tessera::json
