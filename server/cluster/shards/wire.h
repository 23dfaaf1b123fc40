// The form in which the requests and claims of cluster/coverage/coverage.h travel between nodes.
//
//   name... scope imports patterns pace arguments...  ->  [slots, targets, results...]
//
//   scope      STABLE, MIGRATING or IMPORTING
//   imports    for IMPORTING, a list of the slots, the source's id and its epoch; otherwise empty or UNPAUSED
//   patterns   a list of the key patterns that the client's user may read
//   pace       SLICED or AT-ONCE
//   slots      a bitmap, or empty for none
//   targets    for MIGRATING, a list with a target's id and then its `imports`, for each target
//
// The previous release uses this too during a rolling upgrade, so it must not change.
#pragma once

#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "cluster/coverage/coverage.h"
#include "protocol/reply_writer.h"
#include "protocol/resp_reply.h"

namespace tessera::shards {

// The arguments between the name and the arguments of a task.
struct Envelope {
  static constexpr size_t kArguments = 4;

  void AppendTo(std::vector<std::string>& command) const;
  // Reads the first kArguments.
  static std::optional<Envelope> Parse(std::span<const std::string_view> arguments);

  cluster::coverage::Scope scope;
  std::vector<std::string> patterns = {"*"};
  bool at_once = false;
  // The query must not see a part of a transaction, but has not paused them on this node.
  bool unpaused = false;
};

// The number of elements that a claim takes at the front of a reply.
inline constexpr size_t kClaimElements = 2;
void WriteClaim(protocol::ReplyWriter& reply, const cluster::coverage::Claim& claim);
std::optional<cluster::coverage::Claim> ParseClaim(std::span<const protocol::Reply> elements);

std::string EncodeSlots(const cluster::SlotSet& slots);
// Anything but a whole bitmap stands for no slots.
cluster::SlotSet DecodeSlots(std::string_view bytes);

}  // namespace tessera::shards
