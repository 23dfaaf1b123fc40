// A run is a stretch of a pipeline in which one quick read is repeated with other arguments. Clients of a cluster send
// these in place of MGET. The dispatcher looks the command up, judges the server's state and reads the clock once for
// the whole run.
//
// A run ends at the first command that needs more than to be counted. The dispatcher treats that one as it treats any.
// Loop thread.
#pragma once

#include <cstddef>
#include <span>
#include <string_view>
#include <vector>

#include "server/execution/gatekeeper.h"
#include "server/store/keyspace.h"

namespace tessera {

struct CommandContext;

class ReadRun {
 public:
  // The requests behind the one that the dispatcher is given, and the second word of each. `bytes`: what they
  // and that one took on the wire.
  ReadRun(std::span<const std::vector<std::string_view>> requests, std::span<const store::KeyRef> keys, size_t bytes)
      : requests_(requests), keys_(keys), bytes_(bytes) {}

  // Whether the command of `context`, which has passed the gates, may begin a run.
  bool MayBegin(const CommandContext& context) const;

  // Calls the handler for the request of `context` and for those like it that follow. All but the last are counted, and
  // `context` is left at the last. Returns the size of the client's output before the last reply.
  size_t Execute(CommandContext& context, Gatekeeper& gates);

  // How many of the requests were executed.
  size_t taken() const { return taken_; }

 private:
  std::span<const std::vector<std::string_view>> requests_;
  std::span<const store::KeyRef> keys_;
  size_t bytes_;
  size_t taken_ = 0;
};

}  // namespace tessera
