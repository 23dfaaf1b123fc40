// A read run is a part of a pipeline that repeats one fast read with different arguments. Cluster clients send these
// instead of MGET. The dispatcher looks up the command, checks the server's state and reads the clock once per run.
//
// A run ends at the first command that needs more than counting: one that fails, propagates or has a large reply. The
// dispatcher completes that command like any other. Loop thread.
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
  // `requests` follow the request that the dispatcher is executing, and `keys` holds the first argument of each.
  // `bytes` is the wire size of all of them, including the one being executed.
  ReadRun(std::span<const std::vector<std::string_view>> requests, std::span<const store::KeyRef> keys, size_t bytes)
      : requests_(requests), keys_(keys), bytes_(bytes) {}

  // Whether the command of `context`, which has passed the gates, may begin a run.
  bool MayBegin(const CommandContext& context) const;

  // Calls the handler for the request of `context` and for the matching requests that follow. Counts all but the last,
  // which is left in `context`. Returns the size of the client's output before the last reply.
  size_t Execute(CommandContext& context, Gatekeeper& gates);

  bool empty() const { return requests_.empty(); }
  // How many of `requests` were executed.
  size_t executed() const { return executed_; }
  size_t last_reply_begin() const { return last_reply_begin_; }  // as Execute returned it

 private:
  std::span<const std::vector<std::string_view>> requests_;
  std::span<const store::KeyRef> keys_;
  size_t bytes_;
  size_t last_reply_begin_ = 0;
  size_t executed_ = 0;
};

}  // namespace tessera
