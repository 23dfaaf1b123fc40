#include "server/metrics/status_page.h"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <ctime>
#include <utility>

#include "protocol/error_kind.h"
#include "server/cluster/cluster_shell.h"
#include "server/cluster/peer_request.h"
#include "server/cluster/shape/shape_shell.h"
#include "server/config/config.h"
#include "server/metrics/info.h"
#include "server/net/event_loop.h"
#include "server/net/peer_client.h"
#include "server/status/overview.h"

namespace tessera {
namespace {

constexpr int64_t kReportTimeoutMs = 1500;
// A survey costs each node one INFO. A large cluster is surveyed less often.
constexpr int64_t kPageFreshMinMs = 2000, kPageFreshPerNodeMs = 20;
// If more requests wait than the HTTP server has connections, some belong to connections that are closed.
constexpr size_t kWaitingRequestsMax = 64;

std::string UtcText(int64_t unix_s) {
  const time_t time = unix_s;
  tm parts{};
  char text[32];
  return {text, strftime(text, sizeof text, "%Y-%m-%d %H:%M:%S UTC", gmtime_r(&time, &parts))};
}

std::string HostName() {
  char name[256] = {};
  return gethostname(name, sizeof name - 1) == 0 ? name : "localhost";
}

std::optional<status::Plan> PlanOf(const cluster::shape::Status& shape) {
  if (shape.state == "off") return std::nullopt;
  status::Plan plan = {std::string(shape.state), shape.detail, shape.shape.shards, shape.shape.replicas};
  for (const cluster::shape::NodeStatus& node : shape.nodes) plan.roles[node.id.str()] = node.role;
  return plan;
}

}  // namespace

StatusPage::StatusPage(EventLoop& loop, const Services& services) : loop_(loop), services_(services) {}
StatusPage::~StatusPage() = default;

HttpServer::Response StatusPage::Get(Format format) {
  if (survey_ == nullptr && loop_.now().mono_ms() >= fresh_until_ms_) StartSurvey();
  if (survey_ == nullptr) return Page(format);
  return {.later = [this, format](HttpServer::Respond respond) {
    if (waiting_.size() == kWaitingRequestsMax) waiting_.erase(waiting_.begin());
    waiting_.push_back({format, std::move(respond)});
  }};
}

void StatusPage::StartSurvey() {
  const config::Config& config = services_.config;
  const std::string info = RenderInfo(services_, loop_.now(), {});
  const std::string nodes = services_.cluster != nullptr ? services_.cluster->core().NodesText(
                                                               loop_.now().mono_ms(), {.tls = config.tls_cluster})
                                                         : "";
  const status::Address own = {HostName(), static_cast<uint16_t>(config.port != 0 ? config.port : config.tls_port)};
  survey_ = std::make_unique<status::Survey>(status::ListMembers(own, info, nodes));
  if (services_.cluster != nullptr) survey_->plan = PlanOf(services_.cluster->shape().Status());
  calls_.clear();
  for (status::Member& member : survey_->members) {
    if (member.is_first || (services_.bus != nullptr && member.id == services_.bus->core().self().view())) {
      own_name_ = member.address.Text();
      member.report = OwnReport(info, nodes);
    } else if (member.is_queried) {
      Query(member);
    }
  }
  if (calls_left_ == 0) Publish();
}

// The node may not be able to log in to itself.
status::NodeReport StatusPage::OwnReport(const std::string& info, const std::string& cluster_nodes) const {
  using Type = protocol::Reply::Type;
  const protocol::Reply replies[] = {
      {.type = Type::kBulk, .text = info}, {}, {.type = Type::kBulk, .text = cluster_nodes}, {}};
  status::NodeReport report = status::ParseReport(replies);
  if (services_.cluster == nullptr) return report;
  const cluster::InfoFigures figures = services_.cluster->core().Figures();
  report.cluster_is_down = !figures.ok;
  report.voters = figures.voters;
  report.reachable_voters = figures.reachable_voters;
  for (const auto& job : services_.cluster->migrations().entries())
    if (!job->ended() && !job->target.empty())
      report.migrations.push_back(
          {job->source.str(), job->target.str(), status::ParseRanges(RangesText(job->slots, " "))});
  return report;
}

// The addresses that are announced to clients may not be reachable from here.
PeerAddress StatusPage::AddressOf(const status::Member& member) const {
  const cluster::NodeView* node = services_.bus != nullptr ? services_.bus->core().Find(member.id) : nullptr;
  if (node != nullptr) return ClientPortOf(node->endpoint, services_.config);
  return {member.address.host, member.address.port, services_.config.tls_replication};
}

void StatusPage::Query(status::Member& member) {
  const PeerAddress address = AddressOf(member);
  if (address.host.empty() || address.port == 0) {
    member.report.failure = "its address is unknown";
    return;
  }
  const auto done = [this, &member](const PeerClient::Result& result) {
    member.report = result.ok() ? status::ParseReport(result.replies) : status::NodeReport{.failure = result.failure};
    if (IsErrorOf(member.report.failure, ErrorKind::kNoAuth, ErrorKind::kNoPerm))
      member.report.failure = "set masteruser and masterauth to a user who may run INFO";
    if (--calls_left_ == 0) Publish();
  };
  ++calls_left_;
  calls_.push_back(services_.peers.Call(
      {.peer = address, .commands = status::ReportCommands(*survey_, member), .timeout_ms = kReportTimeoutMs}, done));
}

void StatusPage::Publish() {
  const std::unique_ptr<status::Survey> survey = std::move(survey_);
  const status::Overview overview = status::Assess(*survey);
  html_ = status::RenderHtml(overview, fmt::format("As {} saw it at {}.", own_name_, UtcText(loop_.now().unix_s())));
  text_ = status::RenderText(overview);
  const auto nodes = static_cast<int64_t>(survey->members.size());
  fresh_until_ms_ = loop_.now().mono_ms() + std::max(kPageFreshMinMs, nodes * kPageFreshPerNodeMs);
  for (const Waiting& waiting : std::exchange(waiting_, {})) waiting.respond(Page(waiting.format));
}

HttpServer::Response StatusPage::Page(Format format) const {
  if (format == Format::kText) return {.body = text_};
  return {.content_type = "text/html; charset=utf-8", .body = html_};
}

}  // namespace tessera
