// The shell's part in the hand-over of a restarted primary (cluster/failover/restart_hand_over.h).
#include <utility>

#include "cluster/saving/held_effects.h"
#include "server/clients/clients.h"
#include "server/cluster/cluster_shell.h"
#include "server/cluster/files/cluster_files.h"
#include "server/cluster/peer_request.h"
#include "server/config/config.h"
#include "server/durability/durability.h"
#include "server/records/log.h"
#include "server/replication/missing_end.h"
#include "server/replication/replication.h"
#include "server/rows/command_table.h"

namespace tessera {

// A load that ends before the first tick is faster than a hand-over.
void ClusterShell::TickWhileLoading() {
  if (!services_.durability.loading()) return;
  TellReplicationStatus();
  if (cluster::ServesSlots(core_->me()) && !std::exchange(has_read_files_end_, true))
    if (const std::optional<int64_t> offset = services_.durability.FindFilesEnd())
      Tell(cluster::FilesEndFound{*offset});
  const Now& now = loop_.now();
  Tell(cluster::Tick{.wall_ahead_ms = now.unix_ms - now.mono_ms()});
  if (first_client_after_hand_over_ != 0) CloseClientsThatAwaitLoad();
  files_->saver().Cron();
  CarryOutReleased(held_->OnTick(loop_.now().mono_ms()));
}

// ioredis sends INFO, and then waits for the end of the load instead of following the hand-over. It asks for the slots
// when its connection is closed. Only its newer versions send their name, but a monitor must not be closed at each
// poll.
void ClusterShell::CloseClientsThatAwaitLoad() {
  const std::string_view info[] = {"INFO"};
  const CommandRow* const row = services_.commands.Find(info).row;
  for (const auto& [id, session] : services_.clients.all()) {
    const bool is_named = session->lib_name.starts_with("ioredis") || session->lib_name.starts_with("iovalkey");
    const bool has_reply = session->last_command == row && !session->is_blocked() && session->network_out != 0;
    const bool may_wait = has_reply && !session->via_proxy_port && session->link != nullptr;
    if (may_wait && (is_named || id < first_client_after_hand_over_)) session->link->CloseAfterReply();
  }
}

// The request takes the same way as the replication link: its port, its TLS and its login.
void ClusterShell::RequestMissingEnd(const cluster::Endpoint& primary) {
  if (missing_end_request_ != nullptr) return;
  const bool tls = services_.config.tls_replication;
  const std::string position = OwnPosition(services_.replication);
  const auto done = [this, position](const PeerClient::Result& result) {
    const std::unique_ptr<PeerCall> ended = std::move(missing_end_request_);
    const Error error =
        result.ok() ? ApplyMissingEnd(services_.replication, position, result.replies.front()) : Error(result.failure);
    if (error && error.text() != missing_end_failure_)
      log::Notice("This replica does not take over from its loading primary without the end of its files: {}",
                  error.text());
    missing_end_failure_ = error.text();
    if (error) return;
    TellReplicationStatus();
    Tell(cluster::MissingEndApplied{});
  };
  const PeerAddress address = {.host = primary.ip, .port = tls ? primary.tls_port : primary.port, .tls = tls};
  missing_end_request_ = CallNodeOnce(services_, address, {{"REPLCONF", std::string(kMissingEndOption), position}},
                                      cluster::kManualFailoverTimeoutMs, done);
}

}  // namespace tessera
