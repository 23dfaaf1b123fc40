// Runs this node's agent for the settings that CLUSTER APPLY shares (cluster/settings/agent.h): its timer, its private
// file, and its requests. They hold secrets, so they go to the client port and never over the bus:
//
//   CLUSTER SYNCSHARED piece ...  ->  the response; the pieces together are the request
//
// Until the first change it sends no request and writes no file. Owned by ClusterShell; loop thread.
#pragma once

#include <cstdint>
#include <functional>
#include <list>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "cluster/settings/agent.h"
#include "persistence/files/file_system.h"
#include "protocol/error.h"
#include "server/cluster/settings/differences.h"
#include "server/cluster/settings/edits.h"
#include "server/cluster/settings/local_settings.h"
#include "server/execution/services.h"
#include "server/net/event_loop.h"
#include "server/net/peer_client.h"

namespace tessera {

class ClusterShell;

// The option appendonly decides which files a start loads, so its shared value is needed before the server is built.
void TakeSharedAppendOnly(persistence::FileSystem& files, config::Options& options);

class SettingsShell final : private cluster::settings::Host {
 public:
  SettingsShell(EventLoop& loop, persistence::FileSystem& files, Services& services, ClusterShell& shell);

  // Reads the file. An error stops the start.
  Error Start();
  // Applies the users and options. Call it before the loop runs.
  void ApplyBeforeLoading();
  void DatasetLoaded();

  const shared::State& state() const { return agent_->state(); }
  uint64_t live_since() const { return live_since_; }  // see entries.h
  const Differences& differences() const { return differences_; }
  bool is_saved() const { return agent_->is_saved(); }
  // Whether the shared rules of this user override the ACL file.
  bool SharesUser(std::string_view name) const;
  // False if the nodes' user may not share settings.
  bool MayLogInAtOthers() const { return local_.MayLogIn({}); }
  // A reachable node has newer settings, so this one must not get slots.
  bool IsBehind() const { return agent_->IsBehind(); }
  std::string NotReadyReason() const;  // empty if ready

  // `done` is called from the loop, never within this call.
  void Propose(cluster::settings::Agent::Build build, cluster::settings::Agent::Done done);
  // `done` gets the addresses of the nodes that lack each entry, by its name.
  using Lacking = std::map<std::string, std::vector<std::string>, std::less<>>;
  void FindLacking(std::function<void(const Lacking&)> done);
  // `caller` is null for this node's own requests. `respond` is called from the loop, never within this call.
  void Serve(const cluster::settings::Request& request, const Session* caller,
             cluster::settings::Agent::Respond respond);

  void OnUsersLoaded() { local_.OnUsersLoaded(state().entries); }
  // For CONFIG REWRITE and ACL SAVE. Call the result if the file has been written.
  std::function<void()> BeforeWriting(ConfigurationEdits::File file);
  // For ACL LOAD, before the users take effect.
  void OnUsersRead(const acl::Users& users);
  // The option gets this value on all nodes.
  void OnPasswordFileChanged(std::string_view option, const std::string& value);
  // The node has left its cluster.
  void OnReset();
  // Writes the file again, because it is gone with its directory.
  void DirectoryReplaced();

 private:
  using Request = cluster::settings::Request;
  using Answer = cluster::settings::Answer;

  // The agent's host.
  cluster::settings::Members CurrentMembers() override;
  std::string NameOf(const cluster::NodeId& id) override;
  void Save(const cluster::settings::Saved& saved, std::function<void(const Error&)> done) override;
  Error Check(const shared::State& state, const shared::Change& change) override;
  Error Apply(const shared::State& state) override;
  void Send(const Request& request, std::function<void(Answer)> done) override;

  void SendWithLogins(const Request& request, std::vector<std::string> logins, std::function<void(Answer)> done);
  Lacking LackingIn(const cluster::settings::Members& members, const std::vector<Answer>& answers);
  void Tick();
  void LearnLiveEntries();
  bool AwaitsReports() const;
  void RecordConfiguration();
  void ShareEdits();
  void OnEditsRefused(const ConfigurationEdits::Values& edits, const Error& error);
  Error BuildEdits(const ConfigurationEdits::Values& all, const shared::State& state, shared::Change& change);
  // After an event of the agent: serves clients again and reports on the bus, without waiting for the next tick.
  void FollowAgent();
  void SetCatchingUp(bool catching_up);
  void NoteAppendOnly();
  void Report();

  EventLoop& loop_;
  persistence::FileSystem& files_;
  Services& services_;
  ClusterShell& shell_;
  ConfigurationEdits edits_;
  LocalSettings local_;
  uint64_t live_since_ = shared::kNothingIsLive;
  // The password of the last run must not give access, so the node serves no data until it has tried to share the
  // edits.
  bool awaits_edits_ = false;
  int64_t started_ms_ = 0, next_edits_ms_ = 0;
  std::string edits_failure_;  // as last logged
  Differences differences_;
  std::optional<cluster::settings::Agent> agent_;
  std::list<std::unique_ptr<PeerCall>> calls_;
  const Session* caller_ = nullptr;  // while Serve runs
  bool was_member_ = false;          // at its start
  bool save_fails_ = false;
  int64_t retry_ms_ = 0;  // 0 unless an entry could not be applied
  int64_t behind_since_ms_ = 0, described_ms_ = 0;
  cluster::SettingsReport announced_;
};

}  // namespace tessera
