#include "server/tools/local_server.h"

#include "protocol/raw_reply.h"
#include "server/base/clock.h"
#include "server/base/one_line.h"
#include "server/search/indexes/catalog.h"

namespace tessera::tools {

LocalServer::LocalServer(int databases)
    : parts(options, files, {.databases = databases, .arena_bytes_max = size_t{1} << 30}) {
  parts.clients.Add(session);
  parts.permissions.LogOut(session);  // makes it the default user
}

std::string LocalServer::Execute(const std::vector<std::string_view>& command) {
  parts.dispatcher.Execute(session, command, UnixUs() / 1000);
  std::string reply;
  protocol::MoveOutput(session.out, session.out.size(), reply);
  return reply.starts_with('-') ? OneLine(reply.substr(1, reply.size() - 3)) : "";
}

Error LocalServer::Replay(const std::vector<std::string_view>& command) {
  return parts.dispatcher.Replay(loader, command, UnixUs() / 1000);
}

uint64_t LocalServer::IndexBytes() {
  search::Catalog& catalog = search::CatalogOf(parts.services);
  uint64_t bytes = 0;
  for (const auto& [name, live] : catalog.indexes()) {
    while (!catalog.BringUpToDate(*live) || live->graph_backlog() > 0) continue;
    bytes += live->index.statistics().total_bytes();
  }
  return bytes;
}

}  // namespace tessera::tools
