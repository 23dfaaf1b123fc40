#include "server/frontend/connection.h"

#include <unistd.h>

#include <algorithm>
#include <cstring>
#include <span>
#include <utility>

#include "server/clients/blocking.h"
#include "server/clients/client_limits.h"
#include "server/clients/clients.h"
#include "server/cluster/cluster_shell.h"
#include "server/config/config.h"
#include "server/execution/dispatcher.h"
#include "server/execution/read_run.h"
#include "server/frontend/frontend.h"
#include "server/frontend/prefetch.h"
#include "server/records/log.h"
#include "server/records/stats.h"
#include "server/replication/replicas.h"
#include "server/replication/replication.h"
#include "server/store/keyspace.h"

namespace tessera {
namespace {

// What one client may send in one turn: a slow reader of gigabytes must not starve the others.
constexpr size_t kBytesPerTurn = 256 << 10;
// A client with more than this unsent is not executed further until it has read half of it. Its requests are taken
// nevertheless: many write their whole pipeline before they read. (client-query-buffer-limit ends that.)
constexpr size_t kOutputPause = 32 << 20;
// What client-output-buffer-limit does not see of a client that is no replica: the fixed buffer that Redis fills first.
constexpr size_t kOutputNotCounted = 16 << 10;
// The input limit of a client that is not logged in. Its requests can pile up only while they are held back.
constexpr size_t kInputBeforeLoginMax = 1 << 20;
// Of what has waited, this much is executed in one turn.
constexpr size_t kRequestBytesPerTurn = 1 << 20;
// Keys that arrive with their slots are read in small pieces while clients are around, who wait for each piece. A piece
// grows with the time that clients have taken since the last one, so that the slots arrive under load too.
constexpr size_t kSlotBytesPerRead = 16 << 10, kSlotBytesBesideClients = 1 << 10, kSlotBytesPerClientUs = 32;
constexpr int64_t kClientsAroundUs = 10'000;

const config::OutputBufferLimit& LimitOf(const Session& session, const config::Config& config) {
  const config::ClientClass client_class = session.kind == SessionKind::kReplica ? config::kClientReplica
                                           : session.subscribed.any()            ? config::kClientPubSub
                                                                                 : config::kClientNormal;
  return config.client_output_buffer_limit[client_class];
}

}  // namespace

Connection::Connection(Frontend& frontend, uint64_t id, int fd, std::shared_ptr<ByteStream> stream)
    : SocketWatcher(frontend.loop(), fd), frontend_(frontend), session_(id), stream_(std::move(stream)) {
  session_.link = this;
  plain_ = dynamic_cast<PlainStream*>(stream_.get());
  stream_->KeepSpare();
}

bool Connection::Start() {
  const config::Config& config = frontend_.services().config;
  reader_.limits().max_bulk = static_cast<size_t>(config.proto_max_bulk_len);
  reader_.limits().authenticated = session_.logged_in();
  if (!Want(true, false)) return false;
  if (stream_->HasBuffered()) ReadOn();
  return true;
}

void Connection::OnReady(bool readable, bool writable) {
  if (session_.executing) return;  // and others are heard meanwhile
  if (writable && socket_full_) {
    socket_full_ = false;
    frontend_.ScheduleFlush(*this);
    Resume();
  }
  if (readable && !input_ended_) {
    const uint64_t before = session_.network_in;
    OnReadable();
    // The rest of a large argument is probably there already. Read it now, while the buffer is in the cache.
    if (session_.network_in - before == kBytesPerRead && reader_.awaits_argument() && MayProcess()) OnReadable();
  }
  Watch();
}

// What the stream has taken from the socket the loop cannot know of.
void Connection::ReadOn() {
  if (closed_ || input_ended_ || close_after_reply_ || std::exchange(read_posted_, true)) return;
  frontend_.loop().Post([self = shared_from_this()] {
    self->read_posted_ = false;
    if (!self->closed_) self->OnReady(true, false);
  });
}

[[gnu::noinline]] void Connection::Watch() {
  if (closed_) return;
  // Whoever is blocked is read on, or its end would not be heard: what it waits for would go to nobody.
  if (!Want(!close_after_reply_ && !input_ended_, socket_full_)) return CloseNow("out of system resources");
  if (stream_->HasBuffered()) ReadOn();
}

inline bool Connection::MayProcess() {
  reads_slowly_ = session_.out.size() >= (reads_slowly_ ? kOutputPause / 2 : kOutputPause);
  // What is executed after the last save of a shutdown would be acknowledged and lost.
  // A replica's acknowledgements are heard however much it has still to read.
  return !closed_ && !close_after_reply_ && !session_.is_blocked() && !frontend_.loop().stopped() &&
         (!reads_slowly_ || session_.kind == SessionKind::kReplica);
}

size_t Connection::BytesPerRead() {
  if (session_.kind != SessionKind::kSlotSource) return SIZE_MAX;
  // Behind the snapshot the source's writes are about to wait for this node.
  if (!frontend_.services().cluster->imports().SendsSnapshot(session_)) return SIZE_MAX;
  const bool clients_around = frontend_.loop().now().mono_us - frontend_.last_client_request_us_ < kClientsAroundUs;
  const uint64_t their_us = frontend_.clients_took_us_ - std::exchange(clients_took_us_, frontend_.clients_took_us_);
  return clients_around ? kSlotBytesBesideClients + their_us * kSlotBytesPerClientUs : kSlotBytesPerRead;
}

bool Connection::BeginReadAhead(ReadBuffers& room, std::span<char> buffer) {
  if (closed_ || input_ended_ || session_.executing || read_ahead_ != nullptr) return false;
  room.into = reader_.Room(buffer, BytesPerRead(), frontend_.spare_input_);
  read_ahead_ = &room;
  return true;
}

[[gnu::flatten]] void Connection::ReadAhead() {
  ReadBuffers& room = *read_ahead_;
  Read(room);
  room.parsed = room.got > 0 && MayProcess();
  if (room.parsed) Parse(room, 0);
}

[[gnu::always_inline]] inline void Connection::Read(ReadBuffers& room) {
  room.got = plain_ != nullptr ? plain_->Read(room.into.data(), room.into.size())
                               : stream_->Read(room.into.data(), room.into.size());
  if (room.got < 0) room.error = errno;
  room.bytes = reader_.Arrived(static_cast<size_t>(std::max<ssize_t>(room.got, 0)));
}

void Connection::OnReadable() {
  Stats& stats = frontend_.services().stats;
  ++stats.total_reads_processed;
  ReadBuffers& room = read_ahead_ != nullptr ? *read_ahead_ : frontend_.read_buffers_;
  if (std::exchange(read_ahead_, nullptr) == nullptr) {
    room.into = reader_.Room(frontend_.read_buffer_, BytesPerRead(), frontend_.spare_input_);
    Read(room);
    room.parsed = false;
  }
  if (room.got == 0) return OnEndOfInput();
  if (room.got < 0) {
    if (room.error != EAGAIN && room.error != EINTR) return CloseNow(std::strerror(room.error));
    return;
  }
  session_.network_in += static_cast<uint64_t>(room.got);
  stats.net_input_bytes += static_cast<uint64_t>(room.got);
  session_.last_interaction_us = frontend_.loop().now().mono_us;
  Process(room);
  GoOn();
}

void Connection::GoOn() {
  if (closed_) return;
  if (ClientLimits& limits = frontend_.services().client_limits; limits.on()) limits.Update(session_);
  const size_t limit = session_.logged_in() ? static_cast<size_t>(frontend_.services().config.client_query_buffer_limit)
                                            : kInputBeforeLoginMax;
  if (limit != 0 && reader_.waiting() + session_.transaction.bytes > limit) {
    ++frontend_.services().stats.client_query_buffer_limit_disconnections;
    log::Warning("Closing client {} ({}): its unexecuted input exceeds {}", session_.id, session_.peer,
                 session_.logged_in() ? "client-query-buffer-limit" : "the limit for clients that are not logged in");
    return CloseNow("query buffer limit");
  }
  if (!input_ended_) return;
  // In Redis these are done before the end of the input is read, and what stands behind them too.
  if (session_.blocked.kind == BlockKind::kFreeing || session_.blocked.kind == BlockKind::kExternal) return;
  if (session_.is_blocked()) {
    frontend_.services().blocking.Forget(session_);
    session_.blocked = {};
    reader_.Clear();
  }
  if (!MayProcess() || resume_posted_) return;
  if (session_.out.empty()) return CloseNow("closed by client");
  frontend_.EndInterests(session_);
  CloseAfterReply();
}

// What the client has asked for is still answered, as far as it reads on (`printf ... | nc`); what it waits for is not.
void Connection::OnEndOfInput() {
  if (session_.kind != SessionKind::kNormal) return CloseNow("closed by client");
  input_ended_ = true;
  ProcessWaiting();  // there may be something that waited for the client to read
  GoOn();
}

void Connection::ProcessWaiting() {
  ReadBuffers& room = frontend_.read_buffers_;
  room.bytes = reader_.Waiting();
  room.parsed = false;
  Process(room);
}

void Connection::Process(ReadBuffers& room) {
  const std::string_view bytes = room.bytes;
  size_t used = 0;
  if (MayProcess())
    used = Execute(room);
  else if (room.parsed)
    reader_.StepBack();
  if (!closed_) reader_.Executed(bytes, used, frontend_.spare_input_);
}

[[gnu::noinline]] void Connection::Parse(ReadBuffers& room, size_t from) {
  // Until a client is authenticated, the next command may change how the one after it is to be read.
  const bool trusted = session_.logged_in();
  reader_.limits().authenticated = trusted;
  reader_.limits().max_bulk = static_cast<size_t>(frontend_.services().config.proto_max_bulk_len);
  reader_.ParseAhead(room.bytes, from, trusted ? kCommandsAhead : 1, room);
}

size_t Connection::Execute(ReadBuffers& room) {
  Services& services = frontend_.services();
  Dispatcher& dispatcher = services.dispatcher;
  size_t used = 0;
  const Now& turn = frontend_.loop().now();
  dispatcher.CatchUp(turn.mono_us);
  const int64_t begin_us = dispatcher.last_us();
  // Others may use the room while a command runs on; it is restored afterwards.
  for (bool starved = false; !starved && used < room.bytes.size() && MayProcess();) {
    if (used > kRequestBytesPerTurn) {
      Resume();
      break;
    }
    if (!std::exchange(room.parsed, false)) Parse(room, used);
    starved = room.starved;
    used = room.begin;
    if (room.count > 1) {
      PrefetchBuckets(services.keyspace, session_.db, room);
      PrefetchEntries(services.keyspace, session_.db, room);
    }
    for (size_t i = 0; i < room.count; ++i) {
      if (i % store::kPrefetchMax == 0 && room.count > 1) PrefetchElements(services.keyspace, session_.db, room, i);
      // Behind a slow command it is later than when the turn began.
      const int64_t wall_ms = turn.unix_ms + (dispatcher.last_us() - turn.mono_us) / 1000;
      const store::Keyspace::PreparedKey prepared(services.keyspace, room.keys[i]);
      // A run stays within what was fetched together.
      const size_t following = std::min(room.count - 1 - i, store::kPrefetchMax - 1 - i % store::kPrefetchMax);
      ReadRun run(std::span(room.batch).subspan(i + 1, following), std::span(room.keys).subspan(i + 1, following),
                  room.ends[i + following] - used);
      session_.inline_request = room.bytes[used] != '*';
      const auto outcome = dispatcher.Execute(session_, room.batch[i], wall_ms, following != 0 ? &run : nullptr);
      if (outcome == Dispatcher::Outcome::kPostponed) {
        reader_.StepBack();
        if (!session_.out.empty()) frontend_.ScheduleFlush(*this);
        return used;
      }
      i += run.taken();
      used = room.ends[i];
      if (!MayProcess()) {
        reader_.StepBack();
        break;
      }
    }
    if (!room.error_text.empty() && MayProcess()) {
      log::Verbose("Protocol error from client {} ({}): {}", session_.id, session_.peer, room.error_text);
      session_.reply.Error("ERR " + room.error_text);
      CloseAfterReply();
      used = room.bytes.size();
      break;
    }
  }
  if (session_.kind == SessionKind::kNormal) {
    frontend_.last_client_request_us_ = dispatcher.last_us();
    frontend_.clients_took_us_ += static_cast<uint64_t>(dispatcher.last_us() - begin_us);
  }
  if (!session_.out.empty()) {
    frontend_.ScheduleFlush(*this);
    CheckOutputLimit(frontend_.loop().now().mono_ms());
  }
  return used;
}

size_t Connection::Sendable() {
  const size_t pending = session_.out.size();
  ReplyGate& gate = frontend_.gate();
  if (session_.kind == SessionKind::kReplica) return pending;
  if (!gate.active) gate_.clear();  // appendfsync was changed: nobody may ever sync up to the marks
  while (!gate_.empty() && gate_.front().synced <= gate.synced) gate_.pop_front();
  // Replies to reads alone do not wait for a disk that may never come back.
  while (gate.disk_failing && !gate_.empty() && !gate_.front().wrote) gate_.pop_front();
  if (gate.closed() && sent_ + pending > gated_to_) {
    const bool wrote = session_.written_offset != std::exchange(gated_written_, session_.written_offset);
    gate_.push_back({std::max(gated_to_, sent_), gate.appended, wrote});
    gated_to_ = sent_ + pending;
  }
  if (gate_.empty()) return pending;
  return static_cast<size_t>(
      std::min<uint64_t>(pending, gate_.front().position - std::min(gate_.front().position, sent_)));
}

void Connection::Flush() {
  Sending sending;
  if (BeginFlush(sending)) Send(sending);
  EndFlush(sending);
}

bool Connection::BeginFlush(Sending& sending) {
  sending.count = 0;
  if (output_full_) CheckOutputLimit(frontend_.loop().now().mono_ms());
  if (closed_) return false;
  sending.sendable = Sendable();
  // A small remainder is not worth another loop iteration and three more system calls.
  sending.budget = sending.sendable <= kBytesPerTurn + kBytesPerTurn / 4 ? sending.sendable : kBytesPerTurn;
  return Gather(sending);
}

bool Connection::Gather(Sending& sending) {
  const size_t allowed = std::min(sending.sendable, sending.budget);
  sending.count = 0;
  sending.total = 0;
  if (allowed == 0) return false;
  const int most = session_.out.Peek(sending.parts, Sending::kPartsMax);
  while (sending.count < most && sending.total < allowed) {
    iovec& part = sending.parts[sending.count++];
    part.iov_len = std::min(part.iov_len, allowed - sending.total);
    sending.total += part.iov_len;
  }
  return true;
}

void Connection::Send(Sending& sending) {
  const auto count = static_cast<size_t>(sending.count);
  sending.sent = plain_ != nullptr ? plain_->Write(sending.parts, count) : stream_->Write(sending.parts, count);
  if (sending.sent < 0) sending.error = errno;
}

bool Connection::Sent(Sending& sending) {
  Stats& stats = frontend_.services().stats;
  ++stats.total_writes_processed;
  if (sending.sent < 0) {
    if (sending.error != EINTR && sending.error != EAGAIN) CloseNow(std::strerror(sending.error));
    return sending.error == EINTR;
  }
  const auto sent = static_cast<size_t>(sending.sent);
  session_.out.Consume(sent);
  sent_ += sent;
  sending.sendable -= sent;
  sending.budget -= sent;
  session_.network_out += sent;
  if (session_.kind == SessionKind::kNormal || close_after_reply_)
    session_.last_interaction_us = frontend_.loop().now().mono_us;
  stats.net_output_bytes += sent;
  if (session_.kind == SessionKind::kReplica) stats.net_repl_output_bytes += sent;
  return sent == sending.total;  // otherwise it is full: no need to hear it again
}

void Connection::EndFlush(Sending& sending) {
  while (!closed_ && sending.count != 0 && Sent(sending) && Gather(sending)) Send(sending);
  if (closed_) return;
  if (ClientLimits& limits = frontend_.services().client_limits; limits.on()) limits.Update(session_);
  if (session_.out.empty()) {
    if (close_after_reply_) return CloseNow("done");
    return;
  }
  // What others fill is measured here: a listener may never send a command of its own.
  if (session_.subscribed.any() || session_.monitoring) {
    CheckOutputLimit(frontend_.loop().now().mono_ms());
    if (closed_) return;
  }
  if (sending.sendable > 0) {
    socket_full_ = true;
    Watch();
  } else if (!gate_.empty() && !in_gated_list_) {
    in_gated_list_ = true;
    frontend_.gated_.push_back(weak_from_this());
  }
}

// Asked in the midst of a turn, where the connection cannot be closed yet.
bool Connection::OutputFull() {
  if (session_.out.size() <= kOutputNotCounted || output_full_) return output_full_;
  const int64_t hard_bytes = LimitOf(session_, frontend_.services().config).hard_bytes;
  output_full_ = hard_bytes != 0 && session_.out.size() - kOutputNotCounted > static_cast<size_t>(hard_bytes);
  if (output_full_) frontend_.ScheduleFlush(*this);
  return output_full_;
}

[[gnu::noinline]] void Connection::CheckOutputLimit(int64_t now_ms) {
  const config::OutputBufferLimit& limit = LimitOf(session_, frontend_.services().config);
  auto used = frontend_.services().replication.replicas().StreamBytesWaiting(session_);
  if (session_.kind != SessionKind::kReplica) used -= std::min(used, kOutputNotCounted);
  auto hard_bytes = static_cast<size_t>(limit.hard_bytes);
  // To be as far behind as the backlog reaches is no fault of a replica.
  if (session_.kind == SessionKind::kReplica)
    hard_bytes = std::max(hard_bytes, static_cast<size_t>(frontend_.services().config.repl_backlog_size));
  // Who has still to say the password gets refusals only, and no memory to pile them up.
  const bool stranger = !session_.logged_in();
  bool over = output_full_ || (limit.hard_bytes != 0 && used > hard_bytes) || (stranger && used > 0);
  if (limit.soft_bytes != 0 && used > static_cast<size_t>(limit.soft_bytes)) {
    if (soft_limit_since_ms_ == 0) soft_limit_since_ms_ = now_ms;
    over |= now_ms - soft_limit_since_ms_ > limit.soft_seconds * 1000;
  } else {
    soft_limit_since_ms_ = 0;
  }
  if (!over || closed_) return;
  ++frontend_.services().stats.client_output_buffer_limit_disconnections;
  log::Warning("Closing client {} ({}): {} bytes of unread replies exceed client-output-buffer-limit", session_.id,
               session_.peer, used);
  CloseNow("output buffer limit");
}

void Connection::OutputPending() { frontend_.ScheduleFlush(*this); }

void Connection::CloseAfterReply() {
  close_after_reply_ = true;
  // What it takes of its last replies counts from here on: a replica's activity was not counted before.
  session_.last_interaction_us = frontend_.loop().now().mono_us;
  frontend_.ScheduleFlush(*this);
}

[[gnu::noinline]] void Connection::CloseNow(std::string_view reason) {
  if (closed_) return;
  closed_ = true;
  if (!reason.empty()) log::Debug("Client {} ({}) gone: {}", session_.id, session_.peer, reason);
  stream_->SendCloseNotify();
  Want(false, false);
  close(fd());
  frontend_.Remove(*this);
}

void Connection::Resume() {
  if (resume_posted_ || closed_) return;
  resume_posted_ = true;
  frontend_.loop().Post([self = shared_from_this()] {
    self->resume_posted_ = false;
    if (self->closed_) return;
    self->ProcessWaiting();
    self->GoOn();
    self->Watch();
  });
}

SessionLink::Figures Connection::figures() const {
  return {.fd = closed_ ? -1 : fd(),
          .query_buffer = reader_.waiting(),
          .query_buffer_free = reader_.spare(),
          .read_buffer_capacity = reader_.capacity(),
          .output_bytes = session_.out.size(),
          .want_write = socket_full_};
}

}  // namespace tessera
