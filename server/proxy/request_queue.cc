#include "server/proxy/request_queue.h"

#include <fmt/format.h>

#include <algorithm>
#include <cassert>
#include <utility>

#include "protocol/error_kind.h"
#include "protocol/request_writer.h"
#include "server/clients/blocking.h"
#include "server/clients/clients.h"
#include "server/clients/held_requests.h"
#include "server/config/config.h"
#include "server/execution/command_accounting.h"
#include "server/records/log.h"
#include "server/records/stats.h"
#include "server/rows/command_table.h"
#include "server/scripting/scripts.h"

namespace tessera::proxy {
namespace {

constexpr int64_t kPauseMsMax = 20;
// So many redirections are followed at once. More of them mean that the nodes disagree.
constexpr uint32_t kRedirectionsInRow = 3;
constexpr int64_t kPatienceMs = 2000;
// The owners send no more replies to a client with this much unread output.
constexpr size_t kUnreadBytesMax = 32 << 20;

ptrdiff_t BytesOf(const Part& part) {
  return static_cast<ptrdiff_t>(sizeof part + part.request.size() + part.reply.size());
}

bool MayRead(const Part& part, const cluster::SlotSet& slots) {
  return part.has_script || part.has_several_slots ? slots.any() : slots[static_cast<size_t>(part.slot)];
}

// The command of a request, without the directives before it.
std::string_view CommandIn(std::string_view request) {
  for (protocol::ReplyScanner scanner;;) {
    const size_t length = scanner.Scan(request);
    if (length == request.size()) return request;
    request.remove_prefix(length);
  }
}

}  // namespace

RequestQueue::RequestQueue(EventLoop& loop, Services& services, OutboundLinks& links, Session& session,
                           Listener& listener)
    : loop_(loop), services_(services), links_(links), session_(session), listener_(listener) {
  memory_.CountIn(services.clients.buffer_bytes());
}

// ---- sending

void RequestQueue::Add(Part&& part) {
  part.number = ++added_;
  Count(BytesOf(part));
  parts_.push_back(std::move(part));
}

void RequestQueue::Add(std::vector<Part> parts, Finish finish) {
  assert(!parts.empty());
  groups_.push_back({parts.size(), std::move(finish)});
  for (Part& part : parts) {
    part.in_group = true;
    if (part.kind == Part::Kind::kWait && &part != parts.data()) {
      std::string directive;
      AppendDirective(directive, Directive::kRepeated);
      part.request.insert(0, directive);
    }
    Add(std::move(part));
  }
}

void RequestQueue::Pump() {
  // A part can fail without being sent, and its command may then add others.
  for (uint64_t added = 0; added != added_ && !closed_;) {
    added = added_;
    SendParts();
    WriteReplies();
    if (in_flight_ == 0 && !empty() && parts_.front().needs_shards && !closed_) RepeatAcrossShards();
  }
}

void RequestQueue::MarkForShards(Part& part) {
  part.needs_shards = true;
  if (part.in_group) Answer(part, {});  // it runs alone, and its Finish repeats it
}

void RequestQueue::RepeatAcrossShards() {
  assert(later_ == nullptr && !parts_.front().in_group);
  Count(-BytesOf(parts_.front()));
  const Part refused = std::move(parts_.front());
  parts_.pop_front();
  later_ = std::make_unique<LaterRequests>();
  later_->parts.swap(parts_);
  later_->groups.swap(groups_);
  next_ = 0;
  listener_.OnNeedsShards(refused);
  assert(!empty());
}

void RequestQueue::ResumeLaterRequests() {
  assert(empty() && groups_.empty() && next_ == 0);
  later_->parts.swap(parts_);
  later_->groups.swap(groups_);
  later_.reset();
  for (const auto& stream : streams_) stream->last_write = 0;  // the steps had higher numbers
  ++added_;                                                    // so that Pump sends them
}

void RequestQueue::EndHold() {
  assert(!empty() && parts_.front().request.empty() && !parts_.front().answered);
  Answer(parts_.front(), {});
  Advance();
}

void RequestQueue::SendParts() {
  if (pause_ != nullptr || loop_.stopped() || (recovering_ && in_flight_ != 0)) return;
  if (std::exchange(recovering_, false)) {
    next_ = answered_;
    window_ = 1;
  }
  assert(next_ <= parts_.size());
  if (next_ == parts_.size()) return;
  links_.Refresh();
  if (in_flight_ != 0 && map_version_ != links_.version()) return;
  map_version_ = links_.version();
  for (auto part = parts_.begin() + static_cast<ptrdiff_t>(next_); part != parts_.end(); ++part, ++next_) {
    if (part->answered) continue;
    const bool exceeds_window = in_flight_ >= window_ && part->kind == Part::Kind::kRequest;
    if (exceeds_window || !Send(*part)) return;
  }
}

bool RequestQueue::Send(Part& part) {
  if (part.request.empty() || part.needs_shards) return false;
  const bool is_redirected = part.slot >= 0 && part.node != nullptr;
  // The directives for another attempt must directly precede their request.
  if (in_flight_ != 0 && (is_redirected || part.attempts != 0 || part.draws != nullptr)) return false;
  OutboundLink* link = part.node != nullptr ? part.node.get() : links_.OwnerOf(part.slot);
  if (link == nullptr || !link->is_up()) {
    if (part.slot < 0 || HasWaitedTooLong(link)) {
      Fail(part, link == nullptr ? "no node serves its slot"
                                 : fmt::format("the shard at {} is unavailable: {}", link->address, link->failure));
      return true;
    }
    part.node = nullptr;
    part.asking = false;
    PauseAfter(part);
    return false;
  }
  if (in_flight_ != 0 && MustFollowOtherShards(part, *link)) return false;
  ClientStream& stream = StreamTo(*link);
  if (std::exchange(stream.must_resume, false)) AppendDirective(stream.directives(), Directive::kResume);
  if (part.asking) AppendDirective(stream.directives(), Directive::kAsking);
  if (part.draws != nullptr) AppendDirective(stream.directives(), Directive::kDraws, {EncodeDraws(*part.draws)});
  if (is_redirected) window_ = 1;
  if (part.is_impatient) waiting_since_ms_ = loop_.now().mono_ms();
  if (part.silence_ms_max != 0) link->silence.wants_probe = true;
  if (part.writes) stream.last_write = part.number;
  const bool may_use_any_key = part.has_script && services_.config.proxy_pipeline_order != config::PipelineOrder::kKeys;
  if (may_use_any_key || part.has_several_slots) stream.last_with_other_keys = last_with_other_keys_ = part.number;
  stream.Send(part);
  ++in_flight_;
  ++(part.attempts == 0 ? services_.stats.proxy_forwarded : services_.stats.proxy_retried);
  services_.activity.forwarded_requests += link->is_local ? 0 : 1;
  return true;
}

bool RequestQueue::MustFollowOtherShards(const Part& part, const OutboundLink& link) const {
  const config::PipelineOrder order = services_.config.proxy_pipeline_order;
  // A delegate reaches the other shards over its own links.
  const bool follows_all = part.may_delegate || (order == config::PipelineOrder::kAll && part.has_keys);
  if (!follows_all && !part.hands_off && last_with_other_keys_ < parts_.front().number) return false;
  const bool follows_writes = part.hands_off && order != config::PipelineOrder::kKeys;
  return std::ranges::any_of(streams_, [&](const auto& stream) {
    if (stream->link().get() == &link || stream->oldest() == nullptr) return false;
    return follows_all || stream->Awaits(stream->last_with_other_keys) ||
           (follows_writes && stream->Awaits(stream->last_write));
  });
}

ClientStream& RequestQueue::StreamTo(OutboundLink& link) {
  assert(link.is_up());
  for (const auto& stream : streams_)
    if (stream->link().get() == &link) return *stream;
  ClientStream& stream =
      *streams_.emplace_back(std::make_shared<ClientStream>(link, static_cast<ClientStream::Listener&>(*this)));
  stream.SetState(state_);
  session_.overhead.Add(kStreamBytes);
  RestoreWrites(stream);
  return stream;
}

void RequestQueue::SetState(std::string directive) {
  state_ = std::move(directive);
  for (const auto& stream : streams_) stream->SetState(state_);
}

void RequestQueue::SendToAll(Directive directive) {
  for (const auto& stream : streams_) AppendDirective(stream->directives(), directive);
}

void RequestQueue::SendTo(const OutboundLink& link, Directive directive) {
  for (const auto& stream : streams_)
    if (stream->link().get() == &link) AppendDirective(stream->directives(), directive);
}

bool RequestQueue::HasWaitedTooLong(const OutboundLink* link) {
  const int64_t now_ms = loop_.now().mono_ms();
  if (waiting_since_ms_ == 0) waiting_since_ms_ = now_ms;
  return now_ms - waiting_since_ms_ >= services_.config.proxy_timeout_ms || links_.IsGivenUp(link);
}

void RequestQueue::PauseAfter(Part& part) {
  pause_ = loop_.After(std::min<int64_t>(++part.attempts, kPauseMsMax), [this] {
    pause_.reset();
    Advance();
  });
}

// ---- receiving

void RequestQueue::OnReply(ClientStream& stream, Part& part, std::string_view reply, bool is_final) {
  assert(in_flight_ != 0 && !part.answered);
  --in_flight_;
  if (protocol::IsRawError(reply) && !is_final) {
    if (const Refusal refusal = RefusalIn(protocol::RawText(reply)); refusal != Refusal::kNone) {
      stream.must_resume = recovering_ = true;
      return OnRefusal(part, refusal, reply);
    }
    // The transaction may be decided, so its client must get the reply of this step.
    if (part.kind == Part::Kind::kStep && part.slot >= 0 && IsErrorOf(reply, ErrorKind::kBusy)) {
      recovering_ = true;
      return OnRefusal(part, Refusal::kTryAgain, reply);
    }
  }
  ++window_;
  services_.stats.cross_slot_commands += part.has_several_slots;
  if (part.attempts != 0) waiting_since_ms_ = migrating_since_ms_ = 0;
  if (part.writes) {
    stream.has_written = true;
    stream.confirmed.clear();
    if (first_write_version_ == 0) first_write_version_ = map_version_;
  }
  if (part.in_group) part.node = stream.link();
  Answer(part, reply);
  WriteReplies();
}

void RequestQueue::OnRefusal(Part& part, Refusal refusal, std::string_view reply) {
  const std::string_view error = protocol::RawText(reply), reason = ReasonIn(error);
  if (refusal == Refusal::kSkipped) return;
  if (refusal == Refusal::kCrossShard) return MarkForShards(part);
  if (part.slot < 0 && part.kind == Part::Kind::kStep) return Answer(part, reply);
  if (refusal == Refusal::kOverdue) return Fail(part, CauseOfOverdue(error));
  if (part.slot < 0) return Fail(part, reason);
  if (refusal == Refusal::kNoScript) return AddScript(part);
  if (part.is_spread && MayHaveRunOnSomeShards(error)) return Answer(part, reply);
  // An abandoned MIGRATE may have sent its keys.
  if (part.moves_keys && IsErrorOf(error, ErrorKind::kReadOnly)) return Answer(part, reply);
  part.node = nullptr;
  part.asking = false;
  const bool is_redirection = refusal == Refusal::kMoved || refusal == Refusal::kAsk;
  if (is_redirection && ++part.redirections <= kRedirectionsInRow) {
    if (OutboundLink* target = links_.Find(error.substr(error.rfind(' ') + 1))) {
      part.node = target->shared_from_this();
      part.asking = refusal == Refusal::kAsk;
      ++part.attempts;
      return;
    }
  }
  part.redirections = 0;
  const bool awaits_migration = refusal == Refusal::kTryAgain && part.has_keys;
  if (awaits_migration ? links_.HasMigrationStalled(migrating_since_ms_) : HasWaitedTooLong(nullptr))
    return Fail(part, is_redirection ? "the nodes disagree on its slot" : reason);
  PauseAfter(part);
}

// EVAL has left the script in the cache of this node, and of only one shard.
void RequestQueue::AddScript(Part& part) {
  const std::vector<std::string_view> command = protocol::RawElements(CommandIn(part.request));
  const std::string* code = command.size() > 1 ? services_.scripts.CodeOf(protocol::RawText(command[1])) : nullptr;
  if (code == nullptr || std::exchange(part.has_code, true)) {
    const CommandRow* row = command.empty() ? nullptr : services_.commands.FindTop(protocol::RawText(command[0]));
    RecordClientError(services_, session_, {"NOSCRIPT", row});
    return Answer(part, "-NOSCRIPT No matching script. Please use EVAL.\r\n");
  }
  std::string directive;
  AppendDirective(directive, Directive::kScript, {*code});
  part.request.insert(0, directive);
  Count(std::ssize(directive));
  ++part.attempts;
}

void RequestQueue::OnPush(ClientStream& stream, std::string_view push) {
  const std::vector<std::string_view> elements = protocol::RawElements(push);
  if (elements.size() < 2) return;
  if (protocol::RawText(elements[0]) == "invalidate") {
    // It must not overtake the reply that has filled the client's cache.
    Invalidate({last_answered_, std::string(elements[1]), stream.link()});
  } else if (protocol::RawText(elements[0]) == "offset") {
    // A part that was sent after the request may change the offset.
    if (stream.idle.has_requested_offset) stream.idle.offset = NumberIn(protocol::RawText(elements[1]));
  } else if (Part* part = stream.oldest()) {
    if (protocol::RawText(elements[0]) == "delegated") return OnDelegated(*part);
    if (protocol::RawText(elements[0]) == "draws") {
      part->draws = ParseDraws(protocol::RawText(elements[1]));
      return;
    }
    // XREAD has replaced "$" by an ID, so that another node would miss no entry.
    if (elements.size() > 2) {
      Count(-BytesOf(*part));
      part->request.resize(part->request.size() - CommandIn(part->request).size());
      protocol::AppendNumberLine('*', elements.size() - 2, &part->request);
      for (size_t i = 2; i < elements.size(); ++i) part->request += elements[i];
      Count(BytesOf(*part));
    }
    waiting_since_ms_ = migrating_since_ms_ = 0;
    ++window_;
    if (part->kind == Part::Kind::kWait && (ends_waits_ || unblocked_)) return stream.Signal(Frame::kUnblock);
    listener_.OnBlocked(static_cast<int64_t>(NumberIn(protocol::RawText(elements[1]))));
  }
}

// Other sessions have made its writes, so WAIT must cover all writes of all shards, as after a migration.
void RequestQueue::OnDelegated(Part& part) {
  part.has_several_slots = false;  // the delegate has counted it
  if (!part.writes) return;
  first_write_version_ = UINT64_MAX;
  for (const auto& [id, link] : links_.all()) {
    if (!link->owns_slots()) continue;
    writes_may_be_lost_ |= !link->is_up();
    if (!link->is_up()) continue;
    ClientStream& stream = StreamTo(*link);
    stream.has_written = true;
    stream.confirmed.clear();
  }
}

void RequestQueue::InvalidateLater(std::string keys) { Invalidate({added_, std::move(keys), nullptr}); }

// The client gets the replies to steps only after the last one.
bool RequestQueue::IsDue(const Invalidation& invalidation) const {
  if (later_ != nullptr) return false;
  return empty() || (parts_.front().number > invalidation.after && parts_.front().kind != Part::Kind::kStep);
}

void RequestQueue::Invalidate(Invalidation invalidation) {
  if (IsDue(invalidation)) return listener_.OnInvalidation(invalidation.keys, invalidation.from.get());
  Count(static_cast<ptrdiff_t>(sizeof invalidation + invalidation.keys.size()));
  invalidations_.push_back(std::move(invalidation));
}

void RequestQueue::OnReceived(ptrdiff_t buffered_bytes) {
  if (closed_) return;
  Count(buffered_bytes);
  if (bytes() > 2 * BufferLimit(services_.config.proto_max_bulk_len)) {
    ++services_.stats.client_output_buffer_limit_disconnections;
    log::Warning("Closing client {} ({}): proxy-port holds {} bytes for it", session_.id, session_.peer, bytes());
    return session_.link->CloseNow("output buffer limit");
  }
  Advance();
}

void RequestQueue::OnClosed(ClientStream& stream, Frame how) {
  if (how == Frame::kKill) return session_.link->CloseNow("another node has ended its session");
  const std::vector<ClientStream::Unanswered> lost = stream.TakeUnanswered();
  assert(lost.size() <= in_flight_);
  const std::string& address = stream.link()->address;
  cluster::SlotSet written_later;
  for (auto entry = lost.rbegin(); entry != lost.rend(); ++entry) {
    Part& part = *entry->part;
    --in_flight_;
    recovering_ = true;
    const bool may_run_twice = !part.writes || (part.kind == Part::Kind::kStep && part.slot >= 0);
    if (!may_run_twice && entry->has_left && how != Frame::kGoodbye) {
      ++services_.stats.proxy_unknown_outcomes;
      if (part.kind == Part::Kind::kRequest) RecordClientError(services_, session_, {"UNCOMMITTED"});
      if (part.slot >= 0) written_later.set(static_cast<size_t>(part.slot));
      if (part.has_script || part.has_several_slots) written_later.set();
      Answer(part, fmt::format("-UNCOMMITTED The link to the shard at {} broke before it replied. The outcome is "
                               "unknown: the command may or may not have been executed\r\n",
                               address));
    } else if (part.slot < 0 || MayRead(part, written_later) || HasWaitedTooLong(nullptr)) {
      // A repeated read could show the client's later write.
      Fail(part, fmt::format("the shard at {} did not reply", address));
    } else {
      part.node = nullptr;
      part.asking = false;
    }
  }
  writes_may_be_lost_ |= stream.has_written && stream.confirmed.empty() && how != Frame::kGoodbye;
  Count(-static_cast<ptrdiff_t>(stream.buffered_bytes()));
  // The caller may be a member function of the stream, so destroy it later.
  const auto place = std::ranges::find_if(streams_, [&](const auto& other) { return other.get() == &stream; });
  assert(place != streams_.end());
  loop_.Post([ended = std::move(*place)] {});
  streams_.erase(place);
  session_.overhead.Subtract(kStreamBytes);
  listener_.OnStreamLost(*stream.link());
  Advance();
}

// ---- replying

void RequestQueue::Answer(Part& part, std::string_view reply) {
  part.answered = true;
  last_answered_ = std::max(last_answered_, part.number);
  if (!part.in_group && part.muted) return;
  if (!part.in_group && &part == &parts_.front()) return session_.out.Append(reply);
  part.reply = reply;
  if (part.kind == Part::Kind::kWait && !std::exchange(ends_waits_, true)) SignalBlocked(Frame::kUnblock);
  Count(std::ssize(reply));
}

void RequestQueue::Fail(Part& part, std::string_view reason) {
  services_.stats.proxy_timed_out += part.slot >= 0;
  if (part.slot >= 0 && part.kind == Part::Kind::kRequest) RecordClientError(services_, session_, {"CLUSTERDOWN"});
  part.refused = true;
  Answer(part, fmt::format("-CLUSTERDOWN The command was not executed: {}\r\n", reason));
}

void RequestQueue::WriteReplies() {
  while (!empty() && parts_.front().answered && !closed_) {
    if (parts_.front().in_group) {
      const size_t count = groups_.front().parts;
      while (answered_ < count && parts_[answered_].answered) ++answered_;
      if (answered_ < count) return;
      FinishGroup();
      if (later_ != nullptr && empty() && !closed_) ResumeLaterRequests();
    } else {
      session_.out.Append(parts_.front().reply);
      Count(-BytesOf(parts_.front()));
      parts_.pop_front();
      next_ -= next_ != 0;
    }
    while (!invalidations_.empty() && IsDue(invalidations_.front())) {
      const Invalidation due = std::move(invalidations_.front());
      invalidations_.pop_front();
      Count(-static_cast<ptrdiff_t>(sizeof due + due.keys.size()));
      listener_.OnInvalidation(due.keys, due.from.get());
    }
  }
  if (!empty()) return;
  waiting_since_ms_ = migrating_since_ms_ = 0;
  unblocked_.reset();
  if (when_empty_ && !closed_) SendToAll(*std::exchange(when_empty_, std::nullopt));
  if (then_ && !closed_) std::exchange(then_, nullptr)();
}

void RequestQueue::FinishGroup() {
  assert(answered_ == groups_.front().parts && answered_ <= parts_.size());
  const Group group = std::move(groups_.front());
  groups_.pop_front();
  std::vector<Part> parts;
  parts.reserve(group.parts);
  for (; parts.size() < group.parts; parts_.pop_front()) {
    Count(-BytesOf(parts_.front()));
    parts.push_back(std::move(parts_.front()));
  }
  answered_ = 0;
  ends_waits_ = false;
  next_ -= std::min(next_, group.parts);
  const protocol::OutputBuffer::Mark before = session_.out.End();
  const bool muted = parts[0].muted;
  const uint64_t last_added = added_;
  group.finish(parts);
  if (!muted || closed_) return;
  session_.out.Truncate(before);
  for (auto added = parts_.rbegin(); added != parts_.rend() && added->number > last_added; ++added) added->muted = true;
}

void RequestQueue::Advance() {
  Pump();
  if (closed_) return;
  GrantCredit();
  listener_.OnProgress();
}

// Replies that are not the next ones wait at their owners. Not so while the first command waits for them to return.
[[gnu::noinline]] void RequestQueue::GrantCredit() {
  // A step holds locks, so it must not wait for a slow client.
  const bool holds_locks = !empty() && parts_.front().kind == Part::Kind::kStep;
  if (closed_ || (session_.out.size() >= kUnreadBytesMax && !holds_locks)) return;
  for (const auto& stream : streams_) {
    if (!stream->owes_credit()) continue;
    const Part* oldest = stream->oldest();
    const size_t first_parts = !empty() && parts_.front().in_group ? groups_.front().parts : 1;
    if (oldest == nullptr || !is_full() || recovering_ || oldest->number < parts_.front().number + first_parts)
      stream->GrantCredit();
  }
}

void RequestQueue::SignalBlocked(Frame frame) {
  for (const auto& stream : streams_)
    if (stream->oldest() != nullptr) stream->Signal(frame);
}

void RequestQueue::Unblock(WakeReason reason) {
  if (!empty()) unblocked_ = reason;
  SignalBlocked(reason == WakeReason::kUnblockError ? Frame::kUnblockWithError : Frame::kUnblock);
  if (in_flight_ != 0 || empty() || parts_.front().in_group) return;
  // It is between two nodes.
  if (!parts_.front().muted && !ReplyIfForced(session_, reason)) session_.reply.NullArray();
  Answer(parts_.front(), {});
  Advance();
}

RequestQueue::Writes RequestQueue::WritesWithout(std::string_view condition) const {
  Writes writes = {.slots_have_moved = first_write_version_ != 0 && first_write_version_ != links_.version(),
                   .may_be_lost = writes_may_be_lost_};
  for (const auto& stream : streams_)
    if (stream->has_written && stream->confirmed != condition) writes.nodes.push_back(stream->link());
  for (const EarlierWrites& earlier : earlier_writes_)
    if (earlier.has_written && earlier.confirmed != condition) writes.nodes.push_back(earlier.link);
  return writes;
}

void RequestQueue::ForgetDoubts() {
  first_write_version_ = 0;
  writes_may_be_lost_ = false;
  for (const auto& stream : streams_) stream->has_written &= stream->link()->owns_slots();
  for (EarlierWrites& earlier : earlier_writes_) earlier.has_written &= earlier.link->owns_slots();
}

void RequestQueue::SetConfirmed(const OutboundLink& node, std::string_view condition) {
  if (condition.empty()) first_write_version_ = map_version_;
  for (const auto& stream : streams_) {
    if (stream->link().get() != &node) continue;
    stream->has_written = node.owns_slots();
    stream->confirmed = condition;
  }
}

// A large value may travel for longer than the lease of a lock. A node that is only slow transfers too little for this.
void RequestQueue::RenewLocks() {
  constexpr size_t kProgressBytes = 64 << 10;
  if (empty()) return;
  for (const auto& stream : streams_) transferred_bytes_ += stream->TakeTransferred();
  if (parts_.front().kind != Part::Kind::kStep) transferred_bytes_ = 0;
  if (transferred_bytes_ < kProgressBytes) return;
  transferred_bytes_ = 0;
  for (const auto& stream : streams_) stream->Signal(Frame::kRenew);
}

bool RequestQueue::IsOverdue(const ClientStream& stream) const {
  const Part* part = stream.oldest();
  if (!stream.is_open() || part == nullptr || stream.link()->is_local) return false;
  if (part->is_impatient && loop_.now().mono_ms() - waiting_since_ms_ >= kPatienceMs) return true;
  return part->silence_ms_max != 0 && stream.link()->is_up() && stream.link()->IsSilentFor(part->silence_ms_max);
}

void RequestQueue::Cron() {
  RenewLocks();
  if (in_flight_ != 0)
    for (const auto& stream : streams_) stream->link()->silence.is_awaited |= stream->oldest() != nullptr;
  const bool is_overdue =
      !empty() && std::ranges::any_of(streams_, [this](const auto& stream) { return IsOverdue(*stream); });
  // If this node has stalled, the replies may be unread. So it gives up only in the next run.
  if (!std::exchange(was_overdue_, is_overdue) || !is_overdue) return;
  for (const auto& stream : std::vector(streams_)) {
    if (!IsOverdue(*stream)) continue;
    stream->Close();
    OnClosed(*stream, Frame::kClose);
  }
}

void RequestQueue::Close() {
  closed_ = true;
  for (const auto& stream : streams_) stream->Close();
  pause_.reset();
  parts_.clear();
  later_.reset();
  invalidations_.clear();
  memory_.Set(0);
}

}  // namespace tessera::proxy
