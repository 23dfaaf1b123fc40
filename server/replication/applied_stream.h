// The effect of a primary's commands on this node, and where they are forwarded:
//
//   one that succeeds             replicas of ours and the append-only file
//   one that fails                replicas alone, which may know it; the file must be loadable by this server
//   PING, GETACK, messages        replicas alone
//   one for a database that does  nobody: the link has to end before it, or what follows would land elsewhere
//   not exist here
//
// A transaction goes on as a whole when it has ended, and is dropped when the link ends before.
#pragma once

#include <cstdint>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "protocol/error.h"
#include "server/clients/session.h"
#include "server/execution/stream.h"

namespace tessera {

namespace store {
class Keyspace;
}
class Dispatcher;
struct Stats;

class AppliedStream {
 public:
  AppliedStream(store::Keyspace& keyspace, Dispatcher& dispatcher, Stats& stats, ReplicationStream& stream)
      : keyspace_(keyspace), dispatcher_(dispatcher), stats_(stats), stream_(stream) {}

  // `raw`: the same command as it came. Empty = go on; otherwise why the link must end.
  Error Apply(Session& session, std::span<const std::string_view> command, std::string_view raw, int64_t wall_ms);
  // What changes no data. In the midst of a transaction it keeps its place.
  void PassOn(std::string_view raw);
  // Of a transaction whose EXEC has not arrived. The offset does not include them yet.
  size_t pending_bytes() const { return transaction_.raw.size(); }
  // Whether the error of Apply came from tiering-dir. That command or transaction has gone to nobody.
  enum class FailedRead : uint8_t { kNo, kBeforeChanges, kAmidChanges };
  FailedRead failed_read() const { return failed_read_; }
  void LinkEnded() {
    transaction_ = {};
    failed_read_ = FailedRead::kNo;
  }

 private:
  struct Transaction {
    struct Part {
      size_t begin;  // in `raw`
      bool queued;   // for EXEC
      bool logged;
    };
    std::string raw;  // since MULTI
    std::vector<Part> parts;
  };
  void EndTransaction();
  void CountFailure(std::string_view name, std::string_view error);

  store::Keyspace& keyspace_;
  Dispatcher& dispatcher_;
  Stats& stats_;
  ReplicationStream& stream_;
  Transaction transaction_;
  FailedRead failed_read_ = FailedRead::kNo;
  std::set<std::string> failures_logged_;
};

}  // namespace tessera
