// The work that the changes of a vector field leave behind: linking new vectors, freeing removed ones, and restoring
// stored links. Queries do not wait for it, because they compare each vector that has no links yet. Loop thread.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "server/base/resumable.h"
#include "server/vectors/index.h"

namespace tessera {
class Workers;
}

namespace tessera::search {

// The state of some background work. Of several, the greatest counts.
enum class Work : uint8_t { kNone, kOnWorker, kReady };

using StoredLinks = std::shared_ptr<const std::vector<std::string>>;

class GraphBuilder {
 public:
  GraphBuilder(vectors::Index& index, uint16_t field) : index_(index), field_(field) {}
  GraphBuilder(const GraphBuilder&) = delete;

  uint16_t field() const { return field_; }
  size_t backlog() const { return index_.unlinked() + index_.retired(); }
  // A long backlog slows queries down. A scan waits from the first limit on, and clients that write from the second.
  bool is_full() const { return stored_ == nullptr && backlog() >= kFullBacklog; }
  bool is_overloaded() const { return overloaded_; }

  Work work() const;
  // Call it if work() is kReady, while no worker reads the index.
  void Step(Workers& workers);
  // For eviction. Frees one removed vector, unless the graph is in use.
  void FreeOneNow();
  // Call it after vectors were added or removed.
  void NoteBacklog() { overloaded_ = is_full() && (overloaded_ || backlog() >= kOverloadedBacklog); }

  // The index must be empty. It collects vectors without linking them, until Restore is called.
  void Expect(StoredLinks links) { stored_ = std::move(links); }
  // `name` is for the log.
  void Restore(std::string name);
  // Null once they are restored.
  const StoredLinks& stored() const { return stored_; }

 private:
  static constexpr size_t kFullBacklog = 8192, kOverloadedBacklog = 9216;

  Resumable ReadStored(std::string name);
  void StartBatch(Workers& workers);

  vectors::Index& index_;
  const uint16_t field_;
  bool overloaded_ = false;
  std::shared_ptr<vectors::Graph::Batch> batch_;
  StoredLinks stored_;
  Resumable restoration_;
};

}  // namespace tessera::search
