#include "server/tools/copy/replay_checks.h"

#include <fmt/format.h>

#include <algorithm>

#include "protocol/error_kind.h"
#include "server/status/units.h"
#include "server/tools/feed/key_reader.h"

namespace tessera::tools {

int64_t DatasetBytesOf(const Primary& node) {
  return node.info.Number("used_memory_dataset") + node.info.Number("tiering_value_bytes");
}

void MemoryCheck::Add(MemoryForecast& forecast) {
  const std::vector<MemoryForecast::Peaks> peaks = forecast.FindPeaks();
  for (size_t node = 0; node < peaks_.size(); ++node) {
    peaks_[node].of_all.Add(peaks[node].of_all);
    peaks_[node].of_unmovable.Add(peaks[node].of_unmovable);
  }
  if (std::ranges::any_of(target_.primaries().reached, &Primary::compresses)) forecast.TryCompression(compression_);
}

Error MemoryCheck::Run(std::string_view when, bool is_target_empty) {
  std::vector<int64_t> staying(peaks_.size());
  if (!filter_.empty() && !is_target_empty)
    if (Error error = MeasureOtherKeys(staying)) return error;
  const double share = is_target_empty ? 0 : compression_.share();
  for (size_t i = 0; i < peaks_.size(); ++i) {
    const Primary& node = target_.primaries().reached[i];
    const int64_t others = std::max<int64_t>(staying[i], 0);
    uint64_t data_bytes = 0;
    for (Footprint peak : {peaks_[i].of_all, peaks_[i].of_unmovable}) {
      peak.Add({.bytes = others, .movable = others});
      data_bytes = std::max(data_bytes, peak.InMemoryOf(node, share));
    }
    const uint64_t bytes = MemoryNeededFor(data_bytes, node);
    if (const MemoryLimit limit = MemoryLimitOf(node);
        limit.bytes != 0 && (is_target_empty ? data_bytes : bytes) > limit.bytes)
      return fmt::format("{} would need about {} of memory {}, but {}", node.connection->address().Text(),
                         status::BytesText(bytes), when, limit.text);
  }
  return {};
}

// The memory of each primary's keys outside the filter.
Error MemoryCheck::MeasureOtherKeys(std::vector<int64_t>& bytes) {
  for (size_t i = 0; i < bytes.size(); ++i) bytes[i] = DatasetBytesOf(target_.primaries().reached[i]);
  KeyReader reader(endpoint_);
  if (Error error = reader.Open()) return error;
  return reader.Scan(filter_, [&](DumpedKeys& keys) {
    Error error = reader.Measure(keys);
    for (const auto& [name, value] : keys)
      for (size_t i = 0; i < bytes.size(); ++i)
        if (target_.survey().owned[i][target_.prefixes().SlotOf(name.second)])
          bytes[i] -= static_cast<int64_t>(value.expected_bytes);
    return error;
  });
}

void PermissionCheck::Add(const Words& command) {
  constexpr size_t kExampleWords = 17, kExampleWordBytes = 1024;  // an odd number keeps the pairs of MSET whole
  std::vector<std::string>& example = examples_[std::string(command.front())];
  if (!example.empty()) return;
  for (size_t i = 0; i < std::min(command.size(), kExampleWords); ++i)
    example.emplace_back(command[i].substr(0, kExampleWordBytes));
}

// A server checks the permission when it queues a command. The transaction ends with its connection.
Error PermissionCheck::Run(const Connector& connector, const Primaries& target, const KeyFilter& filter) const {
  std::vector<Words> probes = {{"COPY-END"}};
  // As the name of a key, a pattern is allowed by the same pattern and by wider ones.
  for (const std::string_view key :
       filter.patterns.empty() ? Words{"*"} : Words(filter.patterns.begin(), filter.patterns.end())) {
    probes.push_back({"RESTORE", key, "0", ""});
    probes.push_back({"SET", key, ""});
    probes.push_back({"UNLINK", key});
  }
  for (const auto& [name, example] : examples_) probes.emplace_back(example.begin(), example.end());
  for (const Primary& node : target.reached) {
    Connection connection(connector, node.connection->address());
    if (!filter.databases.empty()) connection.Call({"SELECT", std::to_string(*filter.databases.begin())});
    if (connection.Call({"MULTI"}).IsError()) continue;
    for (const Words& probe : probes)
      if (const Reply reply = connection.Call(probe); IsErrorOf(reply.text, ErrorKind::kNoPerm))
        return fmt::format("the target's user needs {} for all keys that it replaces: {}", probe.front(),
                           connection.Describe(reply));
  }
  return {};
}

}  // namespace tessera::tools
