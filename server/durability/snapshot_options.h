// What a snapshot contains, in which format, and how fast it is made.
#pragma once

#include <cstdint>
#include <functional>
#include <string_view>

#include "persistence/rdb/rdb_writer.h"
#include "server/base/slice.h"

namespace tessera {

// Each item of a section other than the functions is an aux field with this prefix and the section's name. Other
// servers skip such fields.
inline constexpr std::string_view kSectionAuxPrefix = "tessera-section-";
// Each chunk of store::DerivedData is an aux field with this name, after the last key.
inline constexpr std::string_view kDerivedDataAux = "tessera-derived";

enum class SnapshotFormat : uint8_t { kRdb, kCommands };

struct SnapshotOptions {
  SnapshotFormat format = SnapshotFormat::kRdb;
  persistence::RdbWriterOptions rdb;
  bool idle_times = false;    // of keys, under a policy that evicts by them
  persistence::RdbInfo info;  // its views are used only when the snapshot begins
  bool functions = true;
  std::function<bool(uint16_t)> slot_filter = {};
  // While it returns true, less output waits for the consumer.
  std::function<bool()> saves_memory = [] { return false; };
  // A slice takes a quarter of the time that others took before it. Under load the snapshot so ends before what
  // clients write meanwhile outgrows the buffer of a replica.
  SliceBudget budget = {.min_us = 25, .max_us = kSliceUs, .own_share = 1, .others_share = 4};
  bool checksums = true;     // in lines between commands
  int64_t key_delay_us = 0;  // rdb-key-save-delay, as it is at the beginning
  bool hides_keys = true;    // in the text of an error
};

}  // namespace tessera
