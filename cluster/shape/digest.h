// Digests that nodes compare or save. Unlike std::hash, they are the same on every platform.
#pragma once

#include <cstdint>
#include <string_view>

#include "cluster/base/types.h"

namespace tessera::cluster::shape {

// The sum of the digests identifies a set of nodes.
inline uint64_t DigestOfId(const NodeId& id) {
  uint64_t digest = 0;
  for (const char digit : id.view().substr(0, 16))
    digest = digest << 4 | static_cast<uint64_t>(digit <= '9' ? digit - '0' : digit - 'a' + 10);
  return digest;
}

// FNV-1a.
inline uint64_t DigestOfText(std::string_view text, uint64_t digest = 0xcbf29ce484222325) {
  for (const unsigned char c : text) digest = (digest ^ c) * 0x100000001b3;
  return digest;
}

}  // namespace tessera::cluster::shape
