#include "server/search/indexes/graph_builder.h"

#include <algorithm>

#include "server/records/log.h"
#include "server/threads/workers.h"
#include "server/vectors/batch.h"
#include "server/vectors/stored_links.h"

namespace tessera::search {

Work GraphBuilder::work() const {
  if (batch_ != nullptr) return batch_->done() ? Work::kReady : Work::kOnWorker;
  if (stored_ != nullptr) return restoration_.done() ? Work::kNone : Work::kReady;
  return backlog() > 0 ? Work::kReady : Work::kNone;
}

void GraphBuilder::Step(Workers& workers) {
  if (batch_ != nullptr) {
    index_.EndBatch(*batch_);
    workers.Release(std::move(batch_));  // it has the previous links
  } else if (stored_ != nullptr) {
    if (!restoration_.Next()) stored_ = nullptr;
  } else if (index_.retired() > 0) {
    index_.FreeOne();
  } else if (workers.count() > 0) {
    StartBatch(workers);
  } else {
    index_.LinkOne();
  }
  NoteBacklog();
}

void GraphBuilder::StartBatch(Workers& workers) {
  // Each batch copies the pages of links that it changes, and each of its nodes is compared with the others.
  constexpr size_t kNodesMax = 128;
  batch_ = index_.BeginBatch(std::min(index_.unlinked(), kNodesMax));
  for (size_t jobs = std::min(workers.count(), batch_->size()); jobs > 0; --jobs) {
    workers.Run([weak = std::weak_ptr(batch_)] {
      const auto batch = weak.lock();
      return batch != nullptr && batch->Step();
    });
  }
}

void GraphBuilder::FreeOneNow() {
  if (batch_ == nullptr && stored_ == nullptr && index_.retired() > 0) index_.FreeOne();
  NoteBacklog();
}

void GraphBuilder::Restore(std::string name) {
  if (stored_ != nullptr && restoration_.done()) restoration_ = ReadStored(std::move(name));
}

Resumable GraphBuilder::ReadStored(std::string name) {
  vectors::LinkReader reader(index_, *stored_);
  for (Resumable reading = reader.Run(); reading.Next();) co_yield {};
  if (const size_t linked = index_.size() - index_.unlinked(); linked > 0)
    log::Notice("The stored graph of {} covers {} of {} vectors", name, linked, index_.size());
  else
    log::Notice("The stored graph of {} does not match the documents, and is built again", name);
}

}  // namespace tessera::search
