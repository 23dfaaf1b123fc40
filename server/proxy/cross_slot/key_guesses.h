// A script tends to use the same undeclared keys as last time, or those of another job. If `job:7:lock` was followed by
// `job:7` and `job:7:logs`, then `job:8:lock` suggests `job:8` and `job:8:logs`. Fetching them together saves round
// trips.
#pragma once

#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace tessera::proxy::cross_slot {

class KeyGuesses {
 public:
  static constexpr size_t kKeysMax = 32, kKeyBytesMax = 256;

  // The undeclared keys of a run, in the order of their first use.
  void Learn(std::span<const std::string> keys);
  // The keys that may follow, if `key` has this position in that order.
  std::vector<std::string> After(size_t position, std::string_view key) const;

 private:
  struct Used {
    std::string key;
    bool is_constant;  // the run before has used it too
  };
  std::vector<Used> last_run_;
};

}  // namespace tessera::proxy::cross_slot
