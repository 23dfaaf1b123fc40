#include "server/replication/primary_link.h"

#include <fmt/format.h>

#include <algorithm>
#include <cassert>

#include "protocol/request_writer.h"
#include "server/config/config.h"
#include "server/durability/durability.h"
#include "server/memory/tiering/tiering.h"
#include "server/net/event_loop.h"
#include "server/net/peer_client.h"
#include "server/records/activity_log.h"
#include "server/records/log.h"
#include "server/records/stats.h"
#include "server/replication/copy/target_state.h"
#include "server/replication/dataset_fill.h"
#include "server/replication/earlier_dataset.h"
#include "server/replication/replication.h"
#include "server/store/keyspace.h"

namespace tessera {
namespace {

constexpr int64_t kRetryMs = 1000;
// After a refusal that will not change by itself; doubled from one to the next.
constexpr int64_t kRetryRefusedMs = 10'000, kRetryRefusedMaxMs = 320'000;
constexpr int64_t kQuietOutageMs = 3000;
constexpr size_t kHandshakeLineMax = 4096;

// The share of the last minute's requests that have failed. A short burst, as after a failover, counts as 0.
int64_t FailingPercent(const ActivityLog& log, int64_t now_s) {
  constexpr int64_t kFailuresMin = 10, kSecondsMin = 4;
  const LastMinute& failures = log.errors.recent_failures();
  const int64_t count = failures.Sum(now_s);
  if (count < kFailuresMin || failures.CountSeconds(now_s) < kSecondsMin) return 0;
  return 100 * count / std::max(count, log.requests.Sum(now_s));
}

}  // namespace

PrimaryLink::PrimaryLink(EventLoop& loop, DiskThread& disk, persistence::FileSystem& files, Services& services,
                         ReplicationStream& stream, Replication& replication, std::string host, uint16_t port,
                         std::string node_id)
    : loop_(loop),
      disk_(disk),
      files_(files),
      services_(services),
      stream_(stream),
      replication_(replication),
      host_(std::move(host)),
      port_(port),
      node_id_(std::move(node_id)),
      applied_(services.keyspace, services.dispatcher, services.stats, stream) {
  down_since_ms_ = loop.now().mono_ms();
  loop_.Post([this, alive = alive_] {
    if (*alive && state_ == State::kWaiting && !services_.durability.loading()) Connect();
  });
}

PrimaryLink::~PrimaryLink() {
  *alive_ = false;
  EndStream();
  if (link_ != nullptr) link_->Close();
  if (state_ == State::kLoading && !loads_aside_) {
    log::Warning("Loading the primary's snapshot was aborted halfway: the dataset is emptied");
    services_.keyspace.FlushAll();
    copy::TargetState(services_.keyspace).Clear();
  }
}

void PrimaryLink::Connect() {
  state_ = State::kConnecting;
  if (last_refusal_.empty()) log::Notice("Connecting to MASTER {}:{}", host_, port_);
  input_.clear();
  last_io_ms_ = loop_.now().mono_ms();
  PeerConnection::Events events;
  events.connected = [this] {
    state_ = State::kHandshake;
    last_refusal_.clear();
    log::Notice("MASTER <-> REPLICA sync started: connected to primary {}:{}, beginning the handshake", host_, port_);
    NextStep(std::exchange(skips_ping_, false) ? Step::kAuth : Step::kPing);
  };
  events.received = [this](std::string_view bytes) { Received(bytes); };
  events.closed = [this](const std::string& reason) { LinkClosed(reason); };
  link_ = services_.peers.Connect({.host = host_, .port = port_, .tls = services_.config.tls_replication},
                                  {.timeout_ms = services_.config.repl_timeout * 1000}, std::move(events));
}

// The reasons begin with Redis's words: alerts look for them.
void PrimaryLink::LinkClosed(const std::string& reason) {
  switch (state_) {
    case State::kConnecting:
      return Drop("Error condition on socket for SYNC: " + reason, TryAgain::kSoonQuietly);
    case State::kHandshake:
      return Drop("Master did not respond to command during SYNC handshake: " + reason, TryAgain::kSoonQuietly);
    case State::kReceiving:
      return Drop("I/O error trying to sync with MASTER: connection lost: " + reason);
    case State::kOnline:
    case State::kWaiting:
    case State::kLoading:
      return Drop("Connection with master lost: " + reason, TryAgain::kSoonQuietly);
  }
}

void PrimaryLink::Drop(const std::string& why, TryAgain again) {
  int64_t wait_ms = kRetryMs;
  if (again == TryAgain::kLater) wait_ms = std::min(kRetryRefusedMs << std::min(refusals_++, 10), kRetryRefusedMaxMs);
  const int64_t outage_ms = online() ? 0 : loop_.now().mono_ms() - down_since_ms_;
  const bool warns = again != TryAgain::kSoonQuietly || outage_ms >= kQuietOutageMs;
  if (online() || why != last_refusal_ || warns != has_warned_) {
    const std::string when =
        again != TryAgain::kLater ? "every second" : fmt::format("in {} seconds, or on REPLICAOF", wait_ms / 1000);
    const std::string line = fmt::format("{} (primary {}:{}; trying again {})", why, host_, port_, when);
    warns ? log::Warning("{}", line) : log::Notice("{}", line);
  }
  has_warned_ = warns;
  last_refusal_ = why;
  Disconnect();
  next_try_ms_ = loop_.now().mono_ms() + wait_ms;
}

void PrimaryLink::Disconnect() {
  if (state_ == State::kOnline) down_since_ms_ = loop_.now().mono_ms();
  if (online() && session_ != nullptr) {
    const std::string unread = link_->TakeUnread();
    unapplied_ += unread;
    held_back_ |= !unread.empty();
  }
  if (loading() && link_ != nullptr) input_ += link_->TakeUnread();
  if (link_ != nullptr) link_->Close();
  link_.reset();
  // A dataset that has arrived is loaded to its end, whatever becomes of the primary.
  if (state_ != State::kLoading) {
    image_.reset();
    loads_aside_ = false;
  }
  if (!held_back_) EndStream();
  if (state_ != State::kLoading) state_ = State::kWaiting;
  next_try_ms_ = loop_.now().mono_ms() + kRetryMs;
}

void PrimaryLink::Rest() {
  resting_ = true;
  EndStream();
  Disconnect();
}

void PrimaryLink::MoveTo(const std::string& host, uint16_t port) {
  host_ = host;
  port_ = port;
  Disconnect();
  next_try_ms_ = loop_.now().mono_ms();
}

// Later: whoever closes it may be in the midst of a walk over all clients.
void PrimaryLink::Face::CloseNow(std::string_view reason) {
  owner_.loop_.Post([owner = &owner_, alive = owner_.alive_, why = std::string(reason)] {
    if (!*alive) return;
    // The operator gives up the commands that cannot go on by themselves.
    if (owner->IsPaused() || owner->lacks_values_) owner->EndStream();
    if (owner->online()) owner->Drop(why);
  });
}

void PrimaryLink::Cron() {
  const int64_t now_ms = loop_.now().mono_ms();
  if (state_ == State::kWaiting) {
    if (has_waiting_commands() && !IsPaused()) return;  // the primary's backlog may no longer have them
    // Another snapshot would only burden the primary.
    if (cannot_follow() && services_.tiering != nullptr && services_.tiering->figures().writes_fail) return;
    // What the disk holds comes first: it may be a past to continue.
    if (!resting_ && now_ms >= next_try_ms_ && !services_.durability.loading()) Connect();
    return;
  }
  if (state_ == State::kLoading || (state_ == State::kReceiving && image_ != nullptr && awaits_disk_)) {
    last_io_ms_ = now_ms;
    // The primary must not take our silence for death.
    if (link_ != nullptr && now_ms - last_newline_ms_ >= 1000) {
      last_newline_ms_ = now_ms;
      link_->Send("\n");
    }
    return;
  }
  if (now_ms - last_io_ms_ > services_.config.repl_timeout * 1000)
    return Drop(fmt::format("{} (no data for more than {} seconds)",
                            state_ == State::kOnline      ? "MASTER timeout: no data nor PING received..."
                            : state_ == State::kReceiving ? "Timeout receiving bulk data from MASTER... If the problem "
                                                            "persists try to set the 'repl-timeout' parameter in "
                                                            "redis.conf to a larger value."
                                                          : "Timeout connecting to the MASTER...",
                            services_.config.repl_timeout));
  if (state_ == State::kOnline && services_.tiering != nullptr) ReplaceDamagedValues(now_ms);
  if (state_ == State::kOnline && now_ms >= next_size_warning_ms_) WarnIfTooSmall(now_ms);
  if (state_ == State::kOnline && now_ms - last_ack_ms_ >= 1000) SendAcknowledgement();
}

void PrimaryLink::ReplaceDamagedValues(int64_t now_ms) {
  constexpr int64_t kDamagedMs = 3000, kRetryRepairMs = 60'000;
  const Tiering::Figures disk = services_.tiering->figures();
  damaged_.Tick(now_ms, disk.damaged_records != 0 && !disk.writes_fail);
  if (damaged_.waited_ms() < kDamagedMs || now_ms < next_repair_ms_) return;
  next_repair_ms_ = now_ms + kRetryRepairMs;
  damaged_.Reset();
  replaces_dataset_ = true;
  Drop("Values in tiering-dir cannot be read. A full synchronisation will replace them");
}

void PrimaryLink::WarnIfTooSmall(int64_t now_ms) {
  constexpr int64_t kRepeatMs = 600'000;
  // The keys of an earlier dataset count until they are freed.
  const DatasetFill fill = MeasureFill(services_);
  if (!fill.is_overfull() || services_.keyspace.doomed_keys() != 0) return;
  next_size_warning_ms_ = now_ms + kRepeatMs;
  log::Warning(
      "This replica holds {} MB of data, but has a capacity of {} MB. As a primary it would evict keys or refuse "
      "writes. Give it the maxmemory, tiering-dir and tiering-max-size of its primary",
      fill.bytes >> 20, fill.capacity_bytes >> 20);
}

void PrimaryLink::CancelSaveOfEarlierDataset() { earlier_dataset_.reset(); }

bool PrimaryLink::Work() {
  if (held_back_ && !awaits_psync_reply()) ReadStream();
  if (earlier_dataset_ != nullptr && earlier_dataset_->Step(loop_.now().mono_ms())) return true;
  // The disk thread may have caught up.
  if (state_ == State::kReceiving && image_ != nullptr) return ReadImage() && state_ != State::kReceiving;
  if (state_ == State::kLoading) return LoadSlice();
  return false;
}

void PrimaryLink::SendCommand(const std::vector<std::string_view>& words) {
  link_->Send(protocol::EncodeCommand(words));
}

void PrimaryLink::SendAcknowledgement() {
  last_ack_ms_ = loop_.now().mono_ms();
  acknowledged_ = stream_.offset();
  // Inside a transaction only what is applied counts, which the stream's offset says.
  const std::string processed = std::to_string(stream_.offset());
  const int64_t synced = services_.durability.SyncedStreamOffset();
  if (!own_id_.empty()) {
    if (!holds_confirmation_) confirmed_ = ConfirmedOffset();
    return SendCommand({"REPLCONF", "ACK", processed, "FACK", std::to_string(std::max<int64_t>(synced, 0)), "NODE",
                        own_id_, "INCARNATION", std::to_string(incarnation_), "CONFIRM", std::to_string(confirmed_)});
  }
  // The status of a standalone primary does not query its replicas. Redis and Valkey ignore the further arguments.
  const int64_t failing = services_.bus == nullptr ? FailingPercent(services_.activity, last_ack_ms_ / 1000) : 0;
  if (failing != 0)
    return SendCommand({"REPLCONF", "ACK", processed, "FACK", std::to_string(std::max<int64_t>(synced, 0)), "FAILING",
                        std::to_string(failing)});
  if (synced < 0) return SendCommand({"REPLCONF", "ACK", processed});
  SendCommand({"REPLCONF", "ACK", processed, "FACK", std::to_string(synced)});
}

int64_t PrimaryLink::ConfirmedOffset() const {
  const config::Config& config = services_.config;
  const bool syncs = config.appendonly && config.appendfsync == config::AppendFsync::kAlways &&
                     !services_.durability.has_yielded_aof();
  return syncs ? services_.durability.SyncedStreamOffset() : stream_.offset();
}

void PrimaryLink::Confirm(std::string_view own_id, uint64_t incarnation) {
  holds_confirmation_ = false;
  if (own_id == own_id_ && (own_id.empty() || (incarnation == incarnation_ && ConfirmedOffset() == confirmed_))) return;
  own_id_ = own_id;
  incarnation_ = incarnation;
  if (online()) SendAcknowledgement();
}

void PrimaryLink::Received(std::string_view bytes) {
  heard_ms_ = last_io_ms_ = loop_.now().mono_ms();
  if (state_ == State::kOnline) {
    replication_.HeardPrimary();
    session_->last_interaction_us = loop_.now().mono_us;
  }
  services_.stats.net_repl_input_bytes += bytes.size();
  (online() ? unapplied_ : input_).append(bytes);
  while (state_ == State::kHandshake) {
    const size_t end = input_.find('\n');
    if (std::min(end, input_.size()) > kHandshakeLineMax) return Drop("the reply is too long");
    if (end == std::string::npos) return;
    std::string line = input_.substr(0, end);
    input_.erase(0, end + 1);
    if (!line.empty() && line.back() == '\r') line.pop_back();
    if (!OnHandshakeLine(line)) return;
  }
  if (state_ == State::kReceiving) {
    if (image_ == nullptr && !ReadImageHeader()) return;
    if (!ReadImage()) return;
  }
  if (state_ == State::kOnline) ReadStream();
}

void PrimaryLink::GoOnline() {
  assert(stream_.following());  // only the primary's bytes may advance the offset that this replica acknowledges
  state_ = State::kOnline;
  was_online_ = true;
  earlier_dataset_.reset();  // after a partial resynchronisation the dataset stays
  replication_.deployment().AdoptFromPrimary(deployment_id_);
  last_io_ms_ = loop_.now().mono_ms();
  BeginStream();
  replication_.HeardPrimary();
  confirmed_ = -1;        // the last one may belong to another history
  SendAcknowledgement();  // after a diskless image the primary waits for it
}

}  // namespace tessera
