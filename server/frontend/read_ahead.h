// Reads and parses the input of several clients before any of it is executed. When many sockets are ready, the I/O
// threads share that work, and also execute each client's leading reads. Otherwise the loop reads a few sockets. Either
// way, the keys of several clients are prefetched together, which gives clients without pipelines the same benefit as a
// pipeline. Owned by the frontend.
#pragma once

#include <cstddef>
#include <memory>
#include <optional>
#include <span>
#include <vector>

#include "server/execution/parallel_reader.h"
#include "server/net/event_loop.h"
#include "server/requests/request_reader.h"

namespace tessera {

class Connection;
class Frontend;
class IoThreads;

class ReadAhead {
 public:
  explicit ReadAhead(Frontend& frontend);

  void CountIn(const protocol::ByteShare::Total& total) { memory_.CountIn(total); }
  void ReleaseSpare();

 private:
  // What one thread has done in this batch.
  struct ThreadState {
    ParallelReader reader;
    std::vector<size_t> completed;  // indexes of `readers_`
    struct {
      uint64_t reads = 0, writes = 0, completed_input_bytes = 0, output_bytes = 0;
    } counts;
  };

  // Both return how many sockets of `ready` they have handled.
  size_t ReadOnLoopThread(EventLoop::Several ready);
  size_t ReadOnThreads(EventLoop::Several ready);
  // Adds the connection to `readers_`. Returns false if it cannot be read ahead now.
  bool Begin(EventLoop::SocketWatcher* watcher, std::span<char> buffer);
  // These take a range of `readers_`, on any thread.
  void Prefetch(size_t begin, size_t end);
  void Serve(size_t begin, size_t end, ThreadState& thread);
  void Publish(ThreadState& thread);

  Frontend& frontend_;
  IoThreads& io_threads_;
  store::Keyspace& keyspace_;
  std::vector<char> buffer_;                          // divided among the readers
  std::vector<std::unique_ptr<ReadBuffers>> inputs_;  // one for each reader
  std::vector<Connection*> readers_;                  // the connections that were last read ahead
  protocol::ByteShare memory_;                        // of the buffers for the I/O threads

  // Of the batch on the I/O threads.
  std::optional<ParallelReader::Batch> batch_;
  bool may_reply_ = false;
  std::vector<size_t> places_;  // of each reader among the ready sockets
  std::vector<ThreadState> threads_;
};

}  // namespace tessera
