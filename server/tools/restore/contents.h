// What the files of a restore hold, and so what they need from the target. Its size does not grow with the keys.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "cluster/base/types.h"
#include "server/tools/restore/footprint.h"
#include "server/tools/restore/key_encoder.h"

namespace tessera::tools {

struct Load {
  uint64_t keys = 0;
  Footprint least;              // a lower bound of their memory
  Footprint likely;             // an estimate of it
  uint64_t document_bytes = 0;  // the part of `least` that a search index may cover
};

// A value with which the target can show that it knows a type.
struct TypeSample {
  std::string key;
  uint64_t bytes = UINT64_MAX;
  std::string payload = {};  // empty if all values of the type are large
  std::string command = {};  // of the type's module, if it has one
};

struct Contents {
  // `slot` is that on the target. `object` is null for a string.
  void Add(cluster::Slot slot, const persistence::RdbRecord& record, const store::Object* object, KeyEncoder& encoder);
  Load LoadOf(const cluster::SlotSet& slots) const;
  // The bytes that Add counts in `document_bytes`.
  static uint64_t DocumentBytes(const persistence::RdbRecord& record, const store::Object* object);

  uint64_t keys = 0, expired_keys = 0;
  std::set<uint32_t> databases = {};
  uint64_t longest_argument = 0;
  Footprint largest_value = {};
  std::optional<CompressionTrial> compression = {};  // only for a target that compresses
  std::vector<Load> slot_loads = std::vector<Load>(cluster::kSlotCount);
  // The smallest value of each type. Hashes with expiring fields, for example, count as a type of their own.
  std::map<std::pair<std::string_view, const store::Feature*>, TypeSample> samples = {};
  // One example of each command that the large values need, by its name.
  std::map<std::string, Command> part_commands = {};
};

}  // namespace tessera::tools
