// A server inside the tool, without sockets or files. It shows what the definitions of a backup would do to the target
// before anything is deleted there: whether they load, and how much memory the search indexes need.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "server/tools/restore/definitions.h"

namespace tessera::tools {

struct LocalServer;

class Rehearsal {
 public:
  explicit Rehearsal(const Definitions& definitions);
  ~Rehearsal();
  Rehearsal(const Rehearsal&) = delete;

  const std::vector<std::string>& refusals() const { return refusals_; }

  // Indexes a sample of the documents. `bytes` is their measure for IndexBytesPerDocumentByte.
  bool WantsDocuments() const;
  void AddDocument(std::string_view key, std::string_view payload, uint64_t bytes);
  double IndexBytesPerDocumentByte();

 private:
  const std::unique_ptr<LocalServer> server_;
  std::vector<std::string> refusals_;
  uint64_t empty_index_bytes_ = 0, document_bytes_ = 0;
};

}  // namespace tessera::tools
