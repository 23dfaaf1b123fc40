#include "server/tools/deployment/transaction_pause.h"

#include <algorithm>
#include <map>
#include <utility>

#include "protocol/error_kind.h"

namespace tessera::tools {

Error TransactionPause::Begin(Primaries& primaries, std::string& obstacle) {
  const auto failure = [&](const Connection& node, const Reply& reply) -> Error {
    // A backup without this promise is better than none.
    if (IsErrorOf(reply.text, ErrorKind::kNoPerm)) {
      End();
      warning_ = "the backup may contain a part of a transaction across shards: " + node.Describe(reply);
      return {};
    }
    if (!IsTemporary(reply) && !IsConnectionFailure(reply)) return node.Describe(reply);
    obstacle = node.Describe(reply);
    return {};
  };
  // The order of the shards is that of the transactions, so that neither waits for the other in a circle.
  std::multimap<std::string, Connection*> by_shard;
  for (const Primary& primary : primaries.reached) {
    if (!primary.info.Has("proxy_open_transactions")) continue;
    const Reply shard = primary.connection->Call({"CLUSTER", "MYSHARDID"});
    if (shard.IsError()) return failure(*primary.connection, shard);
    by_shard.emplace(shard.text, primary.connection.get());
  }
  for (const auto& [shard, node] : by_shard) {
    if (const Reply reply = node->Call({"CLUSTER", "TXN", "PAUSE"}); reply.IsError()) return failure(*node, reply);
    paused_.push_back(node);
  }
  if (is_on())
    for (Primary& primary : primaries.reached) primary.Refresh();
  return {};
}

bool TransactionPause::End() {
  const auto has_lapsed = [](Connection* node) { return node->Call({"CLUSTER", "TXN", "RESUME"}).integer != 1; };
  return std::ranges::count_if(std::exchange(paused_, {}), has_lapsed) == 0;
}

}  // namespace tessera::tools
