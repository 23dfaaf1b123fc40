// A connection to another machine for everything that is not a client: the cluster bus, replication, MIGRATE.
// Connects or takes over an accepted socket, buffers what is sent, hands over what arrives. Loop thread; callbacks come
// from the loop, never from within a call of the owner.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "protocol/error.h"
#include "protocol/output_buffer.h"
#include "server/net/byte_stream.h"

namespace tessera {

class Reactor;
class Tls;

class TcpLink : public std::enable_shared_from_this<TcpLink> {
 public:
  struct Events {
    std::function<void()> connected;                        // outbound only
    std::function<void(std::string_view bytes)> received;   // everything that arrived; the receiver keeps what it needs
    std::function<void(const std::string& reason)> closed;  // once; the link is dead afterwards
    std::function<void()> drained = {};                     // everything sent has left; optional
    // The peer sends no more, but may still read. Without this callback, that closes the link.
    std::function<void()> ended = {};
  };
  struct Target {
    std::string host;  // numeric address or host name; names are resolved on a helper thread
    uint16_t port = 0;
    std::string source_address = {};  // bind-source-addr; empty = any
    int timeout_ms = 5000;            // for connecting; then Events::closed says so
    Tls* tls = nullptr;               // null: plain
    int unsent_bytes_max = 0;  // what the kernel keeps until it may send it, all in one burst; 0 = its own choice
    int64_t silence_ms_max = 0;  // see SetSilenceTimeout; 0 = none
  };
  static std::shared_ptr<TcpLink> Connect(Reactor& reactor, Target target, Events events);
  static std::shared_ptr<TcpLink> Adopt(Reactor& reactor, int fd, std::shared_ptr<ByteStream> stream, Events events);
  ~TcpLink();

  void Send(std::string_view bytes);
  void Send(protocol::OutputBuffer& bytes);  // takes them over without a copy
  size_t pending() const;  // bytes not yet handed to the kernel
  size_t pending_copies() const;  // about as many, without those that somebody else keeps
  // Reports the size of the owner's buffer for incomplete messages, for EventLoop::link_bytes.
  void CountKeptInput(size_t bytes);
  // Signals the end of the output to the peer, after what is pending. The link goes on reading. Not for TLS.
  void FinishSending();
  // No more callbacks; what is pending is dropped.
  void Close();
  // Like Close, but the socket stays open and belongs to the caller. The link must be connected.
  OpenSocket Release();
  bool open() const;
  // While true nothing is read, so that a receiver can push back.
  void PauseReading(bool paused);
  // The input that has arrived and was not passed on yet. It is still there after a failed write has closed the link.
  std::string TakeUnread();
  // While true a small piece is read in each turn, and clients are served in between.
  void ReadInPieces(bool in_pieces);
  // Numeric addresses of both ends; empty before it is connected.
  std::string peer_ip() const;
  std::string local_ip() const;
  uint16_t peer_port() const;
  bool plain() const;  // is connected, without TLS

 private:
  struct Impl;
  explicit TcpLink(std::unique_ptr<Impl> impl);
  std::unique_ptr<Impl> impl_;
};

}  // namespace tessera
