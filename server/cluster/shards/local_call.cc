#include "server/cluster/shards/local_call.h"

#include <fmt/format.h>
#include <sys/uio.h>

#include <utility>

#include "server/clients/blocking.h"
#include "server/cluster/shards/next_iteration.h"
#include "server/execution/dispatcher.h"
#include "server/store/keyspace.h"

namespace tessera::shards {
namespace {

Resumable TakeReplies(protocol::OutputBuffer& out, std::vector<protocol::Reply>& replies) {
  protocol::ReplyParser parser;
  protocol::Reply reply;
  std::string bytes;
  for (iovec piece = {}; out.Peek(&piece, 1) == 1; out.Consume(piece.iov_len)) {
    bytes.append(static_cast<const char*>(piece.iov_base), piece.iov_len);
    for (bool complete = true; complete;) {
      size_t consumed = 0;
      complete = parser.Parse(bytes, consumed, reply) == protocol::ReplyParser::Status::kReply;
      bytes.erase(0, consumed);
      if (complete) replies.push_back(std::exchange(reply, {}));
    }
    co_yield {};
  }
}

size_t MemoryBytesOf(const std::vector<protocol::Reply>& replies) {
  size_t bytes = replies.capacity() * sizeof(protocol::Reply);
  for (const protocol::Reply& reply : replies) bytes += reply.text.capacity() + MemoryBytesOf(reply.elements);
  return bytes;
}

}  // namespace

LocalCall::LocalCall(const Node& node, std::vector<std::vector<std::string>> commands, int db, int64_t timeout_ms,
                     std::shared_ptr<ByteBudget> budget, Done done)
    : node_(node), commands_(std::move(commands)), budget_(std::move(budget)), done_(std::move(done)) {
  session_.link = this;
  session_.db = db;
  session_.peer = "local:0";
  if (timeout_ms > 0)
    deadline_ =
        node_.loop.After(timeout_ms, [this, timeout_ms] { Finish(fmt::format("no reply within {} ms", timeout_ms)); });
  RunAfter(0);
}

LocalCall::~LocalCall() {
  node_.blocking.Forget(session_);
  if (budget_ != nullptr) budget_->Return(held_bytes_);
}

void LocalCall::Resume() {
  HoldInAll(session_.out.size() + session_.out.size() / 2);  // the buffer has unused capacity
  RunAfter(0);
}

void LocalCall::HoldInAll(size_t bytes) {
  if (budget_ != nullptr && bytes > held_bytes_ && budget_->Take(bytes - held_bytes_)) held_bytes_ = bytes;
}

void LocalCall::RunAfter(int64_t delay_ms) {
  next_run_ = node_.loop.After(delay_ms, [this] { Run(); });
}

void LocalCall::Run() {
  constexpr int64_t kHeldBackPollMs = 5;
  while (!session_.is_blocked()) {
    if (started_ == commands_.size()) return ParseReplies();
    const std::vector<std::string_view> argv(commands_[started_].begin(), commands_[started_].end());
    const auto [found, row, parent] = node_.commands.FindInLog(argv);
    if (found != CommandTable::Found::kYes) return Finish("the command is disabled");
    const Now now = node_.loop.now();
    node_.dispatcher.CatchUp(now.mono_us);
    if (node_.dispatcher.IsHeldBack(session_, *row, argv)) return RunAfter(kHeldBackPollMs);
    ++started_;
    node_.keyspace.SetNow(now.unix_ms);
    node_.dispatcher.Retry(session_, *row, parent, argv, now.unix_ms, /*muted=*/false);
  }
}

void LocalCall::ParseReplies() {
  if (parsing_.done()) parsing_ = TakeReplies(session_.out, replies_);
  if (parsing_.Run([slice = Slice()] { return slice.IsOver(); })) return Finish({});
  next_run_ = std::make_unique<NextIteration>(node_.loop, [this] { ParseReplies(); });
}

void LocalCall::Finish(const Error& failure) {
  next_run_.reset();
  deadline_.reset();
  node_.blocking.Forget(session_);
  const Done done = std::exchange(done_, nullptr);
  if (failure) return done(failure, {});
  std::vector<protocol::Reply> replies = std::move(replies_);
  HoldInAll(MemoryBytesOf(replies));
  if (budget_ != nullptr && budget_->exceeded()) return done(std::string(budget_->error()), {});
  done({}, std::move(replies));
}

}  // namespace tessera::shards
