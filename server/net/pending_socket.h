// An accepted socket whose first bytes decide what happens to it. It is closed unless it is released. Loop thread.
#pragma once

#include <cstddef>
#include <functional>
#include <memory>
#include <string>

namespace tessera {

class Reactor;

class PendingSocket {
 public:
  // Takes ownership of `fd`. Returns null, and closes it, if the system lacks the resources.
  static std::unique_ptr<PendingSocket> Adopt(Reactor& reactor, int fd);
  ~PendingSocket();

  // Calls `arrived` once, from the loop, with a copy of the first unread bytes. They are empty if the peer has gone.
  void Peek(std::function<void(const std::string& bytes)> arrived);
  // Reads and drops bytes that Peek has shown.
  void Skip(size_t count);
  bool PeerHasClosed();
  int Release();

 private:
  struct Impl;
  explicit PendingSocket(std::shared_ptr<Impl> impl) : impl_(std::move(impl)) {}
  std::shared_ptr<Impl> impl_;
};

}  // namespace tessera
