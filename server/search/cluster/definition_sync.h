// Brings the entries of definitions.h to every primary of the cluster. Replicas get them from their primary.
//
//   FT._APPLY entry version body DD|KEEP ...     the receiver takes the entries that are newer than its own
//   FT._VERSIONS node-id digest                  -> OK if the digests agree, or else every entry and its version
//   FT._VERSIONS node-id FLUSHED                 -> 1 or 0, see flushes.h
//
// A command sends its change to all primaries before it replies. In the background, a primary compares its digest with
// each peer after a change, and with one peer per second in any case. It sends what the peer lacks, and the peer then
// does the same.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "server/execution/context.h"
#include "server/net/peer_client.h"

namespace tessera::cluster {
struct NodeView;
}

namespace tessera::search {

inline constexpr std::string_view kIsFlushedQuestion = "FLUSHED";

// Whether the node is another primary that can be asked.
bool TakesDefinitions(const cluster::NodeView& node);
bool Succeeded(const PeerClient::Result& result);

struct EntryChange {
  std::string entry;
  uint64_t version = 0;
  std::string body;  // empty removes the entry
  bool deletes_documents = false;
};
void AddToApplyCommands(const EntryChange& change, std::vector<PeerClient::Command>& commands);

class DefinitionSync {
 public:
  explicit DefinitionSync(Services& services);

  void CompareSoon(const std::string& node);

 private:
  struct Peer {
    uint64_t agreed_digest = 0;
    int64_t next_attempt_ms = 0;
    std::unique_ptr<PeerCall> call;
  };

  void Tick();
  void Compare(const std::string& node, const PeerAddress& address);
  void SendMissing(const std::string& node, const PeerAddress& address, const protocol::Reply& versions);

  Services& services_;
  std::map<std::string, Peer> peers_;
  uint64_t ticks_ = 0;
};

enum class DropDocuments : uint8_t { kNo, kYes };

// For a command that has changed these entries and propagated that. Calls `reply`, in a cluster after the other
// primaries have answered.
void ShareChange(CommandContext& ctx, std::vector<std::string> entries, DropDocuments documents,
                 std::function<void(protocol::ReplyWriter&)> reply);

}  // namespace tessera::search
