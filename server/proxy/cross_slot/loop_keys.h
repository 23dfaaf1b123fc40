// Finds the keys of a script's loop. The loop runs over a list of names: an earlier reply, the arguments, or
// consecutive numbers. If the list is 7, 9, 12, 15, then `job:7:logs` and `job:9:logs` suggest `job:12:logs` and
// `job:15:logs`. Owned by Copies, for one run.
#pragma once

#include <cstdint>
#include <map>
#include <span>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

namespace tessera::proxy::cross_slot {

class LoopKeys {
 public:
  static constexpr size_t kBatch = 1024, kKeysMax = 8 * kBatch;

  void AddList(std::span<const std::string_view> names);
  // Adds the strings of an aggregate as a list.
  void AddReply(std::string_view reply);
  // The script needs `key` now. Appends the other keys of its batch, until `keys` has kKeysMax.
  void Predict(std::string_view key, std::vector<std::string>& keys);

 private:
  struct List {
    // The batch around the name, because a loop may run in any order. Empty if the list lacks it.
    std::span<const std::string_view> BatchOf(std::string_view name);

    std::vector<char> bytes = {};
    std::vector<std::string_view> names = {};
    std::unordered_map<std::string_view, size_t> positions = {};  // from the first search
  };
  // The keys with the same text before and after the name.
  struct Pattern {
    std::string first_name = {};
    uint64_t next_number = 0, numbers = 0;  // of a counter
  };

  std::span<const std::string_view> BatchOf(std::string_view name);
  void FollowCounter(Pattern& pattern, uint64_t number);
  void PredictBy(std::string_view prefix, std::string_view name, std::string_view suffix,
                 std::vector<std::string>& keys);

  // The latest list of each magnitude. So the short replies within a loop do not replace the list of that loop.
  std::map<size_t, List, std::greater<>> lists_;
  std::map<std::pair<std::string, std::string>, Pattern> patterns_;
};

}  // namespace tessera::proxy::cross_slot
