#include "server/types/json/cbor.h"

#include <bit>
#include <cmath>
#include <cstdint>

#include "server/base/processor/short_floats.h"
#include "server/types/json/limits.h"
#include "server/types/json/text.h"

namespace tessera::json {
namespace {

double DoubleOfBits(uint64_t bits, size_t bytes) {
  if (bytes == 8) return std::bit_cast<double>(bits);
  if (bytes == 4) return std::bit_cast<float>(static_cast<uint32_t>(bits));
  return processor::Float16{static_cast<uint16_t>(bits)}.value();
}

uint64_t UnsignedOfBytes(std::string_view bytes, bool little_endian) {
  uint64_t number = 0;
  for (size_t i = 0; i < bytes.size(); ++i)
    number = number << 8 | static_cast<uint8_t>(bytes[little_endian ? bytes.size() - 1 - i : i]);
  return number;
}

class CborReader {
 public:
  explicit CborReader(std::string_view bytes) : rest_(bytes) {}

  std::optional<std::string> Read() {
    ReadValue(0);
    return ok_ && rest_.empty() ? std::optional(std::move(out_)) : std::nullopt;
  }

 private:
  enum Major : uint8_t { kUnsigned, kNegative, kBytes, kText, kArray, kMap, kTag, kSimple };
  struct Head {
    uint8_t major;
    bool indefinite;
    size_t argument_bytes;
    uint64_t argument;
  };

  void Require(bool condition) { ok_ = ok_ && condition; }
  std::string_view TakeBytes(uint64_t count) {
    Require(count <= rest_.size());
    const std::string_view bytes = rest_.substr(0, count);
    rest_.remove_prefix(bytes.size());
    return bytes;
  }
  bool TakeBreak() { return rest_.starts_with('\xff') && !TakeBytes(1).empty(); }

  Head TakeHead() {
    const uint64_t first = UnsignedOfBytes(TakeBytes(1), false), low = first & 31;
    const auto major = static_cast<uint8_t>(first >> 5);
    Require(low < 28 || (low == 31 && major >= kBytes && major <= kMap));
    if (low < 24 || low >= 28) return {major, low == 31, 0, low};
    const size_t bytes = size_t{1} << (low - 24);
    return {major, false, bytes, UnsignedOfBytes(TakeBytes(bytes), false)};
  }

  std::string TakeString(const Head& head, Major major) {
    Require(head.major == major);
    if (!head.indefinite) return std::string(TakeBytes(head.argument));
    std::string bytes;
    while (ok_ && !TakeBreak()) {
      const Head piece = TakeHead();
      Require(piece.major == major && !piece.indefinite);
      bytes += TakeBytes(piece.argument);
    }
    return bytes;
  }

  void AppendDouble(double number) {
    char text[kNumberCharsMax];
    Require(std::isfinite(number));
    if (ok_) out_.append(text, WriteDouble(number, text));
  }

  void ReadValue(size_t depth) {
    const Head head = TakeHead();
    switch (head.major) {
      case kUnsigned:
        out_ += std::to_string(head.argument);
        return;
      case kNegative:
        if (head.argument > INT64_MAX) return AppendDouble(-1 - static_cast<double>(head.argument));
        out_ += std::to_string(-1 - static_cast<int64_t>(head.argument));
        return;
      case kArray:
      case kMap:
        return ReadMembers(head, depth);
      case kTag:
        return ReadTypedArray(head.argument);
      case kSimple:
        if (head.argument_bytes >= 2) return AppendDouble(DoubleOfBits(head.argument, head.argument_bytes));
        Require(head.argument >= 20 && head.argument <= 22);
        out_ += head.argument == 20 ? "false" : head.argument == 21 ? "true" : "null";
        return;
      default:
        out_ += Quoted(TakeString(head, kText));
    }
  }

  void ReadMembers(const Head& head, size_t depth) {
    Require(depth < kForeignDepthMax);
    out_ += head.major == kMap ? '{' : '[';
    for (uint64_t i = 0; ok_ && (head.indefinite ? !TakeBreak() : i < head.argument); ++i) {
      if (i > 0) out_ += ',';
      if (head.major == kMap) out_ += LabelOf(TakeString(TakeHead(), kText));
      ReadValue(depth + 1);
    }
    out_ += head.major == kMap ? '}' : ']';
  }

  // The bits of a tag are 010, float, signed, little-endian, and two for the width.
  void ReadTypedArray(uint64_t tag) {
    constexpr uint64_t kBfloat16 = 65536, kLittleEndianHalf = 84;
    const bool is_bfloat = tag == kBfloat16;
    if (is_bfloat) tag = kLittleEndianHalf;
    const bool is_float = (tag & 16) != 0, is_signed = (tag & 8) != 0;
    const size_t width = (is_float ? size_t{2} : size_t{1}) << (tag & 3);
    const std::string bytes = TakeString(TakeHead(), kBytes);
    Require(tag >= 64 && tag < 88 && width <= 8 && bytes.size() % width == 0);
    out_ += '[';
    for (size_t at = 0; ok_ && at < bytes.size(); at += width) {
      const uint64_t bits = UnsignedOfBytes(std::string_view(bytes).substr(at, width), (tag & 4) != 0);
      const size_t unused = 64 - 8 * width;
      if (at > 0) out_ += ',';
      if (is_float)
        AppendDouble(is_bfloat ? processor::Bfloat16{static_cast<uint16_t>(bits)}.value() : DoubleOfBits(bits, width));
      else
        out_ += is_signed ? std::to_string(static_cast<int64_t>(bits << unused) >> unused) : std::to_string(bits);
    }
    out_ += ']';
  }

  std::string_view rest_;
  std::string out_;
  bool ok_ = true;
};

}  // namespace

std::optional<std::string> CborToText(std::string_view bytes) { return CborReader(bytes).Read(); }

}  // namespace tessera::json
