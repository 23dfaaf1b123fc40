#include "server/cluster/bus/node_address.h"

#include <algorithm>

#include "protocol/ascii.h"
#include "protocol/number.h"

namespace tessera {
namespace {

std::optional<uint16_t> Port(std::string_view text) {
  const auto port = protocol::ParseInt64(text);
  if (!port || *port <= 0 || *port > 65535) return std::nullopt;
  return static_cast<uint16_t>(*port);
}

}  // namespace

std::vector<std::string> SplitNodeAddresses(std::string_view text) {
  const std::vector<std::string_view> words = protocol::SplitWords(text, " ,");
  return {words.begin(), words.end()};
}

NodeAddress ParseNodeAddress(std::string_view word) {
  NodeAddress address;
  if (const size_t at = word.find('@'); at != word.npos) {
    address.bus_port = Port(word.substr(at + 1));
    word = word.substr(0, at);
  }
  const size_t colon = word.rfind(':');
  const bool bracket = word.starts_with('[');
  const bool has_port = colon != word.npos && (bracket ? word[colon - 1] == ']' : word.find(':') == colon);
  if (has_port) {
    address.port = Port(word.substr(colon + 1));
    word = word.substr(0, colon);
  }
  if (bracket && word.ends_with(']')) word = word.substr(1, word.size() - 2);
  address.host = word;
  return address;
}

}  // namespace tessera
