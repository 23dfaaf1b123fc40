// Listpacks, the packed sequences inside RDB values:
//   listpack = total-bytes:uint32le count:uint16le entry* 0xff     count 65535 = more than 65534, to be counted
//   entry    = body back-length
//   body     = 0xxxxxxx number 0..127 | 10llllll bytes | 110nnnnn byte: 13-bit signed number | 1110llll byte bytes
//            | 0xf0 uint32le bytes | 0xf1 int16le | 0xf2 int24le | 0xf3 int32le | 0xf4 int64le
//   back-length = the size of body, 7 bits a byte, the most significant first; all but the first have the high bit set
// Source: the values Redis 5 to 7.4 write.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace tessera::persistence {

inline constexpr size_t kListpackHeaderBytes = 6;
inline constexpr uint16_t kListpackCountUnknown = 65535;

// The back-length of a body of 2^14-1, 2^21-1 or 2^28-1 bytes has two forms: with a leading zero byte, and without.
// Other servers compute its width from the body's size, so most read only one form, and crash on the other. No listpack
// suits both kinds, because a text of that size has only one possible body. PackedReader reads both forms.
enum class BackLengths : uint8_t { kPadded, kShort };

int ListpackBackLengthBytes(uint64_t body_bytes, BackLengths form = BackLengths::kPadded);
bool HasTwoBackLengths(std::string_view text);

// Appends to a buffer that keeps its memory from one listpack to the next.
class ListpackWriter {
 public:
  void SetBackLengths(BackLengths form) { back_lengths_ = form; }
  void Start();
  void Append(std::string_view text);  // as a number when its decimal text is exactly `text`
  void AppendInteger(int64_t number);
  // Everything since Start, valid until the next Start. Empty when it has outgrown what a listpack can be (4 GiB).
  std::string_view Finish();

 private:
  void AppendBackLength(size_t body_bytes);

  std::string bytes_;
  uint64_t count_ = 0;
  BackLengths back_lengths_ = BackLengths::kPadded;
};

}  // namespace tessera::persistence
