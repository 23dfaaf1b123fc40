#include "server/proxy/link_monitor.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "server/config/config.h"
#include "server/proxy/proxy.h"
#include "server/records/log.h"
#include "server/records/stats.h"

namespace tessera::proxy {
namespace {

constexpr int64_t kProbeEveryMs = 1000;
// After a longer stall of this node, the answers are probably unread.
constexpr int64_t kCountedStallMsMax = 1000;
// The other nodes need a probe and its silence to notice a shard that has stopped for all.
constexpr int64_t kCutOffAfterMs = kProbeEveryMs + kSilenceMsMax;

bool IsReached(const OutboundLink& link) { return link.is_up() && !link.IsSilentFor(kSilenceMsMax); }

}  // namespace

void LinkMonitor::OnPublish() {
  state_.publishing |= 1;
  quiet_ms_ = 0;
}

void LinkMonitor::Report() {
  state_.has_clients = proxy_.has_clients();
  for (const auto& [id, link] : proxy_.inbound().all()) link->Report(state_);
}

void LinkMonitor::Cron() {
  Services& services = proxy_.services();
  const int64_t now_ms = proxy_.loop().now().mono_ms();
  const int64_t elapsed_ms = std::min(now_ms - std::exchange(last_run_ms_, now_ms), kCountedStallMsMax);
  // The bus closes a link that delivers nothing for so long, and Events then reports the loss.
  quiet_ms_ += elapsed_ms;
  if (state_.is_publishing() && quiet_ms_ > services.config.cluster_node_timeout) ++state_.publishing;

  bool misses_messages = false;
  for (const auto& [id, link] : proxy_.links().all()) {
    if (link->is_local) continue;
    WatchSilence(*link, elapsed_ms);
    misses_messages |= WatchBus(*link, elapsed_ms);
  }
  CompareWithOthers(elapsed_ms);
  if (misses_messages || !cut_off_reason_.empty())
    proxy_.ForEachClient([](Client& client) { client.OnMissedMessages(); });
  services.stats.proxy_cut_off_reason = cut_off_reason_;
  CountImportedKeys();
  Report();
}

void LinkMonitor::WatchSilence(OutboundLink& link, int64_t elapsed_ms) {
  if (!link.is_up()) return;
  OutboundLink::Silence& silence = link.silence;
  if (silence.received_bytes != link.channel->received_bytes()) {
    silence = {.received_bytes = link.channel->received_bytes(), .wants_probe = silence.wants_probe};
  } else {
    silence.ms += elapsed_ms;
  }
  if (!silence.is_probed && (silence.wants_probe || silence.ms >= kProbeEveryMs)) {
    silence = {.received_bytes = silence.received_bytes, .is_probed = true};
    proxy_.events().Probe(link);
  }
  if (link.IsSilentFor(LinkTimeoutMs(proxy_.services().config))) link.channel->Fail("it does not respond");
}

bool LinkMonitor::WatchBus(OutboundLink& link, int64_t elapsed_ms) {
  const cluster::NodeView* node = proxy_.services().cluster->core().Find(link.id.view());
  const bool is_suspected = node != nullptr && cluster::Suspected(*node) && !cluster::Failed(*node);
  const int64_t before_ms = std::exchange(link.suspected_ms, is_suspected ? link.suspected_ms + elapsed_ms : 0);
  // By then the voters would have declared a dead node as failed.
  const int64_t limit_ms = proxy_.services().config.cluster_node_timeout / 2 + kProbeEveryMs;
  const bool may_publish = link.owns_slots() || link.peer.has_clients || link.peer.is_publishing();
  return may_publish && before_ms < limit_ms && link.suspected_ms >= limit_ms;
}

void LinkMonitor::CompareWithOthers(int64_t elapsed_ms) {
  const OutboundLink *missing = nullptr, *best = nullptr;
  uint64_t missing_shards = 0;
  for (const auto& [id, link] : proxy_.links().all()) {
    if (IsReached(*link)) {
      if (best == nullptr || link->peer.missing_shards < best->peer.missing_shards) best = link.get();
    } else if (link->owns_slots()) {
      ++missing_shards;
      missing = link.get();
    }
  }
  const bool has_port = proxy_.services().config.proxy_port != 0;
  state_.missing_shards = has_port ? missing_shards : PeerState::kUnknown;
  const bool is_worse = has_port && missing != nullptr && best != nullptr && best->peer.missing_shards < missing_shards;
  worse_ms_ = is_worse ? worse_ms_ + elapsed_ms : 0;

  const bool was_cut_off = !cut_off_reason_.empty();
  if (!is_worse || worse_ms_ <= kCutOffAfterMs) {
    if (was_cut_off) log::Notice("proxy-port reaches as many shards as the other nodes again");
    return cut_off_reason_.clear();
  }
  cut_off_reason_ = fmt::format("proxy-port cannot reach the shard at {}, and the node at {} reaches more shards",
                                missing->address, best->address);
  if (!was_cut_off) log::Warning("This node is not ready: {}", cut_off_reason_);
}

void LinkMonitor::CountImportedKeys() {
  Services& services = proxy_.services();
  const std::string_view restore[] = {"RESTORE-ASKING"};
  const auto counts = services.stats.per_command.find(services.commands.FindInLog(restore).row);
  if (counts == services.stats.per_command.end()) return;
  if (std::exchange(state_.imported_keys, counts->second.calls) != counts->second.calls) proxy_.links().OnKeysMoved();
}

}  // namespace tessera::proxy
