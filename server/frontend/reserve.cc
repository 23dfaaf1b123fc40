#include "server/frontend/reserve.h"

#include <algorithm>
#include <cassert>
#include <numeric>
#include <utility>

#include "server/cluster/migration/stale_copies.h"
#include "server/config/config.h"
#include "server/execution/permissions.h"
#include "server/frontend/connection.h"
#include "server/process/open_files.h"
#include "server/rows/command_table.h"

namespace tessera {
namespace {

// The loop accepts up to 256 connections before it reads any, so the places of new ones must outlast several
// iterations. By ReserveUse:
constexpr int64_t kReservedPlaces[] = {768, 256, 128, 512};
constexpr int64_t kPlacesBeforeHandshake = 768, kPlacesInHandshake = 32, kReservedPlacesMin = 2;
static_assert(std::accumulate(std::begin(kReservedPlaces), std::end(kReservedPlaces),
                              kPlacesBeforeHandshake + kPlacesInHandshake) == kFilesBeyondMaxClients);

// Runs of Cron are counted instead of the time, because the loop may have been too busy to read.
constexpr int kSilentCronsMax = 10, kGreetingCronsMax = 100;

// Besides these, the commands with kForNodes are for nodes, and those with kAdmin and CLUSTER are for operators. PING,
// HELLO and CLIENT SETINFO are missing on purpose: client libraries begin with them, and must be refused right there.
constexpr std::pair<std::string_view, ReserveUse> kReserveCommands[] = {
    {"auth", ReserveUse::kGreeting},
    {"client|setname", ReserveUse::kGreeting},
    {"quit", ReserveUse::kGreeting},
    {"select", ReserveUse::kGreeting},

    {"acl|whoami", ReserveUse::kOperator},
    {"command|docs", ReserveUse::kOperator},  // an interactive redis-cli begins with it
    {"dbsize", ReserveUse::kOperator},
    {"function|kill", ReserveUse::kOperator},
    {"info", ReserveUse::kOperator},
    {"memory|doctor", ReserveUse::kOperator},
    {"memory|stats", ReserveUse::kOperator},
    {"migrate", ReserveUse::kOperator},
    {"role", ReserveUse::kOperator},
    {"script|kill", ReserveUse::kOperator},

    {"cluster|forward", ReserveUse::kNode},
    {"cluster|syncslots", ReserveUse::kNode},
    {"ft._apply", ReserveUse::kNode},
    {"psync", ReserveUse::kNode},
    {"replconf", ReserveUse::kNode},
    {"restore", ReserveUse::kNode},
    {"restore-asking", ReserveUse::kNode},
    {"sync", ReserveUse::kNode},
};

std::optional<ReserveUse> UseOfCommand(const CommandTable& commands, const CommandRow& row) {
  const std::string name = commands.FullName(row);
  for (const auto& [command, use] : kReserveCommands)
    if (command == name) return use;
  if (row.has(kForNodes)) return ReserveUse::kNode;
  const bool is_cluster_subcommand = row.group == Group::kCluster && commands.ParentOf(row) != nullptr;
  if (row.has(kAdmin) || is_cluster_subcommand) return ReserveUse::kOperator;
  return std::nullopt;
}

}  // namespace

std::optional<ReserveUse> ReserveUseOf(const Services& services, const Session& session,
                                       std::span<const std::string_view> argv) {
  const CommandRow* row = ExecutableRow(services.commands.Find(argv), argv.size());
  if (row == nullptr) return std::nullopt;
  // The source of a migration deletes its stale copies with ordinary commands.
  const std::optional<ReserveUse> use =
      session.name.starts_with(kMigrateConnectionPrefix) ? ReserveUse::kNode : UseOfCommand(services.commands, *row);
  // The gates refuse such a command with their own error.
  const bool is_denied = !session.logged_in() || !services.permissions.Allows(session, *row, argv);
  return use && is_denied ? ReserveUse::kGreeting : use;
}

ReserveSizes::ReserveSizes(const config::Config& config)
    : files_(FilesBeyondMaxClients(config.maxclients, config.has_bus())) {}

size_t ReserveSizes::of(ReserveUse use) const { return Scaled(kReservedPlaces[static_cast<size_t>(use)]); }
size_t ReserveSizes::before_handshake() const { return Scaled(kPlacesBeforeHandshake); }
size_t ReserveSizes::in_handshake() const { return Scaled(kPlacesInHandshake); }

size_t ReserveSizes::Scaled(int64_t wanted) const {
  return static_cast<size_t>(std::max(kReservedPlacesMin, wanted * files_ / kFilesBeyondMaxClients));
}

size_t ConnectionReserve::CountOf(ReserveUse use) const {
  return static_cast<size_t>(std::ranges::count(entries_, use, &Entry::use));
}

ConnectionReserve::Entry& ConnectionReserve::EntryOf(const Connection& connection) {
  const auto found = std::ranges::find(entries_, &connection, &Entry::connection);
  assert(found != entries_.end());
  return *found;
}

Connection* ConnectionReserve::FindLongestIdle(ReserveUse use) const {
  Connection* longest = nullptr;
  for (const Entry& entry : entries_) {
    if (entry.use != use || !entry.connection->is_idle()) continue;
    if (longest == nullptr || entry.connection->session().last_interaction_us < longest->session().last_interaction_us)
      longest = entry.connection;
  }
  return longest;
}

void ConnectionReserve::Remove(const Connection& connection) {
  std::erase_if(entries_, [&](const Entry& entry) { return entry.connection == &connection; });
}

std::vector<Connection*> ConnectionReserve::Cron() {
  std::vector<Connection*> overdue;
  for (Entry& entry : entries_) {
    if (entry.use > ReserveUse::kGreeting) continue;
    const uint64_t received = entry.connection->session().network_in;
    entry.idle_crons = std::exchange(entry.received_bytes, received) == received ? entry.idle_crons + 1 : 0;
    const int most = entry.use == ReserveUse::kSilent ? kSilentCronsMax : kGreetingCronsMax;
    if (entry.idle_crons > most && entry.connection->is_idle()) overdue.push_back(entry.connection);
  }
  return overdue;
}

}  // namespace tessera
