// Runs this node's shape::Agent (cluster/shape/agent.h): its timer, its file, name resolution, and the requests to
// other nodes. They go to the client port, so the cluster bus stays as it is:
//
//   CLUSTER SYNCPLAN REPORT request nonce proof  ->  [report, proof]
//   CLUSTER SYNCJOIN request nonce proofs        ->  [report, proof]
//   CLUSTER SYNCPLAN STEP request                ->  +OK, or an error
//   CLUSTER SYNCPLAN FUNCTIONS                   ->  [the code of each library]
//
// A proof is an HMAC-SHA256 of the nonce and the request or report, with the join secret as its key.
//
// Any server may answer at a seed, and must not get the password. SYNCJOIN therefore takes proofs in place of a login.
// Without a join secret, their keys are the nodes' passwords (bus/passwords.h).
//
// The file is written in the background. Requests and replies that show a change wait for that. If the disk fails or
// hangs, the node goes on without the file, because it must not hold up repairs. It then relies on the other nodes'.
//
// Without a declared shape it sends nothing and writes no file. Owned by ClusterShell; loop thread.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "cluster/colocation/usage.h"
#include "cluster/shape/agent.h"
#include "persistence/files/file_system.h"
#include "protocol/error.h"
#include "server/cluster/files/save_waits.h"
#include "server/cluster/shape/shape_memory.h"
#include "server/execution/services.h"
#include "server/net/event_loop.h"
#include "server/net/peer_client.h"
#include "server/net/resolver.h"

namespace tessera {

class Session;

class ShapeShell {
 public:
  ShapeShell(EventLoop& loop, persistence::FileSystem& files, Services& services);

  // Reads the files. An error stops the start.
  Error Start(cluster::Core& core);
  void DatasetLoaded();
  void AdjustCoreOptions(cluster::Options& options) const;

  const cluster::shape::Agent& agent() const { return *agent_; }
  cluster::shape::Status Status() const { return agent_->CurrentStatus(Describe()); }
  bool Drained() const { return agent_->Drained(Describe()); }

  // These also work without a declared shape, for `tessera-cluster status`.
  void CountUsedTogether(std::span<const cluster::Slot> slots) { usage_.Count(loop_.now().mono_ms(), slots); }
  cluster::colocation::Groups UsedTogether() const { return usage_.Recent(loop_.now().mono_ms()); }

  // Functions that return a string return an error reply, or nothing.
  std::string Drain();
  // Whether the last Drain() only lacked reports that are on their way. `done` is called when they are there.
  bool AwaitsReports() const;
  void AfterReports(std::function<void()> done) { report_waiters_.push_back(std::move(done)); }
  void CancelDrain();
  std::string Pause(bool paused);
  void OnConfigRewritten(cluster::shape::Shape shape);
  void OnReset();
  // Writes the file again, because it is gone with its directory.
  void DirectoryReplaced();

  struct SignedReport {
    std::string error, text, proof;
    SaveTicket nodes_file = {};  // the report must not leave before this save
  };
  enum class Caller : uint8_t { kLoggedIn, kJoining };
  SignedReport Serve(Caller caller, std::string_view request_text, std::string_view nonce, std::string_view proofs,
                     const Session& session);
  std::string TakeStep(std::string_view request_text);

 private:
  std::string Path() const;
  cluster::shape::Local Describe() const;
  std::string DescribeMigrations() const;
  void FetchFunctions(const cluster::shape::Address& address);
  void WarnOfMissingSecret();
  const std::string& Secret() const;
  std::vector<std::string> JoinKeys() const;
  bool MayLogInAt(const cluster::shape::Address& address) const;
  void SaveIfChanged();
  void FollowAgent();

  void StartRound();
  void ResolveSeeds();
  void RequestReports(std::optional<cluster::shape::Seeds> seeds);
  cluster::shape::Answer ReadAnswer(const PeerClient::Result& result, std::string_view nonce,
                                    std::span<const std::string> keys) const;
  void EndRound(const std::vector<cluster::shape::Answer>& answers);
  void Rest();
  struct Call {
    cluster::shape::Address address;
    PeerClient::Command command;
    bool logs_in = true;
  };
  using Calls = std::vector<Call>;
  std::unique_ptr<PeerCall> CallAll(Calls calls, std::function<void(std::vector<PeerClient::Result>)> done);

  EventLoop& loop_;
  persistence::FileSystem& files_;
  Services& services_;
  std::optional<cluster::shape::Agent> agent_;
  ShapeMemory memory_;
  cluster::colocation::Usage usage_;
  std::unique_ptr<PeerCall> functions_call_;
  std::string functions_problem_;
  int64_t functions_failed_ms_ = 0;
  bool warned_of_secret_ = false;
  std::string secret_from_file_;
  std::map<cluster::shape::Address, int64_t> logged_in_ms_;  // of other nodes that have lately logged in here
  bool loaded_ = false;
  cluster::shape::SavedState last_saved_;  // on disk, or on its way there
  bool save_fails_ = false;
  uint64_t saved_members_ = 0;  // Report::members, when nodes.conf was last saved for a report
  SaveTicket members_ticket_;   // of that save

  std::vector<std::function<void()>> report_waiters_;
  bool in_round_ = false;
  int64_t next_round_ms_ = 0;
  std::unique_ptr<EventLoop::Timer> timer_;
  Resolver resolver_;
  std::unique_ptr<PeerCall> call_;
};

}  // namespace tessera
