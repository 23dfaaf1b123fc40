#include "server/cluster/settings/settings_shell.h"

#include <fmt/format.h>

#include <algorithm>
#include <cerrno>
#include <limits>
#include <ranges>
#include <utility>

#include "cluster/bus/message.h"
#include "persistence/files/atomic_file.h"
#include "protocol/error_kind.h"
#include "protocol/request_writer.h"
#include "server/base/clock.h"
#include "server/base/one_line.h"
#include "server/base/random.h"
#include "server/clients/clients.h"
#include "server/cluster/cluster_shell.h"
#include "server/cluster/peer_request.h"
#include "server/cluster/settings/shared_changes.h"
#include "server/config/options.h"
#include "server/config/supervision.h"
#include "server/durability/durability.h"
#include "server/records/log.h"
#include "server/threads/small_files.h"

namespace tessera {
namespace {

namespace settings = cluster::settings;

constexpr int kSettingsTickMs = 100;
constexpr int64_t kSettingsRequestTimeoutMs = 5000, kApplyRetryMs = 5000, kAnnounceDigestsMs = 1000;
// Every node is behind for a moment during a change, and must stay ready.
constexpr int64_t kBehindToleratedMs = 3000;
// Below the least proto-max-bulk-len.
constexpr size_t kPieceBytes = 512 << 10;
constexpr size_t kFormerLoginsMax = 8;

// In Saved::last_applied while the AOF is being turned on: the base of the outdated AOF, or empty if there is none.
constexpr char kOutdatedAofBase[] = "outdated-aof-base";

// None if the manifest cannot be read.
std::optional<std::string> AofBaseOnDisk(persistence::FileSystem& files, const config::Config& config) {
  bool single_file_pending = false;
  const auto manifest = persistence::ReadAofManifest(files, AppendOnlyFile::PathsOf(config), &single_file_pending);
  if (!manifest.ok()) return std::nullopt;
  return manifest->base.value_or(persistence::AofPart()).name;
}

std::string SharedPathOf(const config::Config& config) { return config.cluster_config_file + ".shared"; }

bool IsLoginRefused(std::string_view text) {
  return text.starts_with("AUTH failed") || IsErrorOf(text, ErrorKind::kNoAuth, ErrorKind::kNoPerm);
}

// This is much cheaper than listing the members, and is false nearly all the time.
bool MayDifferFromOthers(const cluster::Core& core, const cluster::SettingsStamp& own) {
  return std::ranges::any_of(core.nodes(), [&own](const auto& entry) {
    const cluster::NodeView& node = entry.second;
    if ((node.abilities & cluster::kHasSettings) == 0) return false;
    return !node.settings || !node.settings->in_use() || node.settings->stamp != own;
  });
}

}  // namespace

void TakeSharedAppendOnly(persistence::FileSystem& files, config::Options& options) {
  config::Config& config = options.mutable_config();
  if (!config.has_bus()) return;
  const auto bytes = persistence::ReadFile(files, SharedPathOf(config));
  settings::Saved saved;
  if (!bytes.ok() || !Decode(*bytes, saved) || !saved.state.entries.contains(shared::kAppendOnly)) return;
  const auto stated = options.stated().find("appendonly");
  if (stated != options.stated().end() && IsEdited(saved, shared::kAppendOnly, stated->second)) return;
  if (shared::IsTemporary(saved.state.entries, *saved.state.entries.find(shared::kAppendOnly))) return;
  // The files fit the value that the node had last. A newer one is applied after they are loaded.
  if (const auto last = saved.last_applied.find(shared::kAppendOnly); last != saved.last_applied.end()) {
    config.appendonly = last->second == "yes";
    config.states_persistence = true;
  }
  // The process ended before the new AOF had its base, so the RDB file still has the data.
  const auto outdated = saved.last_applied.find(kOutdatedAofBase);
  if (outdated != saved.last_applied.end() && outdated->second == AofBaseOnDisk(files, config))
    config.appendonly = false;
}

SettingsShell::SettingsShell(EventLoop& loop, persistence::FileSystem& files, Services& services, ClusterShell& shell)
    : loop_(loop),
      files_(files),
      services_(services),
      shell_(shell),
      edits_(services),
      local_(services,
             [this](const shared::Entries::value_type& entry) {
               return edits_.Overrides(entry.first) ? nullptr : shared::InForce(state().entries, entry, live_since_);
             }),
      differences_(services.users, services.options, services.keyspace) {}

Error SettingsShell::Start() {
  const std::string path = SharedPathOf(services_.config);
  settings::Saved saved;
  if (const auto bytes = persistence::ReadFile(files_, path); bytes.ok()) {
    if (!Decode(*bytes, saved))
      return fmt::format("{} is damaged. Remove it: this node then gets the shared settings from the others", path);
  } else if (bytes.status().code() != ENOENT) {
    return fmt::format("Cannot read the shared settings: {}", bytes.status().text());
  }
  was_member_ = shell_.core().nodes().size() > 1;
  if (was_member_ && saved.state.stamp.version == 0) local_.SkipMissedFlush();
  edits_.Start(saved);
  started_ms_ = MonotonicUs() / 1000;
  awaits_edits_ = !edits_.pending().empty();
  agent_.emplace(static_cast<settings::Host&>(*this), std::move(saved), RandomSeed());
  Report();
  // A server joins a group inside CONFIG SET, where no subscriber can be added.
  loop_.Post([this] {
    services_.options.Subscribe({"appendonly"}, [this](const config::Config& now, const config::Config& before) {
      if (now.appendonly && !before.appendonly && state().entries.contains(shared::kAppendOnly))
        if (const auto base = AofBaseOnDisk(files_, now)) agent_->ChangeSaved().last_applied[kOutdatedAofBase] = *base;
      NoteAppendOnly();
      return std::string();
    });
  });
  loop_.Every(kSettingsTickMs, [this] { Tick(); });
  return {};
}

void SettingsShell::ApplyBeforeLoading() {
  static_cast<void>(Apply(state()));  // it logs the failures
  Tick();
}

void SettingsShell::DatasetLoaded() {
  local_.EndStart();
  static_cast<void>(Apply(state()));
}

void SettingsShell::Tick() {
  const int64_t now_ms = loop_.now().mono_ms();
  if (!state().entries.empty() && (local_.HasNewWork() || (retry_ms_ != 0 && now_ms >= retry_ms_)))
    static_cast<void>(Apply(state()));
  if (agent_->saved().last_applied.contains(kOutdatedAofBase) && services_.durability.SyncedStreamOffset() >= 0)
    agent_->ChangeSaved().last_applied.erase(kOutdatedAofBase);
  LearnLiveEntries();
  agent_->Tick(now_ms);
  // The others may have had the same edit, and can then no longer log in here. A proposal fetches their entries.
  if (!edits_.pending().empty() && now_ms >= next_edits_ms_ && (agent_->caught_up() || IsBehind())) ShareEdits();
  const bool is_behind = MayDifferFromOthers(shell_.core(), state().stamp) && IsBehind();
  behind_since_ms_ = !is_behind ? 0 : behind_since_ms_ != 0 ? behind_since_ms_ : now_ms;
  const bool lags = is_behind && now_ms - behind_since_ms_ > kBehindToleratedMs;
  // An old password must not give access to the data in the meantime.
  const bool knows_of_settings = state().stamp.version != 0 || is_behind || (was_member_ && agent_->pending());
  SetCatchingUp(lags || awaits_edits_ || AwaitsReports() || (!agent_->caught_up() && knows_of_settings));
  Report();
}

void SettingsShell::LearnLiveEntries() {
  const uint64_t before = live_since_;
  for (const cluster::NodeView* node : shell_.core().all_nodes())
    if (node->settings && node->settings->stamp.origin == state().stamp.origin && state().stamp.origin != 0)
      live_since_ = std::min(live_since_, node->settings->live_since);
  if (live_since_ != before) static_cast<void>(Apply(state()));
}

Error SettingsShell::BuildEdits(const ConfigurationEdits::Values& all, const shared::State& state,
                                shared::Change& change) {
  edits_.DropOvertaken(state.entries);
  ConfigurationEdits::Values edits = all;
  std::erase_if(edits, [this](const auto& edit) { return !edits_.pending().contains(edit.first); });
  const auto body_of = [&](std::string_view name) { return shared::OptionInForce(state.entries, name, live_since_); };
  std::vector<std::string_view> command = {"CONFIG", "SET"};
  for (const auto& [entry, value] : edits) {
    const std::string_view name = shared::OwnName(entry);
    if (!shared::IsOfKind(entry, shared::kOption)) continue;
    const std::string* body = body_of(name);
    // A temporary value that has ended needs no successor.
    if (body != nullptr ? *body != value : config::Options::IsSensitive(name))
      command.insert(command.end(), {name, value});
  }
  // The nodes that still have the old configuration must log in with the new password too.
  const config::Config& config = services_.config;
  const auto password = edits.find("orequirepass");
  const bool logs_in_as_default = config.masteruser.empty() || config.masteruser == "default";
  if (password != edits.end() && !edits.contains("omasterauth") && logs_in_as_default && !config.masterauth.empty())
    command.insert(command.end(), {"masterauth", password->second});
  protocol::Reply reply;
  if (command.size() > 2)
    if (Error error = shared::FindBuilder("config|set")({services_, command, state, change, reply, live_since_}))
      return error;
  for (const auto& [entry, rules] : edits)
    if (shared::IsOfKind(entry, shared::kUser)) change.bodies[entry] = rules;
  return {};
}

void SettingsShell::ShareEdits() {
  next_edits_ms_ = std::numeric_limits<int64_t>::max();
  const ConfigurationEdits::Values edits = edits_.pending();
  const auto done = [this, edits](const Error& error) {
    awaits_edits_ = false;
    next_edits_ms_ = loop_.now().mono_ms() + (error ? kApplyRetryMs : 0);
    if (error) return OnEditsRefused(edits, error);
    edits_failure_.clear();
    for (const std::string& entry : edits | std::views::keys)
      if (edits_.pending().contains(entry))
        log::Notice("All nodes now have the {} {} of this node's changed configuration",
                    shared::IsOfKind(entry, shared::kUser) ? "user" : "option", OneLine(shared::OwnName(entry)));
    edits_.OnShared(edits);
    static_cast<void>(Apply(state()));
    agent_->SaveIfChanged();
  };
  Propose(std::bind_front(&SettingsShell::BuildEdits, this, edits), done);
}

// The node then follows its own configuration, as a single server does. The others may get the same edit.
void SettingsShell::OnEditsRefused(const ConfigurationEdits::Values& edits, const Error& error) {
  if (std::exchange(edits_failure_, error.text()) != error.text())
    log::Warning("The changes of this node's configuration are in effect only here: {}", OneLine(error.text()));
  edits_.DropOvertaken(state().entries);
  ChangedUsers changed;
  for (const auto& [entry, value] : edits) {
    if (!edits_.pending().contains(entry)) continue;
    local_.ApplyOwn(entry, value, changed);
    // Only an entry would undo the edit at the next start.
    if (!state().entries.contains(entry) && !SharesUser("default")) edits_.OnShared({{entry, value}});
  }
  EndOutdatedClients(services_, changed, nullptr);
}

void SettingsShell::RecordConfiguration() {
  edits_.Record(*agent_);
  agent_->SaveIfChanged();
}

std::function<void()> SettingsShell::BeforeWriting(ConfigurationEdits::File file) {
  const std::function<void()> confirm = edits_.BeforeWriting(file);
  RecordConfiguration();
  return [this, confirm] {
    confirm();
    RecordConfiguration();
  };
}

void SettingsShell::OnUsersRead(const acl::Users& users) {
  edits_.OnUsersRead(agent_->saved(), users);
  RecordConfiguration();
}

void SettingsShell::OnPasswordFileChanged(std::string_view option, const std::string& value) {
  edits_.OnPasswordFileChanged(option, value);
  RecordConfiguration();
}

// Any one node may know that the temporary options are still in force.
bool SettingsShell::AwaitsReports() const {
  constexpr int64_t kReportsAwaitedMs = 1000;
  if (loop_.now().mono_ms() - started_ms_ > kReportsAwaitedMs || live_since_ != shared::kNothingIsLive) return false;
  const auto is_silent = [](const cluster::NodeView* node) { return !node->settings && !node->gone; };
  const auto is_temporary = [this](const auto& entry) { return shared::IsTemporary(state().entries, entry); };
  return std::ranges::any_of(state().entries, is_temporary) &&
         std::ranges::any_of(shell_.core().all_nodes(), is_silent);
}

void SettingsShell::FollowAgent() {
  if (agent_->caught_up() && !IsBehind() && !awaits_edits_ && !AwaitsReports()) {
    LearnLiveEntries();
    behind_since_ms_ = 0;
    SetCatchingUp(false);
  }
  Report();
}

void SettingsShell::SetCatchingUp(bool catching_up) {
  if (shell_.catching_up() && !catching_up && state().stamp.version != 0)
    log::Notice("This node has the current shared settings (version {})", state().stamp.version);
  shell_.set_catching_up(catching_up);
}

// CONFIG SET on this node alone may have overridden the shared value.
void SettingsShell::NoteAppendOnly() {
  const std::string_view value = services_.config.appendonly ? "yes" : "no";
  const auto last = agent_->saved().last_applied.find(shared::kAppendOnly);
  if (last == agent_->saved().last_applied.end() || last->second == value) return;
  agent_->ChangeSaved().last_applied[last->first] = value;
  agent_->SaveIfChanged();
}

void SettingsShell::Report() {
  cluster::SettingsReport report = {.stamp = state().stamp, .pending = agent_->pending(), .live_since = live_since_};
  const int64_t now_ms = loop_.now().mono_ms();
  const bool is_urgent = report.stamp != announced_.stamp || report.pending != announced_.pending ||
                         report.live_since != announced_.live_since;
  const bool is_first = !shell_.core().me().settings;
  if (!is_first && !is_urgent && now_ms - described_ms_ < kAnnounceDigestsMs) return;
  described_ms_ = now_ms;
  differences_.Describe(shell_.core(), state().entries, report);
  if (!is_first && report == announced_) return;
  announced_ = report;
  shell_.RunDeferred([&](cluster::Core& core, int64_t, cluster::Effects& effects) {
    core.SetSettingsReport(report);
    if (!is_first) core.Announce(now_ms, effects);
  });
}

bool SettingsShell::SharesUser(std::string_view name) const {
  const std::string entry = shared::EntryName(shared::kUser, name);
  return state().entries.contains(entry) && !edits_.pending().contains(entry);
}

std::string SettingsShell::NotReadyReason() const {
  if (shell_.catching_up())
    return agent_->IsForeign() ? "it has the shared settings of another cluster. Reset it"
                               : "catching up with the shared settings";
  return agent_->HasCaughtUp() ? "" : "waiting for a majority to confirm the shared settings";
}

void SettingsShell::OnReset() {
  agent_->Reset();
  live_since_ = shared::kNothingIsLive;
  was_member_ = false;
  Tick();
}

void SettingsShell::DirectoryReplaced() {
  if (agent_->saved() != settings::Saved()) agent_->ChangeSaved();
}

// ---- commands ----

void SettingsShell::Propose(settings::Agent::Build build, settings::Agent::Done done) {
  loop_.Post([this, build = std::move(build), done = std::move(done)] {
    agent_->Tick(loop_.now().mono_ms());
    agent_->Propose(build, done);
  });
}

void SettingsShell::FindLacking(std::function<void(const Lacking&)> done) {
  const settings::Members members = CurrentMembers();
  std::vector<cluster::NodeId> asked = {members.self};
  for (const settings::Member& member : members.others)
    if (member.reachable && !member.unsupported && !state().entries.empty()) asked.push_back(member.id);
  const auto answers = std::make_shared<std::vector<Answer>>();
  const auto collect = [this, members, answers, count = asked.size(), done = std::move(done)](Answer answer) {
    answers->push_back(std::move(answer));
    if (answers->size() == count) done(LackingIn(members, *answers));
  };
  for (const cluster::NodeId& node : asked) Send({.kind = Request::Kind::kInspect, .receiver = node}, collect);
}

SettingsShell::Lacking SettingsShell::LackingIn(const settings::Members& members, const std::vector<Answer>& answers) {
  Lacking lacking;
  for (const std::string& entry : local_.Lacking(state().entries)) lacking[entry].push_back(NameOf(members.self));
  for (const settings::Member& member : members.others) {
    // For a node that does not answer, its last report on the bus counts.
    settings::Response known = {.stamp = member.stamp};
    if (const auto answer = std::ranges::find(answers, member.id, &Answer::node); answer != answers.end())
      known = answer->response.value_or(known);
    for (const auto& [name, entry] : state().entries)
      if (entry.version > known.stamp.version || known.stamp.era < state().stamp.era ||
          std::ranges::binary_search(known.lacking, name))
        lacking[name].push_back(NameOf(member.id));
  }
  return lacking;
}

void SettingsShell::Serve(const Request& request, const Session* caller, settings::Agent::Respond respond) {
  const bool inspects = request.kind == Request::Kind::kInspect;
  caller_ = caller;
  if (request.change) live_since_ = std::min(live_since_, request.base.version + 1);
  agent_->Serve(request, [this, inspects, respond = std::move(respond)](settings::Response response) {
    if (inspects) response.lacking = local_.Lacking(state().entries);
    loop_.Post([respond, response = std::move(response)] { respond(response); });
  });
  caller_ = nullptr;
  FollowAgent();
}

// ---- the agent's host ----

settings::Members SettingsShell::CurrentMembers() { return settings::Members::Of(shell_.core()); }

std::string SettingsShell::NameOf(const cluster::NodeId& id) {
  const cluster::NodeView* node = shell_.core().Find(id.view());
  if (node == nullptr || node->endpoint.ip.empty()) return id.str();
  const cluster::Endpoint& endpoint = node->endpoint;
  return fmt::format("{}:{}", endpoint.ip, endpoint.port != 0 ? endpoint.port : endpoint.tls_port);
}

void SettingsShell::Save(const settings::Saved& saved, std::function<void(const Error&)> done) {
  FileWorker& file = services_.small_files.shared_settings;
  file.Run([&files = files_, path = SharedPathOf(services_.config), saved](const FileWorker::Progress& progress) {
    const persistence::Status status =
        persistence::ReplaceFile(files, path, Encode(saved), persistence::OpenMode::kCreateSecret, progress);
    return status.ok() ? Error() : Error(status.reason());
  });
  file.Await([this, done = std::move(done)](const Error& error) {
    const std::string reason = error.code() == ErrorCode::kUnavailable ? "the disk does not respond" : error.text();
    if (error && !save_fails_)
      log::Warning("Cannot save the shared settings in {}: {}. They are in effect nevertheless. Retrying",
                   SharedPathOf(services_.config), reason);
    if (!error && save_fails_) log::Notice("The shared settings are saved again");
    save_fails_ = static_cast<bool>(error);
    done(error ? "ERR cannot save the shared settings: " + reason : Error());
  });
}

Error SettingsShell::Check(const shared::State& state, const shared::Change& change) {
  return local_.Check(state, change);
}

Error SettingsShell::Apply(const shared::State& /*state*/) {
  const std::string old_login = services_.peers.LoginCommand();
  ChangedUsers changed;
  const bool is_late = !agent_->caught_up() || shell_.catching_up();
  Error error = local_.Apply(*agent_, is_late, changed);
  edits_.Record(*agent_);
  retry_ms_ = error ? loop_.now().mono_ms() + kApplyRetryMs : 0;
  EndOutdatedClients(services_, changed, caller_);
  // These clients may have logged in with a password that was revoked before. A new node has never had that password,
  // unless it could join without the current one.
  const bool may_have_old_password = was_member_ || agent_->caught_up() || config::HasSupervisor();
  std::vector<Session*> doubtful;
  for (const auto& [id, session] : services_.clients.all())
    if (is_late && may_have_old_password && changed.contains(session->user) && session->kind == SessionKind::kNormal &&
        session != caller_ && session->link != nullptr)
      doubtful.push_back(session);
  for (Session* session : doubtful) session->link->CloseNow("its user has changed while this node was out of reach");

  // A node that has missed a change of the nodes' password accepts only an earlier one.
  const std::vector<std::string>& known = agent_->saved().former_logins;
  if (!old_login.empty() && old_login != services_.peers.LoginCommand() && std::ranges::count(known, old_login) == 0) {
    std::vector<std::string>& logins = agent_->ChangeSaved().former_logins;
    logins.insert(logins.begin(), old_login);
    // The oldest one stays, because a new node is likely to have it in its configuration.
    if (logins.size() > kFormerLoginsMax) logins.erase(logins.end() - 2);
  }
  return error;
}

void SettingsShell::Send(const Request& request, std::function<void(Answer)> done) {
  const auto answered = [this, done = std::move(done)](Answer answer) {
    done(std::move(answer));
    FollowAgent();
  };
  if (request.receiver == shell_.core().self()) {
    const auto respond = [answered, self = request.receiver](settings::Response response) {
      answered({self, std::move(response)});
    };
    // A change may replace the password of the nodes, so the requests to the others must leave first.
    return loop_.Post([this, request, respond] { Serve(request, nullptr, respond); });
  }
  std::vector<std::string> logins = agent_->saved().former_logins;
  logins.insert(logins.begin(), services_.peers.LoginCommand());
  // An edit may have changed masterauth, while the other nodes have the shared password.
  if (const std::string* password = shared::BodyOf(state().entries, shared::kOption, "requirepass");
      password != nullptr && !edits_.pending().empty())
    logins.push_back(protocol::EncodeCommand({"AUTH", *password}));
  SendWithLogins(request, std::move(logins), answered);
}

// Tries the logins one after the other.
void SettingsShell::SendWithLogins(const Request& request, std::vector<std::string> logins,
                                   std::function<void(Answer)> done) {
  const cluster::NodeView* node = shell_.core().Find(request.receiver.view());
  if (node == nullptr || node->endpoint.ip.empty())
    return loop_.Post([done = std::move(done), id = request.receiver] { done({id}); });
  PeerClient::Command command = {"CLUSTER", "SYNCSHARED"};
  const std::string bytes = Encode(request);
  for (size_t at = 0; at < bytes.size(); at += kPieceBytes) command.push_back(bytes.substr(at, kPieceBytes));
  // A vote waits for the node's disk. The node itself replies with an error if that hangs.
  const int64_t disk_ms = request.asks_for_vote() ? 2 * services_.config.cluster_node_timeout : 0;
  PeerClient::Request call = {.peer = ClientPortOf(node->endpoint, services_.config),
                              .commands = {std::move(command)},
                              .timeout_ms = kSettingsRequestTimeoutMs + disk_ms,
                              .login = logins.front()};
  logins.erase(logins.begin());
  const auto place = calls_.emplace(calls_.end());
  *place =
      services_.peers.Call(std::move(call), [this, place, request, logins, done](const PeerClient::Result& result) {
        const std::unique_ptr<PeerCall> ended = std::move(*place);
        calls_.erase(place);
        const bool is_error = result.ok() && result.replies.back().IsError();
        const std::string& text = result.ok() ? result.replies.back().text : result.failure;
        if ((is_error || !result.ok()) && IsLoginRefused(text)) {
          if (!logins.empty()) return SendWithLogins(request, logins, done);
          return done({request.receiver, std::nullopt, OneLine(text) + " (see masteruser and masterauth)"});
        }
        Answer answer = {request.receiver};
        if (is_error && !IsErrorOf(text, ErrorKind::kWrongNode)) answer.refusal = OneLine(text);
        answer.is_busy = is_error && IsErrorOf(text, ErrorKind::kBusy, ErrorKind::kTooManyClients);
        if (result.ok() && !is_error && !Decode(text, answer.response.emplace()))
          answer = {request.receiver, std::nullopt, "ERR its response is malformed"};
        done(std::move(answer));
      });
}

}  // namespace tessera
