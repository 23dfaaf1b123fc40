// The memory of OpenSSL. A TLS connection takes about 50 KB, which must not count as data.
#pragma once

#include <cstddef>

namespace tessera {

// Call it before anything uses OpenSSL.
void StartCountingTlsMemory();
// Any thread.
size_t TlsMemoryBytes();

}  // namespace tessera
