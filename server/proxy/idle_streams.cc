// Closes the streams that a client has not used for a while, which ends its sessions on those nodes. Its next request
// opens a new stream, as its first one did.
//
// The entry node closes a stream only when all its parts are answered, so no request is lost or overtaken. It sends
// the client's state to each new stream anyway. Only the offset for WAIT must be carried over:
//
//   entry node                  owner
//   kReportOffset        --->
//                        <---   offset N       a part that is sent meanwhile keeps the stream open
//   kClose               --->
//   kOpen, kWroteUpTo N  --->                  with the next request
#include <algorithm>
#include <cassert>
#include <utility>

#include "server/proxy/request_queue.h"

namespace tessera::proxy {
namespace {

constexpr int64_t kIdleStreamMs = 5000;

}  // namespace

// A command of several steps may hold locks in a session that has no unanswered part. A single command, such as a
// BLPOP that waits, uses only its own stream.
bool RequestQueue::MayCloseStreams() const {
  if (closed_ || later_ != nullptr || when_empty_ || then_) return false;
  return empty() || (parts_.size() == 1 && in_flight_ == 1 && !parts_.front().in_group &&
                     parts_.front().kind == Part::Kind::kRequest);
}

bool RequestQueue::PrepareToClose(ClientStream& stream) {
  if (stream.oldest() != nullptr) return false;
  const int64_t now_ms = loop_.now().mono_ms();
  ClientStream::Idle& idle = stream.idle;
  if (idle.since_ms == 0) idle.since_ms = now_ms;
  if (now_ms - idle.since_ms < kIdleStreamMs) return false;
  if (!std::exchange(idle.has_requested_offset, true)) AppendDirective(stream.directives(), Directive::kReportOffset);
  return idle.offset.has_value();
}

void RequestQueue::CloseIdleStreams() {
  if (streams_.empty() || !MayCloseStreams()) return;
  std::erase_if(streams_, [this](const std::shared_ptr<ClientStream>& stream) {
    if (!PrepareToClose(*stream)) return false;
    if (const uint64_t offset = stream->idle.offset.value_or(0); offset != 0 || stream->has_written) {
      earlier_writes_.push_back({stream->link(), offset, stream->has_written, std::move(stream->confirmed)});
      session_.overhead.Add(sizeof(EarlierWrites));
    }
    stream->Close();
    Count(-static_cast<ptrdiff_t>(stream->buffered_bytes()));
    session_.overhead.Subtract(kStreamBytes);
    return true;
  });
  if (streams_.empty()) streams_.shrink_to_fit();
}

std::optional<RequestQueue::EarlierWrites> RequestQueue::TakeEarlierWrites(const OutboundLink& link) {
  const auto found =
      std::ranges::find_if(earlier_writes_, [&](const EarlierWrites& earlier) { return earlier.link.get() == &link; });
  if (found == earlier_writes_.end()) return std::nullopt;
  EarlierWrites earlier = std::move(*found);
  earlier_writes_.erase(found);
  session_.overhead.Subtract(sizeof earlier);
  return earlier;
}

void RequestQueue::RestoreWrites(ClientStream& stream) {
  std::optional<EarlierWrites> earlier = TakeEarlierWrites(*stream.link());
  if (!earlier) return;
  // The offset is that of one process. OnLinkLost has dropped it if the link may lead to another one.
  AppendDirective(stream.directives(), Directive::kWroteUpTo, {std::to_string(earlier->offset)});
  stream.has_written = earlier->has_written;
  stream.confirmed = std::move(earlier->confirmed);
}

void RequestQueue::OnLinkLost(const OutboundLink& link, Frame how) {
  if (const std::optional<EarlierWrites> earlier = TakeEarlierWrites(link))
    writes_may_be_lost_ |= earlier->has_written && earlier->confirmed.empty() && how != Frame::kGoodbye;
}

}  // namespace tessera::proxy
