// How a node shows that it knows a secret without sending it.
#pragma once

#include <openssl/crypto.h>
#include <openssl/hmac.h>

#include <cstddef>
#include <string>
#include <string_view>

namespace tessera {

inline constexpr size_t kProofBytes = 32;

// The HMAC-SHA256 of `text`. Empty if OpenSSL fails.
inline std::string ProofOf(std::string_view text, const std::string& secret) {
  unsigned char proof[kProofBytes];
  if (HMAC(EVP_sha256(), secret.data(), static_cast<int>(secret.size()),
           reinterpret_cast<const unsigned char*>(text.data()), text.size(), proof, nullptr) == nullptr)
    return {};
  return {reinterpret_cast<const char*>(proof), kProofBytes};
}

// Takes the same time wherever the two differ.
inline bool IsSameProof(std::string_view expected, std::string_view given) {
  return !expected.empty() && given.size() == expected.size() &&
         CRYPTO_memcmp(given.data(), expected.data(), expected.size()) == 0;
}

}  // namespace tessera
