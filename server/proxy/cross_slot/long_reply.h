// Writes the reply of a command like MGET in slices. Other clients are served in between, and the reply leaves while it
// is written. So the entry node holds each value about once.
#pragma once

#include <cstddef>
#include <vector>

#include "server/proxy/cross_slot/plan.h"

namespace tessera::proxy::cross_slot {

class LongReply {
 public:
  static bool Suits(const Command& command);
  // It consumes the replies of the command's pieces.
  explicit LongReply(Command& command);

  // Returns true after the last slice.
  bool WriteSlice(Session& session);

 private:
  Command& command_;
  std::vector<size_t> positions_;  // of the next element in the reply of each piece
  size_t next_key_ = 0;
};

}  // namespace tessera::proxy::cross_slot
