#include "server/types/time_series/chunk.h"

#include <cmath>
#include <optional>

#include "server/store/check.h"

namespace tessera::time_series {
namespace {

constexpr Widths kChunkWidths = {0, 3, 6, 10, 16, 32, 64};
constexpr std::array<double, 10> kPowersOfTen = {1, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9};

double FromDigits(int64_t digits, unsigned places) { return static_cast<double>(digits) / kPowersOfTen[places]; }

// Nothing unless the digits give back exactly the same bits.
std::optional<int64_t> DigitsOf(double value, unsigned places) {
  const double scaled = value * kPowersOfTen[places];
  if (!(std::abs(scaled) < 1e14)) return std::nullopt;
  const int64_t digits = std::llround(scaled);
  if (std::bit_cast<uint64_t>(FromDigits(digits, places)) != std::bit_cast<uint64_t>(value)) return std::nullopt;
  return digits;
}

}  // namespace

void Chunk::Code::Write(BitWriter& out, Sample sample) {
  time.Write(out, kChunkWidths, sample.time);
  if (const std::optional<int64_t> next = DigitsOf(sample.value, places)) {
    out.Write(0, 1);
    WriteSized(out, kChunkWidths, *next - digits);
    digits = *next;
    return;
  }
  for (unsigned tried = 0; tried < kPowersOfTen.size(); ++tried) {
    if (const std::optional<int64_t> next = DigitsOf(sample.value, tried)) {
      places = tried;
      digits = *next;
      out.Write(0b01 | places << 2, 6);
      return WriteSized(out, kChunkWidths, digits);
    }
  }
  out.Write(0b11, 2);
  bits.Write(out, sample.value);
}

Sample Chunk::Code::Read(BitReader& in) {
  const int64_t at = time.Read(in, kChunkWidths);
  if (in.Read(1) == 1) {
    if (in.Read(1) == 1) return {at, bits.Read(in)};
    places = static_cast<unsigned>(in.Read(4));
    digits = 0;
  }
  digits += ReadSized(in, kChunkWidths);
  return {at, FromDigits(digits, places)};
}

void Chunk::Append(Sample sample) {
  STORE_CHECK(count_ < kSamplesMax && (count_ == 0 || sample.time > last_.time));
  if (count_ == 0) {
    first_time_ = sample.time;
    code_.time.last = static_cast<uint64_t>(sample.time);
  }
  if (compressed_) {
    code_.Write(bits_, sample);
  } else {
    bits_.Write(static_cast<uint64_t>(sample.time), 64);
    bits_.Write(std::bit_cast<uint64_t>(sample.value), 64);
  }
  last_ = sample;
  if (++count_ == kSamplesMax) bits_.ShrinkToFit();
}

std::vector<Sample> Chunk::Decode() const {
  BitReader in(bits_.bytes());
  Code code = {.time = {.last = static_cast<uint64_t>(first_time_)}};
  std::vector<Sample> samples(count_);
  for (Sample& sample : samples)
    sample =
        compressed_ ? code.Read(in) : Sample{static_cast<int64_t>(in.Read(64)), std::bit_cast<double>(in.Read(64))};
  STORE_CHECK(!in.overran());
  return samples;
}

}  // namespace tessera::time_series
