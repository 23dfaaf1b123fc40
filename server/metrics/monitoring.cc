#include "server/metrics/monitoring.h"

#include <fmt/ranges.h>

#include "server/base/one_line.h"
#include "server/cluster/cluster_shell.h"
#include "server/cluster/failover_group.h"
#include "server/cluster/settings/settings_shell.h"
#include "server/cluster/shape/shape_shell.h"
#include "server/config/config.h"
#include "server/durability/durability.h"
#include "server/execution/protected_mode.h"
#include "server/metrics/prometheus.h"
#include "server/net/event_loop.h"
#include "server/process/lifecycle.h"
#include "server/records/log.h"
#include "server/records/stats.h"
#include "server/replication/replication.h"
#include "server/status/page_files.h"
#include "server/values/types.h"

namespace tessera {
namespace {

constexpr int kBacklog = 64;

// By the primary's last message on the bus, so a standalone replica does not know it.
std::string LagReason(const Services& services) {
  if (services.bus == nullptr || !services.replication.is_replica()) return {};
  const cluster::Core& core = services.bus->core();
  const cluster::NodeView* primary = core.Find(core.me().primary.view());
  if (primary == nullptr) return {};
  constexpr int64_t kBehindBytesMax = 64 << 20;
  const int64_t offset = services.replication.offset();
  if (primary->offset - offset > kBehindBytesMax)
    return fmt::format("more than {} MB behind the primary", kBehindBytesMax >> 20);
  return primary->settled && offset < primary->settled->offset ? "more than a second behind the primary" : "";
}

}  // namespace

std::string NotReadyReason(const Services& services) {
  if (services.lifecycle.shutting_down()) return "shutting down";
  if (const std::string_view disk = services.durability.disk_watch().problem(); !disk.empty()) return std::string(disk);
  if (services.durability.loading()) return "loading the dataset";
  if (services.replication.loading()) return "loading the primary's dataset";
  if (services.replication.is_replica() && !services.replication.primary_link_up())
    return fmt::format("not synchronised with the primary {}:{}{}", OneLine(services.replication.primary_host()),
                       services.replication.primary_port(),
                       services.replication.cannot_follow() ? ", whose data it cannot apply. See its log" : "");
  // In a rolling restart the primary is stopped next, and its hand-over cannot wait for a long stream.
  if (std::string reason = LagReason(services); !reason.empty()) return reason;
  // A crash after a failover would lose what the shard has: the start would load what the files held before.
  if (services.replication.is_replica() && services.config.appendonly && !services.durability.has_yielded_aof() &&
      services.durability.SyncedStreamOffset() < 0)
    return "the append-only file has no complete base yet";
  if (std::string reason = services.types.NotReadyReason(); !reason.empty()) return reason;
  if (services.group != nullptr)
    if (std::string reason = services.group->NotReadyReason(); !reason.empty()) return reason;
  if (services.cluster != nullptr) {
    if (std::string reason = services.cluster->shape().agent().NotReadyReason(); !reason.empty())
      return OneLine(reason);
    const cluster::InfoFigures cluster = services.cluster->core().Figures();
    if (!cluster.ok)
      return fmt::format("the cluster is down: {} slots assigned, {} of them served", cluster.slots_assigned,
                         cluster.slots_ok);
    if (!services.stats.proxy_cut_off_reason.empty()) return OneLine(services.stats.proxy_cut_off_reason);
  }
  return services.bus != nullptr ? services.bus->settings().NotReadyReason() : std::string();
}

Monitoring::Monitoring(EventLoop& loop, const Services& services)
    : loop_(loop),
      services_(services),
      status_page_(loop, services),
      http_(loop, [this](const HttpServer::Request& request) { return Answer(request); }) {}

Error Monitoring::Listen() {
  const config::Config& config = services_.config;
  Tls* const tls = config.metrics_tls ? &services_.tls : nullptr;
  Error error = http_.Listen(config.metrics_bind.empty() ? config.bind : config.metrics_bind,
                             static_cast<uint16_t>(config.metrics_port), kBacklog, tls);
  if (!error && !http_.listening().empty())
    log::Notice("Monitoring by {} on {}", config.metrics_tls ? "HTTPS" : "HTTP", fmt::join(http_.listening(), ", "));
  return error;
}

HttpServer::Response Monitoring::Answer(const HttpServer::Request& request) {
  const std::string_view path = request.path;
  // With metrics-bind, the operator has chosen who reaches this port.
  const std::string ip(request.peer.substr(0, request.peer.rfind(':')));
  if (services_.config.metrics_bind.empty() && IsKeptOutByProtectedMode(services_, ip))
    return {.status = 403, .body = fmt::format("The server is in protected mode: {} metrics-bind opens only this port.\n", ProtectedModeReason(services_.config))};
  if (path == "/metrics")
    return {.content_type = std::string(kPrometheusContentType), .body = RenderPrometheus(services_, loop_.now())};
  if (path == "/healthz") return {.body = "ok\n"};
  if (path == "/readyz") {
    const std::string reason = NotReadyReason(services_);
    if (reason.empty()) return {.body = "ready\n"};
    return {.status = 503, .body = reason + "\n"};
  }
  if (path == "/") return status_page_.Get(StatusPage::View::kHtml, request);
  if (path == "/status") return status_page_.Get(StatusPage::View::kText, request);
  if (path == "/login") return status_page_.Get(StatusPage::View::kLogin, request);
  if (path == "/memory") return status_page_.Get(StatusPage::View::kMemory, request);
  if (const auto file = status::FindPageFile(path))
    return {.content_type = std::string(file->content_type), .body = std::string(file->text)};
  return {.status = 404, .body = "not found\n"};
}

}  // namespace tessera
