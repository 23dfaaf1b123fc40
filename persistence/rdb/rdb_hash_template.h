// The compact hashes of Redis 8.10, which store field names apart from the values. They are read as ordinary hashes.
//
//   record 242  id:length count:length name:string*      a template; it precedes the keys that refer to it
//   type 30     listpack-blob of (id, value*)
//   type 32     id:length value:string*
//   type 29     names listpack-blob of (unused id, value*)      29 and 31 need no template: DUMP writes them
//   type 31     names value:string*
//   names     = 0 listpack-blob of name* | 1 count:length name:string*
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "persistence/rdb/rdb_cursor.h"
#include "persistence/rdb/rdb_stream_reader.h"
#include "persistence/rdb/snapshot_visitor.h"

namespace tessera::persistence {

class FieldNames {
 public:
  size_t size() const { return ends_.size(); }
  std::string_view operator[](size_t index) const {
    const size_t begin = index == 0 ? 0 : ends_[index - 1];
    return std::string_view(text_).substr(begin, ends_[index] - begin);
  }

  // Reads strings until there are `count` names. After kNeedMore the cursor is behind the last complete one.
  RdbGot ReadStrings(RdbCursor& cursor, uint64_t count);
  RdbGot ReadListpack(RdbCursor& cursor);

 private:
  void Add(std::string_view name);
  RdbGot Check(RdbCursor& cursor) const;

  std::string text_;
  std::vector<size_t> ends_;
};

// The templates of one file.
class HashTemplates {
 public:
  // Reads the body of a record 242. After kNeedMore it continues from where it left the cursor.
  RdbGot ReadRecord(RdbCursor& cursor);
  const FieldNames* Find(uint64_t id) const;

 private:
  std::map<uint64_t, FieldNames> by_id_;
  FieldNames* incomplete_ = nullptr;
  uint64_t incomplete_count_ = 0;
};

// The part of RdbValueReader that reads the types 29 to 32.
class TemplateHashReader {
 public:
  static bool Reads(uint8_t type);

  // `templates` is null for a DUMP payload.
  TemplateHashReader(uint8_t type, const EntryHeader& header, const HashTemplates* templates)
      : type_(type), header_(header), templates_(templates) {}

  // As RdbValueReader::Read. After kFailed the cursor has the position and the reason.
  RdbStep Read(RdbCursor& cursor, SnapshotVisitor& visitor);

 private:
  enum class Phase : uint8_t { kHead, kNameStrings, kValues };

  const FieldNames& names() const { return template_ != nullptr ? *template_ : own_names_; }
  RdbGot ReadHead(RdbCursor& cursor);
  RdbGot UseTemplate(RdbCursor& cursor, uint64_t id, size_t position);
  RdbGot ReadPackedValues(RdbCursor& cursor, SnapshotVisitor& visitor);
  RdbGot ReadValueStrings(RdbCursor& cursor, SnapshotVisitor& visitor);

  uint8_t type_;
  EntryHeader header_;
  const HashTemplates* templates_;
  Phase phase_ = Phase::kHead;
  const FieldNames* template_ = nullptr;
  FieldNames own_names_;
  uint64_t own_count_ = 0;
  size_t values_read_ = 0;
  std::string scratch_;
};

}  // namespace tessera::persistence
