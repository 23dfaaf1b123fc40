// What replicas may not know: field expiry, messages that came by XADD with IDMP, and how slots move whole. Redis up
// to 7.2 refuses a stream's HPEXPIREAT, and with it the whole transaction around it, and a disk-based image with such a
// hash ends its process. A replica that knows it says so (REPLCONF capa tessera-field-expiry, which others ignore), or
// shows that it must. To the rest a field lives for ever until our HDEL, which is in the stream anyway when a field
// runs out: as long as they follow us they hold what we hold. Who does not know IDMP misses only what a stream
// remembers of it. Who does not know CLUSTER SYNCSLOTS gets the keys of the slots all the same, and their deletion if
// they do not come.
#pragma once

#include <string>
#include <string_view>

#include "persistence/rdb/rdb_value_writer.h"

namespace tessera {

inline constexpr std::string_view kFieldExpiryCapability = "tessera-field-expiry";

// CLUSTER SETSLOT in the stream (cluster/slot_marks.h).
inline constexpr std::string_view kSlotMarksCapability = "tessera-slot-marks";

// The commands that define search indexes and dictionaries. A replica without search gets the documents all the same.
inline constexpr std::string_view kSearchCapability = "tessera-search";

// Valkey aborts when an import is announced for a slot that has keys. Such announcements spell the subcommand this way,
// which Tessera replicas of every version accept, and other replicas are not sent them.
inline constexpr std::string_view kSyncSlotsWithKeys = "syncslots";

// How a replica that says REPLCONF `option` `value` wants to be told when fields expire, as far as that shows it. Redis
// since 8.0 says that it could take an image by a second connection (unless `repl-rdb-channel` is off), Valkey its
// version.
persistence::FieldExpiryWords FieldExpiryWordsOf(std::string_view option, std::string_view value);

// What a replica does not know.
struct UnknownWords {
  bool field_expiry = false, producers = false, slot_migrations = false, slot_marks = false;
  bool imports_with_keys = false;  // see kSyncSlotsWithKeys
  bool search = false;
  bool any() const { return field_expiry || producers || slot_migrations || slot_marks || imports_with_keys || search; }
};

// True when the commands in `stream` (whole ones) may have such words.
bool MaySpeakOf(UnknownWords unknown, std::string_view stream);

// The same number of bytes, with a PING in place of each such command: offsets stay what they are. What is not a whole
// command is left alone.
std::string Without(UnknownWords unknown, std::string_view stream);

}  // namespace tessera
