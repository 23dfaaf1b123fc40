#include "persistence/rdb/rdb_array.h"

#include <bit>
#include <charconv>
#include <cmath>

#include "fmt/format.h"

namespace tessera::persistence {
namespace {

constexpr int kElementsPerCall = 256;

// Formats a number as Redis does: without an exponent, and with a point that distinguishes it from an integer.
std::string_view TextOf(double number, char (&text)[400]) {
  char* end = std::to_chars(text, text + sizeof text - 2, number, std::chars_format::fixed).ptr;
  if (number == std::trunc(number)) {
    *end++ = '.';
    *end++ = '0';
  }
  return {text, static_cast<size_t>(end - text)};
}

}  // namespace

RdbGot ReadArrayHead(RdbCursor& cursor, ArrayInfo* info) {
  if (RdbGot got = cursor.Length(&info->count); got != RdbGot::kOk) return got;
  const size_t position = cursor.position();
  uint64_t has_cursor;
  if (RdbGot got = cursor.Length(&has_cursor); got != RdbGot::kOk) return got;
  if (has_cursor > 1) return cursor.Bad(position, "its insert position flag is invalid");
  if (has_cursor == 0) return RdbGot::kOk;
  if (RdbGot got = cursor.Length(&info->last_inserted); got != RdbGot::kOk) return got;
  return info->last_inserted == kNoCursor ? cursor.Bad(position, "its insert position is not a valid index")
                                          : RdbGot::kOk;
}

RdbStep RdbArrayReader::Read(RdbCursor& cursor, SnapshotVisitor& visitor, RdbBad* bad) {
  const auto stopped = [&](size_t begin, RdbGot got) {
    if (got == RdbGot::kBad) *bad = {cursor.bad_position(), cursor.bad_reason()};
    cursor.Seek(begin);
    return got == RdbGot::kBad ? RdbStep::kFailed : RdbStep::kNeedMore;
  };
  if (!begun_) {
    const size_t begin = cursor.position();
    ArrayInfo info;
    if (RdbGot got = ReadArrayHead(cursor, &info); got != RdbGot::kOk) return stopped(begin, got);
    if (info.count == 0) return RdbStep::kNoValue;
    left_ = info.count;
    begun_ = true;
    visitor.BeginArray(header_, info);
  }
  for (int i = 0; i < kElementsPerCall; ++i) {
    const size_t begin = cursor.position();
    if (RdbGot got = ReadElement(cursor, visitor); got != RdbGot::kOk) return stopped(begin, got);
    if (--left_ > 0) continue;
    visitor.EndValue();
    return RdbStep::kDone;
  }
  return RdbStep::kPart;
}

RdbGot RdbArrayReader::ReadElement(RdbCursor& cursor, SnapshotVisitor& visitor) {
  const size_t begin = cursor.position();
  uint64_t index, number;
  uint8_t kind;
  if (RdbGot got = cursor.Length(&index); got != RdbGot::kOk) return got;
  if (index < next_ || index == kNoCursor) return cursor.Bad(begin, "its indexes are not in order");
  if (RdbGot got = cursor.Byte(&kind); got != RdbGot::kOk) return got;
  switch (kind) {
    case kElementInteger:
    case kElementDouble: {
      if (RdbGot got = cursor.LittleEndian(8, &number); got != RdbGot::kOk) return got;
      char text[400];
      if (kind == kElementDouble) {
        if (!std::isfinite(std::bit_cast<double>(number))) return cursor.Bad(begin, "an element is not a number");
        visitor.Element(index, TextOf(std::bit_cast<double>(number), text));
      } else {
        const char* end = std::to_chars(text, text + sizeof text, static_cast<int64_t>(number)).ptr;
        visitor.Element(index, {text, static_cast<size_t>(end - text)});
      }
      break;
    }
    case kElementString:
    case kElementShortString: {
      RdbString stored;
      if (RdbGot got = cursor.String(&stored); got != RdbGot::kOk) return got;
      std::string_view text;
      if (!RdbCursor::Decode(stored, &scratch_, &text)) return cursor.Bad(begin, "compressed data is broken");
      if (kind == kElementShortString && text.size() > kShortElementBytesMax)
        return cursor.Bad(begin, "a short element is too long");
      visitor.Element(index, text);
      break;
    }
    default:
      return cursor.Bad(begin, fmt::format("an element of kind {}", kind));
  }
  next_ = index + 1;
  return RdbGot::kOk;
}

}  // namespace tessera::persistence
