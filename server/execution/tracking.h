// Client-side caching: which client has read which key, and who is told when a key changes.
//
// A client hears once of each key it has read, as soon as the key changes, expires or is evicted, and again after it
// has read it again. In broadcast mode nothing is remembered: at the end of each turn it hears of all changes under its
// prefixes that its user may read. Messages go to the client itself (RESP3) or to one it redirects them to. Names count
// without their database, as in Redis.
//
// As an observer it is told of changes only while somebody tracks. Sessions are not owned: whoever ends one calls Stop.
// Loop thread.
// Source of modes and messages: "Client-side caching reference" of the Redis documentation.
#pragma once

#include <cstdint>
#include <map>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "server/clients/session.h"
#include "server/rows/command.h"
#include "server/store/keyspace.h"
#include "server/values/name_table.h"

namespace tessera {

namespace config {
struct Config;
}
class Clients;
class ExecutionUnit;
class ServerState;
struct Stats;

class Tracking final : private store::ChangeObserver {
 public:
  Tracking(const config::Config& config, store::Keyspace& keyspace, ExecutionUnit& unit,
           const ServerState& server_state, Clients& clients, Stats& stats)
      : config_(config),
        keyspace_(keyspace),
        unit_(unit),
        server_state_(server_state),
        clients_(clients),
        stats_(stats) {}

  // Prefixes that the client broadcasts already are kept.
  void Start(Session& session, ClientTracking wanted);
  void Stop(Session& session);
  // A client that tracks has executed a command that reads.
  void OnRead(const Session& session, const CommandRow& row, std::span<const std::string_view> argv);
  // The key has changed since the running command read it. The invalidation follows the reply.
  void OnOutdatedRead(Session& session, std::string_view key);
  void EndOfTurn();
  // Sends an invalidation to a client that tracks, or to the one that it redirects to. `keys` is a RESP array, or null
  // for all keys.
  void Deliver(Session& session, std::string_view keys);
  static void DeliverRedirected(Session& receiver, std::string_view keys);

  size_t clients() const { return client_count_ - forwarded_count_; }
  size_t keys() const { return readers_.size(); }
  size_t items() const { return items_; }  // pairs of key and client
  size_t prefixes() const { return prefixes_.size(); }
  // The memory of the tracked keys, and of what will be broadcast at the end of the loop iteration. An estimate.
  size_t bytes() const { return table_bytes_ + unsent_bytes_; }

 private:
  using Readers = std::vector<uint64_t>;            // ids of clients, in order; some may be gone
  // Keys and their databases, with the client that changed them (0: none).
  using Changes = std::map<std::pair<std::string, int>, uint64_t>;
  using Prefixes = std::map<std::string, std::vector<uint64_t>, std::less<>>;  // with the clients that want them

  void OnChange(int db, uint16_t slot, std::string_view key, store::ChangeKind kind) override;
  void OnFlush(int db) override;
  void OnDropSlot(int db, uint16_t slot) override;

  void Invalidate(std::string_view key);
  void InvalidateAll();
  // Calls `visit(prefix)` for each that the key begins with.
  template <typename Visit>
  void ForEachPrefixOf(std::string_view key, const Visit& visit);
  void Broadcast(const std::vector<uint64_t>& clients, const Changes& changed);
  void ForgetSurplus();
  // `keys`: an array of names, or null for all there are.
  void Send(Session& session, std::string_view keys);

  const config::Config& config_;
  store::Keyspace& keyspace_;
  ExecutionUnit& unit_;
  const ServerState& server_state_;
  Clients& clients_;
  Stats& stats_;
  size_t client_count_ = 0, forwarded_count_ = 0;
  NameTable<Readers> readers_;
  size_t items_ = 0;
  size_t added_in_turn_ = 0;  // keys
  Prefixes prefixes_;
  std::map<std::string_view, Changes> changed_;  // by prefix, in this turn
  size_t unsent_bytes_ = 0;
  size_t table_bytes_ = 0;  // with the discarded tables
  // By how many commands everybody was told so last, in this turn.
  static constexpr uint64_t kNever = UINT64_MAX;
  uint64_t all_invalid_at_ = kNever;
  std::vector<NameTable<Readers>> discarded_;  // freed a little each turn
  std::vector<KeyPosition> positions_;         // reused
};

}  // namespace tessera
