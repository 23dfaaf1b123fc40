// The result of checking a request.
#pragma once

#include <cstddef>
#include <cstdint>

namespace tessera::acl {

// How far the check got. The client gets the error of the selector that got farthest.
enum class Denied : uint8_t { kNothing, kDatabase, kCommand, kKey, kChannel };

struct Verdict {
  Denied denied = Denied::kNothing;
  size_t argument = 0;  // the key, channel or database; 0: the command, or the
                        // client's own database
  bool allowed() const { return denied == Denied::kNothing; }
};

}  // namespace tessera::acl
