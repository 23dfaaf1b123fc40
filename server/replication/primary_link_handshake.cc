// The handshake of PrimaryLink, from PING to the reply to PSYNC.
#include <fmt/format.h>

#include <algorithm>
#include <cctype>

#include "cluster/base/text.h"
#include "protocol/error_kind.h"
#include "server/config/config.h"
#include "server/net/peer_client.h"
#include "server/records/log.h"
#include "server/replication/capabilities.h"
#include "server/replication/database_counts.h"
#include "server/replication/primary_link.h"
#include "server/replication/replication.h"
#include "server/replication/stream_filter.h"
#include "server/store/keyspace.h"
#include "server/values/types.h"

namespace tessera {
namespace {

// An offset that can still grow for as long as anybody lives.
constexpr int64_t kOffsetMax = INT64_MAX / 2;

bool IsReplicationId(std::string_view text) {
  return text.size() == 40 &&
         std::all_of(text.begin(), text.end(), [](char c) { return std::isxdigit(static_cast<unsigned char>(c)); });
}

}  // namespace

void PrimaryLink::NextStep(Step step) {
  const config::Config& config = services_.config;
  step_ = step;
  switch (step) {
    case Step::kPing:
      return SendCommand({"PING"});
    case Step::kAuth:
      if (services_.peers.LoginCommand().empty()) return NextStep(Step::kIdentity);
      return link_->Send(services_.peers.LoginCommand());
    case Step::kIdentity:
      // Addresses go from hand to hand when containers restart. Whoever has the primary's now would make us drop its
      // data for that of another shard.
      if (node_id_.empty()) return NextStep(Step::kPort);
      return SendCommand({"CLUSTER", "MYID"});
    case Step::kPort: {
      const int64_t port = config.tls_replication && config.tls_port != 0 ? config.tls_port : config.port;
      return SendCommand({"REPLCONF", "listening-port",
                          std::to_string(config.replica_announce_port != 0 ? config.replica_announce_port : port)});
    }
    case Step::kAddress:
      if (config.replica_announce_ip.empty()) return NextStep(Step::kCapabilities);
      return SendCommand({"REPLCONF", "ip-address", config.replica_announce_ip});
    case Step::kCapabilities: {
      std::vector<std::string_view> command = {"REPLCONF"};
      const auto offer = [&](std::string_view capability) { command.insert(command.end(), {"capa", capability}); };
      for (const std::string_view capability : OwnCapabilities(services_.types.list())) offer(capability);
      offer(kPromptAcksCapability);
      if (config.cluster_enabled) offer(kSlotMarksCapability);
      const std::string databases = DatabasesWord(services_.keyspace.database_count());
      offer(databases);
      return SendCommand(command);
    }
    case Step::kVersion:
      return SendCommand({"REPLCONF", "version", kValkeyUnderstood});
    case Step::kDeployment:
      if (config.cluster_enabled) return NextStep(Step::kPsync);
      return SendCommand({"REPLCONF", "capa", kDeploymentIdCapability});
    case Step::kPsync: {
      asked_to_continue_ = replication_.has_past() && !std::exchange(replaces_dataset_, false);
      if (!asked_to_continue_) {
        log::Notice("Partial resynchronization not possible (no cached master)");
        return SendCommand({"PSYNC", "?", "-1"});
      }
      log::Notice("Trying a partial resynchronization (request {}:{}).", replication_.replication_id(),
                  stream_.offset() + 1);
      const std::string next = std::to_string(stream_.offset() + 1);
      if (replication_.failover().giving_way())
        return SendCommand({"PSYNC", replication_.replication_id(), next, "FAILOVER"});
      if (node_id_.empty()) return SendCommand({"PSYNC", replication_.replication_id(), next});
      return SendCommand(
          {"PSYNC", replication_.replication_id(), next, kDataOffsetArgument, std::to_string(stream_.data_offset())});
    }
  }
}

bool PrimaryLink::OnHandshakeLine(std::string_view line) {
  if (line.empty()) return true;  // a primary that prepares a snapshot sends line feeds
  const bool refused = line[0] == '-';
  const bool for_now = IsErrorOf(line, ErrorKind::kLoading, ErrorKind::kNoMasterLink);
  const TryAgain again = for_now ? TryAgain::kSoonQuietly : TryAgain::kSoon;
  switch (step_) {
    case Step::kPing:
      skips_ping_ = IsErrorOf(line, ErrorKind::kTooManyClients);
      if (line[0] != '+' && !IsErrorOf(line, ErrorKind::kNoAuth) && !IsErrorOf(line, ErrorKind::kNoPerm) &&
          !IsErrorOf(line, ErrorKind::kMisconf))  // its disk fails: the more reason to take the data from it
        return Drop(fmt::format("Error reply to PING from master: '{}'", line), again), false;
      log::Notice("Master replied to PING, replication can continue...");
      break;
    case Step::kAuth:
      // Without masterauth, a cluster node has only tried its own password. The primary may need none.
      if (services_.in_cluster() && services_.config.masterauth.empty() && !IsErrorOf(line, ErrorKind::kWrongPass))
        break;
      if (refused) return Drop(fmt::format("Unable to AUTH to MASTER: {} (see masterauth)", line)), false;
      break;
    case Step::kIdentity:
      if (line[0] == '$') return true;  // the id is the next line
      // An ACL user for replication may be refused; then the address has to do.
      if (line.find("cluster support disabled") != line.npos && services_.in_group())
        return Drop("a standalone server responds at the primary's address"), false;
      if (!refused && line != node_id_)
        return Drop(fmt::format("node {} responds at that address, not the primary {}", line, node_id_)), false;
      break;
    case Step::kCapabilities:
      if (std::exchange(primary_databases_, line) != line)
        CompareDatabases(fmt::format("Primary {}:{}", host_, port_), DatabasesIn(line.substr(line.find(' ') + 1)),
                         services_.keyspace.database_count());
      break;
    case Step::kDeployment:
      deployment_id_ = line.starts_with("+OK ") ? line.substr(4) : "";
      break;
    default:
      break;
  }
  if (step_ != Step::kPsync) {
    NextStep(static_cast<Step>(static_cast<int>(step_) + 1));
    return true;
  }
  if (replication_.failover().giving_way()) {
    // It may have become the primary when the link broke, before its answer was here.
    if (!refused || line.find("can't be sent to a master") != std::string_view::npos) {
      replication_.failover().OnAccepted();
    } else {
      replication_.failover().OnRefused(line);
    }
  }
  if (line.starts_with("+CONTINUE")) {
    if (!asked_to_continue_)
      return Drop(fmt::format("replied '{}', but there is no replication history to continue", line)), false;
    std::string_view id = line.size() > 10 ? line.substr(10) : std::string_view();
    while (!id.empty() && (id.back() == ' ' || id.back() == '\r')) id.remove_suffix(1);
    int64_t next = stream_.offset() + 1;
    // The reply to DATA-OFFSET may name another offset, but never one that would repeat a change.
    if (const size_t space = id.find(' '); space != std::string_view::npos && !node_id_.empty() &&
                                           cluster::ParseNumber(id.substr(space + 1), next) && next >= 0 &&
                                           next > stream_.data_offset() && next <= kOffsetMax)
      id = id.substr(0, space);
    if (!id.empty() && !IsReplicationId(id)) return Drop(fmt::format("unintelligible answer '{}'", line)), false;
    log::Notice("MASTER <-> REPLICA sync: Master accepted a Partial Resynchronization from offset {}.", next);
    replication_.ContinueHistory(id, next - 1);
    GoOnline();
    return true;
  }
  if (line.starts_with("+FULLRESYNC ")) {
    const std::string_view rest = line.substr(12);
    const size_t space = rest.find(' ');
    new_id_ = rest.substr(0, space);
    if (space == std::string_view::npos || !IsReplicationId(new_id_) ||
        !cluster::ParseNumber(rest.substr(space + 1), new_offset_) || new_offset_ < 0 || new_offset_ > kOffsetMax)
      return Drop(fmt::format("unintelligible answer '{}'", line)), false;
    log::Notice("Full resync from master: {}:{}", new_id_, new_offset_);
    state_ = State::kReceiving;
    link_->ReadInPieces(true);  // the image is checked as it arrives, while clients read the old data
    return true;
  }
  Drop(for_now ? fmt::format("Master is currently unable to PSYNC but should be in the future: {}", line)
               : fmt::format("Master does not support PSYNC or is in error state (reply: {})", line),
       again);
  return false;
}

}  // namespace tessera
