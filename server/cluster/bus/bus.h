// The cluster bus's sockets: framed messages in, bytes out, links named by the core's LinkIds. Loop thread.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "cluster/core.h"
#include "protocol/byte_share.h"
#include "protocol/error.h"
#include "server/cluster/bus/group_handshake.h"
#include "server/cluster/bus/reachability.h"
#include "server/config/config.h"
#include "server/net/event_loop.h"
#include "server/net/tcp_acceptor.h"
#include "server/net/tcp_link.h"

namespace tessera {

class Tls;

class ClusterBus {
 public:
  // What happens on links; called from the loop, never from within a call of the owner.
  using OnEvent = std::function<void(const cluster::Event&)>;
  // Whether a known node is at the other end: only such may send large messages.
  using IsKnown = std::function<bool(cluster::LinkId)>;
  // False if protected mode refuses the address.
  using Accepts = std::function<bool(const std::string& ip)>;
  ClusterBus(Reactor& reactor, const config::Config& config, Tls& tls, OnEvent on_event, IsKnown is_known, Accepts accepts)
      : reactor_(reactor), config_(config), tls_(tls), on_event_(std::move(on_event)), is_known_(std::move(is_known)), accepts_(std::move(accepts)) {}

  // Empty = listening on all addresses, otherwise why not.
  Error Listen(const std::vector<std::string>& addresses, uint16_t port, int backlog, uint32_t firewall_mark);
  void Open(const cluster::OpenLink& open, int timeout_ms, const std::string& source_address);
  // Beyond cluster-link-sendbuf-limit, it closes the link and reports that to the core.
  void Send(cluster::LinkId link, const cluster::SharedBytes& bytes);
  void Close(cluster::LinkId link);

  // Links that are plain and should not be any more give way to encrypted ones. One after the other, and each first by
  // the node that opened it: when a majority hangs up on a primary, it takes that for a verdict and holds back writes.
  void ReplacePlainLinks();

  // For tests of clusters, by the DEBUG command: a link breaks as if the peer had closed it ...
  void Break(cluster::LinkId link);
  // ... and what arrives of this type of message is lost.
  static constexpr int64_t kDropNothing = -1, kDropAll = -2;
  void Drop(int64_t message_type) { dropped_type_ = message_type; }

  // A member of a failover group that this node has reached, and with which the handshake has failed.
  struct Refusal {
    std::string host;
    uint16_t bus_port = 0;
    std::string reason = {};
    int64_t time_us = 0;
  };
  std::optional<Refusal> RecentRefusal() const;
  Reachability& reachability() { return reachability_; }

  // The memory of unsent messages, and of those that have not arrived whole.
  size_t buffer_bytes() const;
  size_t pending(cluster::LinkId id) const;
  size_t links() const { return links_.size(); }
  // The two ends of a link count the same messages, so one can report to the other how far it has read.
  struct MessageCounts {
    uint64_t sent = 0, received = 0;
  };
  MessageCounts CountsOf(cluster::LinkId id) const;
  uint64_t received_messages() const { return received_messages_; }  // on all links

 private:
  struct LargeMessage;
  struct Link {
    std::shared_ptr<TcpLink> tcp;
    std::string received;  // not yet a whole message
    std::unique_ptr<GroupHandshake> handshake;  // in a failover group, until it is done
    std::optional<Refusal> dialled;             // the other end of an outbound link
    size_t largest_message = 0;                 // since the output was last empty
    MessageCounts counts = {};
  };
  size_t SendLimit(const Link& link) const;
  void SendWithoutCopy(TcpLink& tcp, const cluster::SharedBytes& bytes);
  void NoteRefusal(const Link& link, std::string_view closing_reason);
  void LogRefusal(const std::string& ip, std::string_view why);
  void ExpectHandshake(Link& link, GroupHandshake::Side side) const;
  void OnConnected(cluster::LinkId id);
  // Consumes the handshake's part of `input`. False if the link is gone.
  bool ContinueHandshake(cluster::LinkId id, std::string_view& input);
  void ReplacePlainLink();
  void Accept(int fd, const std::string& ip);
  void Begin(int fd, std::shared_ptr<ByteStream> stream);
  TcpLink::Events EventsOf(cluster::LinkId id);
  void Received(cluster::LinkId id, std::string_view bytes);
  void Lost(cluster::LinkId id, bool over_limit);
  bool IsDropped(std::string_view message) const;

  Reactor& reactor_;
  const config::Config& config_;
  Tls& tls_;
  OnEvent on_event_;
  IsKnown is_known_;
  Accepts accepts_;
  std::vector<std::unique_ptr<TcpAcceptor>> acceptors_;
  std::map<cluster::LinkId, Link> links_;
  uint64_t received_messages_ = 0;
  cluster::LinkId next_inbound_ = cluster::kInboundLinkBit;
  std::unique_ptr<Reactor::Timer> next_replacement_;
  cluster::LinkId replaced_last_ = 0;
  int grace_ = 0;  // turns until links are ended that others opened
  int64_t dropped_type_ = kDropNothing;
  int64_t next_refusal_log_us_ = 0;
  std::optional<Refusal> refusal_;
  Reachability reachability_;
  const protocol::ByteShare::Total large_message_bytes_ = std::make_shared<size_t>();
  std::weak_ptr<LargeMessage> last_large_message_;
};

}  // namespace tessera
