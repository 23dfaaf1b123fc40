#include "persistence/rdb/module_io.h"

#include <algorithm>

#include "fmt/format.h"
#include "persistence/rdb/rdb_format.h"

namespace tessera::persistence {

uint64_t ModuleId(std::string_view name, int version) {
  uint64_t id = 0;
  for (const char c : name) id = id << 6 | kModuleNameCharacters.find(c);
  return id << 10 | static_cast<uint64_t>(version);
}

RdbStep RdbModuleReader::Read(RdbCursor& cursor, SnapshotVisitor& visitor, RdbBad* bad) {
  const size_t stop = cursor.position() + 4 * kModulePieceBytes;
  while (!ended_) {
    const size_t begin = cursor.position();
    if (begin >= stop) return RdbStep::kPart;
    const RdbGot got = string_read_ < string_bytes_ ? ReadPiece(cursor, visitor) : ReadNext(cursor, visitor);
    if (got == RdbGot::kOk) continue;
    cursor.Seek(begin);
    if (got == RdbGot::kNeedMore) return RdbStep::kNeedMore;
    *bad = {cursor.bad_position(), cursor.bad_reason()};
    return RdbStep::kFailed;
  }
  visitor.EndValue();
  return RdbStep::kDone;
}

RdbGot RdbModuleReader::ReadNext(RdbCursor& cursor, SnapshotVisitor& visitor) {
  using Kind = ModuleItem::Kind;
  const size_t begin = cursor.position();
  uint64_t tag = 0;
  if (RdbGot got = cursor.Length(&tag); got != RdbGot::kOk) return got;
  if (!begun_) {
    begun_ = true;
    visitor.BeginModuleValue(header_, tag);
    return RdbGot::kOk;
  }
  if (tag > static_cast<uint64_t>(Kind::kString))
    return cursor.Bad(begin, fmt::format("unknown kind of module data {}", tag));
  ended_ = tag == 0;
  if (ended_) return RdbGot::kOk;

  ModuleItem item{.kind = static_cast<Kind>(tag)};
  if (item.kind == Kind::kString) return ReadString(cursor, visitor);
  const bool is_integer = item.kind == Kind::kSigned || item.kind == Kind::kUnsigned;
  const RdbGot got =
      is_integer ? cursor.Length(&item.number) : cursor.LittleEndian(item.kind == Kind::kFloat ? 4 : 8, &item.number);
  if (got == RdbGot::kOk) visitor.ModulePart(item);
  return got;
}

RdbGot RdbModuleReader::ReadString(RdbCursor& cursor, SnapshotVisitor& visitor) {
  const size_t begin = cursor.position();
  RdbString string;
  uint64_t stored = 0;
  if (RdbGot got = cursor.StringHead(&string, &stored); got != RdbGot::kOk) return got;
  if (string.form == RdbString::Form::kRaw && stored > kModulePieceBytes) {
    string_bytes_ = stored;
    string_read_ = 0;
    return RdbGot::kOk;
  }
  cursor.Seek(begin);
  if (RdbGot got = cursor.String(&string); got != RdbGot::kOk) return got;
  std::string_view text;
  if (!RdbCursor::Decode(string, &scratch_, &text)) return cursor.Bad(begin, std::string(kBrokenCompression));
  uint64_t offset = 0;
  do {
    visitor.ModulePart({ModuleItem::Kind::kString, text.size(), text.substr(offset, kModulePieceBytes), offset});
    offset += kModulePieceBytes;
  } while (offset < text.size());
  return RdbGot::kOk;
}

RdbGot RdbModuleReader::ReadPiece(RdbCursor& cursor, SnapshotVisitor& visitor) {
  std::string_view piece;
  const RdbGot got = cursor.Bytes(std::min(kModulePieceBytes, string_bytes_ - string_read_), &piece);
  if (got != RdbGot::kOk) return got;
  visitor.ModulePart({ModuleItem::Kind::kString, string_bytes_, piece, string_read_});
  string_read_ += piece.size();
  return RdbGot::kOk;
}

}  // namespace tessera::persistence
