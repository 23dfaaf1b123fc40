#include "server/search/engine/hashing.h"

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "server/base/random.h"

namespace tessera::search {

uint64_t Fingerprint(std::string_view bytes, uint64_t seed) {
  return XXH3_64bits_withSeed(bytes.data(), bytes.size(), seed);
}

uint64_t SecretSeed() {
  static const uint64_t kSeed = RandomSeed();
  return kSeed;
}

}  // namespace tessera::search
