// Keeps commands that carry no keys or values from a replica that does not know them. Redis would refuse each one, and
// with it the whole transaction around it.
//
// A replica without IDMP misses only a stream's record of its producers. One without CLUSTER SYNCSLOTS still gets the
// keys of an imported slot, and their deletion if the import fails. Data is never filtered: see stream_features.h.
#pragma once

#include <string>
#include <string_view>

namespace tessera {

// CLUSTER SETSLOT in the stream (cluster/slot_marks.h).
inline constexpr std::string_view kSlotMarksCapability = "tessera-slot-marks";

// The commands that define search indexes and dictionaries. A replica without search gets the documents all the same.
inline constexpr std::string_view kSearchCapability = "tessera-search";

// Valkey aborts when an import is announced for a slot that has keys. Such announcements spell the subcommand this way,
// which Tessera replicas accept, and other replicas are not sent them.
inline constexpr std::string_view kSyncSlotsWithKeys = "syncslots";

// What a replica does not know.
struct UnknownWords {
  bool producers = false, slot_migrations = false, slot_marks = false;
  bool imports_with_keys = false;  // see kSyncSlotsWithKeys
  bool search = false;
  bool any() const { return producers || slot_migrations || slot_marks || imports_with_keys || search; }
};

// True when the commands in `stream` (whole ones) may have such words.
bool MaySpeakOf(UnknownWords unknown, std::string_view stream);

// The same number of bytes, with a PING in place of each such command: offsets stay what they are. What is not a whole
// command is left alone.
std::string Without(UnknownWords unknown, std::string_view stream);

}  // namespace tessera
