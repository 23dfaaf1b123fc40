#include "server/tools/deployment/prefix_advice.h"

#include <fmt/format.h>

#include "server/tools/deployment/inventory.h"

namespace tessera::tools {
namespace {

// Their scripts build the keys of jobs from PREFIX:QUEUE:, and these are their default prefixes.
struct KnownQueue {
  std::string_view name, prefix;
};
constexpr KnownQueue kKnownQueues[] = {{"BullMQ or Bull", "bull:"}, {"Bee-Queue", "bq:"}};

const KnownQueue* KnownQueueOf(std::string_view key) {
  for (const KnownQueue& queue : kKnownQueues)
    if (key.starts_with(queue.prefix) && key.find(':', queue.prefix.size()) != key.npos) return &queue;
  return nullptr;
}

}  // namespace

std::string WarningOfOtherPrefixes(const cluster::HashPrefixes& of_source, const Primaries& target) {
  if (of_source.empty() || !target.reached.front().in_cluster() || of_source == target.hash_prefixes()) return {};
  return fmt::format(
      "the data comes from a cluster with the cluster-hash-prefixes {}, and the target has {}. Keys that shared a slot "
      "may get different ones",
      of_source.Description(), target.hash_prefixes().Description());
}

std::string ProposalForQueues(const Connector& connector, const Primaries& source, const KeyFilter& filter,
                              const Primaries& target) {
  constexpr int kPagesMax = 40;
  if (!target.reached.front().in_cluster()) return {};
  const cluster::HashPrefixes prefixes = target.hash_prefixes();
  for (const Primary& node : source.reached) {
    const KnownQueue* queue = nullptr;
    int pages = 0;
    const auto examine = [&](int /*db*/, const std::vector<std::string>& keys) {
      for (const std::string& key : keys)
        if (queue == nullptr && prefixes.TagOf(key).empty()) queue = KnownQueueOf(key);
      return queue != nullptr || ++pages == kPagesMax ? Error("enough keys") : Error();
    };
    static_cast<void>(ScanKeyNames(connector, node, filter, examine));  // a copy with PSYNC does not need SCAN
    if (queue != nullptr)
      return fmt::format(
          "the source has queues of {}, whose scripts are slow across shards. Create the target with "
          "cluster-hash-prefixes '{}*:', or put a hash tag into the queues' prefix",
          queue->name, queue->prefix);
  }
  return {};
}

}  // namespace tessera::tools
