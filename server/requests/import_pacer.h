// Limits how much of a slot import's snapshot is read at once, because clients wait while each piece is executed.
// The pieces are small while clients are active. They grow with the time that clients have used since the previous
// piece, so that the import also finishes under load. Owned by the frontend. Loop thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <utility>

namespace tessera {

class ImportPacer {
 public:
  void OnClientRequests(int64_t begin_us, int64_t end_us) {
    last_request_us_ = end_us;
    client_time_us_ += static_cast<uint64_t>(end_us - begin_us);
  }

  // The size of an import's next read. Each import keeps its own `client_time_seen_us` between calls.
  size_t NextReadBytes(int64_t now_us, uint64_t& client_time_seen_us) const {
    const uint64_t since_us = client_time_us_ - std::exchange(client_time_seen_us, client_time_us_);
    const bool clients_active = now_us - last_request_us_ < kActiveUs;
    return clients_active ? kBytesWhileActive + since_us * kBytesPerClientUs : kBytesWhileIdle;
  }

 private:
  static constexpr size_t kBytesWhileIdle = 16 << 10, kBytesWhileActive = 1 << 10, kBytesPerClientUs = 32;
  static constexpr int64_t kActiveUs = 10'000;

  int64_t last_request_us_ = 0;
  uint64_t client_time_us_ = 0;  // spent on clients' requests since the start
};

}  // namespace tessera
