// Turns a key of an RDB file into the payload of RESTORE, or into transactions if the value is too large for that.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "persistence/rdb/listpack.h"
#include "persistence/rdb/rdb_reader.h"
#include "protocol/error.h"
#include "server/store/entry.h"

namespace tessera::tools {

using Command = std::vector<std::string>;

// In these functions, `object` is null for a string.
class KeyEncoder {
 public:
  struct Target {
    uint64_t argument_bytes_max = UINT64_MAX;
    bool is_valkey = false;
    // Nothing if the nodes differ in this.
    std::optional<persistence::BackLengths> back_lengths = persistence::BackLengths::kPadded;
  };
  explicit KeyEncoder(Target target) : target_(target) {}

  // Returns false if the value is too large for RESTORE, or if no payload suits all nodes.
  bool Dump(const persistence::RdbRecord& record, const store::Object* object);
  const std::string& payload() const { return payload_; }

  // Passes on each transaction in RESP. An error ends the walk.
  static Error ForEachPart(const persistence::RdbRecord& record, const store::Object* object,
                           const std::function<Error(std::string transaction)>& on_part);
  static std::vector<Command> CommandsIn(std::string_view transaction);

 private:
  const Target target_;
  std::string payload_;
};

}  // namespace tessera::tools
