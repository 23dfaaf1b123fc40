#include "server/proxy/cross_slot/key_guesses.h"

#include <algorithm>
#include <utility>

namespace tessera::proxy::cross_slot {

void KeyGuesses::Learn(std::span<const std::string> keys) {
  if (keys.empty()) return;  // such as a worker that has found no job
  std::vector<Used> run;
  for (const std::string& key : keys) run.push_back({key, std::ranges::count(last_run_, key, &Used::key) != 0});
  last_run_ = std::move(run);
}

std::vector<std::string> KeyGuesses::After(size_t position, std::string_view key) const {
  if (position >= last_run_.size()) return {};
  // A stem is a key up to its last difference from the other.
  std::string_view old_stem = last_run_[position].key, new_stem = key;
  while (!old_stem.empty() && !new_stem.empty() && old_stem.back() == new_stem.back()) {
    old_stem.remove_suffix(1);
    new_stem.remove_suffix(1);
  }
  std::vector<std::string> guesses;
  for (const auto& [used, is_constant] : std::span(last_run_).subspan(position + 1)) {
    if (!old_stem.empty() && used.starts_with(old_stem)) {
      guesses.push_back(std::string(new_stem).append(used, old_stem.size()));
    } else if (is_constant) {
      guesses.push_back(used);
    }
  }
  return guesses;
}

}  // namespace tessera::proxy::cross_slot
