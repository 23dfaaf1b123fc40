// Reads and parses the input of several clients before any of it is executed. When many sockets are ready, the I/O
// threads share that work. Otherwise the loop reads a few sockets and prefetches their keys together, which gives
// clients without pipelines the same benefit as a pipeline. Owned by the frontend. Loop thread.
#pragma once

#include <cstddef>
#include <memory>
#include <span>
#include <vector>

#include "server/net/event_loop.h"
#include "server/requests/request_reader.h"

namespace tessera {

namespace store {
class Keyspace;
}
class Connection;
class IoThreads;
struct Stats;

class ReadAhead {
 public:
  ReadAhead(EventLoop& loop, IoThreads& io_threads, store::Keyspace& keyspace, Stats& stats);

  void CountIn(const protocol::ByteShare::Total& total) { memory_.CountIn(total); }
  void ReleaseSpare();

 private:
  // Both return how many sockets of `ready` they have handled.
  size_t ReadOnLoopThread(EventLoop::Several ready);
  size_t ReadOnThreads(EventLoop::Several ready);
  // Adds the connection to `readers_`. Returns false if it cannot be read ahead now.
  bool Begin(EventLoop::SocketWatcher* watcher, std::span<char> buffer);

  EventLoop& loop_;
  IoThreads& io_threads_;
  store::Keyspace& keyspace_;
  Stats& stats_;
  std::vector<char> buffer_;                          // divided among the readers
  std::vector<std::unique_ptr<ReadBuffers>> inputs_;  // one for each reader
  std::vector<Connection*> readers_;                  // the connections that were last read ahead
  protocol::ByteShare memory_;                        // of the buffers for the I/O threads
};

}  // namespace tessera
