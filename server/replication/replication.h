// PSYNC2, both sides joined: the history (replication ids and offset), the backlog, the role. Replicas (replicas.h) are
// those who follow us, the primary link (primary_link.h) is to the one we follow.
// Loop thread. Source: the replication protocol of Redis 7 (PSYNC, REPLCONF, the $EOF: diskless framing).
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "server/clients/session.h"
#include "server/durability/durability.h"
#include "server/execution/services.h"
#include "server/execution/stream.h"
#include "server/replication/deployment_id.h"
#include "server/replication/own_keys.h"
#include "server/replication/planned_failover.h"

namespace tessera {

namespace persistence {
class FileSystem;
}
class Backlog;
class BacklogFile;
class DiskThread;
class EventLoop;
class PrimaryLink;
class Replicas;

// PSYNC id offset DATA-OFFSET n, which the primary may answer with +CONTINUE id offset. Other servers ignore it.
inline constexpr std::string_view kDataOffsetArgument = "DATA-OFFSET";

// A dataset's past by name: up to `second_offset` it is also known under the second id (before a promotion).
struct History {
  std::string id;
  std::string second_id = std::string(40, '0');
  int64_t second_offset = -1;
  void Renew(int64_t offset);  // a promotion: the past stays known under the old id
  void Forget();               // a new dataset
};

class Replication : public StreamSink {
 public:
  Replication(EventLoop& loop, DiskThread& disk, persistence::FileSystem& files, Services& services,
              ReplicationStream& stream);
  ~Replication() override;

  // ---- role
  bool is_replica() const { return primary_ != nullptr; }
  // What clients are told: who will follow a primary once its own files are loaded is a replica already.
  bool shown_as_replica() const;
  // REPLICAOF host port; the cluster calls it too. Keeps the present data until the primary's arrives.
  // `node_id`: of the cluster node that must answer there; empty = anybody.
  void Follow(const std::string& host, uint16_t port, std::string_view node_id = {});
  // Sends REDIRECT to the blocked clients that need the primary (redirect.h).
  void RedirectBlockedClients();
  // A link that waits, perhaps long after a refusal, tries again at once.
  void HurryLink();
  // Takes nothing more from the primary until one of the other two; a dataset that has arrived is loaded to its end.
  void StopFollowing();
  // Call before this node leaves its primary or exits; see PrimaryLink. The calling command must not be propagated.
  bool ApplyWaitingCommands();
  // REPLICAOF NO ONE: keeps the data, starts a new history that continues the old one (second replication id).
  void BecomePrimary();
  std::string primary_host() const;
  uint16_t primary_port() const;
  bool primary_link_up() const;
  bool cannot_follow() const;  // the primary has sent data that this node cannot apply
  bool loading() const;  // a full synchronisation is being applied
  // During a full synchronisation, clients read the old dataset until the new one is complete.
  bool loads_aside() const;
  // Unix ms of the last byte heard from a primary while synchronised with it; 0 never, or the data is not worth
  // anything.
  int64_t primary_last_io_ms() const { return heard_primary_ms_; }
  int64_t offset() const { return stream_.offset(); }  // produced as primary, processed as replica
  int64_t data_offset() const { return stream_.data_offset(); }
  std::string_view replication_id() const { return history_.id; }
  const History& history() const { return history_; }
  DeploymentId& deployment() { return deployment_; }
  std::string_view deployment_id() const { return deployment_.Get(shown_as_replica()); }
  // Somebody else may know this dataset by our history's id: it is worth asking to continue, and keeping in RDB files.
  bool has_past() const { return has_past_; }

  // ---- as primary
  Replicas& replicas() { return *replicas_; }
  const Replicas& replicas() const { return *replicas_; }
  const PrimaryLink* primary() const { return primary_.get(); }
  PrimaryLink* primary() { return primary_.get(); }
  PlannedFailover& failover() { return failover_; }
  bool EnoughReplicasToWrite() const;  // min-replicas-to-write / -max-lag
  int ReplicasAcknowledging(int64_t offset) const;
  // Asks all replicas for an acknowledgement (WAIT), once a turn.
  void RequestAcknowledgements();
  bool AllReplicasCaughtUp() const;
  // Since when nothing was heard of those that have not; monotonic.
  int64_t LaggardsSilentSinceMs() const;
  // A connection that turned into a replica has gone.
  void ForgetReplica(Session& session);

  // ---- INFO replication
  struct Figures {
    struct Replica {
      std::string ip;
      uint16_t port = 0;
      std::string_view state;  // "wait_bgsave", "send_bulk", "online"
      int64_t acknowledged_offset = 0;
      int64_t lag_s = 0;  // since its latest acknowledgement
      int64_t failing_percent = 0;
    };
    std::vector<Replica> replicas;
    std::string_view failover_state;  // of FAILOVER
    std::string replication_id, second_replication_id;
    int64_t second_offset = -1;  // up to where the second id is continued by us; -1 none
    bool backlog_active = false;
    uint64_t backlog_size = 0, backlog_length = 0;
    uint64_t held_for_replicas = 0;    // bytes of the stream beyond the backlog, in memory
    int64_t backlog_first_offset = 0;  // of its oldest byte, counted from 1
    uint64_t backlog_file_bytes = 0, absent_replicas = 0;
    // as replica
    bool sync_in_progress = false;
    int64_t sync_total_bytes = 0, sync_read_bytes = 0;  // total -1: not known (diskless)
    int64_t sync_last_io_ms = 0;                        // steady
    int64_t link_down_since_ms = 0;                     // steady; 0 while up
    int64_t read_offset = 0;                            // received, not all processed yet
    // While the primary's dataset is being loaded.
    int64_t loading_start_s = 0;
    uint64_t loading_loaded_bytes = 0, loading_saved_memory = 0;
  };
  Figures figures() const;

  const Backlog* backlog() const { return backlog_.get(); }
  Backlog* backlog() { return backlog_.get(); }
  size_t unread_bytes() const;  // by replicas, in memory
  void EnsureBacklog();
  // A replica wants everything: without a backlog there is no past worth naming, so a new history begins.
  void PrepareFullSynchronisation();
  void ResizeBacklog(size_t bytes);
  void TrimBacklog();
  // The byte position a replica named in PSYNC can be continued from, under the id it named.
  bool CanContinue(std::string_view id, int64_t offset) const;

  // The same for a replica that also reports `data_offset`, the end of its last change. After a restart, this node may
  // not know the PINGs and messages that the replica has received since then. Returns the byte position to continue
  // from instead, or `offset` itself.
  int64_t NearestResumePoint(std::string_view id, int64_t offset, int64_t data_offset) const;
  // A replica is about to learn the current replication id.
  void OnReplicaAccepted() { restored_database_.reset(); }

  // Nobody may continue from here.
  void ForgetPast();

  // FLUSHALL also removes the copy of an earlier dataset (earlier_dataset.h).
  void AllFlushed();

  // Starts a new history that far ahead. No replica may be connected.
  void SkipOffsets(int64_t distance);

  // ---- from the primary link
  // The dataset is about to be replaced: what is here in between belongs to no history.
  void ForsakeHistory();
  // After a full synchronisation; the stream goes on in database `db`.
  void AdoptHistory(std::string_view id, int64_t offset, int db, std::string_view slot_marks);
  // After +CONTINUE. The id may be new or empty, and the offset may have moved (see NearestResumePoint).
  void ContinueHistory(std::string_view new_id, int64_t offset);
  void HeardPrimary();                            // while synchronised
  // The listener is called after AdoptHistory, and after ContinueHistory if the id has changed or this node has
  // restarted.
  using HistoryListener = std::function<void(bool from_snapshot, std::string_view slot_marks)>;
  void OnNewHistory(HistoryListener listener) { history_listener_ = std::move(listener); }
  // ---- state that survives a restart in the RDB file or the AOF
  // A replica goes on where it was. A primary may have made changes that the file does not know: it begins a history of
  // its own, which continues the old one up to `offset` only.
  void RestoreHistory(Durability::Past past);

  void Cron();          // every 100 ms
  void PingReplicas();  // when it is due: they take silence for a broken link
  void OnStream(std::string_view bytes, int64_t offset) override;
  void OnControl(std::string_view bytes, int64_t offset) override { OnStream(bytes, offset); }

 private:
  // The primary of a paused write side neither pings nor asks: its offset stands still for the replica that takes over.
  bool Silent() const;
  void RestartBacklog(int64_t offset);
  void RestoreBacklog(RecentCommands recent);
  void ResumeRestoredHistory();

  EventLoop& loop_;
  DiskThread& disk_;
  persistence::FileSystem& files_;
  Services& services_;
  ReplicationStream& stream_;
  History history_;
  DeploymentId deployment_{services_.config, disk_, files_};
  HistoryListener history_listener_;
  std::unique_ptr<BacklogFile> backlog_file_;  // must outlive the backlog, which holds its segments
  std::unique_ptr<Backlog> backlog_;
  std::unique_ptr<Replicas> replicas_;
  std::unique_ptr<PrimaryLink> primary_;
  std::optional<OwnKeys> own_keys_;  // as replica
  PlannedFailover failover_;
  int64_t last_ping_ms_ = 0;
  int64_t heard_primary_ms_ = 0;  // steady
  bool acknowledgements_wanted_ = false;
  bool has_past_ = false;
  bool restored_ = false;  // from files, and not yet continued from a primary
  // The stream's database at a restart as primary. Set for as long as no replica knows the new replication id.
  std::optional<int> restored_database_;
  int64_t alone_since_ms_ = 0;  // no replicas: the backlog is freed some time later
};

}  // namespace tessera
