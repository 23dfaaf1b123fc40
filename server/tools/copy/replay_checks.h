// Finds out whether a target can take the batches of a copy or a history, before they replace its data.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "server/tools/copy/target.h"
#include "server/tools/history/memory_forecast.h"

namespace tessera::tools {

class MemoryCheck {
 public:
  // The target keeps its keys outside the filter.
  MemoryCheck(Endpoint& endpoint, const CopyTarget& target, KeyFilter filter)
      : endpoint_(endpoint), target_(target), filter_(std::move(filter)), peaks_(target.survey().owned.size()) {}

  // Once for each source.
  void Add(MemoryForecast& forecast);
  // `when` continues "would need ... of memory". A close case is worth a try if the target has nothing to lose.
  Error Run(std::string_view when, bool is_target_empty);

 private:
  Error MeasureOtherKeys(std::vector<int64_t>& bytes);

  Endpoint& endpoint_;
  const CopyTarget& target_;
  const KeyFilter filter_;
  std::vector<MemoryForecast::Peaks> peaks_;
  CompressionTrial compression_;
};

// COPY-APPLY needs the user's permission for each command in a batch.
class PermissionCheck {
 public:
  // Keeps one example of each command. Those of a snapshot need not be added.
  void Add(const Words& command);
  Error Run(const Connector& connector, const Primaries& target, const KeyFilter& filter) const;

 private:
  std::map<std::string, std::vector<std::string>> examples_;
};

// The memory that the node's keys would take without its disk.
int64_t DatasetBytesOf(const Primary& node);

}  // namespace tessera::tools
