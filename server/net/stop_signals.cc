#include "server/net/stop_signals.h"

#include <boost/asio/io_context.hpp>
#include <boost/asio/signal_set.hpp>
#include <csignal>

#include "server/net/event_loop.h"

namespace tessera {

struct StopSignals::Impl {
  void Wait() {
    signals.async_wait([this](const boost::system::error_code& error, int signal) {
      if (error) return;
      received(signal);
      Wait();
    });
  }

  boost::asio::signal_set signals;
  std::function<void(int)> received;
};

StopSignals::StopSignals(Reactor& reactor, std::function<void(int signal)> received)
    : impl_(new Impl{boost::asio::signal_set(reactor.io(), SIGTERM, SIGINT), std::move(received)}) {
  impl_->Wait();
}

StopSignals::~StopSignals() = default;

}  // namespace tessera
