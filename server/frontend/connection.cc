#include "server/frontend/connection.h"

#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <cassert>
#include <cstring>
#include <span>
#include <utility>

#include "server/base/reused_buffer.h"
#include "server/clients/blocking.h"
#include "server/clients/client_limits.h"
#include "server/clients/clients.h"
#include "server/clients/waits.h"
#include "server/cluster/cluster_shell.h"
#include "server/cluster/migration/slot_imports.h"
#include "server/config/config.h"
#include "server/durability/durability.h"
#include "server/execution/buffer_budget.h"
#include "server/execution/command_accounting.h"
#include "server/execution/dispatcher.h"
#include "server/execution/offload/offloads.h"
#include "server/frontend/frontend.h"
#include "server/net/socket_address.h"
#include "server/proxy/proxy.h"
#include "server/records/log.h"
#include "server/records/stats.h"
#include "server/requests/end_session.h"
#include "server/requests/input_loop.h"
#include "server/store/keyspace.h"
#include "server/threads/io_threads.h"

namespace tessera {
namespace {

// Execution pauses for a client with this much unsent output, until it has read half of it. Its input is still read, up
// to client-query-buffer-limit, because many clients write their whole pipeline before they read.
constexpr size_t kOutputPause = 32 << 20;
// A client that cannot go on may have this much input before MustPauseInput pauses it.
constexpr size_t kInputPause = 1 << 20;
// A held client may have only this much when memory is in danger. Fifty waiting clients must not take fifty megabytes.
constexpr size_t kInputPauseInDanger = 8 << 10;
constexpr size_t kBytesPerReadNearDanger = 16 << 10;
// The input limit of a client that is not logged in. Its requests can pile up only while they are held back.
constexpr size_t kInputBeforeLoginMax = 1 << 20;
// The most buffered input that one client may execute in one loop iteration.
constexpr size_t kRequestBytesPerIteration = 1 << 20;
// The size of a module command says little about its cost, so a pipeline of them also yields after this time.
constexpr int64_t kModulePipelineUs = 3000;

}  // namespace

Connection::Connection(Frontend& frontend, uint64_t id, int fd, std::shared_ptr<ByteStream> stream)
    : SocketWatcher(frontend.loop(), fd), frontend_(frontend), session_(id), stream_(std::move(stream)) {
  session_.link = this;
  session_.overhead.Add(sizeof *this);
  plain_ = dynamic_cast<PlainStream*>(stream_.get());
  stream_->KeepSpare();
}

Connection::~Connection() = default;

bool Connection::Start() {
  const config::Config& config = frontend_.services().config;
  reader_.limits().max_bulk = static_cast<size_t>(config.proto_max_bulk_len);
  reader_.limits().authenticated = session_.logged_in();
  if (!Want(true, false)) return false;
  if (stream_->HasBuffered()) PostRead();
  return true;
}

void Connection::OnReady(bool readable, bool writable) {
  if (session_.executing) return;  // its script is running, and the loop is polling the other clients
  if (writable && socket_full_) {
    socket_full_ = false;
    frontend_.ScheduleFlush(*this);
    Resume();
  }
  if (readable && discards_input_) [[unlikely]] {
    DiscardInput();
  } else if (readable && !input_ended_) {
    const uint64_t before = session_.network_in;
    OnReadable();
    // The rest of a large argument is probably there already. Read it now, while the buffer is in the cache.
    if (session_.network_in - before == kBytesPerRead && reader_.awaits_argument() && MayProcess() && MayReceive())
      OnReadable();
  }
  Watch();
}

// The loop gets no event for input that the stream has already buffered.
void Connection::PostRead() {
  if (closed_ || input_ended_ || close_after_reply_ || throttled_ || std::exchange(read_posted_, true)) return;
  frontend_.loop().Post([self = shared_from_this()] {
    self->read_posted_ = false;
    if (!self->closed_) self->OnReady(true, false);
  });
}

[[gnu::noinline]] void Connection::Watch() {
  if (closed_) return;
  const bool has_input = session_.input.bytes() + reader_.missing_bytes() >= kInputPauseInDanger;
  input_paused_ = has_input && (MustPauseInput() || !MayReceive());
  const bool wants_input = discards_input_ || (!close_after_reply_ && !throttled_ && !input_paused_);
  // The disconnect of a blocked client must be noticed. Otherwise BLPOP could pop an element for a closed client.
  const bool awaits_end = input_paused_ && !input_ended_ && session_.is_blocked();
  if (!Want(wants_input && !input_ended_, socket_full_, awaits_end)) return CloseNow("out of system resources");
  if (stream_->HasBuffered() && !input_paused_) PostRead();
}

// The rest of a long pipeline then waits in the client instead of in this server's memory.
[[gnu::noinline]] bool Connection::MustPauseInput() const {
  const BufferBudget& buffers = frontend_.services().buffers;
  const bool is_held = session_.blocked().kind == BlockKind::kPaused;
  const size_t allowed_bytes = is_held && buffers.is_in_danger() ? kInputPauseInDanger : kInputPause;
  if (reader_.buffered_bytes() < allowed_bytes) return false;
  if (session_.offload != nullptr) return true;
  if (is_held) return buffers.is_on();
  return reads_slowly_ && buffers.pauses_input();
}

[[gnu::noinline]] bool Connection::MayReceive() {
  BufferBudget& buffers = frontend_.services().buffers;
  const size_t received = reader_.buffered_bytes() + session_.transaction.bytes, missing = reader_.missing_bytes();
  if (!buffers.is_on() || session_.kind != SessionKind::kNormal || received + missing < kBytesPerRead) return true;
  // The input is then a pipeline that waits, and not one request.
  if (close_after_reply_ || session_.is_blocked() || (!has_claim_ && (reads_slowly_ || resume_posted_))) return true;
  has_claim_ = true;
  frontend_.services().durability.ExpectRequest(received + missing);
  return buffers.MayReceive(session_, received, missing);
}

[[gnu::noinline]] void Connection::EndReceiving() {
  has_claim_ = false;
  frontend_.services().buffers.EndReceiving(session_);
}

[[gnu::noinline]] bool Connection::HasTooMuchOutput() const {
  const size_t pause = std::min(frontend_.services().buffers.PipelineBytesMax(), kOutputPause);
  return session_.out.size() >= (reads_slowly_ ? pause / 2 : pause);
}

void Connection::Throttle(bool on) {
  if (std::exchange(throttled_, on) != on) Watch();
}

inline bool Connection::MayProcess() {
  reads_slowly_ = session_.out.size() >= BufferBudget::kPipelineBytesMin / 2 && (is_dropped_ || HasTooMuchOutput());
  // A write executed after a shutdown's last save would be acknowledged and lost.
  // A replica's acknowledgements are processed however much output it has pending.
  return !closed_ && !close_after_reply_ && !session_.is_blocked() && !frontend_.loop().stopped() &&
         (!reads_slowly_ || session_.kind == SessionKind::kReplica);
}

size_t Connection::BytesPerRead() {
  // The client may be held soon, and all that is read then stays in this server's memory.
  if (session_.kind == SessionKind::kNormal)
    return frontend_.services().buffers.is_half_used() ? kBytesPerReadNearDanger : SIZE_MAX;
  if (session_.kind != SessionKind::kSlotSource) return SIZE_MAX;
  // After the snapshot, the source soon pauses its writes until this node has caught up.
  if (!frontend_.services().cluster->imports().SendsSnapshot(session_)) return SIZE_MAX;
  return frontend_.import_pacer_.NextReadBytes(frontend_.loop().now().mono_us, client_time_seen_us_);
}

std::span<char> Connection::PrepareRead(std::span<char> shared) {
  // A wrong guess must not get a client evicted by maxmemory-clients.
  const bool may_guess = reader_.capacity() != 0 && session_.logged_in() && !frontend_.services().client_limits.on();
  return reader_.PrepareRead(shared, BytesPerRead(), may_guess, frontend_.spare_input_);
}

bool Connection::BeginReadAhead(ReadBuffers& input, std::span<char> buffer) {
  if (closed_ || input_ended_ || discards_input_ || session_.executing || read_ahead_ != nullptr) return false;
  input.destination = PrepareRead(buffer);
  if (reader_.capacity() != 0) CountInput();
  read_ahead_ = &input;
  return true;
}

[[gnu::flatten]] void Connection::ReadAhead() {
  ReadBuffers& input = *read_ahead_;
  Read(input);
  input.parsed = input.received > 0 && MayProcess();
  if (input.parsed) Parse(input, 0);
}

[[gnu::always_inline]] inline void Connection::Read(ReadBuffers& input) {
  input.received = plain_ != nullptr ? plain_->Read(input.destination.data(), input.destination.size())
                                     : stream_->Read(input.destination.data(), input.destination.size());
  if (input.received < 0) input.error = errno;
  input.bytes = reader_.CommitRead(static_cast<size_t>(std::max<ssize_t>(input.received, 0)));
}

void Connection::OnReadable() {
  Stats& stats = frontend_.services().stats;
  ++stats.total_reads_processed;
  ReadBuffers& input = read_ahead_ != nullptr ? *read_ahead_ : frontend_.read_buffers_;
  if (std::exchange(read_ahead_, nullptr) == nullptr) {
    input.destination = PrepareRead(frontend_.read_buffer_);
    Read(input);
    input.parsed = false;
  }
  if (input.received == 0) return OnEndOfInput();
  if (input.received < 0) {
    if (input.error == EAGAIN || input.error == EINTR) return;
    is_broken_ = true;
    if (HasDelayedRequests()) return OnEndOfInput();
    return CloseAfterError(input.error);
  }
  session_.network_in += static_cast<uint64_t>(input.received);
  stats.net_input_bytes += static_cast<uint64_t>(input.received);
  session_.last_interaction_us = frontend_.loop().now().mono_us;
  frontend_.services().io_threads.on() ? ProcessAndCount(input) : Process(input);
  AfterProcessing();
}

void Connection::AfterProcessing() {
  if (closed_) return;
  if (ClientLimits& limits = frontend_.services().client_limits; limits.on()) limits.Update(session_);
  const size_t limit = session_.logged_in() ? static_cast<size_t>(frontend_.services().config.client_query_buffer_limit)
                                            : kInputBeforeLoginMax;
  // An import that does not wait buffers only one command or transaction, which its source has accepted.
  if (limit != 0 && reader_.buffered_bytes() + session_.transaction.bytes > limit &&
      (session_.kind != SessionKind::kSlotSource || session_.is_blocked())) {
    ++frontend_.services().stats.client_query_buffer_limit_disconnections;
    log::Warning("Closing client {} ({}): its unexecuted input exceeds {}", session_.id, session_.peer,
                 session_.logged_in() ? "client-query-buffer-limit" : "the limit for clients that are not logged in");
    return CloseNow("query buffer limit");
  }
  if (!input_ended_) return;
  const Clients& clients = frontend_.services().clients;
  if (session_.offload != nullptr || clients.held().WaitsFor(session_, Obstacle::Reason::kWorker) ||
      clients.held().WaitsFor(session_, Obstacle::Reason::kLongCommand))
    frontend_.services().offloads.OnEndOfInput(session_, /*reads_replies=*/!is_broken_);
  if (OutlivesDisconnect(clients, session_)) return;
  if (proxy_ != nullptr) {
    if (proxy_->IsInBlockingCommand()) proxy_->Close();
    if (!proxy_->AwaitReplies()) return;
  }
  if (session_.is_blocked()) {
    frontend_.services().blocking.Forget(session_);
    frontend_.services().clients.held().Forget(session_);
    Blocking::EndSuspension(session_);
    reader_.Clear();
  }
  if (!MayProcess() || resume_posted_) return;
  if (session_.out.empty()) return CloseNow("closed by client");
  EndSubscriptions(frontend_.services(), session_);
  CloseAfterReply();
}

[[gnu::noinline]] bool Connection::HasDelayedRequests() const {
  if (close_after_reply_) return false;
  if (proxy_ != nullptr) return !proxy_->has_blocking_request();
  // A wait has just ended, and the pipeline goes on in the next loop iteration.
  const bool is_resuming = resume_posted_ && !session_.is_blocked() && !reads_slowly_ && reader_.buffered_bytes() != 0;
  return is_resuming || OutlivesDisconnect(frontend_.services().clients, session_);
}

// Requests that were already sent still get replies (`printf ... | nc`). clients/waits.h lists the exceptions.
void Connection::OnEndOfInput() {
  if (session_.kind != SessionKind::kNormal) return CloseNow("closed by client");
  input_ended_ = true;
  ProcessBuffered();  // execution may have paused until the client reads its replies
  AfterProcessing();
}

void Connection::ProcessBuffered() {
  ReadBuffers& input = frontend_.read_buffers_;
  input.bytes = reader_.Buffered();
  input.parsed = false;
  Process(input);
}

void Connection::Process(ReadBuffers& input) {
  const std::string_view bytes = input.bytes;
  size_t used = 0;
  if (MayProcess()) {
    used = proxy_ == nullptr ? Execute(input) : Forward(input);
  } else if (input.parsed) {
    used = input.requests.begin;  // an I/O thread has executed the requests before it
    reader_.Rewind();
    frontend_.ScheduleFlush(*this);
  }
  if (!closed_) reader_.Consume(bytes, used, frontend_.spare_input_, frontend_.services().buffers.is_near());
  if (has_claim_ && (used != 0 || session_.is_blocked())) EndReceiving();
  if (used > kBytesPerRead) input.requests.ReleaseSpare();
  if ((reader_.capacity() | session_.transaction.bytes | session_.input.bytes()) != 0) CountInput();
}

[[gnu::noinline]] void Connection::CountInput(size_t argument_bytes) {
  const Transaction& transaction = session_.transaction;
  const size_t bytes = reader_.allocated() - reader_.capacity() + argument_bytes + transaction.bytes +
                       transaction.commands.size() * 2 * sizeof(QueuedCommand);
  session_.input.Set(AllocatedSize(reader_.capacity()) + bytes + bytes / 4);
  frontend_.spare_input_share_.Set(frontend_.spare_input_.capacity);
}

[[gnu::noinline]] void Connection::Parse(ReadBuffers& input, size_t from) {
  // Before authentication, a request may change the limits for parsing the next one.
  const bool trusted = session_.logged_in();
  reader_.limits().authenticated = trusted;
  // Like a primary, the source of a migration has applied its own limits.
  reader_.limits().max_bulk = static_cast<size_t>(
      session_.kind == SessionKind::kSlotSource ? INT64_MAX : frontend_.services().config.proto_max_bulk_len);
  reader_.ParseAhead(input.bytes, from, trusted ? kRequestsAhead : 1, input.requests);
}

[[gnu::always_inline]] inline bool Connection::ParseOrYield(ReadBuffers& input, size_t from) {
  if (from > kRequestBytesPerIteration) {
    Resume();
    return false;
  }
  if (!std::exchange(input.parsed, false)) Parse(input, from);
  return true;
}

size_t Connection::Execute(ReadBuffers& input) {
  Services& services = frontend_.services();
  Dispatcher& dispatcher = services.dispatcher;
  const Now& iteration_start = frontend_.loop().now();
  dispatcher.CatchUp(iteration_start.mono_us);
  const int64_t begin_us = dispatcher.last_us();
  const auto parse = [&](size_t from) {
    if (!ParseOrYield(input, from)) return false;
    if (input.bytes.size() > kBytesPerRead) CountInput(input.requests.allocated());
    return true;
  };
  const auto execute = [&](std::span<const std::string_view> argv, ReadRun* run, bool is_inline) {
    if (!MayRun(argv)) [[unlikely]]
      return false;
    session_.inline_request = is_inline;
    return dispatcher.Execute(session_, argv, dispatcher.UnixMs(iteration_start), is_restricted_ ? nullptr : run) !=
           Dispatcher::Outcome::kPostponed;
  };
  const auto may_continue = [&, yield_us = begin_us + kModulePipelineUs] {
    if (!MayProcess()) return false;
    if (dispatcher.last_us() > yield_us && session_.last_command != nullptr &&
        session_.last_command->group == Group::kModule) [[unlikely]] {
      Resume();
      return false;
    }
    return true;
  };
  const InputResult result = RunInput(services, session_, reader_, input, parse, execute, may_continue);
  services.buffers.EndRequests();
  const size_t used = result.is_malformed ? RejectInput(input) : result.used;
  if (session_.kind == SessionKind::kNormal) frontend_.import_pacer_.OnClientRequests(begin_us, dispatcher.last_us());
  if (!session_.out.empty()) {
    frontend_.ScheduleFlush(*this);
    CheckOutputLimit(frontend_.loop().now().mono_ms());
  }
  return used;
}

[[gnu::noinline]] size_t Connection::Forward(ReadBuffers& input) {
  frontend_.services().dispatcher.CatchUp(frontend_.loop().now().mono_us);
  const auto parse = [&](size_t from) { return ParseOrYield(input, from); };
  const auto forward = [this](const auto& argv, ReadRun*, bool) { return MayRun(argv) && proxy_->Execute(argv); };
  const auto may_continue = [this] { return MayProcess(); };
  auto [used, is_malformed] =
      RunInput</*kIsLocal=*/false>(frontend_.services(), session_, reader_, input, parse, forward, may_continue);
  if (is_malformed && proxy_->AwaitReplies())
    used = RejectInput(input);
  else if (is_malformed)
    reader_.Rewind();
  proxy_->SendRequests();
  if (!session_.out.empty()) frontend_.ScheduleFlush(*this);
  return used;
}

[[gnu::noinline]] bool Connection::MayRunInReserve(std::span<const std::string_view> argv) {
  if (frontend_.AdmitsCommand(*this, argv)) return true;
  if (proxy_ == nullptr || proxy_->AwaitReplies()) frontend_.RefuseInReserve(*this);
  return false;
}

bool Connection::is_idle() const {
  return session_.kind == SessionKind::kNormal && !session_.executing && !session_.is_blocked() &&
         session_.out.empty() && !awaits_other_nodes();
}

bool Connection::awaits_other_nodes() const { return proxy_ != nullptr && proxy_->has_requests(); }

void Connection::BecomeLinkFrom(std::string_view node_id) {
  link_from_ = std::make_unique<std::string>(node_id);
  CloseAfterReply();
}

void Connection::SwitchToDataPort() {
  switches_port_ = true;
  CloseAfterReply();
}

[[gnu::noinline]] void Connection::EndAfterLastReply() {
  if (awaits_other_nodes()) return;
  if (discards_input_ && !input_ended_) return (void)shutdown(fd(), SHUT_WR);
  SocketAddress peer = {.length = sizeof(sockaddr_storage)};
  const bool switches =
      switches_port_ && getpeername(fd(), reinterpret_cast<sockaddr*>(&peer.storage), &peer.length) == 0;
  if (link_from_ == nullptr && !switches) return CloseNow("done");
  closed_ = true;
  Want(false, false);
  frontend_.Remove(*this);
  if (!switches) return frontend_.EnsureProxy().AcceptLink(cluster::NodeId(*link_from_), {fd(), stream_});
  const Frontend::PendingConnection client = {fd(), stream_, peer.ip(), peer.port(),
                                              session_.tls ? Listeners::Listener::kTls : Listeners::Listener::kTcp};
  frontend_.loop().Post([&frontend = frontend_, client] { frontend.Accept(client); });
}

[[gnu::noinline]] size_t Connection::RejectInput(const ReadBuffers& input) {
  const std::string& protocol_error = input.requests.protocol_error;
  assert(!protocol_error.empty());
  log::Verbose("Protocol error from client {} ({}): {}", session_.id, session_.peer, protocol_error);
  session_.reply.Error("ERR " + protocol_error);
  RecordClientError(frontend_.services(), session_, {kProtocolFailure});
  CloseAfterReply();
  return input.bytes.size();
}

void Connection::CloseAfterReply() {
  close_after_reply_ = true;
  // Start the timeout for reading the last replies. A replica's reads did not count as activity until now.
  session_.last_interaction_us = frontend_.loop().now().mono_us;
  frontend_.ScheduleFlush(*this);
}

// Most clients read no reply before they have written their whole request. Closing the socket now would reset it.
void Connection::CloseWithError(std::string_view error) {
  if (closed_ || close_after_reply_) return;
  if (is_dropped_ || session_.is_blocked() || awaits_other_nodes()) return CloseNow(error);
  assert(!session_.executing);
  reader_.Clear();
  std::vector<QueuedCommand>().swap(session_.transaction.commands);
  session_.transaction.bytes = 0;
  CountInput();
  if (has_claim_) EndReceiving();
  session_.reply.Error(error);
  discards_input_ = true;
  CloseAfterReply();
  Watch();
}

// This bypasses TLS, because the bytes do not matter.
[[gnu::noinline]] void Connection::DiscardInput() {
  const std::span<char> buffer = frontend_.read_buffer_;
  const ssize_t received = recv(fd(), buffer.data(), buffer.size(), 0);
  if (received > 0 || (received < 0 && (errno == EAGAIN || errno == EINTR))) return;
  input_ended_ = true;
  if (received < 0 || session_.out.empty()) CloseNow("closed by client");
}

// Health checks, and some libraries after a single task, close with a reset. That is no broken connection.
[[gnu::noinline]] void Connection::CloseAfterError(int error) {
  constexpr int64_t kAgeUsMin = 1'000'000, kInUseUs = 100'000;
  const int64_t now_us = MonotonicUs();
  if (now_us - session_.created_us >= kAgeUsMin && now_us - session_.last_interaction_us < kInUseUs)
    frontend_.services().activity.broken_connections.Add(now_us / 1'000'000, 1);
  CloseNow(std::strerror(error));
}

[[gnu::noinline]] void Connection::CloseNow(std::string_view reason) {
  if (closed_) return;
  closed_ = true;
  if (!reason.empty()) log::Debug("Client {} ({}) gone: {}", session_.id, session_.peer, reason);
  // The parser takes a TLS handshake for an incomplete inline command, so the client gets no reply and gives up.
  if (reader_.Buffered().starts_with("\x16\x03"))
    RecordClientError(frontend_.services(), session_, {kUnexpectedTlsFailure});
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
    self->ResumeNow();
  });
}

void Connection::ResumeNow() {
  if (closed_) return;
  const std::shared_ptr<Connection> self = shared_from_this();  // a command may close it
  ProcessBuffered();
  AfterProcessing();
  Watch();
}

bool Connection::AwaitsShards() const { return proxy_ != nullptr && proxy_->has_requests() && !socket_full_; }

SessionLink::Figures Connection::figures() const {
  return {.fd = closed_ ? -1 : fd(),
          .query_buffer = reader_.buffered_bytes(),
          .query_buffer_free = reader_.free_bytes(),
          .read_buffer_capacity = reader_.capacity() + (proxy_ != nullptr ? proxy_->queue().bytes() : 0),
          .output_bytes = session_.out.size(),
          .want_write = socket_full_};
}

}  // namespace tessera
