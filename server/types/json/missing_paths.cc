#include "server/types/json/missing_paths.h"

#include <algorithm>

namespace tessera::json {
namespace {

// The index of the first label that is missing. Nothing if all exist, or if a value that is no object is in the way.
std::optional<size_t> FirstMissing(View value, std::span<const std::string> labels) {
  for (size_t i = 0; i < labels.size() && value.is_object(); ++i) {
    const std::optional<Member> member = value.Find(labels[i]);
    if (!member) return i;
    value = member->value;
  }
  return std::nullopt;
}

}  // namespace

std::optional<MissingPaths> FindMissingPaths(CommandContext& ctx, const Path& path, View root, Growth growth) {
  MissingPaths missing = {.labels = path.TrailingLabels()};
  Matches starts(ctx);
  for (const Path& start : path.BeforeTrailingLabels())
    if (!FindMatches(ctx, start, root, starts)) return std::nullopt;
  for (size_t i = 0; i < starts.values.size(); ++i) {
    const std::optional<size_t> first = FirstMissing(starts.values[i], missing.labels);
    if (!first) continue;
    missing.starts.Add(starts.locations[i]);
    missing.steps_max = std::min(missing.steps_max, starts.locations[i].size() + *first + 1);
  }
  growth.depth += missing.labels.size();
  for (const std::string& label : missing.labels) growth.text_bytes += label.size() + 2;
  return CheckGrowth(ctx, root, missing.starts, growth) ? std::optional(std::move(missing)) : std::nullopt;
}

}  // namespace tessera::json
