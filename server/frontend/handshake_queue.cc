#include "server/frontend/handshake_queue.h"

#include <algorithm>
#include <iterator>
#include <utility>

namespace tessera {
namespace {

// As long as a handshake may take.
constexpr int64_t kHandshakeWaitMaxMs = 10'000;

}  // namespace

void HandshakeQueue::Add(Client client, size_t capacity) {
  client.since_ms = loop_.now().mono_ms();
  const auto entry = clients_.insert(clients_.end(), std::move(client));
  entry->socket->Peek([this, entry](const std::string& bytes) {
    if (bytes.empty()) return static_cast<void>(Take(entry));
    entry->first_bytes = bytes;
    events_.ready();
  });
  if (clients_.size() > capacity) events_.dropped(Take(ChooseToDrop()));
}

// The oldest silent client, or else the newest one. Preferred clients go last.
HandshakeQueue::Clients::iterator HandshakeQueue::ChooseToDrop() {
  const auto last = std::prev(clients_.end());  // it has had no time to send yet
  const auto is_silent = [](const Client& client) { return client.first_bytes.empty(); };
  const auto is_other_and_silent = [&](const Client& client) { return !client.is_preferred && is_silent(client); };
  if (const auto found = std::find_if(clients_.begin(), last, is_other_and_silent); found != last) return found;
  const auto newest_other = std::ranges::find(clients_.rbegin(), clients_.rend(), false, &Client::is_preferred);
  if (newest_other != clients_.rend()) return std::prev(newest_other.base());
  return std::find_if(clients_.begin(), last, is_silent);
}

std::optional<HandshakeQueue::Client> HandshakeQueue::Pop() {
  const auto has_sent = [](const Client& client) { return !client.first_bytes.empty(); };
  auto next = std::ranges::find_if(clients_, [&](const Client& one) { return has_sent(one) && one.is_preferred; });
  if (next == clients_.end()) next = std::ranges::find_if(clients_, has_sent);
  if (next == clients_.end()) return std::nullopt;
  return Take(next);
}

void HandshakeQueue::Cron() {
  while (!clients_.empty() && loop_.now().mono_ms() - clients_.front().since_ms > kHandshakeWaitMaxMs)
    events_.dropped(Take(clients_.begin()));
}

HandshakeQueue::Client HandshakeQueue::Take(Clients::iterator entry) {
  Client client = std::move(*entry);
  clients_.erase(entry);
  return client;
}

}  // namespace tessera
