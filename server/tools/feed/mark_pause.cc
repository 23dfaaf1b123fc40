#include "server/tools/feed/mark_pause.h"

namespace tessera::tools {

void MarkPause::Begin(int64_t unix_ms) {
  // A period begins shortly before each half second, so the last mark of every second has a pause.
  constexpr int64_t kPauseEveryMs = 500, kPauseLeadMs = 50;
  constexpr int kPauseTimeoutS = 1;
  period_ = (unix_ms + kPauseLeadMs) / kPauseEveryMs;
  if (period_ == done_period_ || is_forbidden()) return;
  TransactionPause::Nodes connections;
  for (auto& [id, node] : nodes_) {
    if (node.connection == nullptr)
      node.connection = std::make_unique<Connection>(connector_, node.address, kPauseTimeoutS);
    connections[id] = node.connection.get();
  }
  if (!pause_.Begin(connections) && !is_forbidden()) return;
  if (is_forbidden()) progress_.Note("Warning: " + pause_.warning());
  done_period_ = period_;
  nodes_.clear();
}

void MarkPause::OnStats(const Primary& primary, const status::Fields& stats) {
  if (stats.Number("proxy_recent_transactions") == 0) return;
  nodes_.try_emplace(primary.view.id, Node{primary.connection->address()}).first->second.is_recent = true;
}

bool MarkPause::End() {
  const bool has_lasted = pause_.is_on() && pause_.End();
  std::erase_if(nodes_, [](const auto& entry) { return !entry.second.is_recent; });
  bool is_whole = true;
  for (auto& [id, node] : nodes_) {
    node.is_recent = false;
    is_whole &= has_lasted && node.connection != nullptr;
  }
  if (is_whole) done_period_ = period_;
  return is_whole || is_forbidden();
}

}  // namespace tessera::tools
