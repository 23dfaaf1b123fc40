#include "server/proxy/cross_slot/key_waits.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>

#include "protocol/request_writer.h"

namespace tessera::proxy::cross_slot {

std::vector<Part> WaitsForKeys(const cluster::HashPrefixes& prefixes, const Command& command, const Wait& wait,
                               int64_t deadline_us, Shards& shards) {
  // XREADGROUP CLAIM also returns entries because time has passed.
  constexpr int64_t kClaimEveryMs = 100;
  int64_t wait_ms = deadline_us == 0 ? 0 : std::max<int64_t>(deadline_us - MonotonicUs(), 0) / 1000 + 1;
  if (wait.type == store::Type::kStream && HasStreamOption(command.argv, "CLAIM"))
    wait_ms = wait_ms == 0 ? kClaimEveryMs : std::min(wait_ms, kClaimEveryMs);
  const std::string timeout = std::to_string(wait_ms), type = std::to_string(static_cast<int>(wait.type)),
                    size = std::to_string(wait.size_min);
  const std::optional<std::string_view> name = ConsumerGroupOf(*command.row, command.argv);
  const std::string group = name ? fmt::format(">{}", *name) : "";
  std::map<const Shard*, Words> requests;
  for (const auto& [key, last_id] : wait.keys) {
    Words& request = requests[&shards.Of(prefixes.SlotOf(key))];
    if (request.empty()) request = {"CLUSTER", "TXN", "WAIT", timeout, type, size, group};
    request.insert(request.end(), {key, last_id});
  }
  std::vector<Part> parts;
  for (auto& [shard, request] : requests) {
    request.emplace_back("WHICH");
    protocol::AppendCommand(request, &parts.emplace_back(Part{.kind = Part::Kind::kWait, .node = shard->node}).request);
  }
  return parts;
}

}  // namespace tessera::proxy::cross_slot
