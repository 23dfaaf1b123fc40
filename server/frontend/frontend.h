// Owns the client connections. Admits them (admission.cc), flushes their output at the end of each loop
// iteration, and closes them. Loop thread.
#pragma once

#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <unordered_map>
#include <unordered_set>
#include <vector>

#include "server/execution/reply_barrier.h"
#include "server/execution/services.h"
#include "server/frontend/connection.h"
#include "server/frontend/handshake_queue.h"
#include "server/frontend/listeners.h"
#include "server/frontend/read_ahead.h"
#include "server/frontend/reserve.h"
#include "server/net/event_loop.h"
#include "server/requests/import_pacer.h"

namespace tessera {

class GroupPorts;
namespace proxy {
class Proxy;
}

class Frontend : private ReplyBarrier::Listener {
 public:
  Frontend(EventLoop& loop, Services& services);
  ~Frontend() override;

  Listeners& listeners() { return listeners_; }
  // For shutdown: sends the output that can be sent without waiting, and closes all connections.
  void CloseAll();

  void FlushReplicas();
  void EndOfIteration();  // call after the AOF is written
  // Handles the other clients' requests during a long-running command. FlushReplies sends their replies.
  void PollOtherClients();
  void FlushReplies();  // skips the client whose command is running
  void Cron();          // every 100 ms: idle timeouts, output limits

  EventLoop& loop() { return loop_; }
  Services& services() { return services_; }
  ImportPacer& import_pacer() { return import_pacer_; }
  // Whether the reply to a read may leave before the end of the iteration: the AOF and the replicas have every change.
  // It first closes the clients that depend on a role which this node has lost.
  bool PrepareEarlyReplies();

 private:
  friend class Connection;
  struct PendingConnection {
    int fd;
    std::shared_ptr<ByteStream> stream;
    std::string ip;
    uint16_t port;
    Listeners::Listener listener;
    int tries = 0;  // failed because of maxclients
  };
  void OnAccept(Listeners::Listener listener, int fd, const std::string& ip, uint16_t port);
  void Admit(Listeners::Listener listener, int fd, const std::string& ip, uint16_t port, bool tls);
  // `under_way` counts the handshake until it ends.
  void StartTlsHandshake(Listeners::Listener listener, int fd, const std::string& ip, uint16_t port, size_t& under_way);
  void QueueHandshake(Listeners::Listener listener, int fd, const std::string& ip, uint16_t port);
  void StartQueuedHandshakes();
  void RefuseQueued(HandshakeQueue::Client client);
  void Accept(PendingConnection pending);
  bool HasPriority(const std::string& ip) const;
  bool IsFullFor(const std::string& ip) const;
  void Refuse(const PendingConnection& pending, std::string_view why);
  std::string_view MaxClientsRefusal() const;
  size_t CountOrdinaryConnections() const { return connections_.size() - reserve_.size(); }
  bool MakeRoomInReserve(ReserveUse use);
  bool LeaveReserveIfPossible(Connection& connection);
  bool AdmitsCommand(Connection& connection, std::span<const std::string_view> argv);
  void RefuseInReserve(Connection& connection);
  proxy::Proxy& EnsureProxy();
  void Remove(Connection& connection);
  void ScheduleFlush(Connection& connection);
  void OnBarrierMoved() override;
  void OnConditionLost(std::string_view reason) override;
  size_t CountHeldReplies() const override;
  void FlushOnLoopThread();
  void FlushOnThreads();

  EventLoop& loop_;
  Services& services_;
  Listeners listeners_;
  std::unique_ptr<GroupPorts> group_ports_;
  std::unique_ptr<proxy::Proxy> proxy_;  // null until it is needed
  std::unordered_map<uint64_t, std::shared_ptr<Connection>> connections_;
  std::unordered_set<uint64_t> priority_clients_;  // they came from priority-subnets
  size_t pending_connections_ = 0;                 // over maxclients, and waiting to try again
  ConnectionReserve reserve_;
  HandshakeQueue handshake_queue_;
  size_t handshakes_ = 0, reserve_handshakes_ = 0;
  uint64_t cron_runs_ = 0;
  uint64_t flushed_position_ = 0;  // of the stream, at the end of the last iteration
  ImportPacer import_pacer_;
  std::vector<std::shared_ptr<Connection>> to_flush_, flushing_;
  std::vector<std::weak_ptr<Connection>> held_;  // their output waits at the barrier
  ReadBuffers read_buffers_;
  std::vector<char> read_buffer_ = std::vector<char>(kBytesPerRead);
  InputBlock spare_input_;
  protocol::ByteShare spare_input_share_;
  ReadAhead read_ahead_;
  std::vector<Sending> sendings_;
  // PollOtherClients swaps these in, because the running command's arguments point into the usual buffers.
  ReadBuffers nested_read_buffers_;
  std::vector<char> nested_read_buffer_;
};

}  // namespace tessera
