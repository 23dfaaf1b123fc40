#include "server/tools/feed/mark_pause.h"

#include <poll.h>

#include <utility>

#include "protocol/error_kind.h"

namespace tessera::tools {
namespace {

// A period begins shortly before each half second, so the last mark of every second has a pause.
constexpr int64_t kPauseEveryMs = 500, kPauseLeadMs = 50;
// A transaction may be waiting for a failover. The shards that are paused already must not wait with it.
constexpr int kPauseWaitMs = 200, kPauseTimeoutS = 1;

}  // namespace

bool MarkPause::Call(Node& node, std::initializer_list<std::string_view> command, Reply& reply) {
  node.connection->SendCommand(command);
  pollfd socket = {node.connection->fd(), POLLIN, 0};
  const bool has_reply = node.connection->failed() || poll(&socket, 1, kPauseWaitMs) == 1;
  if (has_reply && !(reply = node.connection->Read()).IsError()) return true;
  if (has_reply && IsErrorOf(reply.text, ErrorKind::kNoPerm) && !std::exchange(is_forbidden_, true))
    progress_.Note("Warning: the backup may contain a part of a transaction across shards: " +
                   node.connection->Describe(reply));
  node.connection.reset();
  return false;
}

bool MarkPause::PauseAll() {
  // The order of the shards is that of the transactions, so that neither waits for the other in a circle.
  std::multimap<std::string, Node*> by_shard;
  Reply reply;
  for (auto& [id, node] : nodes_) {
    if (node.connection == nullptr) {
      node.connection = std::make_unique<Connection>(connector_, node.address, kPauseTimeoutS);
      if (!Call(node, {"CLUSTER", "MYSHARDID"}, reply)) return false;
      node.shard_id = reply.text;
    }
    by_shard.emplace(node.shard_id, &node);
  }
  for (const auto& [shard_id, node] : by_shard)
    if (!(node->is_paused = Call(*node, {"CLUSTER", "TXN", "PAUSE"}, reply))) return false;
  return true;
}

void MarkPause::Begin(int64_t unix_ms) {
  period_ = (unix_ms + kPauseLeadMs) / kPauseEveryMs;
  if (period_ == done_period_ || is_forbidden_ || PauseAll()) return;
  done_period_ = period_;
  nodes_.clear();
}

void MarkPause::OnStats(const Primary& primary, const status::Fields& stats) {
  if (stats.Number("proxy_recent_transactions") == 0) return;
  nodes_.try_emplace(primary.view.id, Node{primary.connection->address()}).first->second.is_recent = true;
}

bool MarkPause::End() {
  bool is_whole = true;
  for (auto& [id, node] : nodes_)
    if (node.is_paused) node.connection->SendCommand({"CLUSTER", "TXN", "RESUME"});
  for (auto entry = nodes_.begin(); entry != nodes_.end();) {
    Node& node = entry->second;
    const bool was_paused = std::exchange(node.is_paused, false) && node.connection->Read().integer == 1;
    const bool is_recent = std::exchange(node.is_recent, false);
    is_whole &= was_paused || !is_recent;
    entry = is_recent ? std::next(entry) : nodes_.erase(entry);
  }
  if (is_whole) done_period_ = period_;
  return is_whole || is_forbidden_;
}

}  // namespace tessera::tools
