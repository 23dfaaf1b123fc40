// Carries the byte streams of many clients between two nodes over one socket, or within this node without one.
//
//   frame = stream id u64, kind << 24 | payload length u32, payload          (little-endian)
//
// The frames of one loop iteration leave in one write. The streams take turns with at most 64 KB each, so that a large
// value does not delay the others. Loop thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <unordered_map>

#include "server/net/byte_stream.h"
#include "server/net/event_loop.h"

namespace tessera::proxy {

enum class Frame : uint8_t {
  kOpen,
  kData,
  // These overtake the unsent data of their stream.
  kCredit,  // the receiver has taken kCreditBytes more
  kUnblock,
  kUnblockWithError,
  // These end a stream.
  kClose,    // its unanswered requests may have been executed
  kKill,     // its client must be disconnected
  kGoodbye,  // the node shuts down, and has not executed the unanswered requests
  // It overtakes the unsent data too.
  kRenew,  // the stream's transaction is making progress, so its lease starts again
};

// A stream may have this many bytes of replies in transit. RequestQueue bounds the other direction.
inline constexpr size_t kCreditBytes = 256 << 10, kWindowBytes = 4 * kCreditBytes;

class Channel : public std::enable_shared_from_this<Channel> {
 public:
  // One end of a stream. It must be closed before it is destroyed.
  class Stream {
   public:
    virtual ~Stream() = default;
    bool is_open() const { return channel_ != nullptr; }
    // The channel then calls Produce, at the end of this loop iteration at the earliest.
    void HasOutput() {
      if (!queued_ && is_open()) channel_->Enqueue(*this);
    }
    void Signal(Frame frame);
    // Sends the remaining output first. OnClosed is not called.
    void Close(Frame how = Frame::kClose);

   protected:
    // Appends at most `limit` bytes. Returns true if it has more to send now.
    virtual bool Produce(std::string& out, size_t limit) = 0;
    virtual void OnData(std::string_view bytes) = 0;
    virtual void OnSignal(Frame /*frame*/) {}
    // A lost socket counts as kClose.
    virtual void OnClosed(Frame how) = 0;

   private:
    friend class Channel;
    Channel* channel_ = nullptr;
    uint64_t id_ = 0;
    bool queued_ = false;
  };

  struct Events {
    std::function<void()> has_output;                       // Flush must be called in this loop iteration
    std::function<Stream&()> accept;                        // empty on the side that opens the streams
    std::function<void(const std::string& reason)> closed;  // before the streams are notified
  };

  Channel(EventLoop& loop, Events events);
  ~Channel();
  Channel(const Channel&) = delete;

  // Takes ownership of the socket. It fails if the peer's kernel acknowledges nothing for about `timeout_ms`.
  void UseSocket(OpenSocket socket, int64_t timeout_ms);
  static void Join(Channel& first, Channel& second);

  void Open(Stream& stream);
  bool has_output() const { return !socket_full_ && (!ready_.empty() || !output_.empty()); }
  uint64_t received_bytes() const { return received_bytes_; }
  void Flush();
  // Reads without waiting for the loop, which has stopped.
  void Poll();
  // Handles bytes from the other end.
  void Receive(std::string_view bytes);
  // Ends all streams.
  void Fail(const std::string& reason, Frame how = Frame::kClose);

 private:
  class Socket;

  void Attach(Stream& stream, uint64_t id);
  void Detach(Stream& stream);
  void Enqueue(Stream& stream);
  void AppendHeader(uint64_t id, Frame frame);
  bool AppendData(Stream& stream);
  void Handle(uint64_t id, Frame frame, std::string_view payload);

  EventLoop& loop_;
  const Events events_;
  std::unique_ptr<Socket> socket_;
  std::weak_ptr<Channel> joined_;
  std::unordered_map<uint64_t, Stream*> streams_;
  std::deque<uint64_t> ready_;  // streams with output; some may be closed
  uint64_t last_id_ = 0, received_bytes_ = 0;
  std::string output_, handed_over_;
  std::string input_;  // an incomplete frame
  protocol::ByteShare memory_;
  bool socket_full_ = false, failed_ = false;
};

}  // namespace tessera::proxy
