// Turns a key of an RDB file into the commands that create it, for a restore and for a copy.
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
using Words = std::vector<std::string_view>;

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

  enum class IfExists : uint8_t { kFail, kReplace };
  // One command that creates the key, valid until the next call. It is empty if the key must be sent in parts.
  const Words& Encode(const persistence::RdbRecord& record, const store::Object* object, IfExists if_exists);

  // Returns false if the value is too large for RESTORE, or if no payload suits all nodes.
  bool Dump(const persistence::RdbRecord& record, const store::Object* object);
  const std::string& payload() const { return payload_; }

  // Passes on each transaction in RESP. An error ends the walk.
  static Error ForEachPart(const persistence::RdbRecord& record, const store::Object* object,
                           const std::function<Error(std::string transaction)>& on_part);
  static std::vector<Command> CommandsIn(std::string_view transaction);
  // The same without transactions, for a key that may exist.
  static void ReplaceInParts(const persistence::RdbRecord& record, const store::Object* object,
                             const std::function<void(const Words&)>& on_command);

 private:
  const Target target_;
  std::string payload_, expiry_, usage_;
  Words command_;
};

}  // namespace tessera::tools
