// Reads and parses the sockets of several clients before the first of them is heard. I/O threads share that work when
// many are ready. Otherwise the loop reads a few in a row: their keys come from main memory together, so that clients
// without a pipeline gain what a pipeline does. Belongs to the frontend; loop thread.
#pragma once

#include <cstddef>
#include <memory>
#include <span>
#include <vector>

#include "server/execution/services.h"
#include "server/frontend/request_reader.h"
#include "server/net/event_loop.h"

namespace tessera {

class Connection;

class ReadAhead {
 public:
  ReadAhead(EventLoop& loop, Services& services);

  void ReleaseSpare();

 private:
  // Both return how many of `ready` they have dealt with.
  size_t ReadOnLoopThread(EventLoop::Several ready);
  size_t ReadOnThreads(EventLoop::Several ready);
  // False: not this one, or not now.
  bool Begin(EventLoop::SocketWatcher* watcher, std::span<char> buffer);

  EventLoop& loop_;
  Services& services_;
  std::vector<char> buffer_;                         // for all of them, one behind the other
  std::vector<std::unique_ptr<ReadBuffers>> buffer_sets_;  // one for each reader
  std::vector<Connection*> readers_;                 // of the last call
};

}  // namespace tessera
