#include "server/frontend/read_ahead.h"

#include <algorithm>

#include "server/frontend/connection.h"
#include "server/records/stats.h"
#include "server/requests/prefetch.h"
#include "server/threads/io_threads.h"

namespace tessera {
namespace {

// With more clients, prefetched data would leave the L1 cache before it is used.
constexpr size_t kLoopReadsMax = 8, kLoopBufferBytes = 4 << 10;
// The buffer for each socket that an I/O thread reads. One loop iteration may have hundreds.
constexpr size_t kBytesOnThread = 16 << 10;
constexpr size_t kParsedRequestsBytes = 6 << 10;  // about

}  // namespace

ReadAhead::ReadAhead(EventLoop& loop, IoThreads& io_threads, store::Keyspace& keyspace, Stats& stats)
    : loop_(loop),
      io_threads_(io_threads),
      keyspace_(keyspace),
      stats_(stats),
      buffer_(kLoopBufferBytes + kBytesPerRead) {
  loop.BeforeHearing([this](EventLoop::Several ready) {
    readers_.clear();
    return io_threads_.Help(ready.size()) ? ReadOnThreads(ready) : ReadOnLoopThread(ready);
  });
}

void ReadAhead::ReleaseSpare() {
  for (const auto& input : inputs_) input->requests.ReleaseSpare();
}

bool ReadAhead::Begin(EventLoop::SocketWatcher* watcher, std::span<char> buffer) {
  if (inputs_.size() == readers_.size()) inputs_.push_back(std::make_unique<ReadBuffers>());
  auto* const connection = static_cast<Connection*>(watcher);
  if (connection == nullptr || !connection->BeginReadAhead(*inputs_[readers_.size()], buffer)) return false;
  readers_.push_back(connection);
  return true;
}

[[gnu::flatten]] size_t ReadAhead::ReadOnLoopThread(EventLoop::Several ready) {
  size_t count = 0;
  for (size_t used = 0; count < std::min(ready.size(), kLoopReadsMax) && used <= kLoopBufferBytes; ++count) {
    if (!Begin(ready[count], std::span(buffer_).subspan(used, kBytesPerRead))) continue;
    readers_.back()->ReadAhead();
    used += static_cast<size_t>(std::max<ssize_t>(inputs_[readers_.size() - 1]->received, 0));
  }
  for (const auto step : {PrefetchBuckets, PrefetchEntries})
    for (size_t i = 0; i < readers_.size(); ++i)
      if (inputs_[i]->parsed) step(keyspace_, readers_[i]->session().db, inputs_[i]->requests);
  return count;
}

size_t ReadAhead::ReadOnThreads(EventLoop::Several ready) {
  buffer_.resize(std::max(buffer_.size(), ready.size() * kBytesOnThread));
  for (EventLoop::SocketWatcher* const watcher : ready)
    Begin(watcher, std::span(buffer_).subspan(readers_.size() * kBytesOnThread, kBytesOnThread));
  memory_.Set(buffer_.capacity() + inputs_.size() * kParsedRequestsBytes);
  stats_.io_threads_used_us = loop_.now().mono_us;
  stats_.io_threaded_reads += io_threads_.ForEach(readers_.size(), [this](size_t i) { readers_[i]->ReadAhead(); });
  return ready.size();
}

}  // namespace tessera
