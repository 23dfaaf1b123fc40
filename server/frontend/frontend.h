// Clients from their coming to their end: admission (maxclients, protected mode), the connections and their end-of-turn
// flush.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "server/clients/reply_gate.h"
#include "server/execution/services.h"
#include "server/frontend/connection.h"
#include "server/frontend/listeners.h"
#include "server/frontend/read_ahead.h"
#include "server/net/event_loop.h"

namespace tessera {

class Frontend {
 public:
  Frontend(EventLoop& loop, Services& services);
  ~Frontend();

  Listeners& listeners() { return listeners_; }
  // Last words: flushes what can be flushed without waiting and closes everyone.
  void CloseAll();

  void FlushReplicas();
  void EndOfTurn();  // after the log was written
  // Amid a command that runs on: hears the other clients. What they are told leaves by FlushReplies.
  void PollOtherClients();
  void FlushReplies();  // but for who waits for the command that runs
  void Cron();          // every 100 ms: idle timeouts, output limits
  void OnLogSynced();   // the reply gate moved

  EventLoop& loop() { return loop_; }
  Services& services() { return services_; }
  ReplyGate& gate();

 private:
  friend class Connection;
  struct PendingConnection {
    int fd;
    std::shared_ptr<ByteStream> stream;
    std::string ip;
    uint16_t port;
    Listeners::Listener listener;
    int tries = 0;  // that found no room
  };
  void OnAccept(Listeners::Listener listener, int fd, const std::string& ip, uint16_t port);
  void Encrypt(int fd, const std::string& ip, uint16_t port);
  void Accept(PendingConnection pending);
  bool IsFull() const;
  void Refuse(const PendingConnection& pending, std::string_view why);
  // It sends and hears no more, but for its last replies.
  void EndInterests(Session& session);
  void Remove(Connection& connection);
  void ScheduleFlush(Connection& connection);
  // With the I/O threads' help, when it is worth it.
  void FlushOnLoopThread();
  void FlushTogether();

  EventLoop& loop_;
  Services& services_;
  Listeners listeners_;
  std::unordered_map<uint64_t, std::shared_ptr<Connection>> connections_;
  size_t pending_connections_ = 0;  // newcomers that found no room and try again
  uint64_t cron_turn_ = 0;
  // Of clients, not of other nodes: when one was last heard, and how long the commands of all have taken.
  int64_t last_client_request_us_ = 0;
  uint64_t clients_took_us_ = 0;
  std::vector<std::shared_ptr<Connection>> to_flush_, flushing_;
  std::vector<std::weak_ptr<Connection>> gated_;
  ReadBuffers read_buffers_;
  std::vector<char> read_buffer_ = std::vector<char>(kBytesPerRead);
  InputBlock spare_input_;
  ReadAhead read_ahead_;
  std::vector<Sending> sendings_;
  // Those of a command that runs on while others are heard, and theirs afterwards.
  ReadBuffers others_;
  std::vector<char> others_buffer_;
};

}  // namespace tessera
