#include "server/net/peer_pool.h"

#include <iterator>
#include <utility>

namespace tessera {
namespace {

constexpr int64_t kIdleConnectionMs = 10'000;

}  // namespace

PeerPool::PeerPool(EventLoop& loop, size_t capacity) : loop_(loop), capacity_(capacity) {
  loop.Every(1000, [this] {
    const int64_t now_ms = loop_.now().mono_ms();
    std::erase_if(idle_, [now_ms](const auto& entry) { return now_ms - entry.second.since_ms >= kIdleConnectionMs; });
  });
}

std::unique_ptr<PeerConnection> PeerPool::Take(const std::string& key, PeerConnection::Events events) {
  const auto [first, last] = idle_.equal_range(key);
  if (first == last) return nullptr;
  const auto newest = std::prev(last);
  std::unique_ptr<PeerConnection> connection = std::move(newest->second.connection);
  idle_.erase(newest);
  connection->Reassign(std::move(events));
  return connection;
}

void PeerPool::Keep(const std::string& key, std::unique_ptr<PeerConnection> connection) {
  if (idle_.size() >= capacity_) return;
  const auto entry = idle_.emplace(key, Idle{std::move(connection), loop_.now().mono_ms()});
  entry->second.connection->Reassign({.closed = [this, entry](const std::string&) { idle_.erase(entry); }});
}

}  // namespace tessera
