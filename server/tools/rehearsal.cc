#include "server/tools/rehearsal.h"

#include <fmt/core.h>
#include <sys/uio.h>

#include "persistence/files/posix_file_system.h"
#include "server/all_types.h"
#include "server/base/clock.h"
#include "server/base/one_line.h"
#include "server/config/options.h"
#include "server/parts.h"
#include "server/search/indexes/catalog.h"

namespace tessera::tools {

struct Rehearsal::Server {
  Server() {
    parts.clients.Add(session);
    parts.permissions.LogOut(session);  // makes it the default user
  }

  // Returns the text of an error reply, or nothing.
  std::string Execute(const std::vector<std::string_view>& command) {
    parts.dispatcher.Execute(session, command, UnixUs() / 1000);
    std::string reply;
    for (iovec piece{}; session.out.Peek(&piece, 1) > 0; session.out.Consume(piece.iov_len))
      reply.append(static_cast<const char*>(piece.iov_base), piece.iov_len);
    return reply.starts_with('-') ? OneLine(reply.substr(1, reply.size() - 3)) : "";
  }

  config::Options options{AllOptionsWithTypes()};
  persistence::PosixFileSystem files;
  Parts parts{options, files, {.databases = 1, .arena_bytes_max = size_t{1} << 30}};
  Session session{parts.clients.NextId()};
};

Rehearsal::Rehearsal(const Definitions& definitions) : server_(std::make_unique<Server>()) {
  for (const std::vector<Command>& commands : {definitions.FunctionCommands(), definitions.SearchCommands()})
    for (const Command& command : commands)
      if (const std::string error = server_->Execute({command.begin(), command.end()}); !error.empty())
        refusals_.push_back(fmt::format("{} cannot be restored: {}", Definitions::SubjectOf(command), error));
  empty_index_bytes_ = IndexBytes();
}

Rehearsal::~Rehearsal() = default;

bool Rehearsal::WantsDocuments() const {
  constexpr uint64_t kSampleBytes = 8 << 20;
  return document_bytes_ < kSampleBytes;
}

void Rehearsal::AddDocument(std::string_view key, std::string_view payload, uint64_t bytes) {
  if (server_->Execute({"RESTORE", key, "0", payload}).empty()) document_bytes_ += bytes;
}

double Rehearsal::IndexBytesPerDocumentByte() {
  if (document_bytes_ == 0) return 0;
  return static_cast<double>(std::max(IndexBytes(), empty_index_bytes_) - empty_index_bytes_) /
         static_cast<double>(document_bytes_);
}

uint64_t Rehearsal::IndexBytes() {
  search::Catalog& catalog = search::CatalogOf(server_->parts.services);
  uint64_t bytes = 0;
  for (const auto& [name, live] : catalog.indexes()) {
    while (!catalog.BringUpToDate(*live)) continue;
    bytes += live->index.statistics().total_bytes();
  }
  return bytes;
}

}  // namespace tessera::tools
