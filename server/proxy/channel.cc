#include "server/proxy/channel.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <unistd.h>

#include <algorithm>
#include <bit>
#include <cstring>
#include <utility>

#include "server/base/reused_buffer.h"
#include "server/net/keep_alive.h"

namespace tessera::proxy {
namespace {

static_assert(std::endian::native == std::endian::little);
constexpr size_t kHeaderBytes = 12, kPayloadMax = 64 << 10;
// The most that one loop iteration writes, and that waits unsent in the kernel.
constexpr size_t kWriteBytesMax = 256 << 10;

void WriteHeader(char* at, uint64_t id, Frame frame, size_t length) {
  const uint32_t word = static_cast<uint32_t>(frame) << 24 | static_cast<uint32_t>(length);
  std::memcpy(at, &id, sizeof id);
  std::memcpy(at + sizeof id, &word, sizeof word);
}

}  // namespace

class Channel::Socket final : public EventLoop::SocketWatcher {
 public:
  Socket(Channel& channel, OpenSocket socket)
      : SocketWatcher(channel.loop_, socket.fd, /*is_client=*/false),
        channel_(channel),
        stream_(std::move(socket.stream)) {
    stream_->KeepSpare();
  }
  ~Socket() { Close(); }

  void Watch() {
    if (stream_ != nullptr && !Want(true, channel_.socket_full_)) channel_.Fail("out of system resources");
  }

  void Close() {
    if (stream_ == nullptr) return;
    std::exchange(stream_, nullptr)->SendCloseNotify();
    Want(false, false);
    close(fd());
  }

  void Write(std::string& bytes) {
    iovec part = {bytes.data(), bytes.size()};
    const ssize_t sent = stream_->Write(&part, 1);
    // After an error the peer's last replies may still be readable. The end of the input then fails the channel.
    const bool broken = sent < 0 && errno != EAGAIN && errno != EINTR;
    if (broken) shutdown(fd(), SHUT_RDWR);
    Consume(bytes, broken ? bytes.size() : static_cast<size_t>(std::max<ssize_t>(sent, 0)), 2 * kWriteBytesMax);
    channel_.socket_full_ = !bytes.empty();
    Watch();
  }

  void OnReady(bool readable, bool writable) override {
    const std::shared_ptr<Channel> alive = channel_.shared_from_this();
    if (writable && std::exchange(channel_.socket_full_, false)) channel_.events_.has_output();
    char bytes[kPayloadMax];
    for (size_t total = 0; readable && stream_ != nullptr;) {
      const ssize_t count = stream_->Read(bytes, sizeof bytes);
      if (count < 0 && (errno == EAGAIN || errno == EINTR)) return;
      if (count <= 0) return channel_.Fail(count == 0 ? "connection closed by peer" : stream_->Why());
      total += static_cast<size_t>(count);
      readable = stream_->HasBuffered() || (count == sizeof bytes && total < kWriteBytesMax);
      channel_.Receive({bytes, static_cast<size_t>(count)});
    }
  }

 private:
  Channel& channel_;
  std::shared_ptr<ByteStream> stream_;  // null once closed
};

void Channel::Stream::Signal(Frame frame) {
  if (is_open()) channel_->AppendHeader(id_, frame);
}

void Channel::Stream::Close(Frame how) {
  for (bool more = true; more && is_open();) more = channel_->AppendData(*this);
  Signal(how);
  if (is_open()) channel_->Detach(*this);
}

Channel::Channel(EventLoop& loop, Events events) : loop_(loop), events_(std::move(events)) {
  memory_.CountIn(loop.link_bytes());
}

Channel::~Channel() = default;

void Channel::UseSocket(OpenSocket socket, int64_t timeout_ms) {
  const int unsent_max = kWriteBytesMax;
  SetSilenceTimeout(socket.fd, timeout_ms);
  setsockopt(socket.fd, IPPROTO_TCP, TCP_NOTSENT_LOWAT, &unsent_max, sizeof unsent_max);
  socket_ = std::make_unique<Socket>(*this, std::move(socket));
  socket_->Watch();
}

void Channel::Join(Channel& first, Channel& second) {
  first.joined_ = second.weak_from_this();
  second.joined_ = first.weak_from_this();
}

void Channel::Open(Stream& stream) {
  Attach(stream, ++last_id_);
  stream.Signal(Frame::kOpen);
}

void Channel::Attach(Stream& stream, uint64_t id) {
  stream.channel_ = this;
  stream.id_ = id;
  streams_.emplace(id, &stream);
}

void Channel::Detach(Stream& stream) {
  streams_.erase(stream.id_);
  stream.channel_ = nullptr;
  stream.queued_ = false;
}

void Channel::Enqueue(Stream& stream) {
  if (ready_.empty()) events_.has_output();
  stream.queued_ = true;
  ready_.push_back(stream.id_);
}

void Channel::AppendHeader(uint64_t id, Frame frame) {
  output_.resize(output_.size() + kHeaderBytes);
  WriteHeader(&output_[output_.size() - kHeaderBytes], id, frame, 0);
  events_.has_output();
}

bool Channel::AppendData(Stream& stream) {
  const size_t at = output_.size();
  output_.resize(at + kHeaderBytes);
  const bool more = stream.Produce(output_, kPayloadMax);
  const size_t length = output_.size() - at - kHeaderBytes;
  if (length == 0) {
    output_.resize(at);
  } else {
    WriteHeader(&output_[at], stream.id_, Frame::kData, length);
  }
  return more;
}

void Channel::Flush() {
  if (failed_ || !has_output()) return;
  const std::shared_ptr<Channel> alive = shared_from_this();
  for (; !ready_.empty() && output_.size() < kWriteBytesMax; ready_.pop_front()) {
    const auto found = streams_.find(ready_.front());
    if (found == streams_.end()) continue;
    found->second->queued_ = AppendData(*found->second);
    if (found->second->queued_) ready_.push_back(found->first);
  }
  if (output_.empty()) return;
  memory_.Set(output_.capacity() + handed_over_.capacity() + input_.capacity());
  if (socket_ != nullptr) return socket_->Write(output_);
  // The receiver may cause new output.
  output_.swap(handed_over_);
  if (const auto other = joined_.lock()) other->Receive(handed_over_);
  Empty(handed_over_, 2 * kWriteBytesMax);
}

void Channel::Poll() {
  if (socket_ != nullptr) socket_->OnReady(true, true);
}

void Channel::Receive(std::string_view bytes) {
  received_bytes_ += bytes.size();
  const bool continues = !input_.empty();
  if (continues) bytes = input_.append(bytes);
  while (!failed_ && bytes.size() >= kHeaderBytes) {
    uint64_t id = 0;
    uint32_t word = 0;
    std::memcpy(&id, bytes.data(), sizeof id);
    std::memcpy(&word, bytes.data() + sizeof id, sizeof word);
    const auto frame = static_cast<Frame>(word >> 24);
    const size_t length = word & 0xffffff;
    if (frame > Frame::kRenew || length > kPayloadMax) return Fail("the peer sent an invalid frame");
    if (bytes.size() < kHeaderBytes + length) break;
    Handle(id, frame, bytes.substr(kHeaderBytes, length));
    bytes.remove_prefix(kHeaderBytes + length);
  }
  if (continues) {
    input_.erase(0, input_.size() - bytes.size());
  } else {
    input_.assign(bytes);
  }
}

void Channel::Handle(uint64_t id, Frame frame, std::string_view payload) {
  const auto found = streams_.find(id);
  if (frame == Frame::kOpen) {
    if (found != streams_.end() || !events_.accept) return Fail("the peer opened an invalid stream");
    return Attach(events_.accept(), id);
  }
  if (found == streams_.end()) return;  // this side has closed it meanwhile
  Stream& stream = *found->second;
  if (frame == Frame::kData) return stream.OnData(payload);
  if (frame < Frame::kClose || frame == Frame::kRenew) return stream.OnSignal(frame);
  Detach(stream);
  stream.OnClosed(frame);
}

void Channel::Fail(const std::string& reason, Frame how) {
  if (std::exchange(failed_, true)) return;
  const std::shared_ptr<Channel> alive = shared_from_this();
  if (socket_ != nullptr) socket_->Close();
  events_.closed(reason);
  while (!streams_.empty()) {
    Stream& stream = *streams_.begin()->second;
    Detach(stream);
    stream.OnClosed(how);
  }
  if (const auto other = joined_.lock()) other->Fail(reason);
}

}  // namespace tessera::proxy
