#include "server/tools/deployment/proxy_port.h"

#include <fmt/format.h>

#include <algorithm>

#include "server/net/socket_address.h"

namespace tessera::tools {
namespace {

bool IsInfoOfProxyPort(const status::Fields& info) {
  return info.Has("proxy_unreachable_shards") && info.Find("cluster_enabled") == 0;
}

// A published port or a tunnel may be on the loopback interface too, but it changes the client's address.
bool SharesLoopback(const Connection& connection, const DataPortOffer& offer) {
  SocketAddress own = {.length = sizeof(sockaddr_storage)};
  if (getsockname(connection.fd(), reinterpret_cast<sockaddr*>(&own.storage), &own.length) != 0) return false;
  const Address address = {own.ip(), own.port()};
  return (address.host == "127.0.0.1" || address.host == "::1") && address.Text() == offer.client;
}

void UseSharedPort(const Connection& given, const DataPortOffer& offer, Connector& connector) {
  connector.data_port = Address{given.address().host, offer.port};
  if (!SharesLoopback(given, offer)) connector.gateway = given.address();
}

}  // namespace

std::optional<DataPortOffer> RequestDataPort(Connection& proxy_port, uint16_t wanted) {
  const std::vector<Reply> fields = proxy_port.Call({"HELLO", "2", "DATAPORT", std::to_string(wanted)}).elements;
  if (fields.size() != 3 || fields[0].integer <= 0 || fields[0].integer > UINT16_MAX) return std::nullopt;
  return DataPortOffer{static_cast<uint16_t>(fields[0].integer), fields[1].integer == 1, fields[2].text};
}

Error LookBehindProxyPort(Connector& connector, const Location& location) {
  if (!location.sentinel_name.empty()) return {};
  Connection given(connector, location.addresses.front());
  const Reply reply = given.Call({"INFO"});
  if (given.failed() && location.addresses.size() == 1 && !IsTemporary(reply)) return given.Describe(reply);
  const status::Fields info = status::Fields::OfInfo(reply.text);
  if (!IsInfoOfProxyPort(info)) return {};
  const std::optional<DataPortOffer> offer = RequestDataPort(given, 0);
  if (offer && offer->can_switch) {
    UseSharedPort(given, *offer, connector);
    return {};
  }
  const auto node = offer ? std::optional(Address{given.address().host, offer->port}) : std::nullopt;
  // Behind a load balancer, that port may lead to another server.
  if (node && status::Fields::OfInfo(Connection(connector, *node).Call({"INFO", "server"}).text).Text("run_id") ==
                  info.Text("run_id")) {
    connector.data_port = node;
    return {};
  }
  return fmt::format(
      "{} is a proxy-port, and the data port behind it cannot be reached. Name the data port of any node",
      given.address().Text());
}

void LookBehindSharedPort(Connector& connector, const Location& location) {
  constexpr int kProbeTimeoutS = 5;
  if (!location.sentinel_name.empty() || location.addresses.size() != 1) return;
  Connection given(connector, location.addresses.front(), std::min(connector.options.timeout_s, kProbeTimeoutS));
  if (!IsInfoOfProxyPort(status::Fields::OfInfo(given.Call({"INFO"}).text))) return;
  if (const auto offer = RequestDataPort(given, 0); offer && offer->can_switch) UseSharedPort(given, *offer, connector);
}

}  // namespace tessera::tools
