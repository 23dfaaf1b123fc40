#include "server/clients/monitors.h"

#include <fmt/format.h>

#include <string>

#include "protocol/split_args.h"
#include "server/base/clock.h"

namespace tessera {

void Monitors::Add(Session& session) {
  session.monitoring = true;
  session.monitor_user = session.user;
  sessions_.push_back(&session);
}

void Monitors::Remove(Session& session) {
  if (!session.monitoring) return;
  session.monitoring = false;
  std::erase(sessions_, &session);
}

void Monitors::Show(const Session& by, std::span<const std::string_view> argv, SecretArguments secrets) {
  const int64_t now_us = UnixUs();
  const std::string_view unix_prefix = by.unix_socket ? "unix:" : "";
  std::string_view address = by.peer.empty() ? "lua" : std::string_view(by.peer);  // only scripts have no address
  if (by.unix_socket && address.ends_with(":0")) address.remove_suffix(2);
  std::string line =
      fmt::format("+{}.{:06} [{} {}{}]", now_us / 1'000'000, now_us % 1'000'000, by.db, unix_prefix, address);
  for (size_t i = 0; i < argv.size(); ++i) {
    line += ' ';
    line += protocol::Quoted(secrets.contains(i) ? kBlottedOut : argv[i]);
  }
  line += "\r\n";
  // On proxy-port, a command is shown once, and not again for each replica.
  for (Session* session : sessions_)
    if (!session->muted() && (by.kind == SessionKind::kNormal || !session->sees_one_server())) session->Push(line);
}

}  // namespace tessera
