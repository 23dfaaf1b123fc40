#include "server/tools/restore/rehearsal.h"

#include <fmt/format.h>

#include "protocol/error_kind.h"
#include "server/tools/local_server.h"

namespace tessera::tools {

Rehearsal::Rehearsal(const Definitions& definitions) : server_(std::make_unique<LocalServer>()) {
  for (const std::vector<Command>& commands : {definitions.FunctionCommands(), definitions.SearchCommands()})
    for (const Command& command : commands)
      if (const std::string error = server_->Execute({command.begin(), command.end()}); !error.empty())
        refusals_.push_back(fmt::format("{} cannot be {}: {}", Definitions::SubjectOf(command),
                                        IsErrorOf(error, ErrorKind::kUnusableLibrary) ? "used" : "restored", error));
  empty_index_bytes_ = server_->IndexBytes();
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
  return static_cast<double>(std::max(server_->IndexBytes(), empty_index_bytes_) - empty_index_bytes_) /
         static_cast<double>(document_bytes_);
}

}  // namespace tessera::tools
