#include "server/net/resolver.h"

#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/thread_pool.hpp>

#include "server/base/thread.h"
#include "server/net/event_loop.h"

namespace tessera {

void Resolver::Resolve(const std::string& host, Resolved resolved) {
  boost::asio::thread_pool* helper = nullptr;
  try {
    helper = &reactor_.loop().helper();
  } catch (const ThreadError& error) {
    return reactor_.Post([resolved = std::move(resolved), waiting = std::weak_ptr<bool>(waiting_), error] {
      if (!waiting.expired()) resolved({}, error.what());
    });
  }
  // `resolved` is moved all the way: what it keeps alive must not die on the helper's thread.
  boost::asio::post(*helper, [host, resolved = std::move(resolved), &reactor = reactor_,
                              waiting = std::weak_ptr<bool>(waiting_)]() mutable {
    boost::asio::io_context unused;
    boost::system::error_code error;
    std::vector<std::string> addresses;
    if (!waiting.expired())
      for (const auto& result : boost::asio::ip::tcp::resolver(unused).resolve(host, "", error))
        addresses.push_back(result.endpoint().address().to_string());
    reactor.Post([resolved = std::move(resolved), addresses = std::move(addresses), waiting = std::move(waiting),
                  why = error ? error.message() : std::string()] {
      if (!waiting.expired()) resolved(addresses, why);
    });
  });
}

}  // namespace tessera
