// Serve here, or where instead: the redirection rules of the Redis Cluster specification, per command.
#include <fmt/core.h>

#include <optional>

#include "cluster/base/slot.h"
#include "protocol/number.h"
#include "server/cluster/cluster_shell.h"
#include "server/config/config.h"
#include "server/execution/execution_unit.h"
#include "server/store/keyspace.h"

namespace tessera {
namespace {

constexpr std::string_view kTryAgain = "TRYAGAIN Multiple keys request during rehashing of slot";

// MOVE, or COPY with a DB other than `db`.
bool WritesToOtherDatabase(const CommandRow& row, std::span<const std::string_view> argv, int db) {
  if (row.databases == NamedDatabases::kSecond) return true;
  if (row.databases != NamedDatabases::kOptionDb) return false;
  for (size_t i = 3; i + 1 < argv.size(); ++i)
    if (CommandTable::SameName(argv[i], "db") && protocol::ParseInt64(argv[++i]) != db) return true;
  return false;
}

}  // namespace

struct ClusterShell::Query {
  int db = 0;
  int slot = -1;  // -1: no key seen yet
  std::optional<std::string_view> first_key;  // channels do not count
  int first_db = 0;
  bool several_keys = false;      // the same name in two databases is two keys
  bool across_databases = false;  // one command, whose destination key may be on the other node
  int missing = 0, existing = 0;  // counted only while the slot moves
  bool moving = false;            // the slot is migrating or importing here
  bool read_only = true;
  bool may_write = false;  // also a script without flags, which counts as read-only until it writes
  bool moves_slots = false;
  bool shard_channels = true;  // nothing but SPUBLISH, SSUBSCRIBE ...: any node of the shard will do
};

// A transaction may look for keys in several databases.
void ClusterShell::SelectIn(Query& query, std::string_view index) const {
  const auto db = protocol::ParseInt64(index);
  if (db && *db >= 0 && *db < services_.keyspace.database_count()) query.db = static_cast<int>(*db);
}

std::string ClusterShell::AddKeys(Query& query, const CommandRow& row, std::span<const std::string_view> argv) {
  const uint64_t flags = row.find_flags == nullptr ? row.flags : row.find_flags(services_, argv);
  query.read_only &= (flags & kWrite) == 0;
  query.may_write |= (flags & (kWrite | kMayReplicate)) != 0 && !row.has(kReadOnly);
  query.moves_slots |= row.has(kMovesSlots);
  // Where keys are miscounted there are none: the command runs here and says what is wrong with it.
  FindRoutedKeys(row, argv, key_scratch_);
  for (const KeyPosition& position : key_scratch_) {
    const std::string_view key = argv[static_cast<size_t>(position.index)];
    const cluster::Slot slot = cluster::SlotOf(key);
    if (query.slot < 0) {
      query.slot = slot;
      if (core_->OwnerOf(slot) == nullptr) return "CLUSTERDOWN Hash slot not served";
      query.moving = core_->MigratingTo(slot) != nullptr || core_->ImportingFrom(slot) != nullptr;
    } else if (slot != query.slot) {
      return "CROSSSLOT Keys in request don't hash to the same slot";
    }
    if (row.has(kPubsub)) continue;  // a channel is no key that could be missing
    query.shard_channels = false;
    if (!query.first_key) {
      query.first_key = key;
      query.first_db = query.db;
    }
    query.several_keys |= key != *query.first_key || query.db != query.first_db;
    if (query.moving) {
      store::Database& db = services_.keyspace.db(query.db);
      const store::EntryRef entry = db.Peek(key);
      ++(entry && !db.IsExpired(entry) ? query.existing : query.missing);
    }
  }
  if (query.moving && services_.keyspace.database_count() > 1)
    query.across_databases |= WritesToOtherDatabase(row, argv, query.db);
  return {};
}

[[gnu::noinline]] std::string ClusterShell::Route(Session& session, const CommandRow& row,
                                                  std::span<const std::string_view> argv) {
  const bool exec = row.has(kEndsTransaction) && session.transaction.open;
  if (row.keys.empty() && !exec) return {};
  CheckLeaseIfDue();
  // The usual case: one key, at a fixed place, in a slot that is settled here.
  if (!exec && row.keys.size() == 1) {
    const KeySpec& spec = row.keys[0];
    if (spec.begin == KeySpec::Begin::kIndex && spec.find == KeySpec::Find::kRange && spec.last_key == 0 &&
        static_cast<size_t>(spec.index) < argv.size() &&
        serve_[services_.keyspace.Prepare(argv[static_cast<size_t>(spec.index)]).slot()])
      return {};
  }
  Query query;
  query.db = session.db;
  if (exec) {
    if (argv.size() > 1) {  // its conditions
      if (std::string error = AddKeys(query, row, argv); !error.empty()) return error;
    }
    std::vector<std::string_view> words;
    for (const QueuedCommand& command : session.transaction.commands) {
      words.assign(command.argv.begin(), command.argv.end());
      if (command.row->name == "select") SelectIn(query, words[1]);
      if (std::string error = AddKeys(query, *command.row, words); !error.empty()) return error;
    }
  } else {
    for (const QueuedCommand& command : session.transaction.commands)
      if (command.row->name == "select") SelectIn(query, command.argv[1]);
    if (std::string error = AddKeys(query, row, argv); !error.empty()) return error;
  }
  if (query.slot < 0) return {};
  if (row.has(kAsking)) session.asking = true;
  // A script has selected another database. The source sent its client here for the keys of the first one only.
  if (const Session* caller = services_.unit.client(); caller != nullptr && caller->db != session.db)
    query.several_keys = true;
  return Judge(query, session);
}

std::string ClusterShell::RouteWaiting(const Session& session, const CommandRow& row, std::string_view key) const {
  if (!core_->ok()) return "CLUSTERDOWN The cluster is down";
  const cluster::Slot slot = cluster::SlotOf(key);
  const cluster::NodeView* owner = core_->OwnerOf(slot);
  if (owner == nullptr) return "CLUSTERDOWN Hash slot not served";
  const cluster::NodeView& me = core_->me();
  if (owner->id == me.id || (!me.is(cluster::kReplica) && core_->ImportingFrom(slot) != nullptr)) return {};
  if (session.readonly && !row.has(kWrite) && me.is(cluster::kReplica) && me.primary == owner->id) return {};
  return Redirection("MOVED", slot, *owner, session);
}

cluster::Audience ClusterShell::AudienceOf(const Session& session) {
  // A session's peer is "ip:port", an IPv6 address in brackets; ::ffff:1.2.3.4 came over IPv4.
  return {.tls = session.tls, .ipv6 = session.peer.starts_with('[') && !session.peer.starts_with("[::ffff:")};
}

std::string ClusterShell::Redirection(std::string_view how, cluster::Slot slot, const cluster::NodeView& to,
                                      const Session& session) const {
  const cluster::Audience who = AudienceOf(session);
  return fmt::format("{} {} {}:{}", how, slot, PreferredHost(to, who), cluster::PortFor(to.endpoint, who));
}

std::string ClusterShell::PreferredHost(const cluster::NodeView& node, cluster::Audience who) const {
  using config::EndpointType;
  switch (static_cast<EndpointType>(core_->options().preferred_endpoint_type)) {
    case EndpointType::kIp:
      return cluster::IpFor(node.endpoint, who);
    case EndpointType::kHostname:
      return node.endpoint.hostname.empty() ? "?" : node.endpoint.hostname;
    case EndpointType::kUnknown:
      break;
  }
  return {};
}

const cluster::NodeView* ClusterShell::FindByClientAddress(std::string_view host, uint16_t port) const {
  for (const auto& [id, node] : core_->nodes()) {
    const cluster::Endpoint& e = node.endpoint;
    if (e.client == cluster::ClientEndpoint() || e.ip.empty() ||
        (cluster::PlainPortFor(e) != port && cluster::TlsPortFor(e) != port))
      continue;
    if (host == cluster::IpFor(e, {.ipv6 = false}) || host == cluster::IpFor(e, {.ipv6 = true})) return &node;
  }
  return nullptr;
}

std::string ClusterShell::Judge(const Query& query, const Session& session) {
  const cluster::Options& options = core_->options();
  const auto slot = static_cast<cluster::Slot>(query.slot);
  if (!core_->ok()) {
    if (query.shard_channels) {
      if (!options.allow_pubsubshard_when_down) return "CLUSTERDOWN The cluster is down";
    } else if (!options.allow_reads_when_down && !silenced_) {  // a disk is no reason to lose the reads
      return "CLUSTERDOWN The cluster is down";
    } else if (!query.read_only) {
      return "CLUSTERDOWN The cluster is down and only accepts read commands";
    }
  }
  const cluster::NodeView* owner = core_->OwnerOf(slot);
  const cluster::NodeView& me = core_->me();
  // A replica answers as its primary would, but only to READONLY clients and for shard channels.
  const bool replica = me.is(cluster::kReplica);
  if (replica && !query.shard_channels && !(session.readonly && query.read_only))
    return Redirection("MOVED", slot, *owner, session);
  const bool mine = owner->id == (replica ? me.primary : me.id);
  const cluster::NodeView* to = core_->MigratingTo(slot);
  const cluster::NodeView* from = core_->ImportingFrom(slot);
  if (query.across_databases) return std::string(kTryAgain);
  // Not ASK either: a key may have expired here while its deletion is on the way to the target.
  if (to != nullptr && query.may_write && !query.shard_channels && sync_.stale_copies().IsSuspect(slot))
    return "TRYAGAIN An interrupted MIGRATE may have left copies on the target, which are being deleted";
  if (query.moves_slots && (to != nullptr || from != nullptr)) return {};
  if (to != nullptr && mine && query.missing > 0) {
    if (query.existing > 0) return std::string(kTryAgain);
    if (to->id == core_->self()) return {};  // an operator's slip; sending the client here again would not help
    return Redirection("ASK", slot, *to, session);
  }
  if (from != nullptr && session.asking) {
    if (query.several_keys && query.missing > 0) return std::string(kTryAgain);
    return {};
  }
  if (mine) return {};
  return Redirection("MOVED", slot, *owner, session);
}

}  // namespace tessera
