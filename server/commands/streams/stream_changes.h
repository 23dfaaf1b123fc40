// Deletes entries of a stream, and their references in consumer groups. In Redis 8 the client chooses what happens to
// the references (KEEPREF, DELREF, ACKED). Replicas get the result as XDEL and XACK, which every version knows.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "server/commands/streams/streams.h"

namespace tessera {

// kKeep: an entry goes and stays pending where it is. kDelete: it is pending nowhere afterwards. kAcknowledged: only
// entries go that every group has read and acknowledged.
enum class References : uint8_t { kKeep, kDelete, kAcknowledged };
std::optional<References> ReferencesCalled(std::string_view word);

class StreamChanges {
 public:
  explicit StreamChanges(store::Stream& stream) : stream_(stream) {}

  // Both false when there was no such entry or delivery.
  bool Delete(store::StreamId id);
  bool Acknowledge(store::StreamGroup& group, store::StreamId id);
  void AcknowledgeEverywhere(store::StreamId id);

  size_t deleted() const { return deleted_.size(); }
  size_t acknowledged() const { return acknowledged_count_; }
  void Propagate(CommandContext& ctx, std::string_view key) const;

 private:
  store::Stream& stream_;
  std::vector<store::StreamId> deleted_;
  std::map<std::string, std::vector<store::StreamId>> acknowledged_;  // by group
  size_t acknowledged_count_ = 0;
};

}  // namespace tessera
