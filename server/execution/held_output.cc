#include "server/execution/held_output.h"

#include <sys/uio.h>

#include <algorithm>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "protocol/raw_reply.h"

namespace tessera {
namespace {

constexpr std::string_view kUncommittedReply =
    "-UNCOMMITTED The in-sync replicas have not confirmed a write that this reply depends on. The write may or may not "
    "survive\r\n";
constexpr std::string_view kNotOnDiskReply =
    "-UNCOMMITTED A write that this reply depends on has not reached the disk in time. The write may or may not "
    "survive\r\n";

// The number of replies in a part of the output, or 0 if it holds anything but whole replies.
uint32_t CountReplies(const protocol::OutputBuffer& output, size_t begin, size_t end) {
  std::vector<iovec> parts(1);
  int count = 0;
  while ((count = output.Peek(parts.data(), static_cast<int>(parts.size()))) == static_cast<int>(parts.size()))
    parts.resize(2 * parts.size());
  std::string bytes;
  for (const iovec& part : std::span(parts).first(static_cast<size_t>(count)))
    if (bytes.size() < end) bytes.append(static_cast<const char*>(part.iov_base), part.iov_len);
  uint32_t replies = 0;
  for (std::string_view rest = std::string_view(bytes).substr(begin, end - begin); !rest.empty(); ++replies) {
    const size_t length = protocol::ReplyScanner().Scan(rest);
    const bool is_push = rest.starts_with('>');
    if (is_push || length == protocol::ReplyScanner::kIncomplete || length == protocol::ReplyScanner::kInvalid)
      return 0;
    rest.remove_prefix(length);
  }
  return replies;
}

void MoveBytes(protocol::OutputBuffer& from, size_t bytes, protocol::OutputBuffer& to) {
  for (iovec part{}; bytes != 0 && from.Peek(&part, 1) == 1;) {
    const size_t size = std::min(bytes, part.iov_len);
    to.Append({static_cast<const char*>(part.iov_base), size});
    from.Consume(size);
    bytes -= size;
  }
}

}  // namespace

void HeldOutput::SubmitReply(const ReplyBarrier& barrier, const Session& session, size_t bytes,
                             StreamPosition position) {
  const uint64_t end = session.network_out + session.out.size(), begin = end - bytes;
  if (begin > submitted_) SubmitOther(barrier, session, begin);
  submitted_ = end;
  if (position == 0) return;
  if (Hold* last = holds_.empty() ? nullptr : &holds_.back();
      last != nullptr && last->replies != 0 && last->end_byte == begin && last->dependency.shown == position) {
    last->end_byte = end;
    ++last->replies;
    return;
  }
  constexpr auto kConditions = ReplyBarrier::Only(ReplyBarrier::kReplicas) | ReplyBarrier::Only(ReplyBarrier::kDisk) |
                               ReplyBarrier::Only(ReplyBarrier::kLease);
  holds_.push_back({begin, end, {position, position}, 1, kConditions});
}

void HeldOutput::SubmitOther(const ReplyBarrier& barrier, const Session& session, uint64_t end) {
  ReplyBarrier::Dependency dependency = {.shown = barrier.position(), .written = written_};
  // A client's replies are submitted one by one then, so this is a message. Other nodes are sent data in this way too.
  if (barrier.tracks_replies())
    dependency.shown = session.kind == SessionKind::kNormal && !session.monitoring
                           ? barrier.message_position()
                           : std::max(barrier.message_position(), barrier.position());
  if (const auto conditions = barrier.Required(dependency))
    holds_.push_back({submitted_, end, dependency, 0, conditions});
  submitted_ = end;
}

size_t HeldOutput::HoldAndRelease(const ReplyBarrier& barrier, const Session& session) {
  const uint64_t sent = session.network_out, end = sent + session.out.size();
  if (end > submitted_) SubmitOther(barrier, session, end);
  while (!holds_.empty() && barrier.Unmet(holds_.front().conditions, holds_.front().dependency) == 0)
    holds_.pop_front();
  return static_cast<size_t>((holds_.empty() ? end : std::clamp(holds_.front().first_byte, sent, end)) - sent);
}

size_t HeldOutput::replies() const {
  size_t count = 0;
  for (const Hold& hold : holds_) count += hold.replies;
  return count;
}

HeldOutput::Failure HeldOutput::Fail(const ReplyBarrier& barrier, Session& session) {
  const auto fails = [&](const Hold& hold) {
    return barrier.Unmet(hold.conditions & barrier.failed(), hold.dependency) != 0;
  };
  const auto has_failed = [&](ReplyBarrier::Condition condition) {
    return (barrier.failed() & ReplyBarrier::Only(condition)) != 0;
  };
  // Output that was submitted in bulk waits for the disk after a write has hung.
  const bool has_only_replies =
      session.kind == SessionKind::kNormal && !session.subscribed.any() && !session.monitoring;
  if (has_failed(ReplyBarrier::kDisk) && has_only_replies)
    for (Hold& hold : holds_)
      if (hold.replies == 0 && fails(hold) && hold.first_byte >= session.network_out)
        hold.replies =
            CountReplies(session.out, hold.first_byte - session.network_out, hold.end_byte - session.network_out);
  const auto is_final = [&](const Hold& hold) {
    return fails(hold) &&
           (hold.replies == 0 || hold.first_byte < session.network_out || has_failed(ReplyBarrier::kLease));
  };
  if (std::ranges::any_of(holds_, is_final)) return {.must_close = true};
  if (std::ranges::none_of(holds_, fails)) return {};

  Failure failure;
  const std::string_view error = has_failed(ReplyBarrier::kDisk) ? kNotOnDiskReply : kUncommittedReply;
  protocol::OutputBuffer old = std::exchange(session.out, {});
  uint64_t read = session.network_out;  // the number of the first byte in `old`
  const auto new_end = [&] { return session.network_out + session.out.size(); };
  for (Hold hold : std::exchange(holds_, {})) {
    if (hold.first_byte < read) continue;  // the script debugger has sent it
    MoveBytes(old, hold.first_byte - read, session.out);
    read = hold.end_byte;
    const size_t bytes = hold.end_byte - hold.first_byte;
    if (fails(hold)) {
      old.Consume(bytes);
      for (uint32_t i = 0; i < hold.replies; ++i) session.out.Append(error);
      failure.replaced += hold.replies;
    } else {
      hold.first_byte = new_end();
      MoveBytes(old, bytes, session.out);
      hold.end_byte = new_end();
      holds_.push_back(hold);
    }
  }
  MoveBytes(old, old.size(), session.out);
  submitted_ = new_end();
  return failure;
}

}  // namespace tessera
