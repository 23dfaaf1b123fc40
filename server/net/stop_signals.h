// Delivers SIGTERM and SIGINT on the loop's thread, for as long as the object lives.
#pragma once

#include <functional>
#include <memory>

namespace tessera {

class Reactor;

class StopSignals {
 public:
  StopSignals(Reactor& reactor, std::function<void(int signal)> received);
  ~StopSignals();

 private:
  struct Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace tessera
