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

constexpr int64_t kProbeEveryMs = 1000, kTimerSlackMs = 50;
// After a longer stall of this node, the answers are probably unread.
constexpr int64_t kCountedStallMsMax = 1000;
// The other nodes need a probe and its silence to notice a shard that has stopped for all.
constexpr int64_t kCutOffAfterMs = kProbeEveryMs + kSilenceMsMax;
// A shard is reported as missing before it counts as such. Idle nodes begin their own probes only after that report.
constexpr int64_t kReportSilenceMs = kSilenceMsMax / 2;
constexpr int64_t kLateOnBusMs = 500;
constexpr std::string_view kImportCommand[] = {"RESTORE-ASKING"};

bool IsReached(const OutboundLink& link) { return link.is_up() && !link.IsSilentFor(kSilenceMsMax); }

bool MayPublish(const OutboundLink& link) {
  return link.owns_slots() || link.peer.has_clients || link.peer.is_publishing();
}

bool IsLateOnBus(const cluster::NodeView* node, int64_t now_ms) {
  return node != nullptr && node->ping_sent_ms != 0 && now_ms - node->ping_sent_ms > kLateOnBusMs;
}

}  // namespace

LinkMonitor::LinkMonitor(Proxy& proxy)
    : proxy_(proxy), import_command_(proxy.services().commands.FindInLog(kImportCommand).row) {}

void LinkMonitor::OnPublish() {
  state_.publishing |= 1;
  quiet_ms_ = 0;
}

void LinkMonitor::Report() {
  state_.has_clients = proxy_.has_clients();
  reported_ = state_;
  for (const auto& [id, link] : proxy_.inbound().all()) link->Report(state_);
}

void LinkMonitor::Cron() {
  const int64_t now_ms = proxy_.loop().now().mono_ms();
  elapsed_ms_ = std::min(now_ms - std::exchange(last_run_ms_, now_ms), kCountedStallMsMax);
  // The bus closes a link that delivers nothing for so long, and Events then reports the loss.
  quiet_ms_ += elapsed_ms_;
  if (state_.is_publishing() && quiet_ms_ > proxy_.services().config.cluster_node_timeout) ++state_.publishing;
  CountImportedKeys();
  state_.has_clients = proxy_.has_clients();
  if (state_ != reported_) Report();
}

void LinkMonitor::CheckLinks(bool has_listeners) {
  Services& services = proxy_.services();
  ChooseShardToProbe();
  is_idle_ = true;
  bool misses_messages = false;
  for (const auto& [id, link] : proxy_.links().all()) {
    if (link->is_local) continue;
    const cluster::NodeView* node = services.cluster->core().Find(id.view());
    const bool is_awaited = std::exchange(link->silence.is_awaited, false);
    WatchSilence(*link, is_awaited || (has_listeners && MayPublish(*link)) || IsLateOnBus(node, last_run_ms_) ||
                            others_disagree_);
    misses_messages |= WatchBus(*link, node);
  }
  CompareWithOthers();
  is_idle_ &= !others_disagree_;
  if (misses_messages || !cut_off_reason_.empty())
    proxy_.ForEachClient([](Client& client) { client.OnMissedMessages(); });
  services.stats.proxy_cut_off_reason = cut_off_reason_;
  if (state_ != reported_) Report();
}

// This finds a broken link that no client uses, and that the bus does not share.
void LinkMonitor::ChooseShardToProbe() {
  if (last_run_ms_ < next_choice_ms_ || proxy_.services().config.proxy_port == 0) return;
  // An idle node gets here once a second, and must not miss its probe by being a little early.
  next_choice_ms_ = last_run_ms_ + kProbeEveryMs - kTimerSlackMs;
  OutboundLink::Silence* longest = nullptr;
  for (const auto& [id, link] : proxy_.links().all()) {
    if (link->is_local || !link->owns_slots() || !link->is_up() || link->IsSilentFor(0)) continue;
    if (link->silence.received_bytes != link->channel->received_bytes()) continue;
    if (longest == nullptr || link->silence.ms > longest->ms) longest = &link->silence;
  }
  if (longest != nullptr) longest->wants_probe = true;
}

void LinkMonitor::WatchSilence(OutboundLink& link, bool is_needed) {
  if (!link.is_up()) return;
  OutboundLink::Silence& silence = link.silence;
  if (silence.received_bytes != link.channel->received_bytes()) {
    silence = {.received_bytes = link.channel->received_bytes(), .wants_probe = silence.wants_probe};
  } else {
    silence.ms += elapsed_ms_;
  }
  if (is_needed || silence.is_probed) is_idle_ = false;
  if (!silence.is_probed && (silence.wants_probe || (is_needed && silence.ms >= kProbeEveryMs))) {
    silence = {.received_bytes = silence.received_bytes, .is_probed = true};
    proxy_.events().Probe(link);
  }
  if (link.IsSilentFor(LinkTimeoutMs(proxy_.services().config))) link.channel->Fail("it does not respond");
}

bool LinkMonitor::WatchBus(OutboundLink& link, const cluster::NodeView* node) {
  const bool is_suspected = node != nullptr && cluster::Suspected(*node) && !cluster::Failed(*node);
  const int64_t before_ms = std::exchange(link.suspected_ms, is_suspected ? link.suspected_ms + elapsed_ms_ : 0);
  // By then the voters would have declared a dead node as failed.
  const int64_t limit_ms = proxy_.services().config.cluster_node_timeout / 2 + kProbeEveryMs;
  return MayPublish(link) && before_ms < limit_ms && link.suspected_ms >= limit_ms;
}

void LinkMonitor::CompareWithOthers() {
  const OutboundLink *missing = nullptr, *best = nullptr;
  uint64_t missing_shards = 0, doubtful_shards = 0, most_reported = 0;
  for (const auto& [id, link] : proxy_.links().all()) {
    if (link->owns_slots() && (!link->is_up() || link->IsSilentFor(kReportSilenceMs))) ++doubtful_shards;
    if (IsReached(*link)) {
      const uint64_t reported = link->peer.missing_shards;
      if (best == nullptr || reported < best->peer.missing_shards) best = link.get();
      if (reported != PeerState::kUnknown) most_reported = std::max(most_reported, reported);
    } else if (link->owns_slots()) {
      ++missing_shards;
      missing = link.get();
    }
  }
  const bool has_port = proxy_.services().config.proxy_port != 0;
  state_.missing_shards = has_port ? doubtful_shards : PeerState::kUnknown;
  const uint64_t least_reported = best != nullptr ? best->peer.missing_shards : PeerState::kUnknown;
  others_disagree_ = has_port && (least_reported < doubtful_shards || most_reported > doubtful_shards);
  const bool is_worse = has_port && missing != nullptr && least_reported < missing_shards;
  worse_ms_ = is_worse ? worse_ms_ + elapsed_ms_ : 0;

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
  const auto counts = services.stats.per_command.find(import_command_);
  if (counts == services.stats.per_command.end()) return;
  if (std::exchange(state_.imported_keys, counts->second.calls) != counts->second.calls) proxy_.links().OnKeysMoved();
}

}  // namespace tessera::proxy
