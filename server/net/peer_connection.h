// One connection from this node to the client port of another server. It parses the replies that its owner awaits.
// All other bytes are passed on unparsed, so a connection can turn into a stream after a handshake.
//
// PeerClient::Connect creates it. Destroying it closes the socket and ends all callbacks, and is allowed inside one.
// Loop thread; callbacks come from the loop, never from within a call of the owner.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "protocol/resp_reply.h"
#include "server/net/event_loop.h"
#include "server/net/tcp_link.h"

namespace tessera {

class PeerConnection {
 public:
  struct Events {
    std::function<void()> connected = {};
    // Bytes that arrive while no reply is awaited. Without this callback they close the connection.
    std::function<void(std::string_view bytes)> received = {};
    std::function<void(const std::string& reason)> closed = {};  // once; awaited replies will not come
    std::function<void()> drained = {};                          // all output has been handed to the kernel
    std::function<void(std::string_view bytes)> parsing = {};    // before bytes of awaited replies are parsed
  };
  using OnReply = std::function<void(protocol::Reply& reply)>;

  PeerConnection(Reactor& reactor, TcpLink::Target target, Events events);
  ~PeerConnection();
  PeerConnection(const PeerConnection&) = delete;

  // Output is buffered until the connection is established.
  void Send(std::string_view bytes) { link_->Send(bytes); }
  void Send(protocol::OutputBuffer& bytes) { link_->Send(bytes); }
  void FinishSending() { link_->FinishSending(); }
  // Passes each of the next `count` replies to `on_reply`, after those that are awaited already.
  void Await(size_t count, OnReply on_reply);
  // Closes the connection if it makes no progress for this long while it connects or awaits a reply. 0 = never.
  void SetStallTimeout(int64_t timeout_ms);
  // Hands the connection to a new owner. No reply may be awaited.
  void Reassign(Events events);
  void Close();  // without a callback
  // Gives the socket to the caller, who then destroys the connection. Nothing may be unsent or unread.
  OpenSocket Release() { return link_->Release(); }

  bool was_established() const { return was_established_; }
  bool stalled() const { return stalled_; }            // the stall timeout closed it
  bool has_received() const { return has_received_; }  // anything, for its present owner
  size_t pending() const { return link_->pending(); }  // output not yet handed to the kernel
  std::string peer_ip() const { return link_->peer_ip(); }
  void PauseReading(bool paused) { link_->PauseReading(paused); }
  std::string TakeUnread() { return link_->TakeUnread(); }
  void ReadInPieces(bool in_pieces) { link_->ReadInPieces(in_pieces); }

  // An owner that sends SELECT records it here for the next owner. -1 = unknown.
  int64_t selected_db = 0;

 private:
  struct Awaited {
    size_t count;
    std::shared_ptr<OnReply> on_reply;  // shared, because the callback may destroy the connection
  };
  void OnReceived(std::string_view bytes);
  void PassOn(std::string_view bytes);
  void Fail(const std::string& reason);
  void RestartStallTimer();

  Reactor& reactor_;
  Events events_;
  std::shared_ptr<TcpLink> link_;
  std::deque<Awaited> awaited_;
  protocol::ReplyParser parser_;
  std::string input_;  // the unparsed start of a reply
  bool inside_reply_ = false;
  bool was_established_ = false, stalled_ = false, has_received_ = false;
  int64_t stall_timeout_ms_ = 0;
  uint64_t timer_number_ = 0;
  std::unique_ptr<Reactor::Timer> stall_timer_;
  std::shared_ptr<bool> open_ = std::make_shared<bool>(true);
};

}  // namespace tessera
