// The stream of Replicas: it is sent from the backlog or its file, and kept for replicas that are behind or away.
#include <fmt/format.h>

#include <algorithm>
#include <cassert>

#include "server/clients/client_buffers.h"
#include "server/clients/clients.h"
#include "server/config/config.h"
#include "server/net/event_loop.h"
#include "server/records/log.h"
#include "server/records/stats.h"
#include "server/replication/absent_replicas.h"
#include "server/replication/backlog_file.h"
#include "server/replication/dataset_fill.h"
#include "server/replication/replicas.h"
#include "server/replication/replication.h"

namespace tessera {
namespace {

using Side = Session::ReplicaSide;

// A connection that breaks loses the bytes in its sockets, so the unacknowledged stream is kept. Most replicas
// acknowledge only once a second. They get a lower limit, or they would need the file although they keep up.
constexpr int64_t kInSocketsMax = 64 << 20, kInSocketsUsual = 12 << 20;
constexpr int64_t kUnacknowledgedInMemoryMax = kInSocketsUsual + Replicas::kUnsentMax;
// A replica may restart from files that lack its last writes, or those that it had not synced.
constexpr int64_t kUnwrittenMax = 1 << 20, kUnsyncedMax = 4 << 20;
// Absent replicas may hold as much memory for a slow disk as a connected one does by default.
constexpr size_t kAbsentMemoryMax = 256 << 20;
// A longer stream costs more than a full synchronisation, unless the dataset is even larger.
constexpr uint64_t kReplayBytesUsual = 1 << 30;

// Tools are left out: most of them never return.
bool MayReturn(const Side& side) {
  return side.state >= Side::State::kAwaitingAck && side.fed != Side::kNoStream && side.port != 0 &&
         !side.is_follower && !side.old_protocol;
}

// A limit of client-output-buffer-limit replica as it applies to the stream.
uint64_t LagAllowedBy(uint64_t limit_bytes, const config::Config& config) {
  return limit_bytes == 0 ? UINT64_MAX : std::max(limit_bytes, static_cast<uint64_t>(config.repl_backlog_size));
}

size_t StreamInOutput(const Session& session) {
  const uint64_t image = session.replica->image_end - std::min(session.replica->image_end, session.network_out);
  return session.out.size() - static_cast<size_t>(std::min<uint64_t>(image, session.out.size())) +
         session.replica->command_start.size();
}

// `commands` must be whole ones if the replica needs the filter.
void AppendStream(Session& session, std::string_view commands) {
  const UnknownWords unknown = session.replica->unknown;
  if (unknown.any() && MaySpeakOf(unknown, commands)) {
    session.out.Append(Without(unknown, commands));
  } else {
    session.out.Append(commands);
  }
  session.link->OutputPending();
}

void AppendExtent(Session& session, std::string_view bytes, bool ends_command) {
  Side& side = *session.replica;
  side.fed += static_cast<int64_t>(bytes.size());
  if (!side.unknown.any() || (ends_command && side.command_start.empty())) return AppendStream(session, bytes);
  side.command_start += bytes;
  if (ends_command) AppendStream(session, std::exchange(side.command_start, {}));
}

}  // namespace

void Replicas::Feed() {
  features_.Update(stream_.offset());
  for (Session* session : replicas_) SendStream(*session);
}

void Replicas::SendStream(Session& session) {
  Side& side = *session.replica;
  if (side.state != Side::State::kOnline || features_.MissingAfter(side.fed, side.features) != nullptr) return;
  const Backlog& backlog = *services_.replication.backlog();
  while (side.fed < backlog.end() && session.out.size() < kUnsentMax) {
    std::string_view commands = backlog.Read(side.fed);
    if (commands.empty() || side.reading_up_to > side.fed) [[unlikely]]
      return ReadBacklogFile(session);
    // A large command is copied in pieces, with the cluster bus served in between. The filter needs whole commands.
    if (!side.unknown.any()) commands = commands.substr(0, kUnsentMax);
    side.fed += static_cast<int64_t>(commands.size());
    AppendStream(session, commands);
  }
}

// It reads only as much as the output will take, so the results need no buffer of their own.
void Replicas::ReadBacklogFile(Session& session) {
  Side& side = *session.replica;
  const Backlog& backlog = *services_.replication.backlog();
  side.reading_up_to = std::max(side.reading_up_to, side.fed);
  while (side.reading_up_to < backlog.oldest_in_memory() &&
         session.out.size() + static_cast<size_t>(side.reading_up_to - side.fed) < kUnsentMax) {
    const Backlog::Extent& extent = backlog.ExtentAt(side.reading_up_to);
    side.reading_up_to = extent.end;
    backlog_file_.Read(extent, [this, id = session.id, first = extent.first, end = extent.end,
                                ends_command = extent.ends_command](const auto& bytes) {
      Session* reader = services_.clients.Find(id);
      if (reader == nullptr || reader->replica->fed == Side::kNoStream) return;
      const int64_t fed = reader->replica->fed;
      assert(first <= fed && fed < end);
      if (bytes.ok()) return AppendExtent(*reader, bytes->substr(static_cast<size_t>(fed - first)), ends_command);
      log::Warning("Disconnecting replica {}: the backlog's file is unreadable: {}", EndpointOf(*reader),
                   bytes.status().text());
      services_.replication.backlog()->MarkUnreadableUpTo(end);
      reader->replica->fed = Side::kNoStream;
      reader->link->CloseNow("cannot read the backlog's file");
    });
  }
}

size_t Replicas::StreamLag(const Session& session) const {
  if (!session.replica) return session.out.size();
  const int64_t fed = std::min(session.replica->fed, stream_.offset());
  return StreamInOutput(session) + static_cast<size_t>(stream_.offset() - fed);
}

size_t Replicas::StreamBytesWaiting(const Session& session) const {
  if (!session.replica || session.replica->fed >= stream_.offset() ||
      HasExplicitOutputLimit(services_.config, config::kClientReplica))
    return StreamLag(session);
  const Backlog& backlog = *services_.replication.backlog();
  // The file takes only what is beyond repl-backlog-size. If that part counted, a large backlog would reach the limit.
  const int64_t end = backlog_file_.is_usable() ? backlog.first() : backlog.end();
  const int64_t from = std::max(session.replica->fed, backlog.oldest_in_memory());
  return StreamInOutput(session) + static_cast<size_t>(std::max<int64_t>(0, end - from));
}

// Only the file keeps such a replica connected.
bool Replicas::IsFarBehind(const Session& session) const {
  const config::Config& config = services_.config;
  return StreamLag(session) >
         LagAllowedBy(config.client_output_buffer_limit[config::kClientReplica].hard_bytes, config);
}

size_t Replicas::MemoryBeyondBacklog(int64_t from) const {
  const Backlog* backlog = services_.replication.backlog();
  if (backlog == nullptr || from >= backlog->first()) return 0;
  return static_cast<size_t>(backlog->first() - std::max(from, backlog->oldest_in_memory()));
}

size_t Replicas::command_start_bytes() const {
  size_t bytes = 0;
  for (const Session* session : replicas_)
    if (!session->replica->command_start.empty()) bytes += session->replica->command_start.capacity();
  return bytes;
}

int64_t Replicas::UnreadFrom() const {
  int64_t from = Side::kNoStream;
  for (const Session* session : replicas_) from = std::min(from, session->replica->fed);
  return from;
}

// In a cluster or a group, the replicas of a demoted primary go to its successor.
bool Replicas::AwaitsReplicas() const {
  return services_.config.repl_backlog_file_ttl != 0 && backlog_file_.is_usable() && awaits_again_ms_ == 0 &&
         (!services_.replication.is_replica() || services_.is_standalone());
}

// The oldest offset that the replica is likely to request if its connection ends now.
int64_t Replicas::ResumesFrom(const Session& session) const {
  const Side& side = *session.replica;
  const int64_t unsynced =
      side.fsynced > 0 ? std::clamp<int64_t>(side.acknowledged - side.fsynced, 0, kUnsyncedMax) : 0;
  const int64_t stored = side.acknowledged - unsynced - std::min(kUnwrittenMax, services_.config.repl_backlog_size);
  const int64_t sent = side.fed - static_cast<int64_t>(StreamInOutput(session));
  const int64_t from = std::max(stored, sent - (side.acks_promptly ? kInSocketsMax : kInSocketsUsual));
  return std::min(services_.replication.backlog()->SkipLargeCommand(from), side.fed);
}

int64_t Replicas::KeepFrom() const {
  const bool awaits = AwaitsReplicas();
  int64_t from = awaits ? absent_->from() : Side::kNoStream;
  for (const Session* session : replicas_)
    from = std::min(from, awaits && MayReturn(*session->replica) ? ResumesFrom(*session) : session->replica->fed);
  return from;
}

bool Replicas::IsKept(int64_t offset) const {
  const config::Config& config = services_.config;
  const Backlog& backlog = *services_.replication.backlog();
  if (offset < std::max(backlog.oldest(), KeepFrom()) || offset > backlog.end()) return false;
  if (offset < backlog.oldest_in_memory() && backlog_file_.hangs()) return false;
  // An explicit limit would close the connection again at once.
  return !HasExplicitOutputLimit(config, config::kClientReplica) ||
         static_cast<uint64_t>(backlog.end() - offset) <=
             LagAllowedBy(config.client_output_buffer_limit[config::kClientReplica].hard_bytes, config);
}

void Replicas::SpillBacklog() {
  Backlog& backlog = *services_.replication.backlog();
  backlog_file_.Collect(backlog);
  do {
    const int64_t keep_from = KeepFrom();
    backlog.Trim(keep_from);
    if (backlog.held_for_readers() == 0) return;
    const int64_t unacknowledged = std::min(keep_from, backlog.end()) + kUnacknowledgedInMemoryMax;
    if (backlog_file_.Spill(backlog, std::min({UnreadFrom(), absent_->from(), unacknowledged}))) return;
  } while (absent_->RemoveOldest());
}

void Replicas::GiveUpBacklogFile() {
  Backlog& backlog = *services_.replication.backlog();
  const auto all = replicas_;
  for (Session* session : all) {
    if (session->replica->fed >= backlog.oldest_in_memory()) continue;
    log::Warning("Disconnecting replica {}: it is {} bytes behind, and the backlog's file must be freed",
                 EndpointOf(*session), StreamLag(*session));
    ++services_.stats.client_output_buffer_limit_disconnections;
    ++services_.stats.dropped_replicas;
    session->replica->fed = Side::kNoStream;
    session->link->CloseNow("the backlog's file must be freed");
  }
  absent_->Clear();
  backlog.ForgetFile();
}

void Replicas::OnBacklogRestarted() {
  absent_->Clear();
  for (Session* session : replicas_) session->replica->fed = Side::kNoStream;
}

// A broken connection may outlive the replica's next one.
bool Replicas::HasOtherConnection(const Session& session) const {
  return std::ranges::any_of(replicas_, [&](const Session* other) {
    return other != &session && other->replica->port == session.replica->port &&
           AddressOf(*other) == AddressOf(session);
  });
}

void Replicas::Await(const Session& session) {
  const Side& side = *session.replica;
  if (!MayReturn(side) || !AwaitsReplicas() || HasOtherConnection(session)) return;
  // A replica that cannot apply a command returns again and again. Its time runs on, so that it gets a snapshot at
  // last.
  const bool is_stuck = side.absent_since_ms && side.acknowledged <= side.continued_from;
  absent_->Add({.address = EndpointOf(session),
                .from = std::min(ResumesFrom(session), services_.replication.backlog()->first()),
                .to = side.fed,
                .left_ms = is_stuck ? *side.absent_since_ms : loop_.now().mono_ms()});
}

void Replicas::AwaitFormerPrimary(const std::string& host, uint16_t port) {
  if (!AwaitsReplicas()) return;
  const Backlog& backlog = *services_.replication.backlog();
  absent_->AddFormerPrimary({.address = fmt::format("{}:{}", host, port),
                             .from = backlog.first(),
                             .to = backlog.end(),
                             .left_ms = loop_.now().mono_ms()});
}

// No replica can connect while a restarted node waits for one that does not respond (cluster/copies/restart.h).
int64_t Replicas::EndOfRestartMs() const {
  return loop_.now().mono_ms() + (services_.is_standalone() ? 0 : services_.config.cluster_node_timeout);
}

void Replicas::AwaitFormerReplicas() {
  if (!AwaitsReplicas()) return;
  const Backlog& backlog = *services_.replication.backlog();
  absent_->AddUnknown({.from = backlog.first(), .to = backlog.end(), .left_ms = EndOfRestartMs()});
}

void Replicas::NoteReturn(Session& session, int64_t offset) {
  if (MayReturn(*session.replica) && !HasOtherConnection(session)) {
    session.replica->continued_from = offset;
    session.replica->absent_since_ms = absent_->OnContinued(EndpointOf(session), offset);
  } else {
    absent_->Remove(EndpointOf(session));
  }
}

void Replicas::ForgetAbsent() { absent_->Clear(); }

size_t Replicas::absent_count() const { return absent_->size(); }

void Replicas::LimitAbsent() {
  const config::Config& config = services_.config;
  const int64_t now_ms = loop_.now().mono_ms();
  if (now_ms >= awaits_again_ms_) awaits_again_ms_ = 0;
  if (absent_->from() == AbsentReplicas::kNone) return;
  if (!AwaitsReplicas()) return absent_->Clear();
  if (MemoryBeyondBacklog(absent_->from()) > kAbsentMemoryMax) {
    log::Warning("The writes for disconnected replicas are no longer kept: the disk is too slow");
    return absent_->Clear();
  }
  uint64_t most = std::max(kReplayBytesUsual, MeasureFill(services_).bytes);
  if (HasExplicitOutputLimit(config, config::kClientReplica)) {
    const config::OutputBufferLimit& limit = config.client_output_buffer_limit[config::kClientReplica];
    most = std::min({most, LagAllowedBy(limit.hard_bytes, config), LagAllowedBy(limit.soft_bytes, config)});
  }
  const Backlog& backlog = *services_.replication.backlog();
  const int64_t oldest =
      std::max(backlog.oldest(), std::min(backlog.first(), backlog.end() - static_cast<int64_t>(most)));
  for (const std::string& address : absent_->Expire(now_ms, now_ms - config.repl_backlog_file_ttl * 1000, oldest))
    log::Notice("The writes for replica {} are no longer kept: it has been away too long, or missed too many", address);
}

// The memory that no connected replica has still to read. Giving it up can only cost a full synchronisation.
void Replicas::ListAbsent(BufferHolders& holders) {
  constexpr int64_t kPauseMs = 60'000;
  const int64_t keep_from = KeepFrom();
  const size_t bytes = MemoryBeyondBacklog(keep_from) - MemoryBeyondBacklog(UnreadFrom());
  if (bytes <= Backlog::kSurplusBytes + Backlog::kExtentBytes) return;
  const int64_t freed_up_to = std::max(keep_from, services_.replication.backlog()->oldest_in_memory());
  holders.push_back({.kind = BufferHolder::Kind::kAbsentReplica,
                     .name = "the writes that are kept for replicas that reconnect",
                     .bytes = bytes,
                     .progress = static_cast<uint64_t>(freed_up_to),
                     .drop = [this] {
                       awaits_again_ms_ = loop_.now().mono_ms() + kPauseMs;
                       services_.replication.TrimBacklog();
                     }});
}

// The memory budget needs the replica's memory, so nothing is kept for its return.
void Replicas::Drop(uint64_t session_id) {
  Session* session = services_.clients.Find(session_id);
  if (session == nullptr) return;
  session->replica->fed = Side::kNoStream;
  CloserOf(services_.clients, *session)();
}

}  // namespace tessera
