// Those who follow us: their synchronisation (partial, full from disk or diskless) and their acknowledgements.
//
// A full synchronisation:  kWaiting --snapshot begins (+FULLRESYNC id offset)--> kReceiving --image sent--> kOnline.
// The stream since the snapshot's instant follows the image. After a diskless image it waits for the replica's first
// acknowledgement, because the receiver finds the image's end by its last bytes.
//
// Image and stream go into a replica's output as it takes them. What is still to come of the stream rests in the
// backlog, once for all. replicas_stream.cc sends it, and decides how far back the backlog and its file must reach.
#pragma once

#include <cstdint>
#include <functional>
#include <limits>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "persistence/files/file_system.h"
#include "persistence/rdb/rdb_value_writer.h"
#include "server/base/buffer_holder.h"
#include "server/clients/session.h"
#include "server/execution/services.h"
#include "server/execution/stream.h"
#include "server/replication/older_replicas_file.h"
#include "server/replication/stream_features.h"
#include "server/replication/stream_filter.h"

namespace tessera {

class AbsentReplicas;
class BacklogFile;
class DiskThread;
class EventLoop;
class PeerCall;

// Hangs on the session of a replica's connection.
struct Session::ReplicaSide {
  enum class State : uint8_t { kHandshake, kWaiting, kReceiving, kAwaitingAck, kOnline };
  bool is_online_replica() const { return state == State::kOnline && !is_follower; }
  bool is_tessera() const { return features.Knows(store::kStreamProducers); }
  bool awaits_first_probe() const { return probe != nullptr && !was_probed; }
  State state = State::kHandshake;
  bool has_announced_port = false;
  uint16_t port = 0;    // announced: listening-port
  std::string address;  // announced: ip-address
  bool understands_eof = false;
  bool understands_psync2 = false;
  std::optional<persistence::BackLengths> back_lengths;  // that it reads, if known
  std::shared_ptr<PeerCall> probe;                       // its snapshot waits for the first one (replica_probe.h)
  bool was_probed = false;
  int64_t next_probe_ms = 0;                             // 0: none is due
  bool is_valkey_9 = false;                              // or later; it has its own form for field expiries
  ReplicaFeatures features;
  std::optional<int64_t> databases;
  bool knows_slot_marks = false;  // CLUSTER SETSLOT in the stream
  UnknownWords unknown;           // derived from the above when the replica goes online
  bool only_image = false;       // REPLCONF rdb-only: a backup, not a replica
  bool knows_hash_prefixes = false;
  bool acks_promptly = false;    // see kPromptAcksCapability
  bool is_follower = false;      // a tool that reads the stream, and never counts as a replica
  bool wants_keys = true;        // in its image; REPLCONF rdb-filter-only
  bool wants_functions = true;   // the same
  bool old_protocol = false;     // SYNC: no offsets, no acknowledgements
  int64_t acknowledged = 0;      // offset
  int64_t acknowledged_ms = 0;   // monotonic, when
  int64_t fsynced = 0;           // offset in the replica's AOF (FACK)
  int64_t failing_percent = 0;   // of its clients' requests (FAILING)
  // Synchronous replication (cluster/sync_replication.h).
  std::string node_id;  // empty: the replica does not take part
  uint64_t incarnation = 0;
  int64_t confirmed = -1;
  int64_t waiting_since_ms = 0;
  static constexpr int64_t kNoStream = std::numeric_limits<int64_t>::max();
  int64_t fed = kNoStream;  // the offset up to which the stream is in its output; a backup never gets any
  int64_t continued_from = 0;               // the offset of its partial resynchronisation
  std::optional<int64_t> absent_since_ms;  // before that
  int64_t reading_up_to = 0;  // reads of the backlog's file are under way while this is beyond `fed`
  std::string command_start;  // of a large command from that file, if the filter needs it whole
  std::unique_ptr<persistence::File> image;  // disk-based: what is being sent
  uint64_t image_bytes = 0, image_sent = 0;
  uint64_t image_end = 0;      // where the image ends so far, counted in bytes sent on this connection (network_out)
  uint64_t image_taken = 0;    // how far it had left when last looked at,
  int64_t image_taken_ms = 0;  // and since when
};

class Replicas {
 public:
  Replicas(EventLoop& loop, DiskThread& disk, persistence::FileSystem& files, Services& services,
           ReplicationStream& stream, BacklogFile& backlog_file);
  ~Replicas();

  // A receiver with this much in its output gets no more for now; a diskless snapshot waits for it.
  static constexpr size_t kUnsentMax = 4 << 20;

  // Why this replica cannot follow the dataset; empty if it can. The log has the reason once a minute.
  std::string RefusalOf(const Session& session);
  // Why no hash field may get an expiry now; empty if one may.
  std::string RefusalOfFieldExpiry() const;
  // The argument of the stream's PINGs, or empty for none. A replica passes it to OnPing.
  std::string TextOfPing() const;
  // Whether a replica has come online or was probed since the last call.
  bool TakeHasChangedReplicas() { return std::exchange(has_changed_replicas_, false); }
  void OnPing(std::string_view text);
  // After the dataset is loaded. The replicas that the last run knew get repl-timeout to return.
  void LoadReplicasWithoutExpiry();
  // The other replicas of the former primary get repl-timeout to follow this node.
  void OnPromotion();
  // Begins to learn what another server can store. Its ReplicaSide::probe exists until the result is there.
  void Probe(Session& session);
  // PSYNC and SYNC (`id` empty): takes the connection over. `id` "?" asks for everything.
  // A replica that reports its `data_offset` can continue from another offset (Replication::NearestResumePoint).
  void Synchronise(Session& session, std::string_view id, int64_t offset, std::optional<int64_t> data_offset = {});
  void Acknowledge(Session& session, int64_t offset, int64_t fsynced);
  void Forget(Session& session);
  void DisconnectAll(std::string_view reason);
  void Feed();  // the backlog has grown
  // The backlog must keep the stream from here on: a replica has not read it, or may request it again.
  int64_t KeepFrom() const;
  // Whether a replica can continue from `offset`, which is older than repl-backlog-size reaches.
  bool IsKept(int64_t offset) const;
  // Frees the part of the backlog that no replica needs, and moves the rest of its surplus to the file.
  void SpillBacklog();
  // This node was promoted. It keeps the stream for its former primary, and briefly for that one's other replicas.
  void AwaitFormerPrimary(const std::string& host, uint16_t port);
  // This primary has restarted. It briefly keeps the stream for the replicas that it had.
  void AwaitFormerReplicas();
  void ForgetAbsent();
  // The offsets of all replicas have lost their meaning.
  void OnBacklogRestarted();
  size_t absent_count() const;
  size_t command_start_bytes() const;  // of all replicas
  void Cron();
  void ListBufferHolders(BufferHolders& holders);

  // Of the snapshot that is being made for a full synchronisation, with or without a disk.
  struct SnapshotProgress {
    int64_t seconds = 0;
    uint64_t keys_done = 0, keys_total = 0;
  };
  std::optional<SnapshotProgress> snapshot_progress() const;

  bool empty() const { return replicas_.empty(); }
  const std::vector<Session*>& all() const { return replicas_; }
  int64_t GoodCount() const;
  int CountAcknowledging(int64_t offset) const;
  // The same for what replicas have synced into their AOF.
  int CountSynced(int64_t offset) const;
  bool AllAcknowledge(int64_t offset) const;
  // When one of those that do not was last heard of, or took something of its image; monotonic.
  int64_t LaggardsHeardMs(int64_t offset) const;
  // When a replica was last heard of, monotonic: it acknowledges, or sends line feeds while it loads.
  static int64_t HeardMs(const Session& session);
  // What counts for client-output-buffer-limit: the stream that waits for the replica, but no part of an image, of
  // which we never hold much. The default limit counts only the memory that the replica costs.
  size_t StreamBytesWaiting(const Session& session) const;
  // All of the stream that waits for the replica, in memory or in the file.
  size_t StreamLag(const Session& session) const;
  // The address clients know a replica by.
  static std::string AddressOf(const Session& session);

 private:
  class Snapshot;
  static std::string PeerIpOf(const Session& session);
  static std::string EndpointOf(const Session& session);
  void NoteDeparture(const Session& session);
  void NoteReplicaWithoutExpiry(std::string_view endpoint);
  void NoteReplicaIfAble(const Session& session);
  bool IsLongAgo(int64_t seen_ms) const;
  void ForgetReplicasWithoutExpiry();
  void SaveReplicasWithoutExpiry();
  static bool Acknowledges(const Session& session, int64_t offset);
  bool MayMoreReplicasCome() const;
  void StartSnapshotIfDue();
  void StartSnapshot();
  void BecomeOnline(Session& session);
  static void AppendImage(Session& session, std::string_view bytes);
  void SendImage(Session& session);
  void SendStream(Session& session);
  void ReadBacklogFile(Session& session);
  int64_t UnreadFrom() const;
  size_t MemoryBeyondBacklog(int64_t from) const;
  bool IsFarBehind(const Session& session) const;
  bool AwaitsReplicas() const;
  int64_t EndOfRestartMs() const;
  int64_t ResumesFrom(const Session& session) const;
  bool HasOtherConnection(const Session& session) const;
  void Await(const Session& session);
  void NoteReturn(Session& session, int64_t offset);
  void LimitAbsent();
  void GiveUpBacklogFile();
  void ListAbsent(BufferHolders& holders);
  void Drop(uint64_t session_id);
  void CronOf(Session& session);
  bool Work();

  EventLoop& loop_;
  DiskThread& disk_;
  persistence::FileSystem& files_;
  Services& services_;
  ReplicationStream& stream_;
  BacklogFile& backlog_file_;
  std::vector<Session*> replicas_;
  std::unique_ptr<AbsentReplicas> absent_;
  int64_t awaits_again_ms_ = 0;  // after a shortage of memory; otherwise 0
  std::unique_ptr<Snapshot> snapshot_;
  StreamFeatures features_;
  std::map<std::string, int64_t> seen_without_expiry_ms_;  // by endpoint
  OlderReplicasFile older_replicas_file_{services_.config, disk_, files_};
  int64_t next_refusal_log_ms_ = 0;
  bool has_changed_replicas_ = false;
};

}  // namespace tessera
