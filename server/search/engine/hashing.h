// Hashes of keys, terms and values.
#pragma once

#include <cstdint>
#include <string_view>

namespace tessera::search {

// The same in every process, so it can be stored. Pass one result as the `seed` of the next to hash several texts.
uint64_t Fingerprint(std::string_view bytes, uint64_t seed);
// A random seed of this process. Clients cannot construct collisions with it.
uint64_t SecretSeed();
inline uint32_t TableHash(std::string_view bytes) { return static_cast<uint32_t>(Fingerprint(bytes, SecretSeed())); }

}  // namespace tessera::search
