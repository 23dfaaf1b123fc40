// The link to the primary we follow: handshake, synchronisation, the stream; and over again whenever it breaks.
//
//   connect -> PING -> [AUTH] -> [CLUSTER MYID] -> REPLCONF listening-port -> [REPLCONF ip-address] -> REPLCONF capa ->
//   REPLCONF version -> PSYNC
//     +CONTINUE   -> stream
//     +FULLRESYNC -> "$<length>" or "$EOF:<mark>" image -> file -> replace the dataset -> stream
//
// The image is received into a file and applied from there in slices, so a primary that dies halfway, or sends what
// cannot be loaded here, costs nothing and the loop stays responsive; the stream rests in the socket meanwhile.
// With repl-diskless-load swapdb, the keys are staged beside the old ones, which clients read until the load ends.
//
// Commands of the stream may have to wait, for CLIENT PAUSE or for tiering-dir. Their clients have got replies, so they
// outlive the connection. They are kept until they are applied, or until the primary sends its data again.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "persistence/files/file_system.h"
#include "protocol/resp_parser.h"
#include "server/base/wait_timer.h"
#include "server/clients/session.h"
#include "server/execution/replay_prefetcher.h"
#include "server/execution/services.h"
#include "server/execution/stream.h"
#include "server/net/peer_connection.h"
#include "server/replication/applied_stream.h"
#include "server/replication/rdb_loader.h"
#include "server/replication/received_rdb.h"

namespace tessera {

class DiskThread;
class EarlierDataset;
class EventLoop;
class Replication;

class PrimaryLink {
 public:
  enum class State : uint8_t {
    kWaiting,  // to try again
    kConnecting,
    kHandshake,
    kReceiving,  // the image
    kLoading,    // applying it
    kOnline,
  };

  PrimaryLink(EventLoop& loop, DiskThread& disk, persistence::FileSystem& files, Services& services,
              ReplicationStream& stream, Replication& replication, std::string host, uint16_t port,
              std::string node_id);
  ~PrimaryLink();

  const std::string& host() const { return host_; }
  uint16_t port() const { return port_; }
  const std::string& node_id() const { return node_id_; }
  State state() const { return state_; }
  bool online() const { return state_ == State::kOnline; }
  bool loading() const { return state_ == State::kLoading; }
  bool cannot_follow() const { return refusals_ != 0; }
  // A snapshot is being received or loaded, and clients read the old dataset until it is complete.
  bool loads_aside() const { return loads_aside_; }
  bool synchronised_fully() const { return synchronised_fully_; }  // at least once, with this primary
  int64_t heard_ms() const { return heard_ms_; }            // 0 never; any byte, handshakes included
  int64_t down_since_ms() const { return down_since_ms_; }  // monotonic
  bool was_online() const { return was_online_; }
  // Bytes of the stream that were received and are not applied yet.
  size_t unapplied_bytes() const { return unapplied_.size() + applied_.pending_bytes(); }
  // Received commands wait, and will be applied. False if their values cannot be read.
  bool has_waiting_commands() const {
    return session_ != nullptr && !lacks_values_ && (held_back_ || ignores_pause_ || !online());
  }
  // The commands that have arrived are applied even during CLIENT PAUSE.
  void IgnorePause();
  // The same, and the connection is closed if commands wait, so that no more are added.
  void StopReceiving();
  // The same, and it blocks until they are applied. Returns false if their values cannot be read.
  bool ApplyWaitingCommands();
  // Applies commands of the stream that have come by another way (missing_end.h). The stream has changed no data between
  // this replica's offset and `offset`. Returns false unless all are applied.
  bool ApplyWhileDown(int64_t offset, std::string_view commands);
  // Of a full synchronisation; each is null while there is none.
  const ReceivedRdb* image() const { return image_.get(); }
  const RdbLoader* loader() const { return loader_.get(); }
  void Rest();  // for good
  // The same primary has another address. A dataset that has arrived is loaded to its end before we go there.
  void MoveTo(const std::string& host, uint16_t port);
  // Does not wait until it is time to try again.
  void Hurry() { next_try_ms_ = 0; }
  // Synchronous replication: acknowledges any progress at once, as node `own_id`. An empty id switches that off.
  void Confirm(std::string_view own_id, uint64_t incarnation);
  // Until the next Confirm, acknowledgements repeat the last confirmation. Without one, the primary would take this
  // replica for failed.
  void HoldConfirmation() { holds_confirmation_ = true; }
  void CancelSaveOfEarlierDataset();
  void Cron();
  // A slice of applying the image, or what came while clients were paused; true while there is more to do.
  bool Work();

 private:
  // kLater: the same would happen again, at a price for the primary.
  // kSoonQuietly: a planned failover or restart causes this too, so it is a warning only if the link stays down.
  enum class TryAgain : uint8_t { kSoon, kSoonQuietly, kLater };
  void Connect();
  void Drop(const std::string& why, TryAgain again = TryAgain::kSoon);
  void Disconnect();
  void LinkClosed(const std::string& reason);
  void Received(std::string_view bytes);
  // Each consumes what it understands of `input_`; false = wait for more (or the link was dropped).
  bool OnHandshakeLine(std::string_view line);
  bool ReadImageHeader();
  bool ReadImage();
  void BeginLoading();
  // Returns true while the dataset must stay, because a copy of it is being saved.
  bool KeepEarlierDataset();
  void DiscardDataset();
  void SwapDatasets();
  bool LacksMemoryForTwoDatasets() const;
  void FailLoading();
  bool LoadSlice();
  bool FitsAsAofBase(const LoadedRdb& rdb) const;
  void StoreDataset(const LoadedRdb& rdb);
  void KeepImage();
  void GoOnline();
  void BeginStream();
  void ReadStream();
  bool IsPaused() const;
  void LimitWaitingBytes();
  void RejectStream(const std::string& why, TryAgain again);
  void EndStream();
  // Whether the command in argv_ must wait for tiering-dir.
  bool AwaitsValues(std::string_view following);
  void ReplaceDamagedValues(int64_t now_ms);
  void WarnIfTooSmall(int64_t now_ms);
  void SendCommand(const std::vector<std::string_view>& words);
  void SendAcknowledgement();
  int64_t ConfirmedOffset() const;

  EventLoop& loop_;
  DiskThread& disk_;
  persistence::FileSystem& files_;
  Services& services_;
  ReplicationStream& stream_;
  Replication& replication_;
  std::string host_;
  uint16_t port_;
  const std::string node_id_;  // who must answer there; empty = anybody
  std::shared_ptr<bool> alive_ = std::make_shared<bool>(true);

  State state_ = State::kWaiting;
  bool resting_ = false;
  bool synchronised_fully_ = false;
  bool of_valkey_ = false;  // the primary, by its RDB: some commands have another effect in Valkey
  std::unique_ptr<PeerConnection> link_;
  std::string input_;  // until the stream begins
  int64_t heard_ms_ = 0, last_io_ms_ = 0, down_since_ms_ = 0;
  int64_t next_try_ms_ = 0, last_ack_ms_ = 0, last_newline_ms_ = 0;
  int64_t acknowledged_ = 0;  // offset
  int refusals_ = 0;          // in a row, that will not change by themselves
  bool skips_ping_ = false;   // a primary at maxclients takes a connection that begins with PING for a client
  std::string last_refusal_;  // logged once, not once a second
  bool has_warned_ = false;   // of last_refusal_
  bool was_online_ = false;

  int64_t next_size_warning_ms_ = 0;

  // Failures of tiering-dir.
  WaitTimer damaged_;
  int64_t next_read_ms_ = 0, next_repair_ms_ = 0;
  bool replaces_dataset_ = false;  // the next PSYNC requests a full synchronisation

  // Handshake: what the next line answers.
  enum class Step : uint8_t { kPing, kAuth, kIdentity, kPort, kAddress, kCapabilities, kVersion, kDeployment, kPsync };
  Step step_ = Step::kPing;
  void NextStep(Step step);
  // The offset must stay as PSYNC has named it.
  bool awaits_psync_reply() const { return state_ == State::kHandshake && step_ == Step::kPsync; }
  std::string primary_databases_;      // its last reply to the capabilities
  bool asked_to_continue_ = false;     // PSYNC named a past

  // Full synchronisation.
  std::string new_id_;
  std::string deployment_id_;  // the primary's, from the handshake
  int64_t new_offset_ = 0;
  bool loads_aside_ = false;
  bool awaits_disk_ = false;  // reading is paused until more of the image is written
  std::unique_ptr<ReceivedRdb> image_;
  std::unique_ptr<RdbLoader> loader_;
  // Outlives the connection, or a primary that disconnects slow replicas could restart the save for ever.
  std::unique_ptr<EarlierDataset> earlier_dataset_;

  // Stream.
  // The primary is a client too: CLIENT LIST shows it, CLIENT KILL TYPE master disconnects it.
  class Face : public SessionLink {
   public:
    explicit Face(PrimaryLink& owner) : owner_(owner) {}
    void OutputPending() override {}
    void CloseAfterReply() override { CloseNow("killed"); }
    void CloseNow(std::string_view reason) override;
    void Resume() override {}
    Figures figures() const override { return {}; }

   private:
    PrimaryLink& owner_;
  };
  Face face_{*this};
  std::unique_ptr<Session> session_;  // while online, and after that while commands wait
  std::string unapplied_;
  bool held_back_ = false;     // by CLIENT PAUSE, tiering-dir or the AOF
  bool lacks_values_ = false;  // of the first waiting command: tiering-dir has failed
  bool ignores_pause_ = false;
  protocol::RequestParser parser_;
  std::vector<std::string_view> argv_;
  ReplayPrefetcher prefetcher_{services_.keyspace};
  AppliedStream applied_;
  // As last acknowledged, with synchronous replication.
  std::string own_id_;
  uint64_t incarnation_ = 0;
  int64_t confirmed_ = -1;
  bool holds_confirmation_ = false;
};

}  // namespace tessera
