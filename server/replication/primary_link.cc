#include "server/replication/primary_link.h"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <cctype>
#include <cstdlib>
#include <limits>

#include "cluster/base/text.h"
#include "protocol/args.h"
#include "protocol/error_kind.h"
#include "protocol/request_writer.h"
#include "server/base/reused_buffer.h"
#include "server/clients/clients.h"
#include "server/config/config.h"
#include "server/config/options.h"
#include "server/durability/durability.h"
#include "server/execution/dispatcher.h"
#include "server/execution/value_waits.h"
#include "server/memory/memory_meter.h"
#include "server/net/event_loop.h"
#include "server/net/peer_client.h"
#include "server/records/log.h"
#include "server/records/stats.h"
#include "server/replication/capabilities.h"
#include "server/replication/copy/target_state.h"
#include "server/replication/database_counts.h"
#include "server/replication/field_expiry.h"
#include "server/replication/replication.h"
#include "server/store/keyspace.h"
#include "server/threads/disk_thread.h"
#include "server/memory/tiering/tiering.h"
#include "server/values/types.h"

namespace tessera {
namespace {

constexpr int64_t kRetryMs = 1000;
// After a refusal that will not change by itself; doubled from one to the next.
constexpr int64_t kRetryRefusedMs = 10'000, kRetryRefusedMaxMs = 320'000;
constexpr size_t kHandshakeLineMax = 4096;
constexpr size_t kImageHeaderMax = 4096;
// The link stops reading when so much of the stream waits for tiering-dir.
constexpr size_t kWaitingBytesMax = 1 << 20;
// An offset that can still grow for as long as anybody lives.
constexpr int64_t kOffsetMax = INT64_MAX / 2;

bool IsReplicationId(std::string_view text) {
  return text.size() == 40 &&
         std::all_of(text.begin(), text.end(), [](char c) { return std::isxdigit(static_cast<unsigned char>(c)); });
}

// Nothing is saved, so that the files keep a state from before the datasets began to differ.
void ExitUnlessFailuresAreIgnored(const config::Config& config) {
  using enum config::PropagationErrors;
  const auto behavior = config.propagation_error_behavior;
  if (behavior == kIgnore || (behavior == kPanicOnReplicas && !config.replica_read_only)) return;
  log::Warning("A command from the primary has failed. Exiting, because of propagation-error-behavior.");
  log::Flush();
  std::_Exit(1);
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
      return Drop("Error condition on socket for SYNC: " + reason);
    case State::kHandshake:
      return Drop("Master did not respond to command during SYNC handshake: " + reason);
    case State::kReceiving:
      return Drop("I/O error trying to sync with MASTER: connection lost: " + reason);
    case State::kOnline:
    case State::kWaiting:
    case State::kLoading:
      return Drop("Connection with master lost: " + reason);
  }
}

void PrimaryLink::Drop(const std::string& why, TryAgain again) {
  int64_t wait_ms = kRetryMs;
  if (again == TryAgain::kLater) wait_ms = std::min(kRetryRefusedMs << std::min(refusals_++, 10), kRetryRefusedMaxMs);
  if (state_ == State::kOnline || why != last_refusal_) {
    const std::string when =
        again == TryAgain::kSoon ? "every second" : fmt::format("in {} seconds, or on REPLICAOF", wait_ms / 1000);
    log::Warning("{} (primary {}:{}; trying again {})", why, host_, port_, when);
  }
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

void PrimaryLink::EndStream() {
  if (session_ == nullptr) return;
  services_.clients.Remove(*session_);
  session_.reset();
  Empty(unapplied_, 0);
  parser_.Reset();
  applied_.LinkEnded();
  held_back_ = lacks_values_ = ignores_pause_ = false;
}

void PrimaryLink::Cron() {
  const int64_t now_ms = loop_.now().mono_ms();
  if (state_ == State::kWaiting) {
    if (has_waiting_commands() && !IsPaused()) return;  // the primary's backlog may no longer have them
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
  if (state_ == State::kOnline && now_ms - last_ack_ms_ >= 1000) SendAcknowledgement();
}

void PrimaryLink::ReplaceDamagedValues(int64_t now_ms) {
  constexpr int64_t kDamagedMs = 3000, kRetryRepairMs = 60'000;
  damaged_.Tick(now_ms, services_.tiering->figures().damaged_records != 0);
  if (damaged_.waited_ms() < kDamagedMs || now_ms < next_repair_ms_) return;
  next_repair_ms_ = now_ms + kRetryRepairMs;
  damaged_.Reset();
  replaces_dataset_ = true;
  Drop("Values in tiering-dir cannot be read. A full synchronisation will replace them");
}

// The stream stops at a command whose values cannot be read, because the datasets would differ without it.
bool PrimaryLink::AwaitsValues(std::string_view following) {
  constexpr int kCommandsAhead = 512;
  ValueWaits& waits = *services_.value_waits;
  Error refusal;
  const Gatekeeper::Verdict verdict = waits.JudgeReplayed(*session_, argv_, refusal);
  if (verdict == Gatekeeper::Verdict::kRefuse) next_read_ms_ = loop_.now().mono_ms() + 100;
  if (verdict != Gatekeeper::Verdict::kHoldBack) {
    lacks_values_ = verdict == Gatekeeper::Verdict::kRefuse;
    return lacks_values_;
  }
  protocol::RequestParser parser(parser_.limits());
  for (int i = 0; i < kCommandsAhead; ++i) {
    const protocol::ParseResult result = parser.Parse(following, argv_);
    if (result.status != protocol::ParseResult::Status::kCommand) break;
    waits.ReadAhead(session_->db, argv_);
    following.remove_prefix(result.consumed);
  }
  return true;
}

void PrimaryLink::IgnorePause() {
  if (!held_back_ || std::exchange(ignores_pause_, true)) return;
  if (awaits_psync_reply()) Disconnect();
  if (online()) unapplied_ += link_->TakeUnread();
  loop_.Post([] {});  // Work follows
}

void PrimaryLink::StopReceiving() {
  if (held_back_) Disconnect();
  IgnorePause();
}

bool PrimaryLink::ApplyWaitingCommands() {
  if (!held_back_) return true;
  StopReceiving();
  if (services_.value_waits != nullptr) services_.value_waits->Forget(*session_);
  next_read_ms_ = 0;
  session_->link = nullptr;  // such a session cannot wait, so its reads block
  ReadStream();
  if (session_ == nullptr) return true;
  session_->link = &face_;
  log::Warning("Cannot apply the last {} bytes from the primary, because tiering-dir has failed", unapplied_bytes());
  return false;
}

bool PrimaryLink::Work() {
  if (held_back_ && !awaits_psync_reply()) ReadStream();
  if (state_ == State::kReceiving && image_ != nullptr) return ReadImage();  // the disk thread may have caught up
  if (state_ == State::kLoading) return LoadSlice();
  return false;
}

void PrimaryLink::SendCommand(const std::vector<std::string_view>& words) {
  std::string frame;
  protocol::AppendCommand(words, &frame);
  link_->Send(frame);
}

void PrimaryLink::SendAcknowledgement() {
  last_ack_ms_ = loop_.now().mono_ms();
  // Inside a transaction only what is applied counts, which the stream's offset says.
  const std::string processed = std::to_string(stream_.offset());
  const int64_t synced = services_.durability.SyncedStreamOffset();
  if (!own_id_.empty()) {
    if (!holds_confirmation_) confirmed_ = ConfirmedOffset();
    return SendCommand({"REPLCONF", "ACK", processed, "FACK", std::to_string(std::max<int64_t>(synced, 0)), "NODE",
                        own_id_, "INCARNATION", std::to_string(incarnation_), "CONFIRM", std::to_string(confirmed_)});
  }
  if (synced < 0) return SendCommand({"REPLCONF", "ACK", processed});
  SendCommand({"REPLCONF", "ACK", processed, "FACK", std::to_string(synced)});
}

int64_t PrimaryLink::ConfirmedOffset() const {
  const config::Config& config = services_.config;
  const bool syncs = config.appendonly && config.appendfsync == config::AppendFsync::kAlways;
  return syncs ? services_.durability.SyncedStreamOffset() : stream_.offset();
}

void PrimaryLink::Confirm(std::string_view own_id, uint64_t incarnation) {
  holds_confirmation_ = false;
  if (own_id == own_id_ && (own_id.empty() || (incarnation == incarnation_ && ConfirmedOffset() == confirmed_))) return;
  own_id_ = own_id;
  incarnation_ = incarnation;
  if (online()) SendAcknowledgement();
}

void PrimaryLink::NextStep(Step step) {
  const config::Config& config = services_.config;
  step_ = step;
  switch (step) {
    case Step::kPing:
      return SendCommand({"PING"});
    case Step::kAuth:
      if (services_.peers.LoginCommand().empty()) return NextStep(Step::kIdentity);
      return link_->Send(services_.peers.LoginCommand());
    case Step::kIdentity:
      // Addresses go from hand to hand when containers restart. Whoever has the primary's now would make us drop its
      // data for that of another shard.
      if (node_id_.empty()) return NextStep(Step::kPort);
      return SendCommand({"CLUSTER", "MYID"});
    case Step::kPort: {
      const int64_t port = config.tls_replication && config.tls_port != 0 ? config.tls_port : config.port;
      return SendCommand({"REPLCONF", "listening-port",
                          std::to_string(config.replica_announce_port != 0 ? config.replica_announce_port : port)});
    }
    case Step::kAddress:
      if (config.replica_announce_ip.empty()) return NextStep(Step::kCapabilities);
      return SendCommand({"REPLCONF", "ip-address", config.replica_announce_ip});
    case Step::kCapabilities: {
      std::vector<std::string_view> command = {"REPLCONF"};
      const auto offer = [&](std::string_view capability) { command.insert(command.end(), {"capa", capability}); };
      for (const std::string_view capability : OwnCapabilities(services_.types.list())) offer(capability);
      if (config.cluster_enabled) offer(kSlotMarksCapability);
      const std::string databases = DatabasesWord(services_.keyspace.database_count());
      offer(databases);
      return SendCommand(command);
    }
    case Step::kVersion:
      return SendCommand({"REPLCONF", "version", kValkeyUnderstood});
    case Step::kDeployment:
      if (config.cluster_enabled) return NextStep(Step::kFieldExpiry);
      return SendCommand({"REPLCONF", "capa", kDeploymentIdCapability});
    case Step::kFieldExpiry:
      fields_live_for_ever_ = false;
      if (!replication_.has_past() || !services_.keyspace.HasElementExpiries()) return NextStep(Step::kPsync);
      return SendCommand({"HTTL"});  // the kind of error tells whether the command is known
    case Step::kPsync: {
      asked_to_continue_ = replication_.has_past() && !std::exchange(replaces_dataset_, false);
      if (!asked_to_continue_) {
        log::Notice("Partial resynchronization not possible (no cached master)");
        return SendCommand({"PSYNC", "?", "-1"});
      }
      log::Notice("Trying a partial resynchronization (request {}:{}).", replication_.replication_id(),
                  stream_.offset() + 1);
      const std::string next = std::to_string(stream_.offset() + 1);
      if (replication_.failover().giving_way())
        return SendCommand({"PSYNC", replication_.replication_id(), next, "FAILOVER"});
      if (node_id_.empty()) return SendCommand({"PSYNC", replication_.replication_id(), next});
      return SendCommand(
          {"PSYNC", replication_.replication_id(), next, kDataOffsetArgument, std::to_string(stream_.data_offset())});
    }
  }
}

bool PrimaryLink::OnHandshakeLine(std::string_view line) {
  if (line.empty()) return true;  // a primary that prepares a snapshot sends line feeds
  const bool refused = line[0] == '-';
  switch (step_) {
    case Step::kPing:
      skips_ping_ = IsErrorOf(line, ErrorKind::kTooManyClients);
      if (line[0] != '+' && !IsErrorOf(line, ErrorKind::kNoAuth) && !IsErrorOf(line, ErrorKind::kNoPerm) &&
          !IsErrorOf(line, ErrorKind::kMisconf))  // its disk fails: the more reason to take the data from it
        return Drop(fmt::format("Error reply to PING from master: '{}'", line)), false;
      log::Notice("Master replied to PING, replication can continue...");
      break;
    case Step::kAuth:
      // Without masterauth, a cluster node has only tried its own password. The primary may need none.
      if (services_.in_cluster() && services_.config.masterauth.empty() && !IsErrorOf(line, ErrorKind::kWrongPass))
        break;
      if (refused) return Drop(fmt::format("Unable to AUTH to MASTER: {} (see masterauth)", line)), false;
      break;
    case Step::kIdentity:
      if (line[0] == '$') return true;  // the id is the next line
      // An ACL user for replication may be refused; then the address has to do.
      if (line.find("cluster support disabled") != line.npos && services_.in_group())
        return Drop("a standalone server responds at the primary's address"), false;
      if (!refused && line != node_id_)
        return Drop(fmt::format("node {} responds at that address, not the primary {}", line, node_id_)), false;
      break;
    case Step::kCapabilities:
      if (std::exchange(primary_databases_, line) != line)
        CompareDatabases(fmt::format("Primary {}:{}", host_, port_), DatabasesIn(line.substr(line.find(' ') + 1)),
                         services_.keyspace.database_count());
      break;
    case Step::kDeployment:
      deployment_id_ = line.starts_with("+OK ") ? line.substr(4) : "";
      break;
    case Step::kFieldExpiry:
      fields_live_for_ever_ = IsErrorOf(line, ErrorKind::kUnknownCommand);
      break;
    default:
      break;
  }
  if (step_ != Step::kPsync) {
    NextStep(static_cast<Step>(static_cast<int>(step_) + 1));
    return true;
  }
  if (replication_.failover().giving_way()) {
    // It may have become the primary when the link broke, before its answer was here.
    if (!refused || line.find("can't be sent to a master") != std::string_view::npos) {
      replication_.failover().OnAccepted();
    } else {
      replication_.failover().OnRefused(line);
    }
  }
  if (line.starts_with("+CONTINUE")) {
    if (!asked_to_continue_)
      return Drop(fmt::format("replied '{}', but there is no replication history to continue", line)), false;
    std::string_view id = line.size() > 10 ? line.substr(10) : std::string_view();
    while (!id.empty() && (id.back() == ' ' || id.back() == '\r')) id.remove_suffix(1);
    int64_t next = stream_.offset() + 1;
    // The reply to DATA-OFFSET may name another offset, but never one that would repeat a change.
    if (const size_t space = id.find(' '); space != std::string_view::npos && !node_id_.empty() &&
                                           cluster::ParseNumber(id.substr(space + 1), next) && next >= 0 &&
                                           next > stream_.data_offset() && next <= kOffsetMax)
      id = id.substr(0, space);
    if (!id.empty() && !IsReplicationId(id)) return Drop(fmt::format("unintelligible answer '{}'", line)), false;
    log::Notice("MASTER <-> REPLICA sync: Master accepted a Partial Resynchronization from offset {}.", next);
    replication_.ContinueHistory(id, next - 1);
    if (fields_live_for_ever_) services_.keyspace.ForgetElementExpiries();
    GoOnline();
    return true;
  }
  if (line.starts_with("+FULLRESYNC ")) {
    const std::string_view rest = line.substr(12);
    const size_t space = rest.find(' ');
    new_id_ = rest.substr(0, space);
    if (space == std::string_view::npos || !IsReplicationId(new_id_) ||
        !cluster::ParseNumber(rest.substr(space + 1), new_offset_) || new_offset_ < 0 || new_offset_ > kOffsetMax)
      return Drop(fmt::format("unintelligible answer '{}'", line)), false;
    log::Notice("Full resync from master: {}:{}", new_id_, new_offset_);
    state_ = State::kReceiving;
    link_->ReadInPieces(true);  // the image is checked as it arrives, while clients read the old data
    return true;
  }
  const bool for_now = IsErrorOf(line, ErrorKind::kLoading, ErrorKind::kNoMasterLink);
  Drop(for_now ? fmt::format("Master is currently unable to PSYNC but should be in the future: {}", line)
               : fmt::format("Master does not support PSYNC or is in error state (reply: {})", line));
  return false;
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

bool PrimaryLink::ReadImageHeader() {
  while (!input_.empty() && (input_[0] == '\n' || input_[0] == '\r')) input_.erase(0, 1);
  const size_t end = input_.find('\n');
  if (std::min(end, input_.size()) > kImageHeaderMax) return Drop("expected an RDB, got an unterminated line"), false;
  if (end == std::string::npos) return false;
  std::string line = input_.substr(0, end);
  input_.erase(0, end + 1);
  if (!line.empty() && line.back() == '\r') line.pop_back();
  using config::DisklessLoad;
  const DisklessLoad diskless = services_.config.repl_diskless_load;
  // The RDB of a compressed or tiered dataset can be several times as large as maxmemory.
  const bool is_tiered = services_.tiering != nullptr;
  const bool needs_file =
      (is_tiered || (services_.config.value_compression && services_.config.maxmemory != 0)) && access(".", W_OK) == 0;
  const bool wants_file =
      diskless == DisklessLoad::kDisabled || (diskless == DisklessLoad::kOnEmptyDb && services_.keyspace.size() != 0);
  const bool in_memory = !needs_file && !wants_file;
  // As in Redis, only an earlier state of the same history is served during the load. Staged values cannot
  // move to the disk.
  loads_aside_ = !is_tiered && diskless == DisklessLoad::kSwapDb && new_id_ == replication_.replication_id();
  image_ = std::make_unique<ReceivedRdb>(
      disk_, files_,
      ReceivedRdb::Options{.path = in_memory ? "" : fmt::format("temp-{}.{}.rdb", loop_.now().unix_s(), getpid()),
                           .verify_checksum = services_.config.rdbchecksum,
                           .databases = services_.keyspace.database_count(),
                           .types = services_.types.list()});
  if (!image_->Begin(line)) return Drop(image_->error()), false;
  log::Notice("MASTER <-> REPLICA sync: receiving {} from master{} to {}",
              image_->diskless() ? "streamed RDB" : fmt::format("{} bytes", image_->total_bytes()),
              image_->diskless() ? " with EOF" : "", in_memory ? "parser" : "disk");
  return true;
}

bool PrimaryLink::ReadImage() {
  const size_t used = image_->complete() || input_.empty() ? 0 : image_->Receive(input_);
  const ReceivedRdb::FileState file = image_->error().empty() ? image_->CheckFile() : ReceivedRdb::FileState::kFailed;
  if (!image_->error().empty()) {
    if (!image_->unreadable()) return Drop(image_->error()), false;
    Drop(fmt::format("Failed trying to load the MASTER synchronization DB from {}: {}. Our dataset stays as it is",
                     image_->in_memory() ? "socket" : "disk", image_->error()),
         TryAgain::kLater);
    return false;
  }
  input_.erase(0, used);
  awaits_disk_ = file == ReceivedRdb::FileState::kFarBehind || image_->complete();
  link_->PauseReading(awaits_disk_);
  if (!image_->complete() || file != ReceivedRdb::FileState::kWritten) return false;
  BeginLoading();
  return true;
}

void PrimaryLink::BeginLoading() {
  EndStream();
  state_ = State::kLoading;
  link_->PauseReading(true);
  link_->ReadInPieces(false);
  if (!loads_aside_) DiscardDataset();
  log::Notice("MASTER <-> REPLICA sync: Loading DB in memory");
  loader_ = std::make_unique<RdbLoader>(services_, image_->file(), loop_.now().mono_ms() / 1000);
  if (loads_aside_) loader_->applier().BeginStaging();
  // No client gets LOADING because of a small snapshot, even if other processes have used up the slice.
  constexpr uint64_t kSmallBytes = 64 << 10;
  const bool is_small = image_->bytes() <= kSmallBytes;
  for (bool more = true; more;) more = LoadSlice() && is_small;
}

void PrimaryLink::DiscardDataset() {
  log::Notice("MASTER <-> REPLICA sync: Flushing old data: replacing it with the {} bytes received", image_->bytes());
  services_.durability.DatasetDiscarded();
  replication_.ForsakeHistory();
  services_.keyspace.FlushAll();
  services_.keyspace.ClearSections();
}

void PrimaryLink::SwapDatasets() {
  loads_aside_ = false;
  DiscardDataset();
  loader_->applier().CommitStaged(loop_.now().unix_ms);
}

bool PrimaryLink::LacksMemoryForTwoDatasets() const {
  constexpr uint64_t kUsablePercent = 80;
  const config::Config& config = services_.config;
  const uint64_t used = services_.memory.Estimate() + (image_->in_memory() ? image_->bytes() : 0);
  // Staged values are not compressed, so they could take several times maxmemory.
  const bool must_compress = config.value_compression && config.maxmemory != 0 && used > config.maxmemory;
  return must_compress || (config.memory_limit != 0 && used > config.memory_limit / 100 * kUsablePercent);
}

void PrimaryLink::FailLoading() {
  const std::string error = loader_->error();
  loader_.reset();  // it may still be reading the image
  if (!loads_aside_) {
    services_.keyspace.FlushAll();
    copy::TargetState(services_.keyspace).Clear();
  }
  state_ = State::kWaiting;
  Drop(fmt::format("Failed trying to load the MASTER synchronization DB from {}: {}. {}",
                   image_->in_memory() ? "socket" : "disk", error,
                   loads_aside_ ? "Our dataset stays as it is" : "The dataset is empty now"),
       TryAgain::kLater);
}

bool PrimaryLink::LoadSlice() {
  if (loads_aside_ && LacksMemoryForTwoDatasets()) {
    log::Warning(
        "The old and the new dataset do not fit into memory together: clients get LOADING until the load ends");
    SwapDatasets();
  }
  if (loader_->Step(loop_.now().unix_ms)) return !loader_->resting();
  if (!loader_->error().empty()) {
    FailLoading();
    return false;
  }
  if (loads_aside_) SwapDatasets();
  const std::unique_ptr<RdbLoader> loader = std::move(loader_);
  loader->applier().End();
  loader->applier().LogKeys();
  KeepImage();
  log::Notice("MASTER <-> REPLICA sync: Finished with success: {} keys", loader->rdb().keys_loaded);
  refusals_ = 0;
  synchronised_fully_ = true;
  of_valkey_ = loader->rdb().of_valkey;
  replication_.AdoptHistory(new_id_, new_offset_, loader->rdb().stream_database, loader->rdb().slot_marks);
  services_.durability.DatasetReplaced();
  if (link_ == nullptr) {
    state_ = State::kWaiting;
    if (resting_) return false;
    BeginStream();  // the part that has arrived behind the snapshot
    ReadStream();
    return false;
  }
  GoOnline();
  link_->PauseReading(false);
  ReadStream();
  return false;
}

// A file on disk is as good as a save of our own: it takes the place of the old one, once it is safely there.
void PrimaryLink::KeepImage() {
  const std::unique_ptr<ReceivedRdb> image = std::move(image_);
  if (image->in_memory()) return;
  const config::Config& config = services_.config;
  if (config.rdb_del_sync_files && config.save.empty() && !config.appendonly) {
    log::Notice("Removing the RDB file of the synchronisation (rdb-del-sync-files)");
    // The next start must not load the file of an earlier synchronisation either.
    return disk_.Run(
        [file = std::shared_ptr<persistence::File>(image->Take()), &files = files_,
         paths = std::vector{image->path(), config.dbfilename}] {
          for (const std::string& path : paths) static_cast<void>(files.Remove(path));
        },
        {});
  }
  auto file = std::shared_ptr<persistence::File>(image->Take());
  disk_.Run(
      [file, &files = files_, from = image->path(), to = services_.config.dbfilename] {
        persistence::Status status = file->Sync();
        if (status.ok()) status = files.Rename(from, to);
        if (status.ok()) return;
        log::Warning("Cannot keep the received dataset as {}: {}", to, status.text());
        (void)files.Remove(from).ok();
      },
      {});
}

void PrimaryLink::GoOnline() {
  state_ = State::kOnline;
  replication_.deployment().AdoptFromPrimary(deployment_id_);
  last_io_ms_ = loop_.now().mono_ms();
  BeginStream();
  replication_.HeardPrimary();
  confirmed_ = -1;        // the last one may belong to another history
  SendAcknowledgement();  // after a diskless image the primary waits for it
}

void PrimaryLink::BeginStream() {
  EndStream();
  unapplied_ = std::exchange(input_, {});
  session_ = std::make_unique<Session>(services_.clients.NextId(), SessionKind::kPrimary);
  session_->link = &face_;
  session_->of_valkey = of_valkey_;
  session_->peer = fmt::format("{}:{}", online() ? link_->peer_ip() : host_, port_);
  session_->created_us = session_->last_interaction_us = loop_.now().mono_us;
  services_.clients.Add(*session_);
  session_->db = std::max(0, stream_.selected_db());
  parser_.limits().max_bulk = std::numeric_limits<int64_t>::max();  // what the primary took, its replicas take
}

// CLIENT PAUSE freezes a replica's data too.
bool PrimaryLink::IsPaused() const { return !ignores_pause_ && services_.clients.writes_paused(loop_.now().mono_ms()); }

void PrimaryLink::LimitWaitingBytes() {
  if (online()) link_->PauseReading(held_back_ && unapplied_.size() > kWaitingBytesMax);
}

void PrimaryLink::RejectStream(const std::string& why, TryAgain again) {
  EndStream();
  Drop(why, again);
  refusals_ = std::max(refusals_, 1);
}

void PrimaryLink::ReadStream() {
  held_back_ = IsPaused();
  if (held_back_) return;
  const ValueWaits* waits = services_.value_waits;
  held_back_ = waits != nullptr && (waits->IsWaiting(*session_) || loop_.now().mono_ms() < next_read_ms_);
  if (held_back_) return LimitWaitingBytes();
  services_.dispatcher.CatchUp(loop_.now().mono_us);
  size_t used = 0;
  const auto alive = alive_;
  while (used < unapplied_.size()) {
    const std::string_view rest = std::string_view(unapplied_).substr(used);
    const auto result = parser_.Parse(rest, argv_);
    using Status = protocol::ParseResult::Status;
    if (result.status == Status::kNeedMore) break;
    if (result.status == Status::kError) {
      return RejectStream(fmt::format("the replication stream is malformed: {}", result.error), TryAgain::kSoon);
    }
    const std::string_view raw = rest.substr(0, result.consumed);
    held_back_ = waits != nullptr && result.status == Status::kCommand && AwaitsValues(rest.substr(raw.size()));
    if (held_back_) break;
    used += result.consumed;
    const uint64_t failures = services_.stats.unexpected_error_replies;
    const bool empty = result.status == Status::kEmpty;
    if (empty || protocol::EqualsIgnoreCase(argv_[0], "PING")) {
      applied_.PassOn(raw);
    } else if (protocol::EqualsIgnoreCase(argv_[0], "REPLCONF")) {
      const bool asks = argv_.size() >= 2 && protocol::EqualsIgnoreCase(argv_[1], "GETACK");
      applied_.PassOn(raw);
      if (asks && online()) SendAcknowledgement();
    } else if (const Error why = applied_.Apply(*session_, argv_, raw, loop_.now().unix_ms)) {
      return RejectStream(fmt::format("Cannot apply the primary's stream any further: {}", why.text()),
                          TryAgain::kLater);
    }
    if (!*alive || session_ == nullptr) return;
    if (applied_.pending_bytes() == 0) refusals_ = 0;  // the offset has moved
    if (services_.stats.unexpected_error_replies > failures) ExitUnlessFailuresAreIgnored(services_.config);
  }
  Consume(unapplied_, used);
  ignores_pause_ &= held_back_;
  if (waits != nullptr) LimitWaitingBytes();
  if (!online() && !held_back_) EndStream();
}

}  // namespace tessera
