// Keeps the entries of every registered SharedKind equal on all nodes. The rules are in cluster/catalog/.
//
// In a cluster, a command sends its change to all primaries before it replies, and a background repair reaches the
// nodes that missed it. Replicas get entries from the replication stream. A failover group has only one writer, so the
// commands themselves are replicated there, and entries need no versions.
//
//   FT._APPLY entry version body DD|KEEP ...   the receiver takes the entries that are newer than its own
//   FT._VERSIONS node-id digest                -> the horizon if the digests agree, or else every entry and its version
//
// The commands carry all kinds. They have these names because 0.5.0 and the users' ACL rules know them.
// A primary takes entries even while it refuses writes to keys.
//
// The versions are part of the dataset, in a store::Section. Owned by Parts; loop thread.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "cluster/catalog/repair.h"
#include "server/cluster/shards/shards.h"
#include "server/cluster/shards/shared_kind.h"
#include "server/execution/context.h"
#include "server/store/section.h"

namespace tessera::shards {

struct Change {
  std::string entry;  // the letter of the kind, then the name
  cluster::catalog::Version version = cluster::catalog::kNoVersion;
  std::string body = {};  // empty removes the entry
  bool cascades = false;  // a removal that also deletes the keys which belong to the entry
};

class SharedCatalog {
 public:
  struct Node {
    Shards& shards;
    store::Keyspace& keyspace;
    const config::Config& config;
    const ServerState& state;
    const Clients& clients;
    ExecutionUnit& unit;
    Stats& stats;
  };
  explicit SharedCatalog(const Node& node);

  // Call it before the first command. `kind` must live for as long as the loop runs.
  void Register(SharedKind& kind);

  // ---- for commands that change entries

  // The handler has changed these entries on this node. Gives them a version, propagates them, and calls `reply`. In a
  // cluster that happens after the other primaries have answered, unless the client cannot be blocked. `complete` is
  // false if a shard has not confirmed the change.
  using Reply = std::function<void(protocol::ReplyWriter& reply, bool complete)>;
  void Share(CommandContext& ctx, std::vector<std::string> entries, bool cascades, Reply reply);

  // For a change that is made outside a handler. Sends it to all primaries, this node included. `done` gets this node's
  // error, if any. With `awaits_deletions`, a node gets two minutes for a change that cascades. Only in a cluster.
  using Done = std::function<void(const Error& error, bool complete)>;
  [[nodiscard]] std::unique_ptr<Call> Broadcast(const std::vector<Change>& changes, Done done,
                                                bool awaits_deletions = true);
  cluster::catalog::Version NextVersion();

  // Changes that remove all entries of the kinds with these letters. They replace only the present versions, so an
  // entry that another node creates meanwhile stays.
  std::vector<Change> RemovalsOf(std::initializer_list<char> letters);
  // The handler has made such changes on this node. Records and propagates them.
  void RecordRemovals(CommandContext& ctx, const std::vector<Change>& removals);
  // Propagates the entries that this node has from a Redis primary. Its replicas have no versions for them.
  void PropagateInherited(CommandContext& ctx);

  // There is a sign that the node has other entries.
  void CompareSoon(const cluster::NodeId& node) { repair_.CompareSoon(node); }

  // ---- amendments: small changes of a large entry, which its kind applies and propagates in a form of its own

  // The version of the entry's present contents. Nothing if a change has to go through Share.
  std::optional<cluster::catalog::Version> AmendableVersion(std::string_view entry);
  // The amended contents have this version. They are hashed later, once for many amendments.
  void RecordAmendment(const std::string& entry, cluster::catalog::Version version, bool own);
  // Sends `command` to the other primaries, and the whole entry to those that refuse it. Replies OK when Share would.
  void SendAmendment(CommandContext& ctx, const std::string& entry, const Command& command);
  // Call it before changing an entry that is not passed to Share. Only the hash reveals such a change.
  void HashAmended();

  // ---- the handlers of the two commands

  // Called before a change is applied, to delete keys. Returns false if it has blocked the client or has replied.
  // Setting `failure` lets the change go ahead, and makes that the reply.
  using Cascade = std::function<bool(const Change& change, Error& failure)>;
  void OnApply(CommandContext& ctx, const Cascade& cascade);
  void OnVersions(CommandContext& ctx);

 private:
  struct Registered {
    SharedKind* kind;
    std::optional<uint64_t> generation;  // when its entries last agreed with the ledger
  };

  static constexpr uint64_t kPendingHash = 2;  // StableHash is always odd

  // shared_catalog.cc
  const cluster::catalog::Ledger& ledger();  // up to date with the entries
  SharedKind* KindOf(std::string_view entry) const;
  bool keeps_versions() const;
  Error Check(const Change& change) const;
  Error Apply(const Change& change);
  void Record(std::string_view entry, cluster::catalog::Version version, bool own);
  std::vector<Change> ChangesOf(const std::vector<std::string>& entries);
  std::vector<std::string> Refresh();
  std::vector<std::string> UnrecordedChanges(Registered& registered) const;
  std::unique_ptr<Call> SendToPrimaries(const std::vector<Change>& changes, bool to_self, bool awaits_deletions,
                                        Done done);
  void Load();
  void Save();
  static std::vector<Command> ApplyCommands(const std::vector<Change>& changes);
  // catalog_amendments.cc
  std::vector<Request> WholeEntryForRefusals(const std::string& entry, const std::vector<Response>& responses);
  // catalog_repair.cc
  void Tick();
  void Compare(const cluster::NodeId& peer);
  void OnReport(const cluster::NodeId& peer, const cluster::catalog::Report& report);
  void Discard(const std::vector<std::string>& entries);
  void Renew(const std::vector<std::string>& entries);
  void Propagate(const std::vector<Change>& changes);
  int64_t now_ms() const { return node_.shards.loop().now().mono_ms(); }

  const Node node_;
  std::map<char, Registered> kinds_;
  cluster::catalog::Ledger ledger_{StableHash};
  cluster::catalog::Repair repair_{ledger_};
  store::Section& records_;
  store::Section& horizon_;
  std::map<std::string_view, store::Section::Place> places_;  // by entry; the keys point into the items
  uint64_t section_changes_ = 0;                              // when the ledger last agreed with both sections
  std::map<std::string, int64_t, std::less<>> cascades_until_ms_;
  std::set<std::string> amended_;  // the entries whose records may have kPendingHash
  std::map<cluster::NodeId, std::unique_ptr<Call>> calls_;
};

}  // namespace tessera::shards
