// Which slot a key belongs to: CRC16/XMODEM of the key, or of its {hash tag}, modulo 16384.
// Source: the Redis Cluster specification, "Key distribution model" and "Hash tags".
#pragma once

#include <string_view>

#include "cluster/base/types.h"

namespace tessera::cluster {

uint16_t Crc16(std::string_view bytes);
// Empty if the key has none.
inline std::string_view HashTagOf(std::string_view key) {
  const size_t open = key.find('{');
  const size_t close = open == key.npos ? key.npos : key.find('}', open + 1);
  return close == key.npos ? std::string_view() : key.substr(open + 1, close - open - 1);
}
// As Redis and cluster clients compute it. A cluster with hash prefixes (hash_prefixes.h) may keep the key elsewhere.
Slot OrdinarySlotOf(std::string_view key);

}  // namespace tessera::cluster
