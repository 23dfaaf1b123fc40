#include "server/search/indexes/temporary_indexes.h"

#include <algorithm>

#include <utility>
#include "cluster/core.h"
#include "server/execution/server_state.h"
#include "server/execution/services.h"
#include "server/search/state.h"

namespace tessera::search {

TemporaryIndexes::TemporaryIndexes(Services& services, Catalog& catalog) : services_(services), catalog_(catalog) {
  constexpr int kTickMs = 100;
  LoopOf(services).Every(kTickMs, [this] { Tick(); });
}

int64_t TemporaryIndexes::now_ms() const { return LoopOf(services_).now().mono_ms(); }

void TemporaryIndexes::Touch(const LiveIndex& live) {
  if (const auto found = watches_.find(live.schema().name); found != watches_.end()) found->second.used_ms = now_ms();
}

bool TemporaryIndexes::IsIdle(std::string_view name) {
  const auto found = watches_.find(name);
  const std::shared_ptr<LiveIndex> live = found == watches_.end() ? nullptr : found->second.live.lock();
  if (live == nullptr || live->dropped) return false;
  Watch& watch = found->second;
  const uint64_t sequence = live->index.statistics().last_sequence;
  if (std::exchange(watch.last_sequence, sequence) != sequence) watch.used_ms = now_ms();
  return (now_ms() - watch.used_ms) / 1000 >= live->schema().idle_seconds_max.value_or(INT64_MAX);
}

int64_t TemporaryIndexes::SecondsLeft(const LiveIndex& live) const {
  const auto found = watches_.find(live.schema().name);
  const int64_t idle_ms = found == watches_.end() ? 0 : now_ms() - found->second.used_ms;
  return std::max<int64_t>(0, live.schema().idle_seconds_max.value_or(0) - idle_ms / 1000);
}

bool TemporaryIndexes::HasExpired(const LiveIndex& live) const {
  const auto found = watches_.find(live.schema().name);
  return found != watches_.end() && found->second.drop != nullptr && found->second.live.lock().get() == &live;
}

void TemporaryIndexes::Tick() {
  constexpr int64_t kRetryMs = 500;
  const ServerState& state = services_.server_state;
  if (catalog_.indexes().empty() || state.is_replica() || state.is_idle_member() || state.is_loading())
    return watches_.clear();
  std::erase_if(watches_, [](const auto& entry) {
    const std::shared_ptr<LiveIndex> live = entry.second.live.lock();
    return live == nullptr || live->dropped;
  });
  for (const auto& [name, live] : catalog_.indexes()) {
    if (!live->schema().idle_seconds_max) continue;
    Watch& watch = watches_.try_emplace(name, Watch{.live = live, .used_ms = now_ms()}).first->second;
    if (!IsIdle(name) || watch.question != nullptr || watch.drop != nullptr || now_ms() < watch.next_attempt_ms)
      continue;
    watch.next_attempt_ms = now_ms() + kRetryMs;
    services_.shards.in_cluster() ? AskOtherPrimaries(name, watch) : Drop(name, watch);
  }
}

void TemporaryIndexes::AskOtherPrimaries(const std::string& name, Watch& watch) {
  const shards::Shards::Primaries others = services_.shards.OtherPrimaries();
  const cluster::NodeId& self = services_.shards.core().self();
  if (others.shard_is_missing) return;
  std::vector<shards::Request> requests;
  for (const cluster::NodeId& node : others.reachable) {
    if (node < self) return;
    requests.push_back({node, {{"FT._VERSIONS", self.str(), std::string(kIsIdleQuestion) + name}}});
  }
  if (requests.empty()) return Drop(name, watch);
  watch.question =
      services_.shards.Send(std::move(requests), [this, name, &watch](const std::vector<shards::Response>& responses) {
        const auto agrees = [](const shards::Response& response) {
          return !response.error && response.replies[0].integer == 1;
        };
        if (std::ranges::all_of(responses, agrees) && IsIdle(name)) Drop(name, watch);
        watch.question.reset();
      });
}

void TemporaryIndexes::Drop(const std::string& name, Watch& watch) {
  const shards::LocalCall::Node node = {LoopOf(services_), services_.keyspace, services_.commands, services_.dispatcher,
                                        services_.blocking};
  const shards::Command command = {"FT.DROPINDEX", name, std::string(kIfExpiredOption)};
  watch.drop = std::make_unique<shards::LocalCall>(
      node, std::vector<shards::Command>{command}, /*db=*/0, /*timeout_ms=*/0, nullptr,
      [&watch](const Error&, const std::vector<protocol::Reply>&) { watch.drop.reset(); });
}

}  // namespace tessera::search
