#include "server/cluster/shape/shape_shell.h"

#include <fmt/format.h>

#include <algorithm>
#include <cerrno>
#include <tuple>
#include <utility>

#include "persistence/files/atomic_file.h"
#include "server/base/one_line.h"
#include "server/base/random.h"
#include "server/cluster/bus/node_address.h"
#include "server/cluster/bus/passwords.h"
#include "server/cluster/bus/proof.h"
#include "server/cluster/cluster_shell.h"
#include "server/cluster/migration/slot_exports.h"
#include "server/cluster/migration/slot_migration.h"
#include "server/cluster/own_host.h"
#include "server/cluster/settings/settings_shell.h"
#include "server/config/options.h"
#include "server/config/text_file.h"
#include "server/durability/durability.h"
#include "server/execution/eviction.h"
#include "server/execution/execution_unit.h"
#include "server/execution/server_state.h"
#include "server/records/log.h"
#include "server/records/stats.h"
#include "server/replication/replication.h"
#include "server/scripting/scripts.h"
#include "server/store/keyspace.h"
#include "server/threads/small_files.h"

namespace tessera {
namespace {

namespace shape = cluster::shape;

constexpr int64_t kPlanRequestTimeoutMs = 2000;
constexpr int64_t kPauseAfterFailureMs = 3000;
constexpr int64_t kLoginKeptMs = 10'000;

std::string PlanProof(std::string_view kind, std::string_view nonce, std::string_view text, const std::string& key) {
  return ProofOf(fmt::format("{} {} {}{}", kind, nonce.size(), nonce, text), key);
}

// The key of one of the proofs, if it is among `keys`.
std::optional<std::string> KeyOfProofs(std::string_view kind, std::string_view nonce, std::string_view text,
                                       std::string_view proofs, std::span<const std::string> keys) {
  proofs = proofs.substr(0, cluster::Passwords::kKeysMax * kProofBytes);
  for (const std::string& key : keys) {
    const std::string expected = PlanProof(kind, nonce, text, key);
    for (size_t at = 0; at < proofs.size(); at += kProofBytes)
      if (IsSameProof(expected, proofs.substr(at, kProofBytes))) return key;
  }
  return std::nullopt;
}

shape::Shape ShapeIn(const config::Config& config) {
  return {static_cast<int>(config.cluster_shards), static_cast<int>(config.cluster_replicas_per_shard)};
}

shape::Durability DurabilityIn(const config::Config& config) {
  using shape::Persistence;
  const bool always = config.appendfsync == config::AppendFsync::kAlways;
  return {.target_sync_replicas = static_cast<int>(config.target_sync_replicas),
          .min_sync_replicas = config.target_sync_replicas != 0 ? static_cast<int>(config.min_sync_replicas) : 0,
          .min_replicas_to_write = static_cast<int>(config.min_replicas_to_write),
          .persistence = config.appendonly     ? (always ? Persistence::kAofAlways : Persistence::kAof)
                         : config.save.empty() ? Persistence::kNone
                                               : Persistence::kSnapshots};
}

void ReplaceFunctions(Services& services, const std::vector<protocol::Reply>& codes) {
  std::vector<std::string> libraries;
  services.unit.Begin();
  const std::string_view flush[] = {"FUNCTION", "FLUSH"};
  services.unit.Propagate(0, flush);
  for (const protocol::Reply& code : codes) {
    const std::string_view load[] = {"FUNCTION", "LOAD", libraries.emplace_back(code.text)};
    services.unit.Propagate(0, load);
  }
  services.scripts.functions().Take(libraries, /*flush=*/true);
  ++services.stats.dirty;
  services.unit.End();
}

// Empty if the command has succeeded.
std::string FailureOf(const PeerClient::Result& result) {
  if (!result.ok()) return OneLine(result.failure);
  return result.replies.back().IsError() ? OneLine(result.replies.back().text) : std::string();
}

}  // namespace

ShapeShell::ShapeShell(EventLoop& loop, persistence::FileSystem& files, Services& services)
    : loop_(loop), files_(files), services_(services), memory_(services), resolver_(loop) {}

std::string ShapeShell::Path() const { return services_.config.cluster_config_file + ".shape"; }

Error ShapeShell::Start(cluster::Core& core) {
  const config::Config& config = services_.config;
  if (!config.cluster_join_secret_file.empty()) {
    const auto text = persistence::ReadFile(files_, config.cluster_join_secret_file);
    if (!text.ok()) return fmt::format("Cannot read cluster-join-secret-file: {}", text.status().text());
    secret_from_file_ = config::SecretIn(*text);
    if (const std::string_view flaw = config::SecretFlaw(*text); !flaw.empty())
      log::Warning("Check the cluster-join-secret-file {}: {}", config.cluster_join_secret_file, flaw);
    if (secret_from_file_.empty())
      return fmt::format("The cluster-join-secret-file {} is empty", config.cluster_join_secret_file);
  }
  std::optional<shape::SavedState> saved;
  if (const auto text = persistence::ReadFile(files_, Path()); text.ok()) {
    if (!FromText(*text, last_saved_))
      return fmt::format("{} is damaged. Remove it: this node then takes the shape from the others", Path());
    saved = last_saved_;
  } else if (text.status().code() != ENOENT) {
    return fmt::format("Cannot read the declared shape: {}", text.status().text());
  }

  const shape::Shape configured = ShapeIn(config);
  agent_.emplace(core, saved, configured, loop_.now().unix_ms);
  FollowAgent();
  services_.eviction.SetRelief(
      [this] { return agent_->PlacesReplicas() && memory_.FreeImports(loop_.now().mono_ms()); });
  services_.options.Subscribe({"cluster-shards", "cluster-replicas-per-shard", "cluster-join-secret"},
                              [this](const config::Config& now, const config::Config& before) {
                                if (ShapeIn(now) != ShapeIn(before))
                                  log::Notice("Declaring the shape: {} shards with {} replicas each (user request)",
                                              now.cluster_shards, now.cluster_replicas_per_shard);
                                agent_->Declare(ShapeIn(now), loop_.now().unix_ms);
                                FollowAgent();
                                return std::string();
                              });
  return {};
}

void ShapeShell::DatasetLoaded() {
  loaded_ = true;
  FollowAgent();
}

void ShapeShell::AdjustCoreOptions(cluster::Options& options) const {
  if (!agent_) return;
  options.has_shape = agent_->active();
  options.spreads_voters = agent_->active() && services_.config.cluster_voters == config::ClusterVoters::kAuto;
  options.host = OwnHost(services_.config);
  options.abstains = agent_->Abstains();
  options.ignores_meet = agent_->active() && !Secret().empty();
  options.allow_replica_migration = services_.config.cluster_allow_replica_migration && !agent_->PlacesReplicas();
}

const std::string& ShapeShell::Secret() const {
  return services_.config.cluster_join_secret.empty() ? secret_from_file_ : services_.config.cluster_join_secret;
}

// A node with neither a join secret nor a password accepts the empty key, which every node has.
std::vector<std::string> ShapeShell::JoinKeys() const {
  if (!Secret().empty()) return {Secret()};
  std::vector<std::string> keys = NodePasswordHashes(services_);
  if (!NeedsPasswordToJoin(services_)) keys.insert(keys.begin(), "");
  return keys;
}

bool ShapeShell::MayLogInAt(const shape::Address& address) const {
  const auto is_there = [&](const cluster::NodeView* node) {
    return !InHandshake(*node) && node->endpoint.ip == address.ip &&
           (node->endpoint.port == address.port || node->endpoint.tls_port == address.port);
  };
  return logged_in_ms_.contains(address) || std::ranges::any_of(services_.cluster->core().all_nodes(), is_there);
}

shape::Local ShapeShell::Describe() const {
  const config::Config& config = services_.config;
  shape::Local local;
  local.now = loop_.now().mono_ms();
  local.zone = OneLine(config.availability_zone);
  local.host = OwnHost(config);
  memory_.Describe(local);
  local.durability = DurabilityIn(config);
  local.sync_eligible = config.sync_eligible;
  local.functions = services_.keyspace.functions().digest();
  local.indexes = services_.keyspace.section(store::kSearchIndexesSection).digest();
  local.has_join_secret = !Secret().empty();
  local.replaces_lost_shards = config.cluster_replace_lost_shards;
  local.colocates = config.cluster_colocate_slots;
  local.max_imbalance_percent = static_cast<int>(config.cluster_colocate_max_imbalance);
  local.used_together = UsedTogether();
  local.has_keys = services_.keyspace.size() != 0;
  local.loading = services_.replication.loading() || services_.durability.loading();
  // After a failover, a crash would lose what the append-only file lacks.
  local.link_up = services_.replication.primary_link_up() && !local.loading &&
                  !(config.appendonly && services_.durability.SyncedStreamOffset() < 0);
  local.busy = services_.server_state.is_shutting_down()  ? "is shutting down"
               : services_.cluster->settings().IsBehind() ? "is catching up with the shared settings"
                                                          : DescribeMigrations();
  return local;
}

std::string ShapeShell::DescribeMigrations() const {
  if (services_.replication.is_replica()) return {};
  if (functions_call_ != nullptr) return "is copying functions";
  if (!functions_problem_.empty() && loop_.now().mono_ms() - functions_failed_ms_ < kPauseAfterFailureMs)
    return "could not copy functions: " + functions_problem_;
  for (const auto& job : services_.cluster->migrations().entries()) {
    const bool exports = job->operation == SlotMigration::Operation::kExport;
    if (!job->ended()) return fmt::format("is {} {} slots", exports ? "sending" : "receiving", job->slots.count());
    const int64_t age_ms = loop_.now().unix_ms - job->updated_ms;
    if (exports && job->state == SlotMigration::State::kFailed && age_ms >= 0 && age_ms < kPauseAfterFailureMs)
      return "could not send slots: " + OneLine(job->message);
  }
  return {};
}

void ShapeShell::FetchFunctions(const shape::Address& address) {
  const auto done = [this](const std::vector<PeerClient::Result>& results) {
    const PeerClient::Result& result = results.front();
    const std::unique_ptr<PeerCall> ended = std::move(functions_call_);
    const cluster::NodeView& me = services_.cluster->core().me();
    // A library that a client has loaded meanwhile on a node with slots must stay.
    if (!me.is(cluster::kPrimary) || (me.slot_count > 0 && !services_.keyspace.functions().items().empty())) return;
    functions_problem_ = FailureOf(result);
    functions_failed_ms_ = loop_.now().mono_ms();
    if (functions_problem_.empty()) ReplaceFunctions(services_, result.replies.back().elements);
  };
  functions_call_ = CallAll({{address, {"CLUSTER", "SYNCPLAN", "FUNCTIONS"}}}, done);
}

void ShapeShell::WarnOfMissingSecret() {
  const bool missing = agent_->active() && Secret().empty() && !NeedsPasswordToJoin(services_);
  if (std::exchange(warned_of_secret_, missing) || !missing) return;
  log::Warning(
      "The declared shape has no join secret, so any node that reaches this cluster can join it and get its data. Set "
      "a password, or cluster-join-secret");
}

void ShapeShell::SaveIfChanged() {
  FileWorker& file = services_.small_files.shape;
  if (agent_->saved() == last_saved_ && (!save_fails_ || file.is_busy())) return;
  last_saved_ = agent_->saved();
  const auto save = [&files = files_, path = Path(), text = ToText(last_saved_)](const FileWorker::Progress& progress) {
    return Error(persistence::ReplaceFile(files, path, text, persistence::OpenMode::kCreate, progress).text());
  };
  file.Run(save, [this](const Error& error) {
    if (error && !save_fails_) log::Warning("Cannot save the declared shape: {}. Retrying", error.text());
    save_fails_ = static_cast<bool>(error);
  });
}

// After every call that may have changed the agent.
void ShapeShell::FollowAgent() {
  SaveIfChanged();
  WarnOfMissingSecret();
  config::Config& config = services_.options.mutable_config();
  if (const shape::Shape declared = agent_->declaration().shape; declared != ShapeIn(config)) {
    log::Notice("The cluster's declared shape is {} shards with {} replicas each", declared.shards, declared.replicas);
    config.cluster_shards = declared.shards;
    config.cluster_replicas_per_shard = declared.replicas;
  }

  const cluster::Options& current = services_.cluster->core().options();
  cluster::Options wanted = current;
  AdjustCoreOptions(wanted);
  const auto adjusted = [](const cluster::Options& options) {
    return std::tuple(options.has_shape, options.spreads_voters, options.host, options.abstains, options.ignores_meet,
                      options.allow_replica_migration);
  };
  if (adjusted(wanted) != adjusted(current)) {
    services_.cluster->RunDeferred([&](cluster::Core& core, int64_t now_ms, cluster::Effects& effects) {
      core.SetOptions(now_ms, wanted, effects);
      core.Announce(now_ms, effects);
    });
  }

  if (services_.cluster->core().IsClone()) return;
  const int64_t due_ms = loop_.now().mono_ms() + agent_->RoundPause();
  if (!loaded_ || in_round_ || !agent_->NeedsRounds() || (timer_ != nullptr && next_round_ms_ <= due_ms)) return;
  next_round_ms_ = due_ms;
  timer_ = loop_.After(agent_->RoundPause(), [this] { StartRound(); });
}

// ---- commands ----

std::string ShapeShell::Drain() {
  const bool was_draining = agent_->draining();
  std::string error = agent_->Drain(Describe());
  if (error.empty() && !was_draining) log::Notice("Draining this node (user request)");
  FollowAgent();
  return error;
}

void ShapeShell::CancelDrain() {
  agent_->CancelDrain();
  FollowAgent();
}

std::string ShapeShell::Pause(bool paused) {
  if (!agent_->active()) return "ERR there is no plan without a declared shape: set cluster-shards";
  log::Notice("{} the cluster plan (user request)", paused ? "Pausing" : "Resuming");
  agent_->Pause(paused, loop_.now().unix_ms);
  FollowAgent();
  return {};
}

void ShapeShell::OnConfigRewritten(shape::Shape shape) {
  agent_->OnConfigRewritten(shape);
  FollowAgent();
}

void ShapeShell::OnReset() {
  agent_->OnReset();
  FollowAgent();
}

void ShapeShell::DirectoryReplaced() {
  last_saved_ = {};
  SaveIfChanged();
}

// ---- requests of other nodes ----

ShapeShell::SignedReport ShapeShell::Serve(Caller caller, std::string_view request_text, std::string_view nonce,
                                           std::string_view proofs, const Session& session) {
  const std::optional<std::string> key = KeyOfProofs("request", nonce, request_text, proofs,
                                                     caller == Caller::kJoining ? JoinKeys() : std::vector{Secret()});
  if (!key && caller == Caller::kJoining && NeedsPasswordToJoin(services_))
    return {"ERR its password or its cluster-join-secret differs from this node's", {}, {}};
  shape::Request request;
  if (!FromText(request_text, request)) return {"ERR malformed request", {}, {}};
  if (!loaded_) return {"LOADING it is loading its data", {}, {}};
  if (key) {
    const auto address = agent_->NoteCaller(loop_.now().mono_ms(), request, ParseNodeAddress(session.peer).host);
    const bool has_sent_password = caller == Caller::kLoggedIn && (!key->empty() || NeedsPasswordToJoin(services_));
    if (address && has_sent_password) logged_in_ms_[*address] = loop_.now().mono_ms();
  }
  const shape::Report report = agent_->Serve(Describe(), request, ParseNodeAddress(session.local).host);
  FollowAgent();
  const bool is_forming = agent_->active() && report.owners == 0;
  if (is_forming && std::exchange(saved_members_, report.members) != report.members)
    members_ticket_ = services_.cluster->RequestSave();
  const std::string text = ToText(report);
  return {
      {}, text, PlanProof("report", nonce, text, key.value_or(Secret())), is_forming ? members_ticket_ : SaveTicket()};
}

std::string ShapeShell::TakeStep(std::string_view request_text) {
  shape::Request request;
  if (!FromText(request_text, request)) return "ERR malformed request";
  if (!loaded_) return "LOADING it is loading its data";
  ClusterShell& shell = *services_.cluster;
  const shape::Agent::Outcome outcome = shell.Run([&](cluster::Core&, int64_t, cluster::Effects& effects) {
    return agent_->TakeStep(Describe(), request, effects);
  });
  const cluster::NodeView* target = shell.core().Find(request.step.other.view());
  if (outcome.exports.any() && target != nullptr) shell.exports().Begin(outcome.exports, *target, {});
  if (outcome.functions_from) FetchFunctions(*outcome.functions_from);
  FollowAgent();
  return outcome.error;
}

// ---- rounds ----

void ShapeShell::StartRound() {
  if (in_round_) return;  // a timer that was replaced after it had expired
  // A clone's requests would pass its declaration on to the original's cluster.
  if (!agent_->NeedsRounds() || services_.cluster->core().IsClone()) return Rest();
  in_round_ = true;
  const auto begin = [this](const Error&) { agent_->NeedsSeeds() ? ResolveSeeds() : RequestReports(std::nullopt); };
  FileWorker& file = services_.small_files.shape;
  file.is_busy() ? file.Await(begin) : begin({});
}

void ShapeShell::ResolveSeeds() {
  const config::Config& config = services_.config;
  const std::vector<std::string> names = SplitNodeAddresses(config.cluster_seeds);
  if (names.empty()) return RequestReports(shape::Seeds{{}, "cluster-seeds is not set"});
  const auto own_port = static_cast<uint16_t>(config.tls_cluster ? config.tls_port : config.port);
  const auto seeds = std::make_shared<shape::Seeds>();
  const auto missing = std::make_shared<size_t>(names.size());
  // A slow name server must not hold up repairs.
  timer_ = loop_.After(kPlanRequestTimeoutMs, [this, seeds, missing] {
    if (std::exchange(*missing, 0) == 0) return;
    resolver_.Cancel();
    RequestReports(shape::Seeds{seeds->addresses, "the names in cluster-seeds were not resolved in time"});
  });
  for (const std::string& name : names) {
    const NodeAddress seed = ParseNodeAddress(name);
    resolver_.Resolve(seed.host, [=, this](const std::vector<std::string>& ips, const std::string& error) {
      if (ips.empty()) seeds->problem = fmt::format("the seed {} has no address: {}", name, OneLine(error));
      for (const std::string& ip : ips) seeds->addresses.push_back({ip, seed.port.value_or(own_port)});
      if (--*missing == 0) RequestReports(*seeds);
    });
  }
}

std::unique_ptr<PeerCall> ShapeShell::CallAll(Calls calls, std::function<void(std::vector<PeerClient::Result>)> done) {
  std::vector<PeerClient::Request> requests;
  for (auto& [address, command, logs_in] : calls)
    requests.push_back({.peer = {.host = address.ip, .port = address.port, .tls = services_.config.tls_cluster},
                        .commands = {std::move(command)},
                        .timeout_ms = kPlanRequestTimeoutMs,
                        .login = logs_in ? std::nullopt : std::optional<std::string>("")});
  return services_.peers.CallAll(std::move(requests), std::move(done));
}

void ShapeShell::RequestReports(std::optional<shape::Seeds> seeds) {
  timer_.reset();
  const std::vector<shape::Address> targets = agent_->BeginRound(Describe(), std::move(seeds));
  if (targets.empty()) return EndRound({});
  const std::string nonce = RandomId();
  shape::Request request = agent_->MakeRequest();
  const std::string text = ToText(request);
  const PeerClient::Command report = {"CLUSTER", "SYNCPLAN", "REPORT",
                                      text,      nonce,      PlanProof("request", nonce, text, Secret())};
  request.verdict = {};  // it may be too long for a client that has not logged in
  const std::vector<std::string> join_keys = JoinKeys();
  PeerClient::Command join = {"CLUSTER", "SYNCJOIN", ToText(request), nonce, ""};
  for (const std::string& key : join_keys) join.back() += PlanProof("request", nonce, join[2], key);

  std::erase_if(logged_in_ms_,
                [this](const auto& entry) { return loop_.now().mono_ms() - entry.second > kLoginKeptMs; });
  const bool has_login = !services_.peers.LoginCommand().empty();
  Calls calls;
  std::vector<bool> is_trusted;
  for (const shape::Address& target : targets) {
    is_trusted.push_back(MayLogInAt(target));
    calls.push_back(is_trusted.back() || !has_login ? Call{target, report} : Call{target, join, /*logs_in=*/false});
  }
  call_ = CallAll(std::move(calls), [this, targets, nonce, is_trusted, join_keys](const auto& results) {
    const std::vector secret = {Secret()};
    std::vector<shape::Answer> answers;
    for (size_t i = 0; i < results.size(); ++i) {
      answers.push_back(ReadAnswer(results[i], nonce, is_trusted[i] ? secret : join_keys));
      answers.back().address = targets[i];
    }
    EndRound(answers);
  });
}

shape::Answer ShapeShell::ReadAnswer(const PeerClient::Result& result, std::string_view nonce,
                                     std::span<const std::string> keys) const {
  shape::Answer answer;
  answer.problem = FailureOf(result);
  if (!answer.problem.empty()) return answer;
  const std::vector<protocol::Reply>& parts = result.replies.back().elements;
  shape::Report report;
  if (parts.size() < 2 || !FromText(parts[0].text, report)) {
    answer.problem = "its report is malformed";
    return answer;
  }
  answer.proven = KeyOfProofs("report", nonce, parts[0].text, parts[1].text, keys).has_value();
  answer.report = std::move(report);
  return answer;
}

void ShapeShell::EndRound(const std::vector<shape::Answer>& answers) {
  const std::vector<shape::Order> orders =
      services_.cluster->Run([&](cluster::Core&, int64_t, cluster::Effects& effects) {
        return agent_->EndRound(Describe(), answers, effects);
      });
  if (orders.empty()) return Rest();
  std::vector<std::string> errors;
  Calls calls;
  for (const shape::Order& order : orders) {
    if (order.request.step.node == services_.cluster->core().self()) {
      errors.push_back(TakeStep(ToText(order.request)));
    } else {
      // A step that arrives twice is refused the second time, so it is safe to use a pooled connection.
      calls.push_back({order.address, {"CLUSTER", "SYNCPLAN", "STEP", ToText(order.request)}});
    }
  }
  auto done = [this, errors](const std::vector<PeerClient::Result>& results) mutable {
    for (const PeerClient::Result& result : results) errors.push_back(FailureOf(result));
    agent_->OnOrdersAnswered(errors);
    Rest();
  };
  if (calls.empty()) return done({});
  call_ = CallAll(std::move(calls), std::move(done));
}

bool ShapeShell::AwaitsReports() const {
  return loaded_ && agent_->AwaitsReports() && !services_.cluster->core().IsClone();
}

void ShapeShell::Rest() {
  in_round_ = false;
  timer_.reset();
  FollowAgent();
  if (AwaitsReports()) return;
  for (const auto& done : std::exchange(report_waiters_, {})) done();
}

}  // namespace tessera
