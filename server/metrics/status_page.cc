#include "server/metrics/status_page.h"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <unistd.h>

#include <algorithm>
#include <utility>

#include "protocol/error_kind.h"
#include "server/acl/users.h"
#include "server/cluster/cluster_shell.h"
#include "server/cluster/migration/slot_migration.h"
#include "server/cluster/peer_request.h"
#include "server/cluster/shape/shape_shell.h"
#include "server/config/config.h"
#include "server/execution/offload/slice_scheduler.h"
#include "server/execution/permissions.h"
#include "server/metrics/activity_report.h"
#include "server/metrics/info.h"
#include "server/metrics/memory_profiler.h"
#include "server/net/event_loop.h"
#include "server/net/peer_client.h"
#include "server/status/html.h"
#include "server/status/units.h"

namespace tessera {
namespace {

constexpr int64_t kReportTimeoutMs = 1500, kMemoryTimeoutMs = 30'000;
// A survey costs each node one INFO. A large cluster is surveyed less often.
constexpr int64_t kPageFreshMinMs = 2000, kPageFreshPerNodeMs = 20;
// If more requests wait than the HTTP server has connections, some belong to connections that are closed.
constexpr size_t kWaitingRequestsMax = 64;
constexpr size_t kJobsMax = 16;

constexpr const char* kLoginHelp =
    "Log in as an ACL user that has a password. For requirepass, the user is 'default'. To create a user for this "
    "page:\n\n"
    "    ACL SETUSER viewer on >PASSWORD %R~* +latency|report +memory|prefixes +slowlog|get +client|list\n";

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

// Empty if the page accepts logins.
std::string_view WhyLoginIsOff(const config::Config& config) {
  if (config.metrics_login == config::MetricsLogin::kNo) return "Logins are off: metrics-login is no\n";
  const bool needs_certificate =
      config.port == 0 && config.tls_port != 0 && config.tls_auth_clients == config::TlsAuthClients::kYes;
  if (config.metrics_login == config::MetricsLogin::kAuto && needs_certificate && !config.metrics_tls)
    return "Logins are off, because clients need a certificate. Set metrics-tls yes, or metrics-login yes\n";
  return {};
}

std::string LoginName(const HttpServer::Request& request) { return request.user.empty() ? "default" : request.user; }

// A user without a password does not count: a server without one relies on its data port being out of reach.
std::shared_ptr<const acl::User> LogIn(const Services& services, const HttpServer::Request& request) {
  if (request.password.empty()) return nullptr;
  Session session(0);
  session.peer = request.peer;
  session.created_us = session.last_interaction_us = MonotonicUs();
  const bool is_known = services.permissions.LogIn(session, LoginName(request), request.password, "AUTH");
  return is_known && !session.user->has_no_password() ? session.user : nullptr;
}

}  // namespace

// One survey, and then its pages.
struct StatusPage::Job {
  HttpServer::Response Page(View view) const {
    if (view == View::kText) return {.body = text};
    return {.content_type = "text/html; charset=utf-8", .body = html};
  }

  void Ask(PeerClient& peers, PeerClient::Request request, const auto& done) {
    ++answers_left;
    calls.push_back(peers.Call(std::move(request), done));
  }

  Viewer viewer;
  PeerClient::Command login;  // AUTH; empty without a user
  status::PageView page;
  status::Survey survey;
  std::vector<status::Member*> unasked;
  std::string own_name;
  std::vector<std::unique_ptr<PeerCall>> calls;
  size_t answers_left = 1;
  std::vector<std::pair<View, HttpServer::Respond>> waiting;
  std::string html, text;
  int64_t fresh_until_ms = INT64_MAX;
  std::unique_ptr<EventLoop::Timer> expiry;
};

HttpServer::Response StatusPage::Get(View view, const HttpServer::Request& request) {
  const bool needs_login = view == View::kLogin || view == View::kMemory;
  const std::string_view refusal = WhyLoginIsOff(services_.config);
  if (needs_login && !refusal.empty()) return {.status = 403, .body = std::string(refusal)};
  // On a public page, the login may be meant for a proxy in front of this port. A wrong one does not hide the page, and
  // an unknown name does not count as a failed AUTH.
  const bool logs_in = refusal.empty() && (needs_login || services_.users.Find(LoginName(request)) != nullptr);
  const std::shared_ptr<const acl::User> user = logs_in ? LogIn(services_, request) : nullptr;
  if (user == nullptr && needs_login) return {.status = 401, .body = kLoginHelp};
  const Viewer viewer = user != nullptr ? Viewer(services_, user) : Viewer();
  if (view == View::kMemory && !viewer.measures_memory())
    return {.status = 403, .body = "This user needs +memory|prefixes\n"};
  PeerClient::Command login;
  if (user != nullptr) login = {"AUTH", std::string(user->name()), std::string(request.password)};

  ForgetOldJobs();
  const JobKey key = {view == View::kMemory, fmt::format("{}", fmt::join(login, " ")),
                      user != nullptr ? services_.users.changes() : 0};
  if (user != nullptr && !jobs_.contains(key) && jobs_.size() >= kJobsMax)
    return {.status = 503, .body = "Too many users at once\n"};
  std::shared_ptr<Job>& job = jobs_[key];
  if (job == nullptr) {
    job = std::make_shared<Job>(
        Job{.viewer = viewer, .login = login, .page = {.user = user != nullptr ? user->name() : ""}});
    if (view == View::kMemory) job->page.memory_report.emplace();
    StartSurvey(job);
  }
  if (job->answers_left == 0) return job->Page(view);
  return {.later = [&waiting = job->waiting, view](HttpServer::Respond respond) {
    if (waiting.size() == kWaitingRequestsMax) waiting.erase(waiting.begin());
    waiting.emplace_back(view, std::move(respond));
  }};
}

void StatusPage::ForgetOldJobs() {
  std::erase_if(jobs_, [this](const auto& job) { return job.second->fresh_until_ms <= loop_.now().mono_ms(); });
}

void StatusPage::StartSurvey(const std::shared_ptr<Job>& job) {
  const config::Config& config = services_.config;
  const std::string info = RenderInfo(services_, loop_.now(), {});
  const std::string nodes = services_.cluster != nullptr ? services_.cluster->core().NodesText(
                                                               loop_.now().mono_ms(), {.tls = config.tls_cluster})
                                                         : "";
  const status::Address own = {HostName(), static_cast<uint16_t>(config.port != 0 ? config.port : config.tls_port)};
  job->survey = status::ListMembers(own, info, nodes);
  if (services_.cluster != nullptr) job->survey.plan = PlanOf(services_.cluster->shape().Status());
  for (status::Member& member : job->survey.members) {
    if (member.is_first || (services_.bus != nullptr && member.id == services_.bus->core().self().view())) {
      job->own_name = member.address.Text();
      member.report = OwnReport(info, nodes);
      member.report.activity = std::make_shared<const status::NodeActivity>(
          ReportActivity(services_, loop_.now(), job->viewer.sees_activity() ? job->viewer : Viewer()));
      member.report.requests_per_s = member.report.activity->requests_per_s;
      if (job->page.memory_report && member.role == status::Member::Role::kPrimary) MeasureOwnMemory(job);
    } else if (member.is_queried) {
      job->unasked.push_back(&member);
    }
  }
  OnAnswer(*job);
}

void StatusPage::MeasureOwnMemory(const std::shared_ptr<Job>& job) {
  const auto profiler = std::make_shared<MemoryProfiler>(services_, job->viewer, MemoryProfiler::kDefaultSamples);
  ++job->answers_left;
  services_.scheduler.Add([this, profiler, weak_job = std::weak_ptr(job)] {
    const std::shared_ptr<Job> running = weak_job.lock();
    if (running == nullptr) return false;
    const Slice slice;
    if (!profiler->Step([&slice] { return slice.IsOver(); })) return true;
    if (auto& sum = running->page.memory_report) sum->Add(profiler->Finish());
    OnAnswer(*running);
    return false;
  });
}

// The node may not be able to log in to itself.
status::NodeReport StatusPage::OwnReport(const std::string& info, const std::string& cluster_nodes) const {
  using Type = protocol::Reply::Type;
  const protocol::Reply replies[] = {
      {.type = Type::kBulk, .text = info}, {}, {.type = Type::kBulk, .text = cluster_nodes}, {}};
  status::NodeReport report = status::ParseReport(replies);
  report.clock_lead_s = 0;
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

void StatusPage::Query(Job& job, status::Member& member) {
  const PeerAddress address = AddressOf(member);
  if (address.host.empty() || address.port == 0) {
    member.report.failure = "its address is unknown";
    return;
  }
  const auto done = [this, &job, &member](const PeerClient::Result& result) {
    member.report = result.ok() ? status::ParseReport(result.replies)
                                : status::NodeReport{.failure = result.failure, .is_silent = result.timed_out};
    if (IsErrorOf(member.report.failure, ErrorKind::kNoAuth, ErrorKind::kNoPerm))
      member.report.failure = "set masteruser and masterauth to a user who may run INFO";
    if (result.ok() && services_.is_standalone())
      ReadActivity(status::Fields::OfInfo(result.replies.back().text), member.report);
    status::CompareClock(UnixUs(), member.report);
    if (!job.login.empty()) QueryAsUser(job, member);
    OnAnswer(job);
  };
  auto commands = status::ReportCommands(job.survey, member);
  // The primary of a single server may be Redis 6, whose INFO takes only one section.
  if (services_.is_standalone()) {
    commands.push_back({"INFO", "activity"});
  } else {
    commands.front() = {"INFO", "default", "activity"};
  }
  job.Ask(services_.peers, {.peer = address, .commands = commands, .timeout_ms = kReportTimeoutMs}, done);
}

void StatusPage::QueryAsUser(Job& job, status::Member& member) {
  const bool measures = job.page.memory_report.has_value();
  const bool may_report = member.report.activity != nullptr || member.report.refused;
  if (measures ? member.role != status::Member::Role::kPrimary : !may_report) return;
  const auto done = [this, &job, &member](const PeerClient::Result& result) {
    if (!result.ok() || result.replies[0].IsError()) {
      job.page.gap = fmt::format("The keys of {} are missing: {}", NameOf(member),
                                 result.ok() ? result.replies[0].text : result.failure);
    } else if (auto& sum = job.page.memory_report) {
      sum->Add(status::MemoryProfile::FromReply(result.replies[0]));
    } else {
      ReadActivity(status::Fields::OfInfo(result.replies[0].text), member.report);
    }
    OnAnswer(job);
  };
  using Command = PeerClient::Command;
  // A failed setup ends the call. After a failed login, the command would run as the node's default user.
  job.Ask(services_.peers,
          {.peer = AddressOf(member),
           .commands = {measures ? Command{"MEMORY", "PREFIXES"} : Command{"LATENCY", "REPORT"}},
           .setup = {job.login},
           .timeout_ms = measures ? kMemoryTimeoutMs : kReportTimeoutMs,
           .pooled = false,
           .login = ""},
          done);
}

void StatusPage::OnAnswer(Job& job) {
  --job.answers_left;
  while (!job.unasked.empty() && job.answers_left < status::Survey::kParallelQueriesMax) {
    Query(job, *job.unasked.back());
    job.unasked.pop_back();
  }
  if (job.answers_left != 0) return;
  const status::Survey survey = std::exchange(job.survey, {});
  const status::Overview overview = status::Assess(survey);
  job.page.source = fmt::format("As {} saw it at {}.", job.own_name, status::UtcText(loop_.now().unix_s()));
  job.html = status::RenderHtml(survey, overview, job.page);
  job.text = status::RenderText(overview);
  const int64_t fresh_ms = std::max(kPageFreshMinMs, std::ssize(survey.members) * kPageFreshPerNodeMs);
  job.fresh_until_ms = loop_.now().mono_ms() + fresh_ms;
  job.expiry = loop_.After(static_cast<int>(2 * fresh_ms), [this] { ForgetOldJobs(); });  // it holds a password
  for (const auto& [view, respond] : std::exchange(job.waiting, {})) respond(job.Page(view));
}

}  // namespace tessera
